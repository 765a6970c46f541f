//! Options that keep clients out of a volume. A snapshot has those of its own time, and must not open what was closed since.

use crate::model::OptionList;
use std::collections::BTreeSet;

/// Whether a volume has the protection, and the keys that make it up. A key that ends with a dot stands for all that begin so.
type Protection = (fn(&OptionList) -> bool, &'static [&'static str]);

const PROTECTIONS: [Protection; 6] = [
    (|it| it.is_on("server.ssl"), &["server.ssl", "client.ssl", "auth.ssl-allow", "ssl."]),
    (|it| list(it, "auth.allow").is_some(), &["auth.allow"]),
    (|it| list(it, "auth.reject").is_some(), &["auth.reject"]),
    (
        |it| it.flag("server.allow-insecure") == Some(false),
        // Mounts get in only with the second one.
        &["server.allow-insecure", "client.bind-insecure"],
    ),
    (
        |it| it.is_on("server.root-squash"),
        // No volfile can be made with the last one beside it.
        &["server.root-squash", "server.anonuid", "server.anongid", "performance.read-after-open"],
    ),
    (
        |it| it.is_on("server.all-squash"),
        &["server.all-squash", "server.anonuid", "server.anongid"],
    ),
];

/// The entries of a list of clients, unless it has its default.
fn list<'a>(options: &'a OptionList, key: &str) -> Option<BTreeSet<&'a str>> {
    Some(options.client_list(key)?.split(',').collect())
}

/// Whether the key belongs to a protection that `present` has.
pub fn is_of_protection(present: &OptionList, key: &str) -> bool {
    let mut keys = PROTECTIONS.iter().filter(|(has, _)| has(present)).flat_map(|(_, keys)| *keys);
    keys.any(|it| *it == key || it.ends_with('.') && key.starts_with(it))
}

/// Gives `former` each protection that `present` has, with the present values. It keeps those that `present` lacks.
pub fn keep_protection(present: &OptionList, former: &mut OptionList) {
    let belongs = |key: &str| is_of_protection(present, key);
    let dropped =
        former.iter().map(|(key, _)| key).filter(|key| belongs(key) && !present.contains(key));
    for key in Vec::from_iter(dropped.map(str::to_owned)) {
        former.remove(&key);
    }
    present.iter().filter(|(key, _)| belongs(key)).for_each(|(key, value)| former.set(key, value));
}

/// The keys by which `former` may let somebody in whom `present` keeps out.
pub fn lacking_protection(present: &OptionList, former: &OptionList) -> Vec<&'static str> {
    let is_encrypted = present.is_on("server.ssl");
    let lacks = |key: &&str| match (*key, list(present, key), list(former, key)) {
        ("auth.ssl-allow" | "ssl.ca-list" | "ssl.crl-path", ..) if !is_encrypted => false,
        // Certificates that it names get in whatever `auth.allow` says, also with `*`.
        ("auth.ssl-allow", ..) if !present.contains(key) => {
            former.contains(key) && list(present, "auth.allow").is_some()
        }
        (_, None, _) => false,
        ("auth.allow" | "auth.ssl-allow", Some(now), then) => {
            then.is_none_or(|it| !it.is_subset(&now))
        }
        (_, Some(now), then) => then.is_none_or(|it| !it.is_superset(&now)),
    };
    let lists = ["auth.allow", "auth.reject", "auth.ssl-allow", "ssl.ca-list", "ssl.crl-path"];
    let switches = [
        ("server.ssl", true),
        ("server.root-squash", true),
        ("server.all-squash", true),
        ("server.allow-insecure", false),
    ];
    let is_lost = |(key, closed): &(&str, bool)| {
        present.flag(key) == Some(*closed) && former.flag(key) != Some(*closed)
    };
    let switches = switches.into_iter().filter(is_lost).map(|(key, _)| key);
    lists.into_iter().filter(lacks).chain(switches).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(text: &str) -> OptionList {
        let mut list = OptionList::default();
        text.split_whitespace()
            .filter_map(|it| it.split_once('='))
            .for_each(|(key, value)| list.set(key, value));
        list
    }

    fn check(present: &str, former: &str, want: &str) {
        let mut kept = options(former);
        keep_protection(&options(present), &mut kept);
        let mut pairs = Vec::from_iter(kept.iter().map(|(key, value)| format!("{key}={value}")));
        pairs.sort();
        assert_eq!(pairs.join(" "), want);
    }

    #[test]
    fn what_was_closed_since_stays_closed() {
        check("auth.allow=a k=2", "k=1", "auth.allow=a k=1");
        check("auth.allow=a", "auth.allow=a,b", "auth.allow=a");
        check("server.allow-insecure=off", "", "server.allow-insecure=off");
        check("server.root-squash=on", "performance.read-after-open=no", "server.root-squash=on");
        check("server.root-squash=on", "server.anonuid=0", "server.root-squash=on");
        check("client.ssl=on server.ssl=on", "ssl.ca-list=/old", "client.ssl=on server.ssl=on");
    }

    #[test]
    fn only_what_lets_more_clients_in_is_lacking() {
        let lacks =
            |present, former| lacking_protection(&options(present), &options(former)).join(" ");
        assert_eq!(lacks("auth.allow=a,b auth.reject=x", "auth.allow=a auth.reject=x,y"), "");
        assert_eq!(lacks("server.allow-insecure=off", ""), "server.allow-insecure");
        let closed = "server.ssl=on auth.allow=a";
        assert_eq!(lacks(closed, "server.ssl=on auth.allow=a auth.ssl-allow=*"), "auth.ssl-allow");
        assert_eq!(
            lacks("auth.allow=a auth.reject=x,y", "auth.allow=a,b auth.reject=x"),
            "auth.allow auth.reject"
        );
        assert_eq!(lacks("server.ssl=on ssl.cipher-list=a", "server.ssl=on"), "");
        assert_eq!(lacks("server.ssl=on ssl.crl-path=/c", ""), "ssl.crl-path server.ssl");
    }

    #[test]
    fn what_was_closed_then_is_closed_again() {
        check("auth.allow=*", "auth.allow=a", "auth.allow=a");
        check("auth.reject=x", "auth.allow=a", "auth.allow=a auth.reject=x");
        check("client.ssl=off", "client.ssl=on server.ssl=on", "client.ssl=on server.ssl=on");
    }
}
