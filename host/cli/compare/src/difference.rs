//! Decides from repeated responses whether two controllers differ.

use std::collections::BTreeSet;

use crate::response::{Aspect, ResponseValues};

/// The responses of both controllers to the repetitions of one request.
#[derive(Debug, Default)]
pub(crate) struct RepeatedResponses {
    pub(crate) old: Vec<ResponseValues>,
    pub(crate) new: Vec<ResponseValues>,
}

/// The values that each controller returned for an aspect. `None` is an absent header.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AspectDifference {
    pub(crate) aspect: Aspect,
    pub(crate) old: BTreeSet<Option<String>>,
    pub(crate) new: BTreeSet<Option<String>>,
}

/// With fewer responses, a value that alternates looks like a random one.
const ROUNDS_TO_DETECT_RANDOM: usize = 3;
const SEPARATORS: [char; 5] = ['?', '&', ';', ',', ' '];

// === impl RepeatedResponses ===

impl RepeatedResponses {
    /// Returns the aspects for which the controllers did not always return one value.
    pub(crate) fn differences(&self, ignored: &[Aspect]) -> Vec<AspectDifference> {
        let all = || self.old.iter().chain(&self.new);
        let statuses: BTreeSet<_> = all().map(|observation| observation.status).collect();
        let mut aspects: BTreeSet<_> = all().flat_map(|observation| observation.values.keys()).collect();
        if statuses.contains(&None) {
            aspects.retain(|aspect| **aspect == Aspect::Status && statuses.len() > 1);
        } else if statuses.len() > 1 {
            // Other headers are a consequence of another status.
            aspects.retain(|aspect| matches!(aspect, Aspect::Status | Aspect::Certificate | Aspect::Protocol));
        }
        let compared = aspects
            .into_iter()
            .filter(|aspect| !ignored.contains(aspect))
            .map(|aspect| AspectDifference {
                aspect: aspect.clone(),
                old: values(&self.old, aspect),
                new: values(&self.new, aspect),
            });
        compared
            .filter(|difference| difference.old.union(&difference.new).count() > 1)
            .collect()
    }
}

// === impl AspectDifference ===

impl AspectDifference {
    /// Returns whether the controllers never returned the same value.
    pub(crate) fn is_consistent(&self) -> bool {
        self.old.is_disjoint(&self.new)
    }
}

pub(crate) fn values(observations: &[ResponseValues], aspect: &Aspect) -> BTreeSet<Option<String>> {
    let texts: Option<Vec<&str>> = observations.iter().map(|observation| observation.get(aspect)).collect();
    match texts
        .filter(|_| matches!(aspect, Aspect::Location | Aspect::Header(_)))
        .and_then(|text| mask_random(&text))
    {
        Some(masked) => [Some(masked)].into(),
        None => observations
            .iter()
            .map(|observation| observation.get(aspect).map(str::to_owned))
            .collect(),
    }
}

/// Replaces the words that are new in every text, such as the `state` of a login redirect, with `*`. Returns `None` if
/// the texts vary in another way.
fn mask_random(texts: &[&str]) -> Option<String> {
    let words: Vec<Vec<&str>> = texts
        .iter()
        .map(|text| text.split_inclusive(SEPARATORS).collect())
        .collect();
    if texts.len() < ROUNDS_TO_DETECT_RANDOM || words.iter().any(|other| other.len() != words[0].len()) {
        return None;
    }
    let mut masked = String::new();
    for (index, word) in words[0].iter().enumerate() {
        let variants: BTreeSet<&str> = words.iter().map(|words| words[index]).collect();
        if variants.len() == 1 {
            masked.push_str(word);
            continue;
        }
        // A timestamp is not new in every text, but accompanies a word that is.
        if texts.iter().collect::<BTreeSet<_>>().len() < texts.len() {
            return None;
        }
        // Keep the name of a parameter, or else the constant start of a path or cookie name.
        let ends = word
            .find('=')
            .into_iter()
            .chain(word.rmatch_indices(['/', '.', '-', '_']).map(|(end, _)| end));
        let mut prefixes = ends.map(|end| &word[..=end]);
        masked.push_str(
            prefixes
                .find(|prefix| variants.iter().all(|variant| variant.starts_with(prefix)))
                .unwrap_or_default(),
        );
        masked.push('*');
        masked.extend(word.chars().last().filter(|last| SEPARATORS.contains(last)));
    }
    Some(masked)
}

#[cfg(test)]
mod tests;
