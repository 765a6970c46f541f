//! What the name and the value of an option must not be, whichever option it is. Stock's daemon takes all of it.
//!
//! Pure. Facts: each pair is a line `KEY=VALUE` of the volume's files, and stock's daemon does not start with one that has no value
//! (libglusterfs/src/store.c). Whoever reads a volfile gives what stands between backticks to a shell, also inside
//! quotes (libglusterfs/src/graph.y) (v10.3).

use crate::model::is_volfile_word;

/// Without the line break. Stock's daemon crashes when it writes a longer line, which it does at its start
/// (`_storeopts` in glusterd-store.c, v10.3 and v11.1).
const LINE_BYTES_MAX: usize = 4091;

/// # Errors
/// The text for the user.
pub(super) fn check_pair_text(key: &str, value: &str) -> Result<(), String> {
    let has = |signs: &[char]| key.contains(signs) || value.contains(signs);
    let is_of_translator = key.starts_with("user.xlator.");
    let is_note = key.starts_with("user.") && !is_of_translator;
    let why = if has(&['\n', '\r']) {
        "have a line break in its name or its value".to_owned()
    } else if has(&['`']) && !is_note {
        "have a backtick: bricks and mounts would run it as a command".to_owned()
    } else if is_note && key.contains('=') || is_of_translator && !is_volfile_word(key) {
        format!("be called '{key}'")
    } else if value.is_empty() {
        "have an empty value".to_owned()
    } else if key.len() + 1 + value.len() > LINE_BYTES_MAX {
        format!("have more than {LINE_BYTES_MAX} bytes with its name")
    } else {
        return Ok(());
    };
    Err(format!("An option must not {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `want`: a part of the refusal; nothing if there is none.
    fn check(key: &str, value: &str, want: &str) {
        let got = check_pair_text(key, value).err().unwrap_or_default();
        assert!(got.contains(want) && got.is_empty() == want.is_empty(), "{key}: {got}");
    }

    #[test]
    fn no_shell_command_gets_into_a_volfile() {
        check("cluster.extra-hash-regex", "`id`", "backtick");
        check("extra-hash-regex", "\"a `id`\"", "backtick");
        check("auth.allow", "/a`b(10.0.0.1)", "backtick");
        check("user.xlator.x.`id`", "1", "backtick");
        check("user.xlator.x.a b", "1", "be called");
        check("user.note", "see `man gluster`", "");
    }

    #[test]
    fn stocks_daemon_can_read_each_line() {
        check("user.note", "a\nb", "line break");
        check("user.note", "", "empty");
        check("user.a=b", "c", "be called");
        check("user.a", "b=c", "");
        check("user.a", &"x".repeat(4084), "");
        check("user.a", &"x".repeat(4085), "4091 bytes");
    }
}
