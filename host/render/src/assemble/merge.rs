//! Merges the files that several units contribute to: maps and crt-lists by entry, and other files by path.

mod crt_lists;
mod patch;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use haptic_model::{
    Entries, File, FileKind, FilePath, FileRecord, Finding, FindingCode, MapEntry, Origin, SourceSpans,
};
use imbl::Vector;

use super::{conflict, describe, record};
use crate::{
    RenderError,
    compile::FileSource,
    records::{CrtListClaim, MapClaim, MapDeclaration, UnitOutput},
    session::Outcome,
    sink,
};

/// The merged files, with the inputs that did not come from units.
#[derive(Clone)]
pub(super) struct SharedFiles {
    pub(super) top_level: TopLevel,
    pub(super) files: BTreeMap<FilePath, SharedFile>,
    pub(super) sources: BTreeMap<FilePath, Arc<SourceSpans>>,
    pub(super) findings: Vec<Finding>,
    /// Map keys that are claimed more than once or whose entry is too long.
    contested: BTreeSet<(FilePath, Arc<str>)>,
}

#[derive(Clone)]
pub(super) struct SharedFile {
    pub(super) file: File,
    pub(super) record: Arc<FileRecord>,
}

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
}

/// The unit that makes a claim. `None` stands for the templates outside of units, which win over every unit.
type Claimant<'a> = Option<&'a Arc<UnitOutput>>;

struct MergedMap<'a> {
    ordered: bool,
    entries: Vec<(&'a MapClaim, Claimant<'a>)>,
}

/// A map line and its origin.
#[derive(Clone, Copy)]
pub(super) struct Line<'a> {
    pub(super) key: &'a Arc<str>,
    pub(super) value: &'a Arc<str>,
    pub(super) origin: &'a Arc<Origin>,
}

pub(super) fn shared_files(
    top_level: TopLevel,
    units: &Vector<Arc<UnitOutput>>,
    earlier: Option<&SharedFiles>,
) -> Result<SharedFiles, RenderError> {
    let mut merged = SharedFiles {
        top_level: top_level.clone(),
        files: BTreeMap::new(),
        sources: BTreeMap::new(),
        findings: Vec::new(),
        contested: BTreeSet::new(),
    };
    let literal = literal_map_lines(&top_level)?;
    for (path, map) in merge_maps(&top_level, &literal, units, &mut merged.findings, &mut merged.contested) {
        let top_level = Arc::new(Origin { template: path.as_str().into(), unit: None, object: None });
        let lines = map.entries.iter().map(|(claim, claimant)| Line {
            key: &claim.key,
            value: &claim.value,
            origin: claimant.map_or(&top_level, |unit| &unit.origin),
        });
        merged.add_map(path, map.ordered, lines, earlier);
    }
    crt_lists::merge(&top_level, units, &mut merged);
    merge_files(&top_level, units, &mut merged);
    Ok(merged)
}

