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
    let (mut lines, mut found) = (joined.lines(), Vec::new());
    while let Some(line) = lines.next() {
        let Some((name, value)) = line.split_once('=') else { continue };
        let mut value = value.trim().to_owned();
        // A quote may be closed in a later line.
        while value.starts_with(['"', '\'']) {
            if let Some(words) = shlex::split(&value) {
                value = words.join(" ");
                break;
            }
            let Some(next) = lines.next() else { break };
            value = format!("{value}\n{next}");
        }
        found.push((name.trim().to_owned(), value));
    }
    found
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
        check("GLUSTERD_OPTIONS=\"-L INFO\n  --a=b\"\nLOG_LEVEL=INFO\n", &["-L", "INFO", "--a=b"]);
        assert_eq!(command_line(&variables("GLUSTERD_OPTIONS=\"-L INFO\n")), None);
    }
}
