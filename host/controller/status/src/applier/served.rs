//! Tracks which objects contribute to a render.

use std::{collections::HashMap, sync::Arc};

use haptic_model::{ObjectRef, Rendered, SourceMap};
use imbl::{OrdSet, ordmap::DiffItem, ordset};

/// The objects that have written lines of the rendered files, or that the translator has accepted without one.
#[derive(Default)]
pub(super) struct ServedObjects {
    sources: Arc<SourceMap>,
    /// The number of spans that each object has in `sources`. Never zero.
    spans: HashMap<ObjectRef, isize>,
    accepted: OrdSet<ObjectRef>,
}

impl ServedObjects {
    pub(super) fn contains(&self, object: &ObjectRef) -> bool {
        self.spans.contains_key(object) || self.accepted.contains(object)
    }

    /// Moves to another render, and returns the objects that have entered or left the output.
    pub(super) fn update(&mut self, rendered: &Rendered) -> Vec<ObjectRef> {
        let mut toggled = Vec::new();
        for difference in self.accepted.diff(&rendered.declarations.accepted) {
            let (ordset::DiffItem::Add(object) | ordset::DiffItem::Remove(object)) = difference;
            toggled.push(object.clone());
        }
        self.accepted.clone_from(&rendered.declarations.accepted);

        let sources = &rendered.sources;
        let earlier = std::mem::replace(&mut self.sources, sources.clone());
        for (object, difference) in span_differences(&earlier, sources) {
            let before = self.spans.remove(object).unwrap_or(0);
            if before + difference > 0 {
                self.spans.insert(object.clone(), before + difference);
            }
            if (before > 0) != (before + difference > 0) {
                toggled.push(object.clone());
            }
        }
        toggled
    }
}

/// Returns how many spans each object has gained. Skips the files and the chunks of spans that both maps share.
pub(super) fn span_differences<'a>(old: &'a SourceMap, new: &'a SourceMap) -> HashMap<&'a ObjectRef, isize> {
    let mut chunks = HashMap::new();
    for difference in old.files.diff(&new.files) {
        let (removed, added) = match difference {
            DiffItem::Add(_, spans) => (None, Some(spans)),
            DiffItem::Update { old, new } => (Some(old.1), Some(new.1)),
            DiffItem::Remove(_, spans) => (Some(spans), None),
        };
        for (spans, sign) in [(removed, -1), (added, 1)] {
            for chunk in spans.into_iter().flat_map(|spans| spans.origins.leaves()) {
                chunks.entry((chunk.as_ptr(), chunk.len())).or_insert((chunk, 0)).1 += sign;
            }
        }
    }
    let mut objects = HashMap::new();
    for (chunk, difference) in chunks.into_values().filter(|(_, difference)| *difference != 0) {
        for object in chunk.iter().filter_map(|origin| origin.object.as_ref()) {
            *objects.entry(object).or_insert(0) += difference;
        }
    }
    objects
}
