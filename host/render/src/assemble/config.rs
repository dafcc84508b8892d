//! Writes `haproxy.cfg`: the core sections, then the profiles and the backends, both sorted by name.

use std::{cmp::Ordering, collections::BTreeMap, sync::Arc};

use bytes::{Bytes, BytesMut};
use haptic_model::{
    CONFIG_PATH, Checkpoints, Digest, Finding, FindingCode, Origin, SectionKind, SectionRecord, SourceSpans,
};
use imbl::Vector;

use super::{Backends, Profiles, backend_section, profile_section, section};
use crate::{
    RenderError, blocks,
    compile::Compiled,
    locate,
    records::{BackendSection, UnitOutput},
    session::SessionOutput,
    sink::MARK,
};

/// The keywords that start a section, as of HAProxy 3.4. Used only for indentation and section names.
const SECTIONS: &[&str] = &[
    "acme",
    "backend",
    "cache",
    "crt-store",
    "defaults",
    "fcgi-app",
    "frontend",
    "global",
    "healthcheck",
    "http-errors",
    "listen",
    "log-forward",
    "log-profile",
    "mailers",
    "peers",
    "program",
    "resolvers",
    "ring",
    "traces",
    "userlist",
];

/// The main template's text with the unit markers removed.
pub(super) struct CoreText {
    text: String,
    /// The 1-based first line and the unit index of each span.
    spans: Vec<(u32, Option<usize>)>,
}

/// Removes the unit markers from the main template's text and runs the checks that need the whole text.
pub(super) fn core(compiled: &Compiled, outcome: &SessionOutput) -> Result<CoreText, RenderError> {
    let mut core = CoreText { text: String::with_capacity(outcome.core.len()), spans: vec![(1, None)] };
    let mut rest = outcome.core.as_str();
    let mut line = 1;
    while let Some(start) = rest.find(MARK) {
        core.append(&rest[..start], &mut line);
        let after = &rest[start + 1..];
        let parts = after.split_once(MARK).and_then(|(index, rest)| Some((index.parse::<usize>().ok()?, rest)));
        let Some((index, unit_and_rest)) = parts else { break };
        let end = unit_and_rest.find([MARK, MARK]).unwrap_or(unit_and_rest.len());
        core.end_line(&mut line);
        core.spans.push((line, Some(index)));
        core.append(&unit_and_rest[..end], &mut line);
        core.end_line(&mut line);
        core.spans.push((line, None));
        rest = unit_and_rest.get(end + 2 * MARK.len_utf8()..).unwrap_or_default();
    }
    core.append(rest, &mut line);
    core.end_line(&mut line);
    check_binds(compiled, outcome, &core.text)?;
    Ok(core)
}

/// Rejects `bind` lines that `bind()` did not write. Their addresses would be missing from the plan and from the test
/// bind before a reload.
fn check_binds(compiled: &Compiled, outcome: &SessionOutput, text: &str) -> Result<(), RenderError> {
    let units = outcome.units.iter().flat_map(|unit| unit.binds.iter());
    let declared: Vec<&str> =
        outcome.records.binds.iter().chain(units).flat_map(|bind| bind.text.lines().map(str::trim)).collect();
    let undeclared = text
        .lines()
        .map(str::trim)
        .find(|line| line.split_whitespace().next() == Some("bind") && !declared.contains(line));
    let Some(line) = undeclared else { return Ok(()) };
    let mut finding = Finding::error(FindingCode::ConfigInvalid, format!("`{line}` must be written with bind(…)"))
        .hint("write it as {{ bind(frontend, port, address=…) }}, so that the address can be tested before a reload");
    if let Some((template, line)) = locate::locate(compiled, line) {
        finding = finding.at(template, line, 0);
    }
    Err(RenderError { findings: vec![finding] })
}

