//! What translators refuse as they start although the table of options takes each value.
//!
//! Pure. Stock takes such values, and the mounts and self-heal daemons that start next fail. A check is a
//! row of `CHECKS` and speaks in the translator's own words.
//!
//! Facts: `init` of the translators, as the running programs answer (v10.3).

use super::conversions::check_conversion;
use super::node::TranslatorNode;
use super::number;
use super::rule::unless;
use crate::model::is_volfile_word;

/// Looks at one node of a graph, whose nodes are given too.
type NodeCheck = fn(&TranslatorNode, &[TranslatorNode]) -> Result<(), String>;

const CHECKS: &[(&str, NodeCheck)] = &[
    ("cluster/replicate", read_index),
    ("cluster/switch", switch_pattern),
    ("performance/io-cache", file_sizes),
    ("performance/quick-read", cache_timeout),
    ("performance/write-behind", aggregate_size),
];

/// Options that choose among a translator's subvolumes: key, type of the translator, its name for the option, and the check.
const CHOICES: &[(&str, &str, &str, NodeCheck)] = &[
    ("cluster.local-volume-name", "cluster/nufa", "local-volume-name", local_name),
    ("cluster.read-subvolume", "cluster/replicate", "read-subvolume", read_name),
    ("cluster.read-subvolume-index", "cluster/replicate", "read-subvolume-index", read_index),
    ("cluster.switch-pattern", "cluster/switch", "pattern.switch.case", switch_pattern),
];

/// Why translators of a finished graph would not start; nothing if all would.
pub fn start_faults(nodes: &[TranslatorNode]) -> Vec<String> {
    let mut faults = Vec::new();
    for node in nodes {
        let values = node.options.iter().map(|(key, value)| {
            readable(key, value)?;
            check_conversion(&node.kind, key, value)
                .map_err(|expected| format!("option {key} {value}: expected {expected}"))
        });
        let checks = CHECKS.iter().filter(|(xlator, _)| *xlator == node.kind);
        let checks = checks.map(|(_, check)| check(node, nodes));
        faults.extend(values.chain(checks).filter_map(Result::err));
    }
    faults
}

/// The options that choose a subvolume which their translator lacks: the place of the node, the key, and the node's name for it.
pub fn unfit_choices(nodes: &[TranslatorNode]) -> Vec<(usize, &'static str, &'static str)> {
    let of_node = |(at, node): (usize, &TranslatorNode)| {
        let unfit = CHOICES.iter().filter(|it| it.1 == node.kind && it.3(node, nodes).is_err());
        Vec::from_iter(unfit.map(|&(key, _, option, _)| (at, key, option)))
    };
    nodes.iter().enumerate().flat_map(of_node).collect()
}

/// A value that is neither one word nor quoted makes the volfile unreadable, for whoever starts next.
fn readable(key: &str, value: &str) -> Result<(), String> {
    unless(is_volfile_word(value) || is_quoted(value), || {
        format!("option {key}: volume files cannot hold the value '{value}'")
    })
}

/// Whether it is one line in `"`, in which `\` takes the next character as it is. So a regular expression gets into a volfile.
fn is_quoted(value: &str) -> bool {
    let Some(inner) = value.strip_circumfix('"', '"') else {
        return false;
    };
    let mut chars = inner.chars();
    while let Some(next) = chars.next() {
        if next == '"' || (next == '\\' && chars.next().is_none()) {
            return false;
        }
    }
    !inner.is_empty() && !inner.contains('\n')
}

fn size(node: &TranslatorNode, option: &str, default: u64) -> u64 {
    node.options.value(option).and_then(number::size).unwrap_or(default)
}

fn has_child(node: &TranslatorNode, nodes: &[TranslatorNode], name: &str) -> bool {
    node.children.iter().any(|at| nodes[*at].name == name)
}

fn read_name(node: &TranslatorNode, nodes: &[TranslatorNode]) -> Result<(), String> {
    let Some(name) = node.options.value("read-subvolume") else { return Ok(()) };
    unless(has_child(node, nodes, name), || format!("{name} not a subvolume"))
}

fn local_name(node: &TranslatorNode, nodes: &[TranslatorNode]) -> Result<(), String> {
    let Some(name) = node.options.value("local-volume-name") else { return Ok(()) };
    unless(nodes.iter().any(|it| it.name == name), || format!("{name} not a subvolume"))
}

fn read_index(node: &TranslatorNode, _: &[TranslatorNode]) -> Result<(), String> {
    let index = node.options.value("read-subvolume-index").and_then(number::integer);
    match index {
        Some(index) if index >= node.children.len() as i64 => {
            Err(format!("{index} not a subvolume-index"))
        }
        _ => Ok(()),
    }
}

