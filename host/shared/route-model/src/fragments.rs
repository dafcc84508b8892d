//! Long texts that the route tables store once, under their digest.
//!
//! A map line holds 15,000 bytes, so `@DIGEST@DIGEST…` replaces a long text. Routes with the same policy or headers
//! share its fragments. A fragment never changes, and a candidate that refers to one starts with `??`.
//!
//! | Text | Stored if | Form |
//! |---|---|---|
//! | A parameter's value of over 128 bytes | The candidate's targets exceed 1,024 bytes | `policy=@DIGEST` |
//! | The weighted targets | They still exceed 1,024 bytes | `>@DIGEST`, then the route's name |
//! | A test's name or text of over 128 bytes | Tests exceed 2,048 bytes | `matches:@DIGEST`, `equals:@DIGEST:SHA256` |
//! | A page of candidates | The line is full | `?@DIGEST^?@DIGEST` |

use std::collections::BTreeMap;

use serde::Serialize;

use crate::text;

/// The size of one entry. It fits into a runtime command for an old worker.
pub(crate) const FRAGMENT_BYTES: usize = 7_000;
/// A text of up to this size stays inline.
const SHORT_BYTES: usize = 128;

/// Entries of `routes.map`, by their key.
#[derive(Debug, Default, Serialize)]
pub struct Fragments(BTreeMap<String, String>);

/// A key of a fragment in a text.
pub struct FragmentReference<'a> {
    /// The key without its `@`.
    pub digest: &'a str,
    /// The text up to the next key.
    pub following: &'a str,
}

impl Fragments {
    /// The host recognizes a key of `@` and this many digits, and adds its entry before any that refers to it.
    pub const DIGITS: usize = 32;

    /// Returns whether a text of the tables refers to a fragment. Any other `@` is percent-encoded.
    pub fn are_in(text: &str) -> bool {
        text.contains('@')
    }

    /// Returns the text before the first key, and the keys. An error has the text after an `@` that is too short for one.
    pub fn split(text: &str) -> (&str, impl Iterator<Item = Result<FragmentReference<'_>, &str>>) {
        let mut pieces = text.split('@');
        let start = pieces.next().unwrap_or_default();
        let references = pieces.map(|piece| match piece.split_at_checked(Self::DIGITS) {
            Some((digest, following)) => Ok(FragmentReference { digest, following }),
            None => Err(piece),
        });
        (start, references)
    }

    /// Replaces each key in the text with its fragment. Any other `@` stays.
    pub fn expand(text: &str, mut fragment: impl FnMut(&str) -> String) -> String {
        let (start, references) = Self::split(text);

        let mut expanded = start.to_owned();
        for reference in references {
            match reference {
                Ok(FragmentReference { digest, following }) if is_lower_hex(digest) => {
                    expanded.push_str(&fragment(&format!("@{digest}")));
                    expanded.push_str(following);
                }
                Ok(FragmentReference { digest, following }) => expanded.extend(["@", digest, following]),
                Err(piece) => expanded.extend(["@", piece]),
            }
        }
        expanded
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns a short text as it is. Stores a long one, and returns the keys of its fragments.
    pub(crate) fn shorten(&mut self, text: String) -> String {
        if text.len() <= SHORT_BYTES {
            return text;
        }
        // Encoded texts are ASCII, so a chunk splits no character.
        let chunks = text.as_bytes().chunks(FRAGMENT_BYTES).map(String::from_utf8_lossy);
        let mut keys = String::new();
        for chunk in chunks {
            keys.push('@');
            keys.push_str(&self.insert(chunk.into_owned()));
        }
        keys
    }

    /// Stores one fragment, and returns its digest.
    pub(crate) fn insert(&mut self, fragment: String) -> String {
        let digest = text::digest(&fragment, Self::DIGITS);
        self.0.insert(format!("@{digest}"), fragment);
        digest
    }
}

impl IntoIterator for Fragments {
    type Item = (String, String);
    type IntoIter = std::collections::btree_map::IntoIter<String, String>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

fn is_lower_hex(text: &str) -> bool {
    text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}
