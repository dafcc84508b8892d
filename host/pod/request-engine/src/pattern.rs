//! The regular expressions of routes, as PCRE2 gets them.

use std::ops::Range;

use regex_lite::RegexBuilder;

use crate::{EngineError, Environment, Interrupt};

/// PCRE counts backtracking steps, and each of them may scan the whole subject. This limits their product.
const MAX_SCANNED_BYTES: usize = 1 << 26;
const MAX_STEPS: usize = 100_000;
/// The time of a linear search grows with the product of the automaton's size and the subject's length. This limits it.
const MAX_LINEAR_BYTES: usize = 1 << 27;
const MAX_AUTOMATON_BYTES: usize = 1 << 16;
/// The syntax that both engines accept with different meanings, such as possessive quantifiers.
const AMBIGUOUS: [&str; 12] = [
    "++", "*+", "?+", "}+", "{,", "{ ", ", ", " }", r"\v", r"\<", r"\>", r"\b{",
];

/// The byte ranges of a match and of its groups.
pub type GroupRanges = Vec<Option<Range<usize>>>;

/// The texts of a match and of its groups. A group that did not participate is empty.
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
    let text = |range: Option<Range<usize>>| {
        range
            .and_then(|range| search.subject.get(range))
            .unwrap_or_default()
            .to_vec()
    };
    Ok(environment
        .search(tenant, search)?
        .map(|ranges| ranges.into_iter().map(text).collect()))
}

impl Search<'_> {
    /// Returns the limit of steps for this subject. Searches with the same pattern and limit have the same source.
    pub fn max_steps(self) -> usize {
        MAX_SCANNED_BYTES / self.subject.len().next_power_of_two().max(512)
    }

    /// Searches without backtracking, after PCRE2 has reached its limit. PCRE2 is tried first, because its JIT code is
    /// much faster for ordinary subjects.
    pub fn in_linear_time(self) -> Result<Option<GroupRanges>, EngineError> {
        let size_limit = (MAX_LINEAR_BYTES / self.subject.len().max(1)).min(MAX_AUTOMATON_BYTES);
        let regex = RegexBuilder::new(self.pattern).size_limit(size_limit).build();
        let regex = regex
            .ok()
            .filter(|_| self.has_one_meaning())
            .ok_or(EngineError::Backtracking)?;
        // Each byte becomes one character, as in PCRE2 without UTF.
        let text: String = self.subject.iter().copied().map(char::from).collect();
        let offset = |position: usize| text[..position].chars().count();
        let range = |group: regex_lite::Match<'_>| offset(group.start())..offset(group.end());
        Ok(regex
            .captures(&text)
            .map(|groups| groups.iter().map(|group| group.map(range)).collect()))
    }

    fn has_one_meaning(self) -> bool {
        let flags = |group: &str| {
            group
                .chars()
                .take_while(|character| character.is_alphabetic() || *character == '-')
                .all(|flag| "isP-".contains(flag))
        };
        self.pattern.is_ascii()
            && self.pattern.split("(?").skip(1).all(flags)
            && !AMBIGUOUS.iter().any(|syntax| self.pattern.contains(syntax))
            // Only PCRE2's `$` matches before a final line break.
            && !self.subject.ends_with(b"\n")
    }

    /// Returns the expression to compile. Reaching its limit must be an error, and not a mismatch.
    pub fn source(self) -> String {
        let pattern = self.pattern;
        // A Unicode property costs several times as much for each byte.
        let divisor = if [r"\p", r"\P", r"\X"].iter().any(|escape| pattern.contains(escape)) {
            16
        } else {
            1
        };
        // PCRE applies its limit to each start position, so the expression itself does the search.
        let start = if route_model::pattern::is_anchored(pattern) {
            ""
        } else {
            r"(?s:.*?)\K"
        };
        format!(
            r"(*LIMIT_MATCH={})\A(?:{start}(?:{pattern}))",
            MAX_STEPS.min(self.max_steps() / divisor)
        )
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_linear_search_equals_pcre_or_declines() {
        let parts = [
            "", "^", "$", "(.*)", ".*?", "(a|ab)", "[^/]+", r"(\w*)", "(?i)B", "a*+", "(?=a)", r"\b", "/?", "(.){2}",
            r"\v",
        ];
        let mut compared = 0;
        for pattern in parts
            .iter()
            .flat_map(|a| parts.iter().flat_map(move |b| parts.map(|c| format!("{a}{b}{c}"))))
        {
            let pcre = pcre2::bytes::Regex::new(&pattern).unwrap();
            for subject in [&b""[..], b"aab/B", b"/\xc3\xa4\xffab\x85", b"ab\n"] {
                let Ok(linear) = (Search {
                    pattern: &pattern,
                    subject,
                })
                .in_linear_time() else {
                    continue;
                };
                let ranges = |all: pcre2::bytes::Captures| {
                    (0..all.len())
                        .map(|index| all.get(index).map(|found| found.start()..found.end()))
                        .collect()
                };
                assert_eq!(
                    linear,
                    pcre.captures(subject).unwrap().map(ranges),
                    "{pattern} on {subject:?}"
                );
                compared += 1;
            }
        }
        assert!(compared > 5000, "{compared}");
    }
}
