//! What this node finds in folders that have been bricks before, beyond what the folder says by itself (`host/former_files.rs`).

use super::node::LocalNode;
use crate::health::is_set_back;
use crate::host::{BrickPlace, FormerContents};
use crate::model::{Brick, Kind, Refusal, SHARDING, Status, Volume};

impl LocalNode {
    /// Where `path` is a brick of the volume here: the others of its set have noted what the folder that has run last has missed, unless it
    /// was set back.
    pub(super) async fn compare_with_own_copy(
        &self,
        volume: &str,
        path: &str,
        place: &mut BrickPlace,
    ) -> Result<(), Refusal> {
        let view = self.store.view();
        let volume = view.volume(volume).filter(|it| it.layout.kind != Kind::Distribute);
        let Some(volume) = volume.filter(|_| place.contents != FormerContents::Nothing) else {
            return Ok(());
        };
        let brick = volume.local_bricks(view.me).find(|(_, brick)| brick.path == path);
        let Some((_, brick)) = brick else { return Ok(()) };
        let unknown = |error| {
            Refusal::staged(format!("It is not known whether {path} was set back: {error}"))
        };
        place.is_set_back =
            is_set_back(&self.store, &*self.host, volume, brick).await.map_err(unknown)?;
        if place.contents == FormerContents::Links
            && !place.is_set_back
            && self.supervisor.has_run_last(volume, brick).await
        {
            place.contents = FormerContents::Nothing;
        }
        Ok(())
    }

    /// For the first start of a clone, or of a volume on former bricks. Stock's daemon does not look.
    ///
    /// # Errors
    /// The brick has shards, and the volume has no sharding; with force too. Without force also if that cannot be found out.
    pub(super) async fn refuse_hidden_shards(
        &self,
        volume: &Volume,
        brick: &Brick,
        force: bool,
    ) -> Result<(), Refusal> {
        // 'volume stop force' also stops one that has never run.
        let is_first = volume.status == Status::Created || volume.start_epoch == 0;
        if !is_first || volume.options.is_on(SHARDING) {
            return Ok(());
        }
        let (name, spec, path) = (&volume.name, brick.spec(), &brick.path);
        let unknown = |error: Refusal| {
            format!(
                "It is not known whether {spec} has shards, which need {SHARDING}: {}",
                error.text
            )
        };
        let why = match self.find_shard(path).await.map_err(unknown) {
            Ok(None) => return Ok(()),
            Ok(Some(_)) => format!(
                "{spec} has shards. Without {SHARDING} clients would read large files cut short, and lose what they append. First: gluster \
                 volume set {name} {SHARDING} on. Only if the former files were deleted: remove {path}/.shard on all bricks instead."
            ),
            // A forced start has to bring up the other bricks.
            Err(why) if force => {
                tracing::warn!("{why}");
                return Ok(());
            }
            Err(why) => format!(
                "{why}. Check {path}/.shard. Only if it has none: gluster volume start {name} force"
            ),
        };
        Err(Refusal::staged(why))
    }
}
