//! Volfiles of the coordination bricks and of those who use them.
//!
//! Nothing here may change a file in place or rename it over another: only creating and linking are safe when a writer
//! dies. So there is no translator that delays, caches or distributes.
//!
//! Facts: options, xlators/*/src at v10.3; `eager-lock` makes contended changes thirty times slower.

use std::fmt::Write;
use std::path::Path;

/// What a brick is called by its clients.
const BRICK: &str = "coordination";
/// Nothing is read or written without a majority of the bricks.
const QUORUM: (&str, &str) = ("quorum-type", "auto");

/// Names and values of a translator's options.
type LayerOptions<'a> = &'a [(&'a str, &'a str)];

/// The text of one translator above others.
fn layer(name: &str, kind: &str, options: LayerOptions, below: &[String]) -> String {
    let mut text = format!("volume {name}\n    type {kind}\n");
    for (option, value) in options {
        writeln!(text, "    option {option} {value}").expect("a text takes everything");
    }
    if !below.is_empty() {
        writeln!(text, "    subvolumes {}", below.join(" ")).expect("a text takes everything");
    }
    text + "end-volume\n\n"
}

/// Where a brick is and listens.
#[derive(Clone, Debug)]
pub struct CoordinationBrick<'a> {
    pub folder: &'a Path,
    /// Of this brick alone.
    pub id: &'a str,
    pub volume_id: &'a str,
    pub port: u16,
    /// Whether callers from ports that any user can have are served.
    pub serves_any_port: bool,
}

pub fn brick(place: &CoordinationBrick) -> String {
    let folder = place.folder.display().to_string();
    let (port, indices) = (place.port.to_string(), format!("{folder}/.glusterfs/indices"));
    let layers: &[(&str, &str, LayerOptions)] = &[
        (
            "posix",
            "storage/posix",
            &[("directory", &folder), ("volume-id", place.volume_id), ("glusterd-uuid", place.id)],
        ),
        ("access-control", "features/access-control", &[]),
        ("locks", "features/locks", &[]),
        (
            "upcall",
            "features/upcall",
            &[("cache-invalidation", "on"), ("cache-invalidation-timeout", "600")],
        ),
        ("io-threads", "performance/io-threads", &[]),
        (
            "index",
            "features/index",
            &[
                ("index-base", &indices),
                ("xattrop64-watchlist", "trusted.afr.coordination-"),
                ("xattrop-dirty-watchlist", "trusted.afr.dirty"),
            ],
        ),
    ];
    let (mut text, mut below) = (String::new(), Vec::new());
    for (name, kind, options) in layers {
        let name = format!("{BRICK}-{name}");
        text += &layer(&name, kind, options, &below);
        below = vec![name];
    }
    text += &layer(BRICK, "debug/io-stats", &[("unique-id", BRICK)], &below);
    let server = [
        ("transport-type", "tcp"),
        ("transport.address-family", "inet"),
        ("transport.socket.listen-port", &port),
        ("transport.socket.keepalive", "1"),
        ("transport.socket.keepalive-time", "2"),
        ("transport.socket.keepalive-interval", "1"),
        ("transport.socket.keepalive-count", "3"),
        ("transport.tcp-user-timeout", "5"),
        ("auth-path", BRICK),
        ("auth.addr.coordination.allow", "*"),
        // A brick believes whom a caller says to be. Only the port tells root from the other users of a node.
        ("rpc-auth-allow-insecure", if place.serves_any_port { "on" } else { "off" }),
    ];
    text + &layer("coordination-server", "protocol/server", &server, &[BRICK.to_owned()])
}

/// The replicated bricks, as clients and the self-heal daemon have them: each host with its place among all bricks.
fn replicated<'a>(
    hosts: impl IntoIterator<Item = (usize, &'a String)>,
    more: LayerOptions,
) -> (String, String) {
    let (mut text, mut clients) = (String::new(), Vec::new());
    for (at, host) in hosts {
        let (name, port) = host.rsplit_once(':').unwrap_or((host, ""));
        let client = format!("coordination-client-{at}");
        let options = [
            ("transport-type", "tcp"),
            ("transport.address-family", "inet"),
            ("remote-host", name),
            ("remote-port", port),
            ("remote-subvolume", BRICK),
            ("client-bind-insecure", "off"),
            // Otherwise a client that connects again binds the address that it had, which the machine may have lost.
            ("transport.socket.source-addr", "0.0.0.0"),
            ("ping-timeout", "4"),
            ("strict-locks", "on"),
            ("send-gids", "true"),
        ];
        text += &layer(&client, "protocol/client", &options, &[]);
        clients.push(client);
    }
    if let [only] = clients.as_slice() {
        return (text, only.clone());
    }
    let pending = clients.join(",");
    let mut options = vec![
        ("afr-pending-xattr", pending.as_str()),
        // While a brick comes back, some clients have it and some have not. Two that create the same name then may both
        // leave a file: one on a majority, and one on that brick alone, which has to go.
        ("favorite-child-policy", "majority"),
        ("data-self-heal", "on"),
        ("metadata-self-heal", "on"),
        ("entry-self-heal", "on"),
        ("eager-lock", "off"),
        ("choose-local", "off"),
        ("read-hash-mode", "0"),
    ];
    options.extend(more);
    text += &layer("coordination-replicate", "cluster/replicate", &options, &clients);
    (text, "coordination-replicate".to_owned())
}

pub fn client(hosts: &[String]) -> String {
    let (text, top) = replicated(hosts.iter().enumerate(), &[QUORUM]);
    text + &layer("coordination-top", "debug/io-stats", &[], &[top])
}

/// A client that heals names among these bricks alone, each given with its place among all of them. With a quorum it would
/// be content with a name on the first of two.
pub fn healer_of_some<'a>(hosts: impl IntoIterator<Item = (usize, &'a String)>) -> String {
    let (text, top) = replicated(hosts, &[("quorum-type", "none")]);
    text + &layer("coordination-top", "debug/io-stats", &[], &[top])
}

pub fn heal_daemon(hosts: &[String]) -> String {
    let (text, top) =
        replicated(hosts.iter().enumerate(), &[QUORUM, ("iam-self-heal-daemon", "yes")]);
    text + &layer("glustershd", "debug/io-stats", &[], &[top])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_brick_is_not_replicated() {
        let hosts = |count: usize| (0..count).map(|n| format!("h{n}:1")).collect::<Vec<_>>();
        assert!(!client(&hosts(1)).contains("cluster/replicate"));
        let three = client(&hosts(3));
        assert!(three.contains(
            "afr-pending-xattr coordination-client-0,coordination-client-1,coordination-client-2"
        ));
        assert!(three.contains("remote-host h2\n    option remote-port 1\n"));
    }

    /// Each of them makes the store wrong or slow.
    #[test]
    fn nothing_delays_caches_or_distributes() {
        let text = client(&["a:1".into(), "b:1".into(), "c:1".into()]);
        for kind in ["cluster/distribute", "write-behind", "md-cache", "io-cache", "readdir"] {
            assert!(!text.contains(kind), "{kind}");
        }
    }
}
