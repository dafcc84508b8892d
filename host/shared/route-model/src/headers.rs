//! Lists of headers, in the format of HAProxy's `add-headers-bin` and `del-headers-bin`.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use serde::{Deserialize, Serialize};

/// A name and a value.
pub type Header = [String; 2];

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Headers(pub Vec<Header>);

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct HeaderNames(pub Vec<String>);

/// Writes each text after its length, which is HAProxy's variable-length integer.
pub fn write_block<'a>(texts: impl IntoIterator<Item = &'a [u8]>) -> Vec<u8> {
    let mut block = Vec::new();
    for text in texts {
        append_block(&mut block, text);
    }
    block
}

/// Appends one text of [`write_block`].
pub fn append_block(block: &mut Vec<u8>, text: &[u8]) {
    let mut rest = text.len();
    let mut limit = 240;
    let mut bits = 4;
    while rest >= limit {
        block.push((rest | limit).to_le_bytes()[0]);
        rest = (rest - limit) >> bits;
        limit = 128;
        bits = 7;
    }
    block.push(rest.to_le_bytes()[0]);
    block.extend_from_slice(text);
}

/// Returns the texts of [`write_block`], or `None` if one is incomplete.
pub fn read_block(mut block: &[u8]) -> Option<Vec<&[u8]>> {
    let mut texts = Vec::new();
    while !block.is_empty() {
        let mut length = 0;
        for (limit, shift) in [(240, 0), (128, 4), (128, 11), (128, 18)] {
            let byte = usize::from(*block.split_off_first()?);
            length += byte << shift;
            if byte < limit {
                break;
            }
        }
        texts.push(block.split_off(..length)?);
    }
    Some(texts)
}

pub(crate) fn encode_block(texts: &[&str]) -> String {
    BASE64_STANDARD.encode(write_block(texts.iter().map(|text| text.as_bytes())))
}

pub(crate) fn decode_block(encoded: &str) -> Option<Vec<String>> {
    let block = BASE64_STANDARD.decode(encoded).ok()?;
    read_block(&block)?
        .into_iter()
        .map(|text| String::from_utf8(text.to_vec()).ok())
        .collect()
}