/// The text of `haproxy.cfg`, with the indexes needed to edit its backends in place.
#[derive(Clone)]
pub(super) struct ConfigText {
    pub(super) text: Bytes,
    /// The plan's sections in text order: core, profiles, backends.
    pub(super) sections: Vector<SectionRecord>,
    /// The origin of each range of lines.
    pub(super) spans: Arc<SourceSpans>,
    /// The index of the first backend's span. The spans of the other backends follow it.
    first_span: usize,
    /// The size of each backend, in name order. The backends are at the end of the text.
    sizes: Vec<Size>,
    /// The length of the prefix for which `checkpoints` is valid.
    hashed: usize,
    checkpoints: Checkpoints,
}

/// A change to one backend.
pub(super) enum Edit {
    Removed {
        section: Arc<BackendSection>,
    },
    Replaced {
        updated: Arc<BackendSection>,
    },
    Inserted {
        section: Arc<BackendSection>,
        /// The index of the unit that declares the backend.
        unit: usize,
        origin: Arc<Origin>,
    },
}

/// The size of a backend's text, including the blank line before it.
#[derive(Clone, Copy)]
pub(super) struct Size {
    bytes: usize,
    lines: u32,
}

pub(super) fn write(
    core: &CoreText,
    profiles: &Profiles,
    backends: &Backends,
    units: &Vector<Arc<UnitOutput>>,
) -> ConfigText {
    let size = core.text.len()
        + profiles.values().map(|profile| profile.section.text.len() + 1).sum::<usize>()
        + backends.values().map(|(backend, _)| backend.text.len() + 1).sum::<usize>();
    let mut text = BytesMut::with_capacity(size);
    let mut sections: Vector<SectionRecord> = core_sections(&core.text).into();
    let outside = Arc::new(Origin { template: CONFIG_PATH.into(), unit: None, object: None });
    let origin_of = |unit: Option<usize>| match unit.and_then(|index| units.get(index)) {
        Some(unit) => Arc::clone(&unit.origin),
        None => Arc::clone(&outside),
    };
    let mut spans = SourceSpans::default();
    core.spans.iter().for_each(|(first_line, unit)| spans.push(*first_line, origin_of(*unit)));
    text.extend_from_slice(core.text.as_bytes());
    let mut line = 1 + lines(&core.text);
    spans.push(line, Arc::clone(&outside));
    for profile in profiles.values() {
        text.extend_from_slice(b"\n");
        text.extend_from_slice(profile.section.text.as_bytes());
        spans.push(line + 1, origin_of(profile.owner));
        line += 1 + lines(&profile.section.text);
        sections.push_back(profile_section(&profile.section.record));
    }
    let first_span = spans.first_lines.len();
    let mut sizes = Vec::with_capacity(backends.len());
    for (backend, unit) in backends.values() {
        text.extend_from_slice(b"\n");
        text.extend_from_slice(backend.text.as_bytes());
        spans.push(line + 1, origin_of(*unit));
        let size = Size::of(backend);
        line += size.lines;
        sizes.push(size);
        sections.push_back(backend_section(&backend.record, backend.digest));
    }
    let (hashed, checkpoints) = (0, Checkpoints::default());
    ConfigText { text: text.freeze(), sections, spans: Arc::new(spans), first_span, sizes, hashed, checkpoints }
}

/// Splits the text at section keywords. The split only provides readable names: every byte belongs to some section, and
/// changes are detected by digest.
fn core_sections(text: &str) -> Vec<SectionRecord> {
    let mut sections = Vec::new();
    let mut name: Arc<str> = "preamble".into();
    let mut start = 0;
    let mut offset = 0;
    for line in text.split_inclusive('\n') {
        if begins_section(line) {
            if offset > start {
                sections.push(section(SectionKind::Core, &name, Digest::of(&text.as_bytes()[start..offset])));
            }
            start = offset;
            let words: Vec<&str> = line.split_whitespace().take(2).collect();
            name = words.join(" ").into();
        }
        offset += line.len();
    }
    if text.len() > start {
        sections.push(section(SectionKind::Core, &name, Digest::of(&text.as_bytes()[start..])));
    }
    sections
}

