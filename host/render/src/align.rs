//! Diffs two lists of units by key.

use std::collections::HashSet;

use haptic_model::common_prefix_suffix;
use imbl::Vector;

/// The number of values after a difference among which the old key is searched first.
const WINDOW: usize = 16;
/// With more differences than this, hashing all keys is faster than searching the window.
const MAX_NEARBY_STEPS: usize = 128;

/// One difference between the old and the new list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnitChange {
    /// The old and new index of a key whose value changed.
    Changed(usize, usize),
    /// The old index of a removed key.
    Removed(usize),
    /// An added key.
    Added {
        /// The index in the new list.
        index: usize,
        /// The number of old entries that precede this position.
        after: usize,
    },
}

// === impl UnitChange ===

impl UnitChange {
    /// Returns the old and the new index.
    pub(crate) fn indexes(self) -> (Option<usize>, Option<usize>) {
        match self {
            Self::Changed(old, new) => (Some(old), Some(new)),
            Self::Removed(old) => (Some(old), None),
            Self::Added { index, .. } => (None, Some(index)),
        }
    }

    /// The number of old entries that precede this position.
    pub(crate) fn after(self) -> usize {
        match self {
            Self::Changed(old, _) | Self::Removed(old) => old,
            Self::Added { after, .. } => after,
        }
    }
}

/// Returns the differences between two lists in list order, or `None` if the common keys were reordered. Keys must be
/// unique within each list. `is_same` is a cheap test for an unchanged value.
pub(crate) fn align<'a, T: Clone>(
    old: &'a Vector<T>,
    new: &'a Vector<T>,
    is_same: impl Fn(&T, &T) -> bool,
    key: impl Fn(&'a T) -> &'a str,
) -> Option<Vec<UnitChange>> {
    let same = |(old, new): &(&'a T, &'a T)| is_same(old, new) || key(old) == key(new);
    let mut steps = Vec::new();
    let (mut front, mut back) = common_prefix_suffix(old, new, &is_same);
    let middle = |list: &'a Vector<T>, front, back: usize| list.focus().narrow(front..list.len() - back).into_iter();
    for (index, (before, now)) in (front..).zip(middle(old, front, back).zip(middle(new, front, back)).take_while(same))
    {
        front = index + 1;
        if !is_same(before, now) {
            steps.push(UnitChange::Changed(index, index));
        }
    }
    let mut changed_back = Vec::new();
    for (before, now) in middle(old, front, back).rev().zip(middle(new, front, back).rev()).take_while(same) {
        back += 1;
        if !is_same(before, now) {
            changed_back.push(UnitChange::Changed(old.len() - back, new.len() - back));
        }
    }

    let (old, new): (Vec<&T>, Vec<&T>) = (middle(old, front, back).collect(), middle(new, front, back).collect());
    let middle = Middle { old: &old, new: &new, offset: front };
    steps.extend(middle.align_nearby(&is_same, &key).or_else(|| middle.align_all(&is_same, &key))?);
    steps.extend(changed_back.into_iter().rev());
    Some(steps)
}

/// The parts of two lists between their first and last added or removed key.
struct Middle<'a, 'm, T> {
    old: &'m [&'a T],
    new: &'m [&'a T],
    /// The index of their first elements in the whole lists.
    offset: usize,
}

// === impl Middle ===

