//! A list whose versions share all but their edited parts. `imbl::Vector` copies thousands of items on an insertion.

use std::{
    cmp::Ordering,
    fmt,
    ops::{Index, IndexMut, Range},
    sync::Arc,
};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The number of items in a new leaf. A leaf is split at twice that.
const LEAF: usize = 64;

/// A list that is cheap to clone. An edit copies one leaf of items and the pointers to the others.
pub struct SharedList<T> {
    /// None of them is empty.
    leaves: Arc<Vec<Leaf<T>>>,
}

#[derive(Clone)]
struct Leaf<T> {
    /// The index of the first item in the list.
    start: usize,
    items: Arc<Vec<T>>,
}

// === impl SharedList ===

impl<T> SharedList<T> {
    pub fn new() -> Self {
        Self { leaves: Arc::default() }
    }

    pub fn len(&self) -> usize {
        self.leaves.last().map_or(0, |leaf| leaf.start + leaf.items.len())
    }

    pub fn is_empty(&self) -> bool {
        self.leaves.is_empty()
    }

    pub fn get(&self, index: usize) -> Option<&T> {
        let leaf = self.leaves.get(self.find_leaf(index))?;
        leaf.items.get(index - leaf.start)
    }

    pub fn front(&self) -> Option<&T> {
        self.get(0)
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &T> + Clone {
        self.leaves().flatten()
    }

    /// Returns the items in a range of indexes.
    pub fn range(&self, range: Range<usize>) -> impl Iterator<Item = &T> {
        let leaves = &self.leaves[self.find_leaf(range.start)..];
        let skipped = leaves.first().map_or(0, |leaf| range.start - leaf.start);
        leaves
            .iter()
            .flat_map(|leaf| leaf.items.iter())
            .skip(skipped)
            .take(range.len())
    }

    /// Returns the items in runs. A run that two versions share has the same address in both.
    pub fn leaves(&self) -> impl DoubleEndedIterator<Item = &[T]> + Clone {
        self.leaves.iter().map(|leaf| &leaf.items[..])
    }

    /// Returns the items from `index` to the end of its run, or none at the end of the list.
    pub fn run_from(&self, index: usize) -> &[T] {
        self.leaves
            .get(self.find_leaf(index))
            .map_or(&[], |leaf| &leaf.items[index - leaf.start..])
    }

    /// Searches a sorted list, like [`slice::binary_search_by`].
    pub fn binary_search_by(&self, mut compare: impl FnMut(&T) -> Ordering) -> Result<usize, usize> {
        let following = self.leaves.partition_point(|leaf| compare(&leaf.items[0]).is_le());
        let Some(leaf) = self.leaves[..following].last() else {
            return Err(0);
        };
        leaf.items
            .binary_search_by(compare)
            .map(|index| leaf.start + index)
            .map_err(|index| leaf.start + index)
    }

    /// Returns the index of the leaf that holds the item, or that is nearest to it.
    fn find_leaf(&self, index: usize) -> usize {
        self.leaves
            .partition_point(|leaf| leaf.start <= index)
            .saturating_sub(1)
    }
}

impl<T: PartialEq> SharedList<T> {
    /// Returns the lengths of the common prefix and of the non-overlapping common suffix, without reading shared leaves.
    pub fn common_ends(&self, other: &Self) -> (usize, usize) {
        let shared = |(a, b): &(&Leaf<T>, &Leaf<T>)| Arc::ptr_eq(&a.items, &b.items);
        let equal = |(a, b): &(&T, &T)| a == b;
        let shorter = self.len().min(other.len());

        let count = self.leaves.iter().zip(other.leaves.iter()).take_while(shared).count();
        let mut start = self.leaves.get(count).map_or(self.len(), |leaf| leaf.start);
        start += self
            .range(start..shorter)
            .zip(other.range(start..shorter))
            .take_while(equal)
            .count();

        let count = self
            .leaves
            .iter()
            .rev()
            .zip(other.leaves.iter().rev())
            .take_while(shared)
            .count();
        let own = &self.leaves[..self.leaves.len() - count];
        let others = &other.leaves[..other.leaves.len() - count];
        let end = self
            .leaves
            .get(own.len())
            .map_or(0, |leaf| self.len() - leaf.start)
            .min(shorter - start);
        let own = own.iter().flat_map(|leaf| leaf.items.iter()).rev();
        let others = others.iter().flat_map(|leaf| leaf.items.iter()).rev();
        (
            start,
            end + own.zip(others).take(shorter - start - end).take_while(equal).count(),
        )
    }
}

impl<T: Clone> SharedList<T> {
    pub fn push_back(&mut self, item: T) {
        let start = self.len();
        let leaves = Arc::make_mut(&mut self.leaves);
        match leaves.last_mut().filter(|leaf| leaf.items.len() < LEAF) {
            Some(leaf) => Arc::make_mut(&mut leaf.items).push(item),
            None => leaves.push(Leaf {
                start,
                items: Arc::new(vec![item]),
            }),
        }
    }

    /// Appends the items of `other`, which stay shared with it.
    pub fn append(&mut self, other: &Self) {
        let offset = self.len();
        let leaves = other.leaves.iter().map(|leaf| Leaf {
            start: offset + leaf.start,
            ..leaf.clone()
        });
        Arc::make_mut(&mut self.leaves).extend(leaves);
    }

