//! Narrows two versions of a long list down to the items that a diff has to index.

use std::collections::BTreeSet;

use haptic_model::SharedList;

/// Returns the items that remain of two lists after removing their common prefix and suffix.
pub(super) fn middles<'a, T: PartialEq>(old: &'a SharedList<T>, next: &'a SharedList<T>) -> (Vec<&'a T>, Vec<&'a T>) {
    let (start, end) = old.common_ends(next);
    let middle = |items: &'a SharedList<T>| items.range(start..items.len() - end).collect();
    (middle(old), middle(next))
}

/// Returns the keys whose items may differ. For every other key, both lists have the same items in the same order.
pub(super) fn changed_keys<'a, T: PartialEq>(
    mut old: &[&'a T],
    mut next: &[&'a T],
    key: impl Fn(&'a T) -> &'a str,
) -> BTreeSet<&'a str> {
    let mut keys = BTreeSet::new();
    while !(old.is_empty() && next.is_empty()) {
        let same = |&(a, b): &(usize, usize)| {
            old.get(a)
                .zip(next.get(b))
                .is_some_and(|(a, b)| std::ptr::eq(*a, *b) || a == b)
        };
        if same(&(0, 0)) {
            old = &old[1..];
            next = &next[1..];
            continue;
        }
        // Skip the shortest run of removed, added or replaced items.
        let mut runs = (1..old.len().max(next.len())).flat_map(|length| [(length, 0), (0, length), (length, length)]);
        let (removed, added) = runs.find(same).unwrap_or((old.len(), next.len()));
        keys.extend(old[..removed].iter().chain(&next[..added]).map(|&item| key(item)));
        old = &old[removed..];
        next = &next[added..];
    }
    keys
}

/// Returns the items of both lists that have one of the [`changed_keys`].
pub(super) fn changed_items<'a, T: PartialEq>(
    old: &[&'a T],
    next: &[&'a T],
    key: impl Fn(&'a T) -> &'a str,
) -> (Vec<&'a T>, Vec<&'a T>) {
    let keys = changed_keys(old, next, &key);
    let select = |items: &[&'a T]| items.iter().copied().filter(|&item| keys.contains(key(item))).collect();
    (select(old), select(next))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distant_changes_select_only_their_own_items() {
        for size in [100, 10_000] {
            let old: SharedList<String> = (0..size).map(|number| number.to_string()).collect();
            let mut next = old.clone();
            next.remove(size - 5);
            next[size / 2] = "edited".to_owned();
            next.insert(5, "added".to_owned());
            let (old, next) = middles(&old, &next);
            let (old, next) = changed_items(&old, &next, String::as_str);
            assert_eq!(old, [&(size / 2).to_string(), &(size - 5).to_string()]);
            assert_eq!(next, ["added", "edited"]);
        }
    }

    #[test]
    fn every_other_key_has_the_same_items() {
        let mut random = fastrand::Rng::with_seed(1);
        let items = ["a1", "a2", "b1", "b2", "c1", "d1"].map(str::to_owned);
        for _ in 0..2_000 {
            let mut list = || {
                (0..random.usize(..8))
                    .map(|_| &items[random.usize(..items.len())])
                    .collect::<Vec<_>>()
            };
            let old = list();
            let next = list();
            let keys = changed_keys(&old, &next, |item| &item[..1]);
            let is_other = |item: &&&String| !keys.contains(&item[..1]);
            assert!(
                old.iter().filter(is_other).eq(next.iter().filter(is_other)),
                "{old:?} {next:?}"
            );
        }
    }
}