impl<'a, T> Middle<'a, '_, T> {
    /// Aligns lists with few, scattered differences, without reading the keys of the unchanged values between them.
    fn align_nearby(
        &self,
        is_same: impl Fn(&T, &T) -> bool,
        key: impl Fn(&'a T) -> &'a str,
    ) -> Option<Vec<UnitChange>> {
        let is_removed = |old: &str, rest: &[&'a T]| !rest.iter().take(WINDOW).any(|new| key(new) == old);
        let steps = self.walk(is_same, &key, is_removed, MAX_NEARBY_STEPS)?;
        // A key that is both removed and added has moved, or was outside of the window.
        let mut seen = HashSet::new();
        let is_distinct = |step: &UnitChange| match *step {
            UnitChange::Changed(..) => true,
            UnitChange::Removed(index) => seen.insert(key(self.old[index - self.offset])),
            UnitChange::Added { index, .. } => seen.insert(key(self.new[index - self.offset])),
        };
        steps.iter().all(is_distinct).then_some(steps)
    }

    fn align_all(&self, is_same: impl Fn(&T, &T) -> bool, key: impl Fn(&'a T) -> &'a str) -> Option<Vec<UnitChange>> {
        let new_keys: HashSet<&str> = self.new.iter().map(|new| key(new)).collect();
        let steps = self.walk(is_same, &key, |old, _| !new_keys.contains(old), usize::MAX)?;
        // After a reordering, the walk runs out of new values before it has matched every common key.
        let is_moved = |step: &UnitChange| matches!(step, UnitChange::Removed(index) if new_keys.contains(key(self.old[index - self.offset])));
        (!steps.iter().any(is_moved)).then_some(steps)
    }

    /// Walks both lists. Where the keys differ, `is_removed` decides from the old key and the remaining new values
    /// whether the old one was removed or the new one was added. Returns `None` after `limit` differences.
    fn walk(
        &self,
        is_same: impl Fn(&T, &T) -> bool,
        key: impl Fn(&'a T) -> &'a str,
        is_removed: impl Fn(&str, &[&'a T]) -> bool,
        limit: usize,
    ) -> Option<Vec<UnitChange>> {
        let mut steps = Vec::new();
        let (mut old, mut new) = (0, 0);
        while steps.len() < limit {
            match (self.old.get(old), self.new.get(new)) {
                (None, None) => return Some(steps),
                (Some(before), Some(now)) if is_same(before, now) => (old, new) = (old + 1, new + 1),
                (Some(before), Some(now)) if key(before) == key(now) => {
                    steps.push(UnitChange::Changed(self.offset + old, self.offset + new));
                    (old, new) = (old + 1, new + 1);
                }
                (Some(before), now) if now.is_none() || is_removed(key(before), &self.new[new..]) => {
                    steps.push(UnitChange::Removed(self.offset + old));
                    old += 1;
                }
                _ => {
                    steps.push(UnitChange::Added { index: self.offset + new, after: self.offset + old });
                    new += 1;
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use UnitChange::{Changed, Removed};

    use super::*;

    /// Diffs two lists in which a capital letter is a different value of the same key.
    fn steps(old: &[&'static str], new: &[&'static str]) -> Option<Vec<UnitChange>> {
        let lower = |text: &&'static str| text.to_lowercase();
        let list = |texts: &[&'static str]| -> Vector<(String, &'static str)> {
            texts.iter().map(|text| (lower(text), *text)).collect()
        };
        let (old, new) = (list(old), list(new));
        align(&old, &new, |a, b| a.1 == b.1, |text| &text.0)
    }

    fn new(index: usize, after: usize) -> UnitChange {
        UnitChange::Added { index, after }
    }

    #[test]
    fn reports_changed_added_and_removed_keys() {
        assert_eq!(steps(&["a", "c"], &["a", "c"]), Some(vec![]));
        assert_eq!(steps(&["a", "b", "c"], &["A", "b", "C"]), Some(vec![Changed(0, 0), Changed(2, 2)]));
        assert_eq!(steps(&["a", "c"], &["a", "b", "c"]), Some(vec![new(1, 1)]));
        assert_eq!(steps(&["a", "b", "c"], &["a", "c"]), Some(vec![Removed(1)]));
        assert_eq!(steps(&["a", "b", "d"], &["b", "c", "d"]), Some(vec![Removed(0), new(1, 2)]));
        assert_eq!(
            steps(&["a", "b", "d", "e"], &["b", "D", "E"]),
            Some(vec![Removed(0), Changed(2, 1), Changed(3, 2)])
        );
        assert_eq!(
            steps(&["a", "b", "c"], &["x", "B", "y"]),
            Some(vec![Removed(0), new(0, 1), Changed(1, 1), Removed(2), new(2, 3)])
        );
        assert_eq!(steps(&[], &["a"]), Some(vec![new(0, 0)]));
        assert_eq!(steps(&["a"], &[]), Some(vec![Removed(0)]));
    }

    #[test]
    fn finds_a_key_behind_more_additions_than_the_window() {
        let added = "1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20".split(' ');
        let now: Vec<_> = added.chain(["a", "y"]).collect();
        let expected = (0..20).map(|index| new(index, 0)).chain([Removed(1), new(21, 2)]);
        assert_eq!(steps(&["a", "x"], &now), Some(expected.collect()));
    }

    #[test]
    fn returns_none_for_reordered_keys() {
        assert_eq!(steps(&["a", "b"], &["b", "a"]), None);
        assert_eq!(steps(&["a", "b", "c"], &["c", "x", "b"]), None);
    }
}
