//! What became of a list of units: which changed, which came and which went.

use std::collections::HashSet;

use haptic_model::alike_ends;
use imbl::Vector;

/// A place where the old and the new list differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// `(old index, new index)` of one key, whose value is another now.
    Changed(usize, usize),
    /// The old index of a key that is not in the new list.
    Gone(usize),
    /// A key that was not in the old list.
    New {
        /// Its new index.
        place: usize,
        /// How many of the old list stand before it.
        after: usize,
    },
}

// === impl Step ===

impl Step {
    /// The old and the new index.
    pub(crate) fn places(self) -> (Option<usize>, Option<usize>) {
        match self {
            Self::Changed(old, new) => (Some(old), Some(new)),
            Self::Gone(old) => (Some(old), None),
            Self::New { place, .. } => (None, Some(place)),
        }
    }

    /// How many of the old list stand before it.
    pub(crate) fn after(self) -> usize {
        match self {
            Self::Changed(old, _) | Self::Gone(old) => old,
            Self::New { after, .. } => after,
        }
    }
}

/// The steps from one list to another, in the order of both; each key at most once in each list. `None` = what stayed is
/// in another order. `is` tells at a glance that a value is as it was.
pub(crate) fn align<'a, T: Clone>(
    old: &'a Vector<T>,
    new: &'a Vector<T>,
    is: impl Fn(&T, &T) -> bool,
    key: impl Fn(&'a T) -> &'a str,
) -> Option<Vec<Step>> {
    let same = |(old, new): &(&'a T, &'a T)| is(old, new) || key(old) == key(new);
    let mut steps = Vec::new();
    let (mut front, mut back) = alike_ends(old, new, &is);
    let middle = |list: &'a Vector<T>, front, back: usize| list.focus().narrow(front..list.len() - back).into_iter();
    for (index, (before, now)) in (front..).zip(middle(old, front, back).zip(middle(new, front, back)).take_while(same))
    {
        front = index + 1;
        if !is(before, now) {
            steps.push(Step::Changed(index, index));
        }
    }
    let mut changed_back = Vec::new();
    for (before, now) in middle(old, front, back).rev().zip(middle(new, front, back).rev()).take_while(same) {
        back += 1;
        if !is(before, now) {
            changed_back.push(Step::Changed(old.len() - back, new.len() - back));
        }
    }

    let (old_end, new_end) = (old.len() - back, new.len() - back);
    let earlier: HashSet<&str> = middle(old, front, back).map(&key).collect();
    let later: HashSet<&str> = middle(new, front, back).map(&key).collect();
    let (mut gone, mut came) = (front, front);
    while gone < old_end || came < new_end {
        let before = (gone < old_end).then(|| &old[gone]);
        let now = (came < new_end).then(|| &new[came]);
        match (before.map(&key), now.map(&key)) {
            (Some(old_key), Some(new_key)) if old_key == new_key => {
                if !before.zip(now).is_some_and(|(before, now)| is(before, now)) {
                    steps.push(Step::Changed(gone, came));
                }
                (gone, came) = (gone + 1, came + 1);
            }
            (Some(key), _) if !later.contains(key) => {
                steps.push(Step::Gone(gone));
                gone += 1;
            }
            (_, Some(key)) if !earlier.contains(key) => {
                steps.push(Step::New { place: came, after: gone });
                came += 1;
            }
            _ => return None,
        }
    }
    steps.extend(changed_back.into_iter().rev());
    Some(steps)
}

#[cfg(test)]
mod tests {
    use Step::{Changed, Gone};

    use super::*;

    /// Capital letters are other values of the same keys.
    fn steps(old: &[&'static str], new: &[&'static str]) -> Option<Vec<Step>> {
        let lower = |text: &&'static str| text.to_lowercase();
        let list = |texts: &[&'static str]| -> Vector<(String, &'static str)> {
            texts.iter().map(|text| (lower(text), *text)).collect()
        };
        let (old, new) = (list(old), list(new));
        align(&old, &new, |a, b| a.1 == b.1, |text| &text.0)
    }

    fn new(place: usize, after: usize) -> Step {
        Step::New { place, after }
    }

    #[test]
    fn tells_what_changed_came_and_went() {
        assert_eq!(steps(&["a", "c"], &["a", "c"]), Some(vec![]));
        assert_eq!(steps(&["a", "b", "c"], &["A", "b", "C"]), Some(vec![Changed(0, 0), Changed(2, 2)]));
        assert_eq!(steps(&["a", "c"], &["a", "b", "c"]), Some(vec![new(1, 1)]));
        assert_eq!(steps(&["a", "b", "c"], &["a", "c"]), Some(vec![Gone(1)]));
        assert_eq!(steps(&["a", "b", "d"], &["b", "c", "d"]), Some(vec![Gone(0), new(1, 2)]));
        assert_eq!(steps(&["a", "b", "d", "e"], &["b", "D", "E"]), Some(vec![Gone(0), Changed(2, 1), Changed(3, 2)]));
        assert_eq!(
            steps(&["a", "b", "c"], &["x", "B", "y"]),
            Some(vec![Gone(0), new(0, 1), Changed(1, 1), Gone(2), new(2, 3)])
        );
        assert_eq!(steps(&[], &["a"]), Some(vec![new(0, 0)]));
        assert_eq!(steps(&["a"], &[]), Some(vec![Gone(0)]));
    }

    #[test]
    fn does_not_follow_another_order() {
        assert_eq!(steps(&["a", "b"], &["b", "a"]), None);
        assert_eq!(steps(&["a", "b", "c"], &["c", "x", "b"]), None);
    }
}
