//! Options of `glusterd.vol` that this daemon does not read: misspelt ones, and those that only stock's daemon obeys.
//!
//! Facts: `glusterd.vol` as shipped.

use crate::boot::Settings;

/// How those keys begin that `boot` passes on, and `security` or the mount broker reads or warns of.
const READ_ELSEWHERE: &[&str] = &[
    "transport.socket.ssl-own-cert",
    "transport.socket.ssl-private-key",
    "transport.socket.ssl-ca-list",
    "transport.socket.ssl-crl-path",
    "transport.socket.ssl-cipher-list",
    "transport.socket.ssl-dh-param",
    "transport.socket.ssl-ec-curve",
    "mountbroker-root",
    "mountbroker.",
    "mountbroker-geo-replication.",
    "geo-replication-log-group",
];

/// GlusterFS's packages ship these, or they concern locks between stock's daemons. No site depends on their effect here.
const HARMLESS: &[&str] = &[
    "transport-type",
    "transport.socket.read-fail-log",
    "transport.rdma.listen-port",
    "lock-timer",
    "mgmt-v3-lock-timeout",
];

/// A sentence that names them; `None` if there are none.
pub fn ignored_options(settings: &Settings) -> Option<String> {
    let is_ignored = |key: &&str| {
        !HARMLESS.contains(key) && !READ_ELSEWHERE.iter().any(|start| key.starts_with(start))
    };
    let keys = settings.other_options.iter().map(|(key, _)| key.as_str());
    let ignored = Vec::from_iter(keys.filter(is_ignored)).join(", ");
    (!ignored.is_empty())
        .then(|| format!("These options of glusterd.vol have no effect on this daemon: {ignored}."))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(keys: &[&str], want: Option<&str>) {
        let other_options = keys.iter().map(|key| ((*key).to_owned(), "1".to_owned())).collect();
        let told = ignored_options(&Settings { other_options, ..Settings::default() });
        assert_eq!(told.as_deref().and_then(|it| it.split(": ").nth(1)), want, "{keys:?}");
    }

    #[test]
    fn what_nobody_reads_is_named() {
        check(&["transport-type", "transport.socket.read-fail-log", "lock-timer"], None);
        check(&["mountbroker-root", "mountbroker.a", "transport.socket.ssl-own-cert"], None);
        check(
            &["working-dir", "transport-type", "rpc-auth.auth-null"],
            Some("working-dir, rpc-auth.auth-null."),
        );
    }
}