fn merge_maps<'a>(
    top_level: &'a TopLevel,
    literal: &'a [MapClaim],
    units: &'a Vector<Arc<UnitOutput>>,
    findings: &mut Vec<Finding>,
    contested: &mut BTreeSet<(FilePath, Arc<str>)>,
) -> BTreeMap<&'a FilePath, MergedMap<'a>> {
    let mut maps: BTreeMap<&FilePath, MergedMap<'a>> = BTreeMap::new();
    let mut declare = |declaration: &'a MapDeclaration| {
        let map = maps.entry(&declaration.path).or_insert(MergedMap { ordered: false, entries: Vec::new() });
        map.ordered |= declaration.ordered;
    };
    top_level.maps.iter().for_each(&mut declare);
    units.iter().flat_map(|unit| &unit.claims.maps).for_each(&mut declare);
    let top_level_claims = literal.iter().chain(&top_level.map_entries).map(|claim| (claim, None));
    let unit_claims =
        units.iter().flat_map(|unit| unit.claims.map_entries.iter().map(move |claim| (claim, Some(unit))));
    let mut winners: HashMap<(&FilePath, &str), (usize, Claimant<'a>)> = HashMap::new();
    for (claim, claimant) in top_level_claims.chain(unit_claims) {
        let map = maps.entry(&claim.map).or_insert(MergedMap { ordered: false, entries: Vec::new() });
        if let Err(message) = sink::map_line(&claim.key, &claim.value, top_level.map_line_limit) {
            let finding = Finding::error(FindingCode::UnsafeValue, format!("{message}; it is skipped"));
            let object = claimant.and_then(|unit| unit.origin.object.clone());
            findings.push(finding.about(object).at(claim.map.as_str(), 0, 0).hint("shorten it"));
            contested.insert((claim.map.clone(), Arc::clone(&claim.key)));
            continue;
        }
        match winners.get(&(&claim.map, claim.key.as_ref())) {
            None => {
                winners.insert((&claim.map, &claim.key), (map.entries.len(), claimant));
                map.entries.push((claim, claimant));
            }
            Some((index, holder)) => {
                let index = *index;
                contested.insert((claim.map.clone(), Arc::clone(&claim.key)));
                if map.entries[index].0.value == claim.value {
                    continue;
                }
                let newcomer_wins = wins(claimant, *holder);
                let (winner, loser) = if newcomer_wins { (claimant, *holder) } else { (*holder, claimant) };
                findings.push(conflict(loser, key_taken(claim, winner)));
                if newcomer_wins {
                    winners.insert((&claim.map, &claim.key), (index, claimant));
                    map.entries[index] = (claim, claimant);
                }
            }
        }
    }
    for map in maps.values_mut() {
        if map.ordered {
            // The sort is stable, so each claimant's entries keep their declared order.
            map.entries.sort_by(|a, b| a.1.map(|unit| &unit.precedence).cmp(&b.1.map(|unit| &unit.precedence)));
        } else {
            map.entries.sort_by(|a, b| a.0.key.cmp(&b.0.key));
        }
    }
    maps
}

/// Returns true if `newcomer` wins. Templates outside of units come first, then the older object.
fn wins(newcomer: Claimant<'_>, holder: Claimant<'_>) -> bool {
    match (newcomer, holder) {
        (Some(newcomer), Some(holder)) => newcomer.precedence < holder.precedence,
        (newcomer, holder) => newcomer.is_none() && holder.is_some(),
    }
}

fn key_taken(claim: &MapClaim, winner: Claimant<'_>) -> String {
    format!("{} of {} is already taken by {}", sink::quoted(&claim.key), claim.map, describe(winner))
}

/// Returns the maximum length of a map line. HAProxy reads each line into a buffer of `tune.bufsize` bytes.
fn map_line_limit(core: &str) -> usize {
    let sizes = core.lines().filter_map(|line| {
        let size =
            line.trim_start().strip_prefix("tune.bufsize")?.strip_prefix([' ', '\t'])?.split_whitespace().next()?;
        let size = size.trim_matches(['"', '\'']);
        match size.strip_suffix(['k', 'K']) {
            Some(kibibytes) => kibibytes.parse::<usize>().ok()?.checked_mul(1024),
            None => size.parse().ok(),
        }
    });
    sizes.map(|size| size.saturating_sub(2)).fold(sink::MAX_MAP_LINE, usize::min)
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
                return Err(RenderError { findings: vec![finding.at(path.as_str(), line, 0)] });
            };
            claims.push(MapClaim { map: path.clone(), key: key.into(), value: value.trim().into() });
        }
    }
    Ok(claims)
}

