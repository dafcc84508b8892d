//! The regular expressions of routes, as PCRE2 gets them.

use std::ops::Range;

use crate::{Environment, Interrupt};

/// PCRE counts backtracking steps, and each of them may scan the whole subject. This limits their product.
const MAX_SCANNED_BYTES: usize = 1 << 26;
const MAX_STEPS: usize = 100_000;

/// The places of a match and of its groups.
pub type GroupRanges = Vec<Option<Range<usize>>>;

/// The texts of a match and of its groups. That of a group which took no part is empty.
pub(crate) type Groups = Vec<Vec<u8>>;

#[derive(Clone, Copy)]
pub struct Search<'a> {
    pub pattern: &'a str,
    pub subject: &'a [u8],
}

pub(crate) fn find_groups(
    environment: &mut dyn Environment,
    tenant: &str,
    search: Search<'_>,
) -> Result<Option<Groups>, Interrupt> {
    let text = |range: Option<Range<usize>>| range.and_then(|it| search.subject.get(it)).unwrap_or_default().to_vec();
    Ok(environment.search(tenant, search)?.map(|ranges| ranges.into_iter().map(text).collect()))
}

impl Search<'_> {
    /// Returns the limit of steps for this subject. Searches with the same pattern and limit have the same source.
    pub fn max_steps(self) -> usize {
        MAX_SCANNED_BYTES / self.subject.len().next_power_of_two().max(512)
    }

    /// Returns the expression to compile. Reaching its limit must be an error, and not a mismatch.
    pub fn source(self) -> String {
        let pattern = self.pattern;
        // A Unicode property costs several times as much for each byte.
        let divisor = if [r"\p", r"\P", r"\X"].iter().any(|escape| pattern.contains(escape)) { 16 } else { 1 };
        // PCRE applies its limit to each start position, so the expression itself does the search.
        let start = if route_model::pattern::is_anchored(pattern) { "" } else { r"(?s:.*?)\K" };
        format!(r"(*LIMIT_MATCH={})\A(?:{start}(?:{pattern}))", MAX_STEPS.min(self.max_steps() / divisor))
    }
}
