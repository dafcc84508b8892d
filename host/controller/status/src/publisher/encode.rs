//! Compresses and splits text so that it fits into Kubernetes objects.

use base64::{Engine as _, prelude::BASE64_STANDARD};

use crate::publisher::PublisherSettings;

/// Maximum number of parts per text.
pub(super) const MAX_PARTS: usize = 16;
/// The zstd default. For this kind of text, higher levels cost much more and save little.
const COMPRESSION_LEVEL: i32 = 3;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Encoded {
    pub(super) compressed: bool,
    /// The parts, which form the whole text when concatenated in order.
    pub(super) parts: Vec<String>,
}

/// Encodes `text`. Returns `None` if it is too large even when compressed and split. Slow for large texts.
pub(super) fn encode(text: String, settings: &PublisherSettings) -> Option<Encoded> {
    if text.len() <= settings.compression_threshold && json_len(&text) <= settings.object_limit {
        return Some(Encoded {
            compressed: false,
            parts: vec![text],
        });
    }
    let compressed = zstd::encode_all(text.as_bytes(), COMPRESSION_LEVEL).expect("writing to memory does not fail");
    let encoded = BASE64_STANDARD.encode(compressed);
    let parts: Vec<_> = encoded
        .as_bytes()
        .chunks(settings.object_limit.max(1))
        .map(|part| String::from_utf8_lossy(part).into_owned())
        .collect();
    (parts.len() <= MAX_PARTS).then_some(Encoded {
        compressed: true,
        parts,
    })
}

/// Returns the length of `text` as a JSON string, excluding the quotes.
fn json_len(text: &str) -> usize {
    text.bytes()
        .map(|byte| match byte {
            b'"' | b'\\' | b'\n' | b'\r' | b'\t' | 8 | 12 => 2,
            0..32 => 6,
            _ => 1,
        })
        .sum()
}

#[cfg(test)]
mod tests;