/// Returns the server-related lines of each named `defaults` section in the core text, including inherited lines.
pub(super) fn server_lines(core: &CoreText) -> BTreeMap<&str, Vec<Arc<str>>> {
    let mut defaults = BTreeMap::<&str, Vec<Arc<str>>>::new();
    let mut open = None;
    for line in core.text.lines() {
        if begins_section(line) {
            let words: Vec<&str> = line.split_whitespace().take(4).collect();
            open = match *words {
                ["defaults", name, ref rest @ ..] => {
                    let inherited = if let ["from", from] = rest { defaults.get(from).cloned() } else { None };
                    defaults.insert(name, inherited.unwrap_or_default());
                    Some(name)
                }
                _ => None,
            };
        } else if let Some(lines) = open.and_then(|name| defaults.get_mut(name)) {
            lines.extend(blocks::server_line(line));
        }
    }
    defaults
}

fn begins_section(line: &str) -> bool {
    line.split_whitespace().next().is_some_and(|word| SECTIONS.contains(&word))
}

fn lines(text: &str) -> u32 {
    newlines(text.bytes())
}

fn newlines(bytes: impl Iterator<Item = u8>) -> u32 {
    u32::try_from(bytes.filter(|byte| *byte == b'\n').count()).unwrap_or(u32::MAX)
}

// === impl Edit ===

impl Edit {
    pub(super) fn name(&self) -> &Arc<str> {
        match self {
            Self::Removed { section } | Self::Inserted { section, .. } => &section.record.name,
            Self::Replaced { updated } => &updated.record.name,
        }
    }

    /// Returns true if the edit replaces or removes an existing backend.
    fn affects_existing(&self) -> bool {
        !matches!(self, Self::Inserted { .. })
    }

    fn updated(&self) -> Option<&BackendSection> {
        match self {
            Self::Removed { .. } => None,
            Self::Replaced { updated } => Some(updated),
            Self::Inserted { section, .. } => Some(section),
        }
    }
}

// === impl Size ===

impl Size {
    fn of(section: &BackendSection) -> Self {
        Self { bytes: section.text.len() + 1, lines: 1 + lines(&section.text) }
    }
}

// === impl ConfigText ===

impl ConfigText {
    /// Applies backend edits, which must be sorted by name and contain each name at most once.
    pub(super) fn edit(&mut self, edits: &[Edit]) {
        let first = self.sections.len() - self.sizes.len();
        let begin = self.text.len() - self.sizes.iter().map(|size| size.bytes).sum::<usize>();
        let order = |section: &SectionRecord, name: &Arc<str>| match section.kind {
            SectionKind::Core | SectionKind::Profile => Ordering::Less,
            SectionKind::Backend => section.name.cmp(name),
        };
        let position = |edit: &Edit| match self.sections.binary_search_by(|section| order(section, edit.name())) {
            Ok(position) | Err(position) => position - first,
        };
        let positions: Vec<usize> = edits.iter().map(position).collect();
        let changes = || edits.iter().zip(&positions);

        let mut offsets = Vec::with_capacity(self.sizes.len() + 1);
        offsets.push(begin);
        offsets.extend(self.sizes.iter().scan(begin, |end, size| {
            *end += size.bytes;
            Some(*end)
        }));
        let grown = edits.iter().filter_map(Edit::updated).map(|section| section.text.len() + 1).sum::<usize>();
        let mut text = BytesMut::with_capacity(self.text.len() + grown);
        let mut copied = 0;
        for (edit, position) in changes() {
            text.extend_from_slice(&self.text[copied..offsets[*position]]);
            copied = offsets[*position + usize::from(edit.affects_existing())];
            if let Some(section) = edit.updated() {
                text.extend_from_slice(b"\n");
                text.extend_from_slice(section.text.as_bytes());
            }
        }
        text.extend_from_slice(&self.text[copied..]);
        self.text = text.freeze();
        self.hashed = self.hashed.min(positions.first().map_or(usize::MAX, |position| offsets[*position]));

        let size =
            |(edit, position): (&Edit, &usize)| (*position, edit.affects_existing(), edit.updated().map(Size::of));
        let moves_lines = changes().any(|(edit, position)| {
            let lines = edit.updated().map(|section| Size::of(section).lines);
            !edit.affects_existing() || lines != Some(self.sizes[*position].lines)
        });
        self.sizes = spliced(std::mem::take(&mut self.sizes), changes().map(size));
        if moves_lines {
            self.move_spans(edits, &positions, begin);
        }
        // Iterate in reverse, so that earlier indexes stay valid.
        for (edit, position) in edits.iter().zip(&positions).rev() {
            let section = edit.updated().map(|updated| backend_section(&updated.record, updated.digest));
            match (edit.affects_existing(), section) {
                (true, Some(section)) => drop(self.sections.set(first + position, section)),
                (true, None) => drop(self.sections.remove(first + position)),
                (false, Some(section)) => self.sections.insert(first + position, section),
                (false, None) => {}
            }
        }
    }

