//! Writes `haproxy.cfg`: the core sections, then the profiles and the backends, both sorted by name.

use std::{cmp::Ordering, collections::BTreeMap, sync::Arc};

use bytes::{Bytes, BytesMut};
use haptic_model::{
    CONFIG_PATH, Content, Digest, Finding, FindingCode, Origin, SectionKind, SectionRecord, SharedList, SourceSpans,
    Splice,
};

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

/// Removes the unit markers from the main template's text and runs the validations that need the whole text.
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
    pub(super) text: Content,
    /// The plan's sections in text order: core, profiles, backends.
    pub(super) sections: SharedList<SectionRecord>,
    /// The origin of each range of lines.
    pub(super) spans: Arc<SourceSpans>,
    /// The index of the first backend's span. The spans of the other backends follow it.
    first_span: usize,
    /// The size of each backend, in name order. The backends are at the end of the text.
    sizes: Vec<Size>,
    /// The size of the text before the backends.
    head: Size,
}

/// A change to one backend.
pub(super) enum Edit {
    Removed { section: Arc<BackendSection> },
    Replaced { updated: Arc<BackendSection> },
    Inserted { section: Arc<BackendSection>, origin: Arc<Origin> },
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
    units: &SharedList<Arc<UnitOutput>>,
) -> ConfigText {
    let size = core.text.len()
        + profiles.values().map(|profile| profile.section.text.len() + 1).sum::<usize>()
        + backends.values().map(|(backend, _)| backend.text.len() + 1).sum::<usize>();
    let mut text = BytesMut::with_capacity(size);
    let mut sections: SharedList<SectionRecord> = core_sections(&core.text).into();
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
    let head = Size { bytes: text.len(), lines: line - 1 };
    let mut sizes = Vec::with_capacity(backends.len());
    for (backend, owner) in backends.values() {
        text.extend_from_slice(b"\n");
        text.extend_from_slice(backend.text.as_bytes());
        spans.push(line + 1, Arc::clone(owner.as_ref().unwrap_or(&outside)));
        let size = Size::of(backend);
        line += size.lines;
        sizes.push(size);
        sections.push_back(backend_section(&backend.record, backend.digest));
    }
    ConfigText { text: text.freeze().into(), sections, spans: Arc::new(spans), first_span, sizes, head }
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
    u32::try_from(text.bytes().filter(|byte| *byte == b'\n').count()).unwrap_or(u32::MAX)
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
        let order = |section: &SectionRecord, name: &Arc<str>| match section.kind {
            SectionKind::Core | SectionKind::Profile => Ordering::Less,
            SectionKind::Backend => section.name.cmp(name),
        };
        let position = |edit: &Edit| match self.sections.binary_search_by(|section| order(section, edit.name())) {
            Ok(position) | Err(position) => position - first,
        };
        let positions: Vec<usize> = edits.iter().map(position).collect();
        let changes = || edits.iter().zip(&positions);

        let (mut offset, mut passed) = (self.head.bytes, 0);
        let splice = |(edit, position): (&Edit, &usize)| {
            offset += self.sizes[passed..*position].iter().map(|size| size.bytes).sum::<usize>();
            passed = *position;
            let replaced = if edit.affects_existing() { self.sizes[*position].bytes } else { 0 };
            let text = edit.updated().map_or_else(Bytes::new, |section| format!("\n{}", section.text).into());
            Splice { range: offset..offset + replaced, text }
        };
        let splices: Vec<_> = changes().map(splice).collect();
        self.text = self.text.spliced(&splices).expect("the edits are in the order of the text");

        let moves_lines = changes().any(|(edit, position)| {
            let lines = edit.updated().map(|section| Size::of(section).lines);
            !edit.affects_existing() || lines != Some(self.sizes[*position].lines)
        });
        // Iterate in reverse, so that earlier indexes stay valid.
        for (edit, &position) in changes().rev() {
            let now = edit.updated().map(|now| (backend_section(&now.record, now.digest), Size::of(now)));
            match now {
                Some(now) if edit.affects_existing() => (self.sections[first + position], self.sizes[position]) = now,
                Some((section, size)) => {
                    self.sections.insert(first + position, section);
                    self.sizes.insert(position, size);
                }
                None => {
                    self.sections.remove(first + position);
                    self.sizes.remove(position);
                }
            }
        }
        if moves_lines {
            self.move_spans(edits, &positions);
        }
    }

    /// Recomputes the first line of each backend.
    fn move_spans(&mut self, edits: &[Edit], positions: &[usize]) {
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
        let mut line = 1 + self.head.lines;
        for size in &self.sizes {
            spans.first_lines.push(line + 1);
            line += size.lines;
        }
    }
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
