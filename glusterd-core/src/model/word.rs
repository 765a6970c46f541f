//! What a volfile can hold as one word. As stock's it is written without quotes.
//!
//! Facts: the tokens of libglusterfs/src/graph.l. Before that `preprocess` of graph.y gives what stands between backticks to a shell (v10.3).

const KEYWORDS: [&str; 5] = ["volume", "type", "option", "subvolumes", "end-volume"];

/// Whether a translator gets the text as it was given; otherwise the volfile cannot be read at all.
pub fn is_volfile_word(text: &str) -> bool {
    let breaks = |c: char| matches!(c, ' ' | '\t' | '\r' | '\n' | '"' | '\\' | '`');
    !text.is_empty()
        && !text.starts_with('#')
        && !text.contains(breaks)
        && !KEYWORDS.contains(&text)
}

#[cfg(test)]
mod tests {
    use super::is_volfile_word;

    #[test]
    fn words() {
        let check = |text, want| assert_eq!(is_volfile_word(text), want, "{text:?}");
        check("/srv/b#1", true);
        check("on;off,*:'x'", true);
        check("volumes", true);
        check("volume", false);
        check("", false);
        check("#1", false);
        check("a b", false);
        check("a`b", false);
        check("/srv/\"b\"", false);
        check("a\\", false);
    }
}
