//! Ends a volume's bricks while an earlier change of it still waits for a service that hangs. They would take writes for up to a minute
//! after a stop or a loss of server quorum.

use super::serving::Failure;
use super::supervisor::Supervisor;
use crate::model::VolumeName;
use crate::store::View;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// Services that do not hang are in line sooner.
const LOOK_PAUSE: Duration = Duration::from_secs(1);

impl Supervisor {
    /// As [`Supervisor::converge`] for one volume. `waiting` gives the view that the caller is to come with next, if there is one.
    /// Returns what failed with `view`, and what failed with such a later one.
    pub async fn converge_before(
        self: &Arc<Self>,
        view: Arc<View>,
        name: &VolumeName,
        waiting: impl Fn() -> Option<Arc<View>>,
    ) -> (Vec<Failure>, Vec<Failure>) {
        let names = std::slice::from_ref(name);
        let mut failures = self.converge_volumes(&view, names).await;
        let served = CancellationToken::new();
        let serve = async {
            let _at_the_end = served.drop_guard_ref();
            self.serve(view).await
        };
        let stop = async {
            while timeout(LOOK_PAUSE, served.cancelled()).await.is_err() {
                if let Some(later) = waiting().filter(|it| ends_bricks(it, name)) {
                    return self.converge_volumes(&later, names).await;
                }
            }
            Vec::new()
        };
        let (of_services, later) = tokio::join!(serve, stop);
        failures.extend(of_services.iter().cloned());
        (failures, later)
    }
}

fn ends_bricks(view: &View, name: &VolumeName) -> bool {
    view.any_volume(name.as_str()).is_none_or(|it| !it.is_started())
        || view.counted && view.blocked().contains(name)
}
