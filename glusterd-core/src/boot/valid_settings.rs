//! The settings without what cannot be right in them: for a node that has volumes to serve whatever happened to its
//! settings.

use super::args::Args;
use super::file_settings::PREFIX;
use super::settings::{Settings, Sources, merge};
use config::{Config, File, FileFormat};
use std::collections::{BTreeSet, HashMap};

/// Of the values that were refused; their pairs grow with the square.
const TRIED_AGAIN_MAX: usize = 24;

/// As [`merge`], without the values in `glusterd.toml` and the environment that it refuses.
///
/// # Errors
/// The volfile or the command line is wrong.
pub fn merge_what_is_valid(args: &Args, sources: Sources<'_>) -> Result<Settings, String> {
    let all = as_variables(sources.toml, sources.environment);
    let from = |chosen: &BTreeSet<usize>| {
        let environment = &Vec::from_iter(chosen.iter().map(|at| all[*at].clone()));
        merge(args, Sources { toml: None, environment, ..sources })
    };
    let (mut valid, mut refused) = (BTreeSet::new(), Vec::new());
    for at in 0..all.len() {
        valid.insert(at);
        if from(&valid).is_err() {
            valid.remove(&at);
            refused.push(at);
        }
    }
    // A value may need a later one, and a certificate and its key need each other.
    refused.truncate(TRIED_AGAIN_MAX);
    loop {
        let alone = refused.iter().map(|at| [*at, *at]);
        let pairs =
            refused.iter().flat_map(|a| refused.iter().filter(move |b| a < *b).map(|b| [*a, *b]));
        let mut larger = alone.chain(pairs).map(|more| &valid | &BTreeSet::from(more));
        let Some(larger) = larger.find(|it| from(it).is_ok()) else { return from(&valid) };
        valid = larger;
        refused.retain(|at| !valid.contains(at));
    }
}

type Sections = HashMap<String, HashMap<String, config::Value>>;

/// Each value of both as the variable that would set it, the environment's last.
fn as_variables(
    toml: Option<(&str, &str)>,
    environment: &[(String, String)],
) -> Vec<(String, String)> {
    let text = toml.map_or("", |(_, text)| text);
    let parts = match sections(text) {
        Some(whole) => vec![whole],
        None => line_by_line(text),
    };
    let variable = |section: &str, key: &str, value: config::Value| {
        let name = format!("{PREFIX}{section}__{key}").to_uppercase();
        Some((name, value.into_string().ok()?))
    };
    let mut variables: Vec<(String, String)> = Vec::new();
    for (section, keys) in parts.into_iter().flatten() {
        variables
            .extend(keys.into_iter().filter_map(|(key, value)| variable(&section, &key, value)));
    }
    // Which of two that contradict each other counts must not change from start to start: of the same name the last one.
    variables.sort_by(|a, b| a.0.cmp(&b.0));
    variables.extend(environment.iter().filter(|(key, _)| key.starts_with(PREFIX)).cloned());
    variables
}

fn sections(toml: &str) -> Option<Sections> {
    let file = File::from_str(toml, FileFormat::Toml);
    Config::builder().add_source(file).build().ok()?.try_deserialize().ok()
}

/// Of a file that is no TOML as a whole, the lines that are; none below a section whose name cannot be read.
fn line_by_line(toml: &str) -> Vec<Sections> {
    let mut section = None;
    let mut found = Vec::new();
    for line in toml.lines() {
        if line.trim_start().starts_with('[') {
            section = sections(line).is_some().then_some(line);
        } else if let Some(section) = section {
            found.extend(sections(&format!("{section}\n{line}")));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_valid_counts_beside_a_mistake() {
        let check = |toml: &str, env: &[(&str, &str)], want: (u16, &str)| {
            let variables: Vec<_> =
                env.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
            let sources = Sources {
                volfile: None,
                toml: Some(("glusterd.toml", toml)),
                environment: &variables,
            };
            merge(&Args::default(), sources).unwrap_err();
            let got = merge_what_is_valid(&Args::default(), sources).unwrap();
            assert_eq!((got.listen_port, got.workdir.to_str().unwrap()), want, "{toml} | {env:?}");
        };
        let valid = "[daemon]\nworking_directory = \"/w\"\n[network]\nlisten_port = 5\n";
        check(&format!("{valid}listen_prt = 6\n"), &[], (5, "/w"));
        check(&format!("{valid}base_port = 61000\nmax_port = 60000\n"), &[], (5, "/w"));
        check(&format!("{valid}[coordinator]\nurl = \"etcd\"\n"), &[], (5, "/w"));
        check(valid, &[("GLUSTERD_COORDINATOR_URL", "etcd://h")], (5, "/w"));
        check(valid, &[("GLUSTERD_NETWORK__LISTEN_PORT", "many")], (5, "/w"));
        // No TOML as a whole.
        check(&format!("{valid}[network\n"), &[], (5, "/w"));
        check(&format!("{valid}listen_port = 6\n"), &[], (6, "/w"));
        check(&format!("{valid}url = \"etcd://h\n"), &[], (5, "/w"));
        check(&format!("{valid}[netw\nlisten_port = 6\n"), &[], (5, "/w"));
        check(&format!("= \n{valid}"), &[], (5, "/w"));
    }

    #[test]
    fn values_that_need_each_other_count_beside_a_mistake() {
        let valid = "[network]\nbase_port = 61000\nmax_port = 62000\n[http]\nlisten = \"0.0.0.0:24010\"\n\
                     tls_cert_file = \"/c\"\ntls_key_file = \"/k\"\ntoken_file = \"/t\"\n";
        let read = |toml: &str| {
            let volfile =
                "volume management\ntype mgmt/glusterd\noption max-port 60999\nend-volume\n";
            let (volfile, toml) = (Some(("glusterd.vol", volfile)), Some(("glusterd.toml", toml)));
            let sources = Sources { volfile, toml, environment: &[] };
            let args = &Args::default();
            format!(
                "{:?}",
                merge(args, sources).or_else(|_| merge_what_is_valid(args, sources)).unwrap()
            )
        };
        assert!(read(valid).contains("61000") && read(valid).contains("0.0.0.0:24010"));
        assert_eq!(read(&format!("{valid}tls_dh_file = \"/d\"\n[log]\nlevle = 1\n")), read(valid));
    }
}