    /// Returns the digest of the text, rehashing only from the first change since the last call.
    pub(super) fn digest(&mut self) -> Digest {
        let digest = Digest::resume(&self.text, self.hashed, &mut self.checkpoints);
        self.hashed = self.text.len();
        digest
    }

    /// Recomputes the first line of each backend. The first backend starts at byte `begin`.
    fn move_spans(&mut self, edits: &[Edit], positions: &[usize], begin: usize) {
        let spans = Arc::make_mut(&mut self.spans);
        // Iterate in reverse, so that earlier indexes stay valid.
        for (edit, position) in edits.iter().zip(positions).rev() {
            match edit {
                Edit::Removed { .. } => drop(spans.origins.remove(self.first_span + position)),
                Edit::Replaced { .. } => {}
                Edit::Inserted { origin, .. } => spans.origins.insert(self.first_span + position, Arc::clone(origin)),
            }
        }
        spans.first_lines.truncate(self.first_span);
        let mut line = 1 + newlines(self.text[..begin].iter().copied());
        for size in &self.sizes {
            spans.first_lines.push(line + 1);
            line += size.lines;
        }
    }
}

/// Applies changes to `old`. Each change is `(index in old, whether to remove that element, element to insert there)`,
/// and the changes are sorted by index.
fn spliced<T>(old: Vec<T>, changes: impl Iterator<Item = (usize, bool, Option<T>)>) -> Vec<T> {
    let mut new = Vec::with_capacity(old.len() + changes.size_hint().0);
    let mut taken = 0;
    let mut rest = old.into_iter();
    for (position, remove, insert) in changes {
        new.extend(rest.by_ref().take(position - taken));
        taken = position + usize::from(remove);
        if remove {
            rest.next();
        }
        new.extend(insert);
    }
    new.extend(rest);
    new
}

// === impl CoreText ===

impl CoreText {
    /// Appends text, with section headers unindented and other lines indented. Consecutive blank lines collapse into
    /// one.
    fn append(&mut self, text: &str, line: &mut u32) {
        for part in text.split_inclusive('\n') {
            let (content, ended) = part.strip_suffix('\n').map_or((part, false), |content| (content, true));
            let at_start = self.text.is_empty() || self.text.ends_with('\n');
            if at_start && content.trim().is_empty() {
                if ended && !self.text.is_empty() && !self.text.ends_with("\n\n") {
                    self.text.push('\n');
                    *line += 1;
                }
                continue;
            }
            if at_start {
                self.text.push_str(if begins_section(content) { "" } else { "  " });
                self.text.push_str(content.trim_start());
            } else {
                self.text.push_str(content);
            }
            if ended {
                self.text.push('\n');
                *line += 1;
            }
        }
    }

    fn end_line(&mut self, line: &mut u32) {
        if !self.text.is_empty() && !self.text.ends_with('\n') {
            self.text.push('\n');
            *line += 1;
        }
    }
}
