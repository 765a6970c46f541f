//! The settings without what cannot be right in them: for a node that has volumes to serve whatever happened to its
//! settings.

use super::args::Args;
use super::file_settings::PREFIX;
use super::settings::{Settings, Sources, merge};
use config::{Config, File, FileFormat};
use std::collections::HashMap;

/// As [`merge`], without the values in `glusterd.toml` and the environment that it refuses.
///
/// # Errors
/// The volfile or the command line is wrong.
pub fn merge_what_is_valid(args: &Args, sources: Sources<'_>) -> Result<Settings, String> {
    let mut valid = Vec::new();
    let from = |environment: &[(String, String)]| {
        merge(args, Sources { toml: None, environment, ..sources })
    };
    for value in as_variables(sources.toml, sources.environment) {
        valid.push(value);
        if from(&valid).is_err() {
            valid.pop();
        }
    }
    from(&valid)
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
}
