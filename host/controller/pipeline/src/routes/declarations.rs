//! Finds the map entries that differ between two renders, with the units that have declared them.

use std::{
    collections::{BTreeSet, HashMap},
    ops::Range,
    sync::Arc,
};

use haptic_model::{FilePath, Finding, MapEntry, ObjectRef, Origin, Rendered, SharedList};
use haptic_route_reader::DeclaredEntry;

use crate::{lookups::Map, quarantine::RejectedUnit};

/// A unit and its object. The configuration itself has neither.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Owner {
    pub(super) object: Option<ObjectRef>,
    pub(super) unit: Option<Arc<str>>,
}

/// An entry of a map, or one owner's part of a joined entry.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Declaration {
    pub(super) key: Arc<str>,
    pub(super) map: FilePath,
    pub(super) value: Arc<str>,
    /// Whether an older object holds the key.
    pub(super) is_lost: bool,
}

pub(super) type OwnedDeclaration = (Arc<Owner>, Arc<Declaration>);
pub(super) type Declarations = BTreeSet<OwnedDeclaration>;

/// One map of a render.
#[derive(Clone, Copy)]
struct RenderedMap<'a> {
    path: &'a FilePath,
    rendered: &'a Rendered,
    entries: &'a SharedList<MapEntry>,
}

/// An entry with the origin of its line.
type Line<'a> = (&'a MapEntry, Option<&'a Arc<Origin>>);

/// Returns all declarations of a map, in the order in which HAProxy tries them.
pub(super) fn read_entries(path: &FilePath, rendered: &Rendered) -> Vec<OwnedDeclaration> {
    let Some(map) = RenderedMap::find(rendered, path) else {
        return Vec::new();
    };
    map.declarations(map.lines(0..map.entries.len()))
}

/// Returns the declarations in the lines that only `earlier` has, and those in the lines that only `rendered` has.
pub(super) fn read_changed_entries(
    path: &FilePath,
    earlier: Option<&Rendered>,
    rendered: &Rendered,
) -> (Declarations, Declarations) {
    let before = earlier.and_then(|render| RenderedMap::find(render, path));
    let (Some(before), Some(after)) = (before, RenderedMap::find(rendered, path)) else {
        let removed = earlier.into_iter().flat_map(|render| read_entries(path, render));
        return (removed.collect(), Declarations::from_iter(read_entries(path, rendered)));
    };

    let (start, end) = before.common_ends(after);
    let mut removed: HashMap<&str, Line<'_>> = before
        .lines(start..before.entries.len() - end)
        .map(|line| (&*line.0.key, line))
        .collect();
    let mut added = Vec::new();
    for line in after.lines(start..after.entries.len() - end) {
        if removed.get(&*line.0.key) == Some(&line) {
            removed.remove(&*line.0.key);
        } else {
            added.push(line);
        }
    }
    (
        Declarations::from_iter(before.declarations(removed.into_values())),
        Declarations::from_iter(after.declarations(added)),
    )
}

/// Returns the declarations whose keys an older object holds.
pub(super) fn read_lost_entries(maps: &[FilePath], rendered: &Rendered) -> Declarations {
    let mut declarations = Declarations::new();
    for map in maps {
        for (key, part) in rendered
            .owners
            .iter()
            .flat_map(|owners| owners.lost_entries(map.as_str()))
        {
            let owner = Owner {
                object: part.origin.object.clone(),
                unit: part.origin.unit.clone(),
            };
            let declaration = Declaration {
                key,
                map: map.clone(),
                value: part.value,
                is_lost: true,
            };
            declarations.insert((Arc::new(owner), Arc::new(declaration)));
        }
    }
    declarations
}

impl Declaration {
    /// Returns the exclusion of this entry, which costs the enclosing part. Returns `None` outside of a unit.
    pub(super) fn rejection(&self, owner: &Owner, finding: &Finding) -> Option<RejectedUnit> {
        Some(RejectedUnit {
            unit: owner.unit.clone()?,
            object: owner.object.clone(),
            finding: finding.clone(),
            file: Some(haptic_render::entry_content(&self.map, &self.key, &self.value)),
            output: None,
        })
    }
}

impl<'a> RenderedMap<'a> {
    fn find(rendered: &'a Rendered, path: &'a FilePath) -> Option<Self> {
        Some(Self {
            path,
            rendered,
            entries: Map::find(rendered, path.as_str())?.entries,
        })
    }

    /// Returns the numbers of the first and of the last lines that have the same entries and origins in both maps.
    fn common_ends(self, other: Self) -> (usize, usize) {
        let (Some(own_origins), Some(other_origins)) = (self.origins(), other.origins()) else {
            return (0, 0);
        };
        let common_entries = self.entries.common_ends(other.entries);
        let common_origins = own_origins.common_ends(other_origins);
        let start = common_entries.0.min(common_origins.0);
        // A common end is counted only after the common start, so a list that is equal has none.
        let end = |(own_start, end): (usize, usize)| {
            let is_equal = own_start == self.entries.len() && own_start == other.entries.len();
            if is_equal { own_start - start } else { end }
        };
        (start, end(common_entries).min(end(common_origins)))
    }

    /// Returns the origins of the lines, if each has its own span.
    fn origins(self) -> Option<&'a SharedList<Arc<Origin>>> {
        let origins = &self.rendered.sources.files.get(self.path)?.origins;
        (origins.len() == self.entries.len()).then_some(origins)
    }

    fn lines(self, range: Range<usize>) -> impl Iterator<Item = Line<'a>> {
        let origin = move |index: usize| {
            self.rendered
                .sources
                .origin(self.path.as_str(), u32::try_from(index + 1).ok()?)
        };
        self.entries.range(range.clone()).zip(range.map(origin))
    }

    fn declarations(self, lines: impl IntoIterator<Item = Line<'a>>) -> Vec<OwnedDeclaration> {
        let mut declarations = Vec::new();
        for (entry, origin) in lines
            .into_iter()
            .filter(|(entry, _)| !MapEntry::is_fragment(&entry.key))
        {
            let mut add = |origin: Option<&Arc<Origin>>, value: &Arc<str>| {
                let owner = origin.map(|origin| Owner {
                    object: origin.object.clone(),
                    unit: origin.unit.clone(),
                });
                let key = Arc::clone(&entry.key);
                let map = self.path.clone();
                let value = Arc::clone(value);
                declarations.push((
                    Arc::new(owner.unwrap_or_default()),
                    Arc::new(Declaration {
                        key,
                        map,
                        value,
                        is_lost: false,
                    }),
                ));
            };
            let owners = self.rendered.owners.as_ref();
            let parts = owners.map_or_default(|owners| owners.entry_parts(self.path.as_str(), &entry.key));
            if parts.is_empty() {
                add(origin, &entry.value);
            }
            for part in &parts {
                add(Some(&part.origin), &part.value);
            }
        }
        declarations
    }
}

// === impl Declaration ===

impl Declaration {
    pub(super) fn to_entry(&self, number: usize) -> DeclaredEntry {
        DeclaredEntry {
            map: self.map.as_str().to_owned(),
            key: self.key.to_string(),
            value: self.value.to_string(),
            number,
            is_lost: self.is_lost,
        }
    }
}
