//! `volume set help` and `help-xml`.
//!
//! Facts: glusterd_get_volopt_content, xlators/mgmt/glusterd/src/glusterd-utils.c:13573 (v10.3);
//! the recordings in `recorded/`.

use super::map::OptionMap;
use crate::model::Release;
use std::collections::HashMap;
use std::fmt::Write;

/// A line for each text: the first major release that says so, whose words and default it has (the daemon's `map`, or the
/// `translator`), key, translator, text. A later line replaces an earlier one of the same option.
const TEXTS: &str = include_str!("help.tsv");

/// What is printed of an option.
struct OptionHelp {
    key: &'static str,
    default: &'static str,
    text: String,
}

/// The text as the CLI prints it.
pub fn help_text(release: Release) -> String {
    let mut out = String::with_capacity(1 << 16);
    for OptionHelp { key, default, text } in documented(release) {
        let _ = write!(out, "Option: {key}\nDefault Value: {default}\nDescription: {text}\n\n");
    }
    out
}

pub fn help_xml(release: Release) -> String {
    let mut out = String::with_capacity(1 << 16);
    out.push_str("<?xml version=\"1.0\" encoding=\"UTF-8\" standalone=\"yes\"?>\n<options>");
    for OptionHelp { key, default, text } in documented(release) {
        let _ = write!(
            out,
            "<option><defaultValue>{}</defaultValue><description>{}</description><name>{}</name></option>",
            escape_xml(default),
            escape_xml(&text),
            escape_xml(key)
        );
    }
    out.push_str("</options>\n");
    out
}

/// Everything that is printed, in map order.
fn documented(release: Release) -> impl Iterator<Item = OptionHelp> {
    let map = OptionMap::of(release);
    let mut texts = HashMap::new();
    for line in TEXTS.lines() {
        let cells: Vec<&str> = line.splitn(5, '\t').collect();
        let [since, source, key, xlator, text] = cells[..] else { continue };
        if since.parse().is_ok_and(|since: u32| since <= map.release.major) {
            texts.insert((key, xlator), (source, text));
        }
    }
    map.rows.iter().filter_map(move |opt| {
        let (source, text) = texts.get(&(opt.key, opt.xlator))?;
        let default = match *source {
            "map" => opt.map_default,
            _ => opt.declared.and_then(|declared| declared.default),
        };
        let text = text.replace("\\n", "\n").replace("\\t", "\t");
        Some(OptionHelp { key: opt.key, default: default.unwrap_or("(null)"), text })
    })
}

/// As the text of an element, the way libxml2 writes it for GlusterFS.
pub fn escape_xml(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Recordings of the stock daemon.
    #[test]
    fn help_is_as_recorded() {
        let check = |ours: String, theirs: &str| {
            let differs = ours.lines().zip(theirs.lines()).find(|(a, b)| a != b);
            assert_eq!(differs, None);
            assert_eq!(ours.len(), theirs.len());
        };
        check(help_text(Release::default()), include_str!("recorded/help.txt"));
        check(help_xml(Release::default()), include_str!("recorded/help.xml"));
    }
}
