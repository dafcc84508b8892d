//! HAProxy's buffer size, which limits error files, map lines and SPOE frames.

use haptic_plugin_sdk::{
    File, Lines,
    haproxy::{FirstWord, Words, first_word},
};

/// HAProxy's default `tune.bufsize`.
pub const DEFAULT_BUFFER_BYTES: u64 = 16_384;

/// Returns the `tune.bufsize` of `haproxy.cfg`, or `None` if that is not a data file or the value is not a literal. Of
/// several values it returns the largest, because they may be in the branches of a conditional block.
pub fn buffer_bytes(data_files: &[File]) -> Option<u64> {
    let config = data_files.iter().find(|data| data.path() == "haproxy.cfg")?;
    let mut largest = None;
    let mut words = Words::default();
    let mut lines = Lines::of(config);
    while let Some(line) = lines.next_line() {
        if first_word(line.text) == FirstWord::Plain(b"tune.bufsize") {
            words.split(line.number, line.text);
            largest = largest.max(Some(size(&words.text(1))?));
        }
    }
    Some(largest.unwrap_or(DEFAULT_BUFFER_BYTES))
}

fn size(text: &str) -> Option<u64> {
    let digits = text.trim_end_matches(char::is_alphabetic);
    let factor = match &text[digits.len()..] {
        "" => 1,
        "k" | "K" => 1 << 10,
        "m" | "M" => 1 << 20,
        _ => return None,
    };
    digits
        .parse::<u64>()
        .ok()?
        .checked_mul(factor)
        .filter(|bytes| *bytes >= 1024)
}
