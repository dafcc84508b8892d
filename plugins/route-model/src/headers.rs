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
pub(crate) fn encode_block(texts: &[&str]) -> String {
    let mut block = Vec::new();
    for text in texts {
        let (mut rest, mut limit, mut bits) = (text.len(), 240, 4);
        while rest >= limit {
            block.push((rest | limit).to_le_bytes()[0]);
            (rest, limit, bits) = ((rest - limit) >> bits, 128, 7);
        }
        block.push(rest.to_le_bytes()[0]);
        block.extend(text.bytes());
    }
    BASE64_STANDARD.encode(block)
}

pub(crate) fn decode_block(encoded: &str) -> Option<Vec<String>> {
    let block = BASE64_STANDARD.decode(encoded).ok()?;
    let (mut rest, mut texts) = (block.as_slice(), Vec::new());
    while !rest.is_empty() {
        let mut length = 0;
        for (limit, shift) in [(240, 0), (128, 4), (128, 11), (128, 18)] {
            let byte = usize::from(*rest.split_off_first()?);
            length += byte << shift;
            if byte < limit {
                break;
            }
        }
        texts.push(String::from_utf8(rest.split_off(..length)?.to_vec()).ok()?);
    }
    Some(texts)
}
