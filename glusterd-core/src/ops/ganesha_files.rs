//! NFS-Ganesha's files and answers, where GlusterFS's scripts would take one volume for another. Pure.
//!
//! The scripts search without anchors: in `ganesha.conf` they take `bigdata` for `data`, and among running exports `data-1`.
//! Facts: extras/ganesha/scripts/create-export-ganesha.sh, dbus-send.sh (v10.3, v11.1).

/// The name of a volume's file in the folder `exports`.
pub fn export_file(volume: &str) -> String {
    format!("export.{volume}.conf")
}

/// The volume whose export a line of `ganesha.conf` includes.
fn included(line: &str) -> Option<&str> {
    let path = line.trim().strip_prefix("%include")?.trim().trim_matches('"');
    path.rsplit('/').next()?.strip_circumfix("export.", ".conf")
}

/// Whether `conf` includes the export of `volume`.
pub fn includes(conf: &str, volume: &str) -> bool {
    conf.lines().any(|line| included(line) == Some(volume))
}

/// Another volume in `conf` whose line the script takes for that of `volume`, so that it writes none.
pub fn taken_for<'c>(conf: &'c str, volume: &str) -> Option<&'c str> {
    conf.lines().filter_map(included).find(|other| *other != volume && other.ends_with(volume))
}

/// Whether the script would delete another volume's line with that of `volume`. It looks for the name, any character, and `conf`.
pub fn deletes_others(conf: &str, volume: &str) -> bool {
    let fits = |line: &str| {
        let mut rests =
            (0..line.len()).filter_map(|at| line.get(at..)?.strip_prefix(volume)?.get(1..));
        rests.any(|rest| rest.starts_with("conf"))
    };
    conf.lines().any(|line| included(line).is_some_and(|other| other != volume) && fits(line))
}

/// `conf` without the line that includes the export of `volume`.
pub fn without_export(conf: &str, volume: &str) -> String {
    conf.split_inclusive('\n').filter(|line| included(line) != Some(volume)).collect()
}

/// The id of the volume's export in what `dbus-send` prints for `ShowExports`: a line `uint16 ID` before a line `string "/PATH"`.
pub fn export_id(shown: &str, volume: &str) -> Option<u16> {
    let lines = shown.lines().map(str::trim);
    lines.clone().zip(lines.skip(1)).find_map(|(id, path)| {
        let path = path.strip_circumfix("string \"/", '"')?;
        let id = id.strip_prefix("uint16 ")?.parse().ok()?;
        (path.split('/').next() == Some(volume)).then_some(id)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_volumes_own_line_is_its_export() {
        let (data, big) = (
            "%include \"/s/exports/export.data.conf\"\n",
            "%include /s/exports/export.bigdata.conf\n",
        );
        let conf = format!("# export.data.conf\n{data}{big}");
        assert_eq!(taken_for(&conf, "data"), Some("bigdata"));
        assert_eq!(taken_for(&conf, "bigdata"), None);
        assert_eq!(without_export(&conf, "data"), format!("# export.data.conf\n{big}"));
        assert!(includes(&conf, "data") && !includes(big, "data"));
    }

    #[test]
    fn the_script_deletes_more_than_it_finds() {
        let check =
            |other: &str| deletes_others(&format!("%include \"/s/{}\"", export_file(other)), "app");
        assert_eq!(["myapp", "app-config", "app", "app-1"].map(check), [true, true, false, false]);
    }

    #[test]
    fn a_running_export_is_known_by_the_whole_name() {
        let shown = "struct {\n uint16 4\n string \"/v-1\"\n}\nstruct {\n uint16 2\n string \"/v/folder\"\n}";
        assert_eq!(["v", "v-1", "w"].map(|it| export_id(shown, it)), [Some(2), Some(4), None]);
    }
}
