//! Patches the merged files after some units changed. A full merge is needed if a change affects claims of other units
//! that are not stored.

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    sync::Arc,
};

use haptic_model::{Content, Entries, File, FileKind, FilePath, MapEntry, SharedList, SourceSpans, Splice};

use super::{
    ClaimantRank, MapLine, SharedFiles, TopLevel,
    keys::{KeyClaim, ResolvedKey, UnitOrder, is_simple, ordered_lines},
    text::SortedLines,
};
use crate::{
    align::UnitChange,
    map_entry::MapClaim,
    records::{Claims, UnitOutput},
};

/// The changes to one map.
#[derive(Default)]
struct Changes<'a> {
    /// The units whose earlier claims no longer apply.
    withdrawn: HashSet<&'a str>,
    /// The affected keys, each with its new claims.
    keys: BTreeMap<&'a Arc<str>, Vec<Arc<KeyClaim>>>,
}

/// An edit to one map entry.
pub(super) struct MapEdit<'a> {
    /// The index of the entry, or the insertion point for a new one.
    position: usize,
    existed: bool,
    now: Option<MapLine<'a>>,
}

// === impl MapEdit ===

impl<'a> MapEdit<'a> {
    /// Takes the result of a binary search for the key.
    pub(super) fn new(search: Result<usize, usize>, now: Option<MapLine<'a>>) -> Self {
        let (Ok(position) | Err(position)) = search;
        Self {
            position,
            existed: search.is_ok(),
            now,
        }
    }
}

// === impl SharedFiles ===

impl SharedFiles {
    /// Returns the patched files, or `None` if a full merge is needed.
    pub(in crate::assemble) fn patch(
        &self,
        top_level: &TopLevel,
        old: &SharedList<Arc<UnitOutput>>,
        new: &SharedList<Arc<UnitOutput>>,
        steps: &[UnitChange],
    ) -> Option<Self> {
        if self.top_level != *top_level {
            return None;
        }
        let mut changes = BTreeMap::new();
        for step in steps {
            let (before, now) = step.indexes();
            collect(
                before.map(|index| &*old[index]),
                now.map(|index| &*new[index]),
                top_level,
                &mut changes,
            )?;
        }
        let mut patched = self.clone();
        patched.patch_whole_files(old, new, steps, self)?;
        let units = UnitOrder::new(new);
        for (path, changes) in changes {
            patched.edit_map(path, changes, &units, self)?;
        }
        Some(patched)
    }

    /// Patches the declared files and the crt-lists.
    fn patch_whole_files(
        &mut self,
        old: &SharedList<Arc<UnitOutput>>,
        new: &SharedList<Arc<UnitOutput>>,
        steps: &[UnitChange],
        earlier: &Self,
    ) -> Option<()> {
        let mut files = BTreeSet::new();
        let mut certificates = BTreeSet::new();
        let nothing = Claims::default();
        for step in steps {
            let (before, now) = step.indexes();
            let before = before.map(|index| &*old[index]);
            let now = now.map(|index| &*new[index]);
            let [withdrawn, added] = [before, now].map(|unit| unit.map_or(&nothing, |unit| &unit.claims));
            if std::ptr::eq(withdrawn, added) {
                continue;
            }
            let rank = ClaimantRank::from_unit(now.or(before));
            if withdrawn.files != added.files {
                for file in &withdrawn.files {
                    self.file_claims.remove(&(file.path.clone(), rank.clone()));
                }
                for file in &added.files {
                    self.file_claims.insert((file.path.clone(), rank.clone()), file.clone());
                }
                files.extend(withdrawn.files.iter().chain(&added.files).map(|file| file.path.clone()));
            }
            if withdrawn.crt_list_entries != added.crt_list_entries {
                self.crt_list_claims.remove(&withdrawn.crt_list_entries, &rank);
                self.crt_list_claims.insert(&added.crt_list_entries, &rank);
                let claims = withdrawn.crt_list_entries.iter().chain(&added.crt_list_entries);
                certificates.extend(claims.map(|claim| (claim.list.clone(), claim.certificate.clone())));
            }
        }
        files.iter().try_for_each(|path| self.patch_file(path, earlier))?;
        certificates
            .iter()
            .try_for_each(|(list, certificate)| self.patch_crt_list(list, certificate))
    }

