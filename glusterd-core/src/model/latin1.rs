//! Free text of stock's programs, which take any bytes.

/// Keeps what is UTF-8, and reads other bytes as Latin-1: no byte is lost, and old sites get their letters back.
pub fn utf8_or_latin1(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text += chunk.valid();
        text.extend(chunk.invalid().iter().copied().map(char::from));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_encodings_give_the_same_letters() {
        assert_eq!(utf8_or_latin1(b"B\xfcro B\xc3\xbcro caf\xe9"), "Büro Büro café");
    }
}