/// `PATTERN:SUBVOLUME,SUBVOLUME;PATTERN:…`
fn switch_pattern(node: &TranslatorNode, nodes: &[TranslatorNode]) -> Result<(), String> {
    let Some(value) = node.options.value("pattern.switch.case") else { return Ok(()) };
    let is_child = |name: &str| has_child(node, nodes, name);
    let fits = |case: &str| {
        let names = case.split_once(':').map(|(_, names)| names).filter(|names| !names.is_empty());
        names.is_some_and(|names| names.split(',').all(is_child))
    };
    unless(value.split(';').filter(|case| !case.is_empty()).all(fits), || {
        format!("option pattern.switch.case {value}: expected PATTERN:SUBVOLUME[,SUBVOLUME][;...]")
    })
}

fn file_sizes(node: &TranslatorNode, _: &[TranslatorNode]) -> Result<(), String> {
    let (min, max) = (size(node, "min-file-size", 0), size(node, "max-file-size", 0));
    // Also where the maximum is not set: the translator compares with its default, 0.
    unless(min <= max, || {
        format!("minimum size ({min}) of a file is greater than the maximum size ({max})")
    })
}

fn cache_timeout(node: &TranslatorNode, _: &[TranslatorNode]) -> Result<(), String> {
    let timeout = node.options.value("cache-timeout").and_then(number::integer);
    let seconds = timeout.unwrap_or(0);
    unless(seconds >= 0, || {
        format!("'{seconds}' in 'option cache-timeout {seconds}' is smaller than minimum value '0'")
    })
}

fn aggregate_size(node: &TranslatorNode, _: &[TranslatorNode]) -> Result<(), String> {
    let aggregate = size(node, "aggregate-size", 128 << 10);
    let window = size(node, "cache-size", 1 << 20);
    unless(aggregate <= window, || {
        format!("aggregate-size({aggregate}) cannot be more than window-size({window})")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::OptionList;

    fn check(xlator: &str, options: &[(&str, &str)], want: &str) {
        let none = OptionList::default();
        let child = |name: &str| TranslatorNode {
            kind: "protocol/client".into(),
            name: name.into(),
            options: none.clone(),
            children: vec![],
        };
        let pairs = options.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
        let options = OptionList::from_newest_first(pairs.collect());
        let kind = xlator.to_owned().into();
        let top = TranslatorNode {
            kind,
            name: "v-top".into(),
            options: options.clone(),
            children: vec![0, 1],
        };
        let answer = start_faults(&[child("v-client-0"), child("v-client-1"), top]);
        assert_eq!(answer.concat(), want, "{options:?}");
    }

    #[test]
    fn values_that_do_not_go_together() {
        let wanted = "aggregate-size(2097152) cannot be more than window-size(1048576)";
        check("performance/write-behind", &[("aggregate-size", "2MB")], wanted);
        check("performance/write-behind", &[("aggregate-size", "2MB"), ("cache-size", "4MB")], "");
        let wanted = "minimum size (1) of a file is greater than the maximum size (0)";
        check("performance/io-cache", &[("min-file-size", "1")], wanted);
        check("performance/io-cache", &[("min-file-size", "1"), ("max-file-size", "1")], "");
        check(
            "performance/io-cache",
            &[("min-file-size", "2"), ("max-file-size", "1")],
            "minimum size (2) of a file is greater than the maximum size (1)",
        );
    }

    #[test]
    fn values_that_no_volfile_can_hold() {
        let wanted = "option log-level: volume files cannot hold the value 'a \"b'";
        check("debug/io-stats", &[("log-level", "a \"b")], wanted);
        for value in [r#""^(.+)\\.tmp$""#, r#""a b""#, r#""a\"b""#] {
            assert!(is_quoted(value), "{value}");
        }
        for value in ["\"", "\"\"", r#""a"b""#, r#""a\""#, "\"a\nb\"", r#""a" "b""#] {
            assert!(!is_quoted(value), "{value}");
        }
    }

    #[test]
    fn names_and_numbers_of_subvolumes() {
        check("cluster/replicate", &[("read-subvolume-index", "1")], "");
        check("cluster/replicate", &[("read-subvolume-index", "2")], "2 not a subvolume-index");
        let pattern = |value| [("pattern.switch.case", value)];
        check("cluster/switch", &pattern("*.jpg:v-client-0;*:v-client-0,v-client-1"), "");
        let wrong = "option pattern.switch.case a: expected PATTERN:SUBVOLUME[,SUBVOLUME][;...]";
        check("cluster/switch", &pattern("a"), wrong);
    }
}
