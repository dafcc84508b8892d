//! One collection: its values in reading order, and a version for every key prefix.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use imbl::OrdMap;

use super::{
    Emission, Key, ValueRead, contests::Contests, data::EmittedValue, key::PrefixHash, tracking::CollectionView,
};
use crate::records::Precedence;

/// The index of a collection in [`super::Collections`].
pub(super) type CollectionId = usize;

pub(super) type Values = OrdMap<ValueSlot, EmittedValue>;

#[derive(Clone, Default)]
pub(super) struct Collection {
    pub(super) name: Arc<str>,
    pub(super) phase: CollectionPhase,
    /// The number of units that write to the collection, including those that this render has not produced yet.
    pub(super) writers: usize,
    /// The number of writers that this render has produced so far.
    pub(super) present: usize,
    /// The reads whose result has changed in this render.
    pub(super) changed: Vec<ValueRead>,
    /// The values as of the last `commit`.
    pub(super) values: Values,
    /// The number of values of each key, as of the last `commit`.
    pub(super) keys: OrdMap<Arc<Key>, usize>,
    /// The values, including the edits since the last `commit`.
    edited: Values,
    /// The keys edited since the last `commit`, each with the change in its number of values.
    edited_keys: BTreeMap<Arc<Key>, isize>,
    /// The emissions from outside of units.
    top_level: Vec<Emission>,
    summaries: HashMap<PrefixHash, PrefixSummary, foldhash::fast::RandomState>,
    /// The result of `contested` and its version, once a template has read it.
    contests: Option<(Contests, u64)>,
    last_version: u64,
}

/// The state of a collection within one render.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum CollectionPhase {
    /// The collection may still hold values from the previous render, of units that this render has not reached.
    #[default]
    Open,
    /// The values of units that this render has not reached were removed, to check whether a reader's cached output is
    /// valid. Units can still emit, but must add their values again.
    Settled,
    /// A template has read the collection, so its content is final.
    Sealed,
}

/// The position of a value in reading order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ValueSlot {
    pub(super) key: Arc<Key>,
    /// `None` for the templates outside of units, which come first.
    pub(super) emitter: Option<Arc<Emitter>>,
    pub(super) index: usize,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Emitter {
    pub(super) precedence: Precedence,
    pub(super) unit: Arc<str>,
}

/// The number and version of the values, and of the distinct keys, that start with one prefix.
#[derive(Clone, Copy, Default)]
struct PrefixSummary {
    values: Extent,
    keys: Extent,
}

/// The length and version of a read's result. An empty result has version 0.
#[derive(Clone, Copy, Default)]
struct Extent {
    length: usize,
    version: u64,
}

// === impl Collection ===

impl Collection {
    pub(super) fn new(name: Arc<str>) -> Self {
        Self {
            name,
            ..Self::default()
        }
    }

    pub(super) fn version(&self, read: &ValueRead) -> u64 {
        self.extent(read).version
    }

    pub(super) fn length(&self, read: &ValueRead) -> usize {
        self.extent(read).length
    }

    fn extent(&self, read: &ValueRead) -> Extent {
        let summary = self.summaries.get(&read.prefix).copied().unwrap_or_default();
        match read.view {
            CollectionView::Values => summary.values,
            CollectionView::Keys => summary.keys,
            CollectionView::Contested => {
                let extent = |(contests, version): &(Contests, u64)| Extent {
                    length: contests.first_values.len(),
                    version: *version,
                };
                self.contests.as_ref().map_or_default(extent)
            }
        }
    }

    /// Returns the result of `contested`. From then on, each `commit` updates it.
    pub(super) fn contested(&mut self) -> Values {
        self.contests
            .get_or_insert_with(|| (Contests::from_values(&self.values), self.last_version))
            .0
            .first_values
            .clone()
    }

