//! Truncation of values that are quoted in messages.

const MAX_CHARS: usize = 60;

/// Truncates `text` to 60 characters, and appends `…` if anything was removed.
pub fn cut(text: &str) -> String {
    match text.char_indices().nth(MAX_CHARS) {
        None => text.to_owned(),
        Some((end, _)) => format!("{}…", &text[..end]),
    }
}

/// Truncates like [`cut`], replacing invalid UTF-8. It decodes only a prefix, so its cost does not grow with `bytes`.
pub fn cut_bytes(bytes: &[u8]) -> String {
    // A character has up to 4 bytes, and one more character shows whether anything was removed.
    let length = bytes.len().min(4 * (MAX_CHARS + 1));
    cut(&String::from_utf8_lossy(&bytes[..length]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decoding_a_prefix_equals_decoding_everything() {
        for unit in [
            "a".as_bytes(),
            "ä".as_bytes(),
            "😀".as_bytes(),
            b"\xff",
            b"\xf0\x9f\x98",
            "a😀".as_bytes(),
        ] {
            for count in 0..300 {
                let bytes = unit.repeat(count);
                assert_eq!(
                    cut_bytes(&bytes),
                    cut(&String::from_utf8_lossy(&bytes)),
                    "{count} × {unit:?}"
                );
            }
        }
    }

    #[test]
    fn truncates_to_sixty_characters() {
        assert_eq!(cut(""), "");
        assert_eq!(cut(&"ä".repeat(60)), "ä".repeat(60));
        assert_eq!(cut(&"ä".repeat(61)), format!("{}…", "ä".repeat(60)));
    }
}