fn merge_files(top_level: &TopLevel, units: &Vector<Arc<UnitOutput>>, merged: &mut SharedFiles) {
    for ((path, text), (kind, reload_on_change, _)) in top_level.texts.iter().zip(&top_level.kinds) {
        if *kind != FileKind::Map {
            let mut file = File::new(path.clone(), *kind, text.clone());
            file.reload_on_change = *reload_on_change;
            merged.add(file, Entries::Opaque);
        }
    }
    for file in &top_level.files {
        merged.add(file.clone(), Entries::Opaque);
    }
    let mut holders: HashMap<&FilePath, &Arc<UnitOutput>> = HashMap::new();
    for unit in units {
        for file in &unit.claims.files {
            let existing = merged.files.get(&file.path).map(|existing| existing.file.digest);
            let holder = holders.get(&file.path).copied();
            if existing.is_some_and(|digest| digest != file.digest) {
                let newcomer_wins = wins(Some(unit), holder);
                let loser = if newcomer_wins { holder } else { Some(unit) };
                let message = format!("`{}` is also declared by another object, with different content", file.path);
                merged.findings.push(conflict(loser, message));
                if !newcomer_wins {
                    continue;
                }
            }
            holders.insert(&file.path, unit);
            let mut spans = SourceSpans::default();
            spans.push(1, Arc::clone(&unit.origin));
            merged.sources.insert(file.path.clone(), Arc::new(spans));
            merged.add(file.clone(), Entries::Opaque);
        }
    }
}

// === impl SharedFiles ===

impl SharedFiles {
    fn add(&mut self, file: File, entries: Entries) {
        let record = Arc::new(record(&file, entries));
        self.files.insert(file.path.clone(), SharedFile { file, record });
    }

    /// Adds a map with these lines. Reuses the file from `earlier` if it is unchanged.
    fn add_map<'a>(
        &mut self,
        path: &FilePath,
        ordered: bool,
        lines: impl Iterator<Item = Line<'a>> + Clone,
        earlier: Option<&Self>,
    ) {
        let mut text = String::with_capacity(lines.clone().map(|line| line.size()).sum());
        let mut spans = SourceSpans::default();
        for (number, line) in (1..).zip(lines.clone()) {
            line.write(&mut text);
            spans.push(number, Arc::clone(line.origin));
        }
        self.sources.insert(path.clone(), Arc::new(spans));
        let file = File::new(path.clone(), FileKind::Map, text);
        let reused = earlier.and_then(|earlier| earlier.files.get(path)).filter(|reused| {
            reused.file.digest == file.digest
                && matches!(&reused.record.entries, Entries::Map { ordered: was, .. } if *was == ordered)
        });
        if let Some(reused) = reused {
            self.files.insert(path.clone(), reused.clone());
            return;
        }
        let entries = lines.map(Line::entry).collect();
        self.add(file, Entries::Map { ordered, entries });
    }
}

// === impl Line ===

impl Line<'_> {
    fn size(&self) -> usize {
        line_size(self.key, self.value)
    }

    fn write(&self, text: &mut String) {
        text.push_str(self.key);
        text.push(' ');
        text.push_str(self.value);
        text.push('\n');
    }

    fn entry(self) -> MapEntry {
        MapEntry { key: Arc::clone(self.key), value: Arc::clone(self.value) }
    }
}

/// Returns the size of a map line in bytes.
fn line_size(key: &str, value: &str) -> usize {
    key.len() + value.len() + 2
}

// === impl TopLevel ===

impl TopLevel {
    pub(super) fn new(outcome: &Outcome) -> Self {
        let records = &outcome.records;
        let mut maps = records.maps.clone();
        for (source, _) in &outcome.files {
            if source.kind == FileKind::Map {
                maps.push(MapDeclaration { path: source.path.clone(), ordered: source.ordered, sensitive: false });
            }
        }
        let kind = |source: &FileSource| (source.kind, source.reload_on_change, source.ordered);
        Self {
            texts: outcome.files.iter().map(|(source, text)| (source.path.clone(), text.clone())).collect(),
            kinds: outcome.files.iter().map(|(source, _)| kind(source)).collect(),
            maps,
            map_entries: records.map_entries.clone(),
            crt_lists: records.crt_lists.clone(),
            crt_list_entries: records.crt_list_entries.clone(),
            files: records.files.clone(),
            map_line_limit: map_line_limit(&outcome.core),
        }
    }
}
