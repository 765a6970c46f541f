//! `cluster.localtime-logging`: the times in this daemon's own log follow the option.

use crate::boot::LogControl;
use crate::store::Store;
use std::sync::Arc;

/// Until the store is gone. `always`: the command line or a file asks for local time.
pub async fn follow_log_time(store: Arc<Store>, log: LogControl, always: bool) {
    let mut views = store.subscribe();
    let mut was_local = always;
    loop {
        let option = {
            let versioned = views.borrow_and_update();
            versioned.view.global.options.flag("cluster.localtime-logging")
        };
        let is_local = always || option == Some(true);
        log.set_localtime(is_local);
        if std::mem::replace(&mut was_local, is_local) != is_local {
            let zone = if is_local { "local time" } else { "UTC" };
            tracing::info!("times in this log are {zone} from here on");
        }
        if views.changed().await.is_err() {
            return;
        }
    }
}