    pub fn insert(&mut self, index: usize, item: T) {
        if index == self.len() {
            return self.push_back(item);
        }
        let position = self.find_leaf(index);
        let leaves = Arc::make_mut(&mut self.leaves);
        leaves[position + 1..].iter_mut().for_each(|leaf| leaf.start += 1);
        let start = leaves[position].start;
        let items = Arc::make_mut(&mut leaves[position].items);
        items.reserve_exact(1);
        items.insert(index - start, item);
        if items.len() >= 2 * LEAF {
            let second = Leaf {
                start: start + LEAF,
                items: Arc::new(items.split_off(LEAF)),
            };
            items.shrink_to_fit();
            leaves.insert(position + 1, second);
        }
    }

    pub fn remove(&mut self, index: usize) -> T {
        let position = self.find_leaf(index);
        let leaves = Arc::make_mut(&mut self.leaves);
        leaves[position + 1..].iter_mut().for_each(|leaf| leaf.start -= 1);
        let leaf = &mut leaves[position];
        let item = Arc::make_mut(&mut leaf.items).remove(index - leaf.start);
        if leaf.items.is_empty() {
            leaves.remove(position);
        }
        item
    }
}

impl<T> Clone for SharedList<T> {
    fn clone(&self) -> Self {
        Self {
            leaves: Arc::clone(&self.leaves),
        }
    }
}

impl<T> Default for SharedList<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> Index<usize> for SharedList<T> {
    type Output = T;

    fn index(&self, index: usize) -> &T {
        self.get(index).expect("the index is within the list")
    }
}

impl<T: Clone> IndexMut<usize> for SharedList<T> {
    fn index_mut(&mut self, index: usize) -> &mut T {
        let position = self.find_leaf(index);
        let leaf = &mut Arc::make_mut(&mut self.leaves)[position];
        &mut Arc::make_mut(&mut leaf.items)[index - leaf.start]
    }
}

impl<'a, T> IntoIterator for &'a SharedList<T> {
    type Item = &'a T;
    type IntoIter = Box<dyn Iterator<Item = &'a T> + 'a>;

    fn into_iter(self) -> Self::IntoIter {
        Box::new(self.iter())
    }
}

impl<T: Clone> Extend<T> for SharedList<T> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, items: I) {
        items.into_iter().for_each(|item| self.push_back(item));
    }
}

impl<T: Clone> FromIterator<T> for SharedList<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut list = Self::new();
        list.extend(items);
        list
    }
}

impl<T: Clone> From<Vec<T>> for SharedList<T> {
    fn from(items: Vec<T>) -> Self {
        items.into_iter().collect()
    }
}

impl<T: PartialEq> PartialEq for SharedList<T> {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.common_ends(other).0 == self.len()
    }
}

impl<T: Eq> Eq for SharedList<T> {}

impl<T: fmt::Debug> fmt::Debug for SharedList<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl<T: Serialize> Serialize for SharedList<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}

impl<'de, T: Clone + Deserialize<'de>> Deserialize<'de> for SharedList<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Vec::<T>::deserialize(deserializer).map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn behaves_like_a_vec() {
        for (length, kinds) in [(0, 9), (70, 1), (70, 9), (1_000, 1), (1_000, 9)] {
            let mut old: Vec<usize> = (0..length).map(|item| item % kinds).collect();
            let mut old_list = SharedList::from(old.clone());
            for round in 0..900 {
                let mut new = old.clone();
                let mut list = old_list.clone();
                // Edits near the start split leaves first, and empty them later.
                let place = round * 617 % (old.len().min(if round % 7 == 0 { usize::MAX } else { 40 }) + 1);
                if place < old.len() && round % 5 == 0 {
                    new[place] = round % 2;
                    list[place] = round % 2;
                } else if place < old.len() && round > 400 {
                    assert_eq!(list.remove(place), new.remove(place));
                } else {
                    new.insert(place, round % kinds);
                    list.insert(place, round % kinds);
                }
                assert!(list.iter().eq(&new) && list.len() == new.len() && list.get(place) == new.get(place));
                assert!(list.range(place / 2..place).eq(&new[place / 2..place]));
                let start = old.iter().zip(&new).take_while(|(a, b)| a == b).count();
                let rest = old
                    .iter()
                    .rev()
                    .zip(new.iter().rev())
                    .take(old.len().min(new.len()) - start);
                assert_eq!(
                    old_list.common_ends(&list),
                    (start, rest.take_while(|(a, b)| a == b).count())
                );
                old = new;
                old_list = list;
            }
        }
    }

    #[test]
    fn searches_across_leaves() {
        let items: Vec<usize> = (0..200).map(|item| 2 * item + 1).collect();
        let list = SharedList::from(items.clone());
        for wanted in 0..402 {
            assert_eq!(
                list.binary_search_by(|item| item.cmp(&wanted)),
                items.binary_search(&wanted)
            );
        }
    }

    #[test]
    fn an_insertion_copies_one_leaf() {
        let counter = Arc::new(());
        let old = SharedList::from(vec![Arc::clone(&counter); 20_000]);
        let mut new = old.clone();
        new.insert(5_000, Arc::default());
        assert_eq!(Arc::strong_count(&counter), 1 + 20_000 + LEAF);
    }
}
