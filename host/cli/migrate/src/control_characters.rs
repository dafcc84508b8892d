//! Keeps the control characters in an object's text away from the terminal.

/// Escapes the characters that could move the cursor or reorder a line, in the notation of JSON and YAML.
pub(crate) fn printable(text: &str) -> String {
    text.chars()
        .map(|character| {
            if is_control(character) {
                format!("\\u{:04x}", u32::from(character))
            } else {
                character.to_string()
            }
        })
        .collect()
}

pub(crate) fn is_control(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}