    pub(super) fn insert<'a>(&mut self, emitter: Option<&Arc<Emitter>>, emissions: impl Iterator<Item = &'a Emission>) {
        for (index, Emission { key, data, .. }) in emissions.enumerate() {
            self.edited.insert(
                ValueSlot {
                    key: Arc::clone(key),
                    emitter: emitter.cloned(),
                    index,
                },
                data.clone(),
            );
            *self.edited_keys.entry(Arc::clone(key)).or_default() += 1;
        }
    }

    /// Reverts an `insert` with the same arguments.
    pub(super) fn remove<'a>(&mut self, emitter: Option<&Arc<Emitter>>, emissions: impl Iterator<Item = &'a Emission>) {
        for (index, Emission { key, .. }) in emissions.enumerate() {
            self.edited.remove(&ValueSlot {
                key: Arc::clone(key),
                emitter: emitter.cloned(),
                index,
            });
            *self.edited_keys.entry(Arc::clone(key)).or_default() -= 1;
        }
    }

    /// Replaces the emissions from outside of units.
    pub(super) fn set_top_level<'a>(&mut self, emissions: impl Iterator<Item = &'a Emission> + Clone) {
        if !self.top_level.iter().eq(emissions.clone()) {
            let earlier = std::mem::replace(&mut self.top_level, emissions.clone().cloned().collect());
            self.remove(None, earlier.iter());
            self.insert(None, emissions);
        }
    }

    /// Returns true if there are no uncommitted edits, and `top_level` equals the stored emissions from outside of
    /// units.
    pub(super) fn is_unedited<'a>(&self, top_level: impl Iterator<Item = &'a Emission>) -> bool {
        self.edited_keys.is_empty() && self.top_level.iter().eq(top_level)
    }

    /// Makes the edits visible to readers. Edits that leave the values of a key as they were change no version.
    pub(super) fn commit(&mut self, id: CollectionId) {
        if self.edited_keys.is_empty() {
            return;
        }
        self.last_version += 1;
        for (key, growth) in std::mem::take(&mut self.edited_keys) {
            let before = self.keys.get(&key).copied().unwrap_or(0);
            let now = before.saturating_add_signed(growth);
            if growth == 0
                && starting_at(&self.values, &key)
                    .take(now)
                    .eq(starting_at(&self.edited, &key).take(now))
            {
                continue;
            }
            self.summarize(id, &key, growth, isize::from(now > 0) - isize::from(before > 0));
            if now == 0 {
                self.keys.remove(&key);
            } else if let Some(count) = self.keys.get_mut(&key) {
                *count = now;
            } else {
                self.keys.insert(key, now);
            }
        }
        if let Some((contests, version)) = &mut self.contests {
            let before = contests.first_values.clone();
            contests.update(&self.values, &self.edited);
            if before.diff(&contests.first_values).next().is_some() {
                *version = self.last_version;
                self.changed.push(ValueRead {
                    collection: id,
                    view: CollectionView::Contested,
                    prefix: PrefixHash::default(),
                });
            }
        }
        self.values = self.edited.clone();
    }

    /// Updates the summary of every prefix of a key whose values changed.
    fn summarize(&mut self, id: CollectionId, key: &Key, value_growth: isize, key_growth: isize) {
        for prefix in (0..=key.0.len()).map(|length| PrefixHash::from_parts(&key.0[..length])) {
            let summary = self.summaries.entry(prefix).or_default();
            let mut update = |extent: &mut Extent, view, growth| {
                if extent.version != self.last_version {
                    self.changed.push(ValueRead {
                        collection: id,
                        view,
                        prefix,
                    });
                }
                *extent = Extent {
                    length: extent.length.saturating_add_signed(growth),
                    version: self.last_version,
                };
            };
            update(&mut summary.values, CollectionView::Values, value_growth);
            if key_growth != 0 {
                update(&mut summary.keys, CollectionView::Keys, key_growth);
            }
            if summary.values.length == 0 {
                self.summaries.remove(&prefix);
            }
        }
    }
}

/// Iterates from the first value whose key is not less than `key` to the end of the collection.
pub(super) fn starting_at<'a>(values: &'a Values, key: &Arc<Key>) -> impl Iterator<Item = &'a EmittedValue> + use<'a> {
    values
        .range(
            ValueSlot {
                key: Arc::clone(key),
                emitter: None,
                index: 0,
            }..,
        )
        .map(|(_, data)| data)
}
