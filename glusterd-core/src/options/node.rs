//! Judging nodes of a graph that is being tried out: every option of every node against what its
//! translator declares.
//!
//! Pure; graphs are built in `volgen`. The declarations are those of the option table and, for
//! names that no row carries, of `unmapped`.
//!
//! Facts: xlator_options_validate_list, libglusterfs/src/options.c:890-1010; option tables of the
//! installed translators (v10.3).

use super::map::OptionMap;
use super::opt::{Range, Value};
use super::value::check_value;
use crate::model::OptionList;
use std::borrow::Cow;
use std::collections::HashSet;

/// One translator instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TranslatorNode {
    pub name: String,
    /// Translator type, such as `cluster/distribute`.
    pub kind: Cow<'static, str>,
    /// As printed: newest key first.
    pub options: OptionList,
    /// Places of its subvolumes among the nodes of its graph, in child order.
    pub children: Vec<usize>,
}

impl TranslatorNode {
    pub fn set(&mut self, key: impl Into<String>, value: impl Into<String>) {
        self.options.set(key, value);
    }
}

/// What the socket transport under a client or server says of its options. Stock asks the translator
/// alone, which lets most of them pass; the brick or mount then does not start
/// (docs/differences.md). Facts: rpc/rpc-transport/socket/src/socket.c:4690-4800 (v10.3).
const SOCKET: &[(&str, Value)] = &[
    ("transport.socket.own-thread", Value::Bool),
    ("transport.socket.ssl-enabled", Value::Bool),
    ("transport.socket.keepalive", Value::Bool),
    ("transport.socket.keepalive-time", Value::Int(Range::Any)),
    ("transport.socket.keepalive-interval", Value::Int(Range::Any)),
    ("transport.socket.keepalive-count", Value::Int(Range::Any)),
    ("transport.tcp-user-timeout", Value::Int(Range::Any)),
    // It knows `unix` too, with a path that no option gives.
    ("transport.address-family", Value::OneOf(&["inet", "inet6"])),
];

/// Judges the nodes in the order given, bottom up as they are printed.
///
/// # Errors
/// The text for the user: of the first bad node, its last bad option, as stock has it.
pub fn check_nodes(map: &OptionMap, nodes: &[TranslatorNode]) -> Result<(), String> {
    let names: HashSet<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
    let is_node = |name: &str| names.contains(name);
    for node in nodes {
        let judge = |(name, value)| {
            let declared = declarations(map, &node.kind, name);
            declared.filter_map(|kind| check_value(kind, name, value, &is_node).err()).next()
        };
        let mut judged = node.options.iter().filter_map(judge);
        if let Some(text) = judged.next_back() {
            return Err(text);
        }
    }
    Ok(())
}

/// Of the translator, then of the transport below it.
fn declarations(map: &OptionMap, xlator: &str, name: &str) -> impl Iterator<Item = &'static Value> {
    let connects = matches!(xlator, "protocol/client" | "protocol/server");
    let below = SOCKET.iter().find(|(option, _)| connects && *option == name);
    map.declaration(xlator, name).into_iter().chain(below.map(|(_, kind)| kind))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes() {
        let check = |xlator: &str, options: &[(&str, &str)], want: &str| {
            let pairs = options.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
            let options = OptionList::from_newest_first(pairs.collect());
            let kind = xlator.to_owned().into();
            let node = TranslatorNode {
                kind,
                name: "v-node".into(),
                options: options.clone(),
                children: vec![],
            };
            assert_eq!(
                check_nodes(OptionMap::of(crate::model::Release::default()), &[node])
                    .err()
                    .unwrap_or_default(),
                want,
                "{options:?}"
            );
        };
        check("performance/write-behind", &[("no-such", "x")], "");
        check("user/own", &[("cache-size", "x")], "");
        check(
            "performance/write-behind",
            &[("cache-size", "x"), ("window-size", "y")],
            "invalid number format \"y\" in option \"window-size\"",
        );
        check(
            "protocol/server",
            &[("auth.addr./d/b.allow", "a_b")],
            "option auth.addr./d/b.allow a_b: 'a_b' is not a valid internet-address-list",
        );
        check(
            "protocol/client",
            &[("transport.socket.own-thread", "perhaps")],
            "option transport.socket.own-thread perhaps: 'perhaps' is not a valid boolean value",
        );
        check(
            "protocol/server",
            &[("transport.tcp-user-timeout", "1min")],
            "invalid number format \"1min\" in option \"transport.tcp-user-timeout\"",
        );
        check("protocol/client", &[("transport.tcp-user-timeout", "60")], "");
        check("features/other", &[("transport.tcp-user-timeout", "x")], "");
        check(
            "protocol/server",
            &[("transport.listen-backlog", "many"), ("transport.socket.keepalive", "many")],
            "option transport.socket.keepalive many: 'many' is not a valid boolean value",
        );
    }
}
