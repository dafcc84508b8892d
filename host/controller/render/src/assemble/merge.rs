//! Merges the files that several units contribute to: maps and crt-lists by entry, and other files by path.
//!
//! A *claim* is one declaration of a map key, host name or file. Its *claimant* is the unit that made it.

mod crt_lists;
mod files;
mod joined;
mod keys;
mod patch;
mod shortcuts;
mod text;

use std::{collections::BTreeMap, sync::Arc};

use haptic_model::{
    BackendNames, Entries, File, FileKind, FilePath, FileRecord, FileSet, Finding, FindingCode, MapEntry, ObjectRef,
    Origin, SharedList, SourceSpans,
};
use imbl::OrdMap;

pub(super) use keys::{ResolvedKey, ResolvedKeys};
pub(super) use shortcuts::Shortcuts;

use super::record;
use crate::{
    Quarantined, RenderError,
    compile::FileSource,
    map_entry::MapClaim,
    records::{CrtListClaim, MapDeclaration, Precedence, UnitOutput},
    session::SessionOutput,
    sink,
};
use keys::{KeyClaim, UnitOrder, is_simple, ordered_lines};

/// The merged files, with the inputs that did not come from units.
#[derive(Clone)]
pub(super) struct SharedFiles {
    pub(super) top_level: TopLevel,
    pub(super) files: FileSet,
    pub(super) records: OrdMap<FilePath, Arc<FileRecord>>,
    pub(super) sources: OrdMap<FilePath, Arc<SourceSpans>>,
    file_claims: files::FileClaims,
    crt_list_claims: crt_lists::CrtListClaims,
    pub(super) findings: Vec<Finding>,
    /// The maps that exist even without claims, and whether each is ordered.
    declared_maps: BTreeMap<FilePath, bool>,
    pub(super) resolved_keys: BTreeMap<FilePath, ResolvedKeys>,
    /// The subset of `resolved_keys` with rejected or shadowed claims.
    pub(super) keys_with_findings: OrdMap<(FilePath, Arc<str>), Arc<ResolvedKey>>,
}

/// The sort key of a claimant, which does not depend on the order in which units were rendered. The default value is
/// the configuration itself, which sorts first.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct ClaimantRank(Option<Arc<(Precedence, Arc<Origin>)>>);

/// The files and entries declared outside of units.
#[derive(Clone, PartialEq)]
pub(super) struct TopLevel {
    texts: Vec<(FilePath, String)>,
    kinds: Vec<(FileKind, bool, bool)>,
    maps: Vec<MapDeclaration>,
    map_entries: Vec<MapClaim>,
    crt_lists: Vec<FilePath>,
    crt_list_entries: Vec<CrtListClaim>,
    files: Vec<File>,
    map_line_limit: usize,
    /// The quarantined file contents. A joined line must be checked against them as a whole, because none of its claims
    /// matches on its own.
    pub(super) quarantined: Quarantined,
}

/// The unit that makes a claim. `None` stands for the templates outside of units, which win over every unit.
type Claimant<'a> = Option<&'a Arc<UnitOutput>>;

/// A claim of a map key, with its claimant and its index among the claimant's claims.
type IndexedClaim<'a> = (&'a MapClaim, Claimant<'a>, usize);

/// A map line and its origin.
#[derive(Clone, Copy)]
pub(super) struct MapLine<'a> {
    pub(super) key: &'a Arc<str>,
    pub(super) value: &'a Arc<str>,
    pub(super) backends: Option<&'a BackendNames>,
    pub(super) guard: bool,
    pub(super) origin: &'a Arc<Origin>,
}