    fn edit_map(&mut self, path: &FilePath, changes: Changes<'_>, units: &UnitOrder<'_>, earlier: &Self) -> Option<()> {
        let declared = self.declared_maps.get(path).copied();
        let ordered = declared == Some(true);
        let mut entries = match self.records.get(path).map(|record| &record.entries) {
            Some(Entries::Map { entries, .. }) => entries.clone(),
            Some(_) => return None,
            None => SharedList::new(),
        };
        let mut resolved = Vec::new();
        for (key, added) in changes.keys {
            let position = if ordered {
                Err(0)
            } else {
                entries.binary_search_by(|entry| entry.key.cmp(key))
            };
            let remains =
                |unit: &Option<Arc<str>>| unit.as_deref().is_none_or(|unit| !changes.withdrawn.contains(unit));
            let mut claims = Vec::new();
            let known = self.resolved_keys.get(path).and_then(|keys| keys.get(key)).cloned();
            if let Some(known) = &known {
                claims.extend(known.claims.iter().filter(|claim| remains(&claim.origin.unit)).cloned());
            } else if let Ok(position) = position {
                // The only claim of a simple key is not stored, because it can be reconstructed from its line.
                let origin = self.sources.get(path)?.origins.get(position)?;
                if remains(&origin.unit) {
                    let MapEntry {
                        key,
                        value,
                        backends,
                        guard,
                    } = entries[position].clone();
                    let claim = MapClaim {
                        backends,
                        guard,
                        ..MapClaim::plain(path.clone(), key, value)
                    };
                    claims.push(Arc::new(KeyClaim::new(claim, units.unit(origin), 0)));
                }
            }
            for claim in added {
                claims.insert(
                    claims.partition_point(|other| units.compare(other, &claim).is_lt()),
                    claim,
                );
            }
            let remember = match claims.as_slice() {
                [] => false,
                [only] => ordered || !is_simple(&only.claim, &self.top_level),
                _ => true,
            };
            let now = Arc::new(ResolvedKey::new(claims, &self.top_level));
            self.set_key(path, key, remember.then_some(&now));
            resolved.push((key, known, now));
        }
        if ordered {
            let keys = self.resolved_keys.get(path).cloned().unwrap_or_default();
            self.add_map(path, true, &ordered_lines(&keys, units), Some(earlier));
            return Some(());
        }
        let mut lines = BTreeMap::new();
        for (key, known, now) in &resolved {
            lines.extend(
                known
                    .iter()
                    .flat_map(|known| known.fragments())
                    .map(|line| (line.key, None)),
            );
            lines.extend(now.fragments().map(|line| (line.key, Some(line))));
            lines.insert(key, now.line());
        }
        let edits = lines
            .into_iter()
            .map(|(key, now)| MapEdit::new(entries.binary_search_by(|entry| entry.key.cmp(key)), now));
        let edits: Vec<_> = edits.filter(|edit| edit.existed || edit.now.is_some()).collect();
        self.apply(path, &mut entries, &edits)?;
        if entries.is_empty() && declared.is_none() && !self.resolved_keys.contains_key(path) {
            self.remove(path);
        }
        Some(())
    }

