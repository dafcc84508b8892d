//! Diffs two lists of units by key.

use std::collections::HashSet;

use haptic_model::SharedList;

/// The number of values after a difference among which the old key is searched first.
const WINDOW: usize = 16;
/// With more additions and removals than this, hashing all keys is faster than searching the window.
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
pub(crate) fn align<'a, T>(
    old: &'a SharedList<T>,
    new: &'a SharedList<T>,
    is_same: impl Fn(&T, &T) -> bool,
    key: impl Fn(&'a T) -> &'a str,
) -> Option<Vec<UnitChange>> {
    let lists = Lists { old, new };
    lists
        .align_nearby(&is_same, &key)
        .or_else(|| lists.align_all(&is_same, &key))
}

struct Lists<'a, T> {
    old: &'a SharedList<T>,
    new: &'a SharedList<T>,
}

// === impl Lists ===

impl<'a, T> Lists<'a, T> {
    /// Aligns lists with few, scattered differences, without reading the keys of the unchanged values between them.
    fn align_nearby(
        &self,
        is_same: impl Fn(&T, &T) -> bool,
        key: impl Fn(&'a T) -> &'a str,
    ) -> Option<Vec<UnitChange>> {
        let is_removed = |old: &str, next| {
            !(next..self.new.len())
                .take(WINDOW)
                .any(|new| key(&self.new[new]) == old)
        };
        let steps = self.walk(is_same, &key, is_removed, MAX_NEARBY_STEPS)?;
        // A key that is both removed and added has moved, or was outside of the window.
        let mut seen = HashSet::new();
        let is_distinct = |step: &UnitChange| match *step {
            UnitChange::Changed(..) => true,
            UnitChange::Removed(index) => seen.insert(key(&self.old[index])),
            UnitChange::Added { index, .. } => seen.insert(key(&self.new[index])),
        };
        steps.iter().all(is_distinct).then_some(steps)
    }

    fn align_all(&self, is_same: impl Fn(&T, &T) -> bool, key: impl Fn(&'a T) -> &'a str) -> Option<Vec<UnitChange>> {
        let new_keys: HashSet<&str> = self.new.iter().map(&key).collect();
        let steps = self.walk(is_same, &key, |old, _| !new_keys.contains(old), usize::MAX)?;
        // After a reordering, the walk runs out of new values before it has matched every common key.
        let is_moved =
            |step: &UnitChange| matches!(step, UnitChange::Removed(index) if new_keys.contains(key(&self.old[*index])));
        (!steps.iter().any(is_moved)).then_some(steps)
    }

    /// Walks both lists, and skips the runs that they share. Where the keys differ, `is_removed` decides from the old
    /// key and the next new index whether the old value was removed or the new one was added. Returns `None` after
    /// `limit` of those.
    fn walk(
        &self,
        is_same: impl Fn(&T, &T) -> bool,
        key: impl Fn(&'a T) -> &'a str,
        is_removed: impl Fn(&str, usize) -> bool,
        mut limit: usize,
    ) -> Option<Vec<UnitChange>> {
        let mut steps = Vec::new();
        let mut old = 0;
        let mut new = 0;
        loop {
            loop {
                let a = self.old.run_from(old);
                let b = self.new.run_from(new);
                let same = || a.iter().zip(b).take_while(|(a, b)| is_same(a, b)).count();
                match if std::ptr::eq(a, b) { a.len() } else { same() } {
                    0 => break,
                    count => (old, new) = (old + count, new + count),
                }
            }
            match (self.old.get(old), self.new.get(new)) {
                (None, None) => return Some(steps),
                (Some(before), Some(now)) if key(before) == key(now) => {
                    steps.push(UnitChange::Changed(old, new));
                    old += 1;
                    new += 1;
                    continue;
                }
                (Some(before), now) if now.is_none() || is_removed(key(before), new) => {
                    steps.push(UnitChange::Removed(old));
                    old += 1;
                }
                _ => {
                    steps.push(UnitChange::Added { index: new, after: old });
                    new += 1;
                }
            }
            limit = limit.checked_sub(1)?;
        }
    }
}

#[cfg(test)]
mod tests {
    use UnitChange::{Changed, Removed};

    use super::*;

    /// Diffs two lists in which a capital letter is a different value of the same key.
    fn steps(old: &[&'static str], new: &[&'static str]) -> Option<Vec<UnitChange>> {
        let lower = |text: &&'static str| text.to_lowercase();
        let list = |texts: &[&'static str]| -> SharedList<(String, &'static str)> {
            texts.iter().map(|text| (lower(text), *text)).collect()
        };
        let old = list(old);
        let new = list(new);
        align(&old, &new, |a, b| a.1 == b.1, |text| &text.0)
    }

    fn new(index: usize, after: usize) -> UnitChange {
        UnitChange::Added { index, after }
    }

    #[test]
    fn reports_changed_added_and_removed_keys() {
        assert_eq!(steps(&["a", "c"], &["a", "c"]), Some(vec![]));
        assert_eq!(
            steps(&["a", "b", "c"], &["A", "b", "C"]),
            Some(vec![Changed(0, 0), Changed(2, 2)])
        );
        assert_eq!(steps(&["a", "c"], &["a", "b", "c"]), Some(vec![new(1, 1)]));
        assert_eq!(steps(&["a", "b", "c"], &["a", "c"]), Some(vec![Removed(1)]));
        assert_eq!(
            steps(&["a", "b", "d"], &["b", "c", "d"]),
            Some(vec![Removed(0), new(1, 2)])
        );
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
    fn skips_the_shared_values_between_scattered_differences() {
        let old: SharedList<String> = (0..20_000).map(|number| number.to_string()).collect();
        let mut now = old.clone();
        now.remove(19_000);
        now[9_000] = "9000".to_owned();
        now.insert(500, "new".to_owned());
        let compared = std::cell::Cell::new(0);
        let is_same = |a: &String, b: &String| {
            compared.set(compared.get() + 1);
            a == b
        };
        assert_eq!(
            align(&old, &now, is_same, String::as_str),
            Some(vec![new(500, 500), Removed(19_000)])
        );
        assert!(compared.get() < 1_000, "{compared:?}");
    }

    #[test]
    fn returns_none_for_reordered_keys() {
        assert_eq!(steps(&["a", "b"], &["b", "a"]), None);
        assert_eq!(steps(&["a", "b", "c"], &["c", "x", "b"]), None);
    }
}