pub(super) fn shared_files(
    top_level: TopLevel,
    units: &SharedList<Arc<UnitOutput>>,
    earlier: Option<&SharedFiles>,
) -> Result<SharedFiles, RenderError> {
    let mut merged = SharedFiles {
        top_level: top_level.clone(),
        files: OrdMap::new(),
        records: OrdMap::new(),
        sources: OrdMap::new(),
        file_claims: OrdMap::new(),
        crt_list_claims: crt_lists::CrtListClaims::default(),
        findings: Vec::new(),
        declared_maps: BTreeMap::new(),
        resolved_keys: BTreeMap::new(),
        keys_with_findings: OrdMap::new(),
    };
    merge_maps(&top_level, units, &mut merged, earlier)?;
    crt_lists::merge(&top_level, units, &mut merged);
    files::merge(&top_level, units, &mut merged);
    Ok(merged)
}

fn merge_maps(
    top_level: &TopLevel,
    units: &SharedList<Arc<UnitOutput>>,
    merged: &mut SharedFiles,
    earlier: Option<&SharedFiles>,
) -> Result<(), RenderError> {
    let literal = literal_map_lines(top_level)?;
    let mut maps: BTreeMap<&FilePath, Vec<IndexedClaim<'_>>> = BTreeMap::new();
    for declaration in top_level
        .maps
        .iter()
        .chain(units.iter().flat_map(|unit| &unit.claims.maps))
    {
        *merged.declared_maps.entry(declaration.path.clone()).or_default() |= declaration.ordered;
        maps.entry(&declaration.path).or_default();
    }
    for (index, claim) in literal.iter().chain(&top_level.map_entries).enumerate() {
        maps.entry(&claim.map).or_default().push((claim, None, index));
    }
    for unit in units {
        for (index, claim) in unit.claims.map_entries.iter().enumerate() {
            maps.entry(&claim.map).or_default().push((claim, Some(unit), index));
        }
    }
    let unit_order = UnitOrder::new(units);
    for (path, mut claims) in maps {
        let ordered = merged.declared_maps.get(path) == Some(&true);
        // The sorts are stable, so claims of equal precedence stay in the order of their declaration.
        claims.sort_by(|a, b| a.0.key.cmp(&b.0.key));
        let by_key = claims.chunk_by(|a, b| a.0.key == b.0.key);
        let needs_resolving =
            |claims: &[IndexedClaim<'_>]| ordered || claims.len() > 1 || !is_simple(claims[0].0, top_level);
        for claims in by_key.clone().filter(|claims| needs_resolving(claims)) {
            let own =
                |&(claim, unit, index): &IndexedClaim<'_>| KeyClaim::new(claim.clone(), unit.map(Arc::as_ref), index);
            let mut by_age: Vec<_> = claims.iter().map(own).map(Arc::new).collect();
            by_age.sort_by(|a, b| a.precedence.cmp(&b.precedence));
            merged.set_key(
                path,
                &claims[0].0.key,
                Some(&Arc::new(ResolvedKey::new(by_age, top_level))),
            );
        }
        let keys = merged.resolved_keys.get(path).cloned().unwrap_or_default();
        let outside = top_level_origin(path);
        let mut resolved = keys.values();
        let lines = by_key.filter_map(|claims| {
            if needs_resolving(claims) {
                return resolved.next()?.line();
            }
            let (
                MapClaim {
                    key,
                    value,
                    backends,
                    guard,
                    ..
                },
                unit,
                _,
            ) = claims[0];
            let origin = unit.map_or(&outside, |unit| &unit.origin);
            Some(MapLine {
                key,
                value,
                backends: backends.as_ref(),
                guard: *guard,
                origin,
            })
        });
        let lines = if ordered {
            ordered_lines(&keys, &unit_order)
        } else {
            let mut lines: Vec<_> = lines.chain(keys.values().flat_map(|key| key.fragments())).collect();
            lines.sort_by_key(|line| line.key);
            lines
        };
        merged.add_map(path, ordered, &lines, earlier);
    }
    Ok(())
}

/// Returns the origin of a map's lines that were declared outside of units.
fn top_level_origin(map: &FilePath) -> Arc<Origin> {
    Arc::new(Origin {
        template: map.as_str().into(),
        unit: None,
        object: None,
    })
}

/// Returns true if `newcomer` wins. Templates outside of units come first, then the older object.
fn wins(newcomer: Claimant<'_>, owner: Claimant<'_>) -> bool {
    match (newcomer, owner) {
        (Some(newcomer), Some(owner)) => newcomer.precedence < owner.precedence,
        (newcomer, owner) => newcomer.is_none() && owner.is_some(),
    }
}

/// Returns the maximum length of a map line. HAProxy reads each line into a buffer of `tune.bufsize` bytes.
fn map_line_limit(core: &str) -> usize {
    let sizes = core.lines().filter_map(|line| {
        let size = line
            .trim_start()
            .strip_prefix("tune.bufsize")?
            .strip_prefix([' ', '\t'])?
            .split_whitespace()
            .next()?;
        let size = size.trim_matches(['"', '\'']);
        match size.strip_suffix(['k', 'K']) {
            Some(kibibytes) => kibibytes.parse::<usize>().ok()?.checked_mul(1024),
            None => size.parse().ok(),
        }
    });
    sizes
        .map(|size| size.saturating_sub(2))
        .fold(sink::MAX_MAP_LINE, usize::min)
}

/// Parses the literal lines of map templates into claims.
fn literal_map_lines(top_level: &TopLevel) -> Result<Vec<MapClaim>, RenderError> {
    let mut claims = Vec::new();
    for ((path, text), (kind, ..)) in top_level.texts.iter().zip(&top_level.kinds) {
        if *kind != FileKind::Map {
            continue;
        }
        for (index, line) in text.lines().enumerate() {
            let line = line.trim();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let Some((key, value)) = line.split_once(char::is_whitespace) else {
                let finding = Finding::error(FindingCode::ConfigInvalid, format!("map line `{line}` has no value"));
                let line = u32::try_from(index + 1).unwrap_or(0);
                return Err(RenderError {
                    findings: vec![finding.at(path.as_str(), line, 0)],
                });
            };
            claims.push(MapClaim::plain(path.clone(), key.into(), value.trim().into()));
        }
    }
    Ok(claims)
}

// === impl SharedFiles ===

impl SharedFiles {
    fn add(&mut self, file: File, entries: Entries) {
        self.records.insert(file.path.clone(), Arc::new(record(&file, entries)));
        self.files.insert(file.path.clone(), file);
    }

    fn remove(&mut self, path: &FilePath) {
        self.files.remove(path);
        self.records.remove(path);
        self.sources.remove(path);
    }

    /// Returns the map claims that were rejected from their line, each with the reason.
    pub(super) fn rejected_claims(&self) -> impl Iterator<Item = &(Arc<KeyClaim>, Finding)> {
        self.keys_with_findings.values().flat_map(|key| &key.rejected)
    }

    /// Returns the accepted map claims whose requests go to another claim in the same line, each with the reason.
    pub(super) fn shadowed_claims(&self) -> impl Iterator<Item = &(Arc<KeyClaim>, Finding)> {
        self.keys_with_findings.values().flat_map(|key| &key.shadowed)
    }

    /// Stores the resolved claims of a map key, or removes them if `resolved` is `None`.
    fn set_key(&mut self, map: &FilePath, key: &Arc<str>, resolved: Option<&Arc<ResolvedKey>>) {
        let name = (map.clone(), Arc::clone(key));
        match resolved.filter(|resolved| resolved.has_findings()) {
            Some(resolved) => self.keys_with_findings.insert(name, Arc::clone(resolved)),
            None => self.keys_with_findings.remove(&name),
        };
        if let Some(resolved) = resolved {
            self.resolved_keys
                .entry(map.clone())
                .or_default()
                .insert(Arc::clone(key), Arc::clone(resolved));
        } else if let Some(keys) = self.resolved_keys.get_mut(map) {
            keys.remove(key);
            if keys.is_empty() {
                self.resolved_keys.remove(map);
            }
        }
    }

    /// Adds a map with these lines. Reuses the file from `earlier` if it is unchanged.
    fn add_map(&mut self, path: &FilePath, ordered: bool, lines: &[MapLine<'_>], earlier: Option<&Self>) {
        let mut text = String::with_capacity(lines.iter().map(MapLine::size).sum());
        let mut spans = SourceSpans::default();
        for (number, line) in (1..).zip(lines) {
            line.write(&mut text);
            spans.push(number, Arc::clone(line.origin));
        }
        self.sources.insert(path.clone(), Arc::new(spans));
        let file = File::new(path.clone(), FileKind::Map, text);
        let reused = earlier.and_then(|earlier| earlier.files.get(path).zip(earlier.records.get(path)));
        let reused = reused.filter(|(_, record)| {
            record.digest == file.digest
                && matches!(&record.entries, Entries::Map { ordered: was, entries }
                    if *was == ordered && lines.iter().zip(entries).all(|(a, b)| a.has_same_attributes(b)))
        });
        if let Some((file, record)) = reused {
            self.files.insert(path.clone(), file.clone());
            self.records.insert(path.clone(), Arc::clone(record));
            return;
        }
        let entries = lines.iter().copied().map(MapLine::entry).collect();
        self.add(file, Entries::Map { ordered, entries });
    }
}

// === impl ClaimantRank ===

impl ClaimantRank {
    fn from_unit(unit: Option<&UnitOutput>) -> Self {
        Self(unit.map(|unit| Arc::new((unit.precedence.clone(), Arc::clone(&unit.origin)))))
    }

    /// Returns the origin of the claimant's lines in a file.
    fn origin(&self, file: &FilePath) -> Arc<Origin> {
        self.0
            .as_ref()
            .map_or_else(|| top_level_origin(file), |unit| Arc::clone(&unit.1))
    }

    fn object(&self) -> Option<ObjectRef> {
        self.0.as_ref()?.1.object.clone()
    }
}

// === impl MapLine ===

impl MapLine<'_> {
    fn size(&self) -> usize {
        self.key.len() + self.value.len() + 2
    }

    fn write(&self, text: &mut String) {
        text.push_str(self.key);
        text.push(' ');
        text.push_str(self.value);
        text.push('\n');
    }

    fn entry(self) -> MapEntry {
        MapEntry {
            key: Arc::clone(self.key),
            value: Arc::clone(self.value),
            backends: self.backends.cloned(),
            guard: self.guard,
        }
    }

    fn is(&self, entry: &MapEntry) -> bool {
        *self.key == entry.key && *self.value == entry.value && self.has_same_attributes(entry)
    }

    /// Compares the attributes that the plan records but that are not part of the line's text.
    fn has_same_attributes(&self, entry: &MapEntry) -> bool {
        self.backends == entry.backends.as_ref() && self.guard == entry.guard
    }
}

// === impl TopLevel ===

impl TopLevel {
    pub(super) fn new(outcome: &SessionOutput, quarantined: &Quarantined) -> Self {
        let records = &outcome.records;
        let mut maps = records.maps.clone();
        for (source, _) in &outcome.files {
            if source.kind == FileKind::Map {
                maps.push(MapDeclaration {
                    path: source.path.clone(),
                    ordered: source.ordered,
                    sensitive: false,
                });
            }
        }
        let kind = |source: &FileSource| (source.kind, source.reload_on_change, source.ordered);
        Self {
            texts: outcome
                .files
                .iter()
                .map(|(source, text)| (source.path.clone(), text.clone()))
                .collect(),
            kinds: outcome.files.iter().map(|(source, _)| kind(source)).collect(),
            maps,
            map_entries: records.map_entries.clone(),
            crt_lists: records.crt_lists.clone(),
            crt_list_entries: records.crt_list_entries.clone(),
            files: records.files.clone(),
            map_line_limit: map_line_limit(&outcome.core),
            quarantined: Quarantined {
                files: Arc::clone(&quarantined.files),
                ..Quarantined::default()
            },
        }
    }
}
