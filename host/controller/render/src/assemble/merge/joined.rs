//! Joins the values of a key's claims into one map line. If they do not fit, they can overflow into additional map
//! entries, called fragments, which the line refers to.

use std::sync::Arc;

use haptic_model::{Digest, MapEntry, Origin};

use super::keys::KeyClaim;
use crate::map_entry::Overflow;

/// The limits for a line that overflows. They limit the work of a script that reads all of it.
const MAX_FRAGMENTS: usize = 128;
const MAX_CLAIMS: usize = 4096;
const KEY_BYTES: usize = 1 + MapEntry::FRAGMENT_DIGITS;

#[derive(Debug, Default)]
pub(super) struct JoinedLine {
    pub(super) value: Arc<str>,
    pub(super) fragments: Vec<Fragment>,
    /// The number of claims that fit.
    pub(super) count: usize,
}

/// An additional map entry that holds consecutive values of an overflowing line.
#[derive(Debug)]
pub(super) struct Fragment {
    pub(super) key: Arc<str>,
    pub(super) value: Arc<str>,
    pub(super) origin: Arc<Origin>,
}

impl JoinedLine {
    /// Joins claims that are in line order. Without `overflow`, they must fit into a line of `limit` bytes.
    pub(super) fn new(claims: &[Arc<KeyClaim>], separator: char, overflow: Option<&Overflow>, limit: usize) -> Self {
        let key = claims.first().map_or("", |first| &first.claim.key);
        let separator = separator.to_string();
        let join = |claims: &[Arc<KeyClaim>]| {
            claims
                .iter()
                .map(|accepted| &*accepted.claim.value)
                .collect::<Vec<_>>()
                .join(&separator)
        };
        let fitting = |claims: &[Arc<KeyClaim>], key_bytes: usize| {
            let mut length = key_bytes + 1;
            let fits = |next: &&Arc<KeyClaim>| {
                length += next.claim.value.len() + separator.len();
                length - separator.len() <= limit
            };
            claims.iter().take_while(fits).count()
        };
        let Some(Overflow { prefix, skipped }) = overflow.filter(|_| fitting(claims, key.len()) < claims.len()) else {
            return Self {
                value: join(claims).into(),
                fragments: Vec::new(),
                count: claims.len(),
            };
        };
        let max_references =
            limit.saturating_sub(key.len() + 1 + skipped.len()) / (prefix.len() + KEY_BYTES + separator.len());
        let mut fragments = Vec::new();
        let mut count = 0;
        while fragments.len() < max_references.min(MAX_FRAGMENTS) {
            let rest = &claims[count..claims.len().min(MAX_CLAIMS)];
            let taken = &rest[..fitting(rest, KEY_BYTES)];
            let Some(first) = taken.first() else { break };
            let value = join(taken);
            // The digest includes the line's key, so two lines never share a fragment.
            let digest = Digest::compute(format!("{key} {} {value}", fragments.len()).as_bytes()).to_string();
            let key = format!("@{}", &digest[..MapEntry::FRAGMENT_DIGITS]).into();
            fragments.push(Fragment {
                key,
                value: value.into(),
                origin: Arc::clone(&first.origin),
            });
            count += taken.len();
        }
        let references = fragments.iter().map(|fragment| format!("{prefix}{}", fragment.key));
        let parts: Vec<_> = references
            .chain((count < claims.len()).then(|| skipped.clone()))
            .collect();
        Self {
            value: parts.join(&separator).into(),
            fragments,
            count,
        }
    }
}