    /// Applies edits, which are in map order, to an unordered map.
    pub(super) fn apply(
        &mut self,
        path: &FilePath,
        entries: &mut SharedList<MapEntry>,
        edits: &[MapEdit<'_>],
    ) -> Option<()> {
        let file = self.files.get(path);
        let is_unchanged =
            |edit: &MapEdit<'_>| edit.existed && edit.now.is_some_and(|line| line.is(&entries[edit.position]));
        let text = if file.is_some() && edits.iter().all(is_unchanged) {
            None
        } else {
            Some(edited(
                &file.map_or_default(|file| file.content.clone()),
                entries,
                edits,
            )?)
        };
        let mut origins = self.sources.get(path).map_or_default(|spans| spans.origins.clone());
        // Iterate in reverse, so that earlier indexes stay valid.
        for edit in edits.iter().rev() {
            match (edit.now, edit.existed) {
                (Some(line), true) => {
                    entries[edit.position] = line.entry();
                    origins[edit.position] = Arc::clone(line.origin);
                }
                (Some(line), false) => {
                    entries.insert(edit.position, line.entry());
                    origins.insert(edit.position, Arc::clone(line.origin));
                }
                (None, _) => {
                    entries.remove(edit.position);
                    origins.remove(edit.position);
                }
            }
        }
        // Each line is its own span.
        let first_lines = (1..).take(entries.len()).collect();
        self.sources
            .insert(path.clone(), Arc::new(SourceSpans { first_lines, origins }));
        if let Some(text) = text {
            let entries = Entries::Map {
                ordered: false,
                entries: entries.clone(),
            };
            self.add(File::from_content(path.clone(), FileKind::Map, text), entries);
        }
        Some(())
    }
}

/// Adds the differences between two versions of a unit to `changes`. Returns `None` if it declares other maps or lists.
fn collect<'a>(
    old: Option<&'a UnitOutput>,
    new: Option<&'a UnitOutput>,
    top_level: &TopLevel,
    changes: &mut BTreeMap<&'a FilePath, Changes<'a>>,
) -> Option<()> {
    if let (Some(old), Some(new)) = (old, new) {
        if old.precedence != new.precedence {
            return None;
        }
        if Arc::ptr_eq(&old.claims, &new.claims) {
            return Some(());
        }
    }
    let nothing = Claims::default();
    let [before, now] = [old, new].map(|unit| unit.map_or(&nothing, |unit| &unit.claims));
    // Repeating a declaration of the top level has no effect, and the rules of every backend may do so.
    let [maps_before, maps_now] =
        [before, now].map(|claims| claims.maps.iter().filter(|map| !top_level.maps.contains(map)));
    if maps_before.ne(maps_now) || before.crt_lists != now.crt_lists {
        return None;
    }
    let mut by_map = BTreeMap::<_, [Vec<&MapClaim>; 2]>::new();
    for (side, unit) in [old, new].into_iter().enumerate() {
        for claim in unit.iter().flat_map(|unit| &unit.claims.map_entries) {
            by_map.entry(&claim.map).or_default()[side].push(claim);
        }
    }
    for (path, [before, now]) in by_map {
        if before == now {
            continue;
        }
        let changes = changes.entry(path).or_default();
        changes
            .withdrawn
            .extend(old.and_then(|unit| unit.origin.unit.as_deref()));
        for claim in before {
            changes.keys.entry(&claim.key).or_default();
        }
        for (index, claim) in now.into_iter().enumerate() {
            changes
                .keys
                .entry(&claim.key)
                .or_default()
                .push(Arc::new(KeyClaim::new(claim.clone(), new, index)));
        }
    }
    Some(())
}

/// Applies the edits to the map's text, which has one line per entry.
fn edited(text: &Content, entries: &SharedList<MapEntry>, edits: &[MapEdit<'_>]) -> Option<Content> {
    let lines = SortedLines::new(text);
    let offset = |position: usize| {
        entries
            .get(position)
            .map_or(text.len(), |entry| lines.offset(|key| key < entry.key.as_bytes()))
    };
    let splice = |edit: &MapEdit<'_>| {
        let mut line = String::new();
        if let Some(now) = edit.now {
            now.write(&mut line);
        }
        Splice {
            range: offset(edit.position)..offset(edit.position + usize::from(edit.existed)),
            text: line.into(),
        }
    };
    text.spliced(&edits.iter().map(splice).collect::<Vec<_>>())
}
