//! What the daemon's systemd unit takes from `/etc/default/glusterd`.
//!
//! Commands such as `glusterd coordinator restore` run outside of that unit, and have to work on the daemon's folders and service.
//!
//! Pure. Source: `EnvironmentFile=` in systemd.exec(5).

use std::ffi::OsString;

pub const ENVIRONMENT_FILE: &str = "/etc/default/glusterd";
/// Is there if systemd manages the machine; see sd_booted(3).
pub const SYSTEMD_FOLDER: &str = "/run/systemd/system";
const OPTIONS: &str = "GLUSTERD_OPTIONS";

/// The variables in the order of the file's lines; of two with one name the later one counts.
pub fn variables(text: &str) -> Vec<(String, String)> {
    let lines = text.lines().filter(|line| !line.trim_start().starts_with(['#', ';']));
    let joined = Vec::from_iter(lines).join("\n").replace("\\\n", "");
    let variable = |line: &str| {
        let (name, value) = line.split_once('=')?;
        let value = value.trim();
        let value = match value.starts_with(['"', '\'']) {
            true => shlex::split(value)?.join(" "),
            false => value.to_owned(),
        };
        Some((name.trim().to_owned(), value))
    };
    joined.lines().filter_map(variable).collect()
}

/// The daemon's command line, with the program as its first word. `None`: a quote in the options is not closed.
pub fn command_line(variables: &[(String, String)]) -> Option<Vec<OsString>> {
    let options = variables.iter().rfind(|(name, _)| name == OPTIONS);
    let words = shlex::split(options.map_or("", |(_, value)| value))?;
    Some(["glusterd".to_owned()].into_iter().chain(words).map(OsString::from).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, options: &[&str]) {
        assert_eq!(command_line(&variables(text)).unwrap()[1..], *options, "{text}");
    }

    #[test]
    fn options_are_read_as_systemd_reads_them() {
        check("", &[]);
        check("# GLUSTERD_OPTIONS=-a\n; GLUSTERD_OPTIONS=-b\nLOG_LEVEL=INFO", &[]);
        check("GLUSTERD_OPTIONS=-L INFO\n", &["-L", "INFO"]);
        check("GLUSTERD_OPTIONS=-a\n GLUSTERD_OPTIONS = \"-f '/a b'\" \n", &["-f", "/a b"]);
        check("GLUSTERD_OPTIONS='-L \\\n INFO'\n", &["-L", "INFO"]);
    }
}
