//! Writes `haproxy.cfg` in this order: the main template's (core) sections, the profiles in use, the backends, and the
//! spare profiles. All but the core sections are sorted by name.
//!
//! A profile is a named `defaults` section for backends. A spare profile has no backend yet, and is loaded so that one
//! can be added without a reload.

use std::{cmp::Ordering, sync::Arc};

use bytes::{Bytes, BytesMut};
use haptic_model::{CONFIG_PATH, Content, Digest, Origin, SectionKind, SectionRecord, SharedList, SourceSpans, Splice};

use super::{
    Backends, Profiles, backend_section,
    core::{CoreSections, LineKind},
    profile_section, section,
};
use crate::records::{BackendSection, ProfileSection, UnitOutput};

/// The printed core sections.
struct CoreText {
    text: String,
    /// The 1-based first line and the unit index of each span.
    spans: Vec<(u32, Option<usize>)>,
    /// The core sections, followed by their servers.
    sections: Vec<SectionRecord>,
}

/// The text of `haproxy.cfg`, with the indexes needed to edit its backends in place.
#[derive(Clone)]
pub(super) struct ConfigText {
    pub(super) text: Content,
    /// The plan's sections: core, profiles, backends.
    pub(super) sections: SharedList<SectionRecord>,
    /// The origin of each range of lines.
    pub(super) spans: Arc<SourceSpans>,
    /// The index of the first backend's span. The spans of the other backends follow it.
    first_span: usize,
    /// The size of each backend, in name order.
    sizes: Vec<SectionSize>,
    /// The size of each spare profile. These follow the backends.
    spare_sizes: Vec<SectionSize>,
    /// The size of the text before the backends.
    head: SectionSize,
}

/// A change to one backend.
pub(super) enum BackendEdit {
    Removed {
        section: Arc<BackendSection>,
    },
    Replaced {
        updated: Arc<BackendSection>,
    },
    Inserted {
        section: Arc<BackendSection>,
        origin: Arc<Origin>,
    },
}

/// The size of a section's text, including the blank line before it.
#[derive(Clone, Copy)]
pub(super) struct SectionSize {
    bytes: usize,
    lines: u32,
}

pub(super) fn write(
    core: &CoreSections,
    profiles: &Profiles,
    backends: &Backends,
    units: &SharedList<Arc<UnitOutput>>,
) -> ConfigText {
    let core = CoreText::new(core);
    let size = core.text.len()
        + profiles
            .values()
            .map(|profile| profile.section.text.len() + 1)
            .sum::<usize>()
        + backends
            .values()
            .map(|(backend, _)| backend.text.len() + 1)
            .sum::<usize>();
    let mut text = BytesMut::with_capacity(size);
    let mut sections: SharedList<SectionRecord> = core.sections.into();
    let top_level_origin = Arc::new(Origin {
        template: CONFIG_PATH.into(),
        unit: None,
        object: None,
    });
    let unit_origin = |unit: Option<usize>| match unit.and_then(|index| units.get(index)) {
        Some(unit) => Arc::clone(&unit.origin),
        None => Arc::clone(&top_level_origin),
    };
    let mut spans = SourceSpans::default();
    core.spans
        .iter()
        .for_each(|(first_line, unit)| spans.push(*first_line, unit_origin(*unit)));
    text.extend_from_slice(core.text.as_bytes());
    let mut line = 1 + lines(&core.text);
    spans.push(line, Arc::clone(&top_level_origin));
    for profile in profiles.values() {
        sections.push_back(profile_section(&profile.section.record));
    }
    for profile in profiles.values().filter(|profile| !profile.is_spare()) {
        text.extend_from_slice(b"\n");
        text.extend_from_slice(profile.section.text.as_bytes());
        spans.push(line + 1, unit_origin(profile.owner));
        line += 1 + lines(&profile.section.text);
    }
    let first_span = spans.first_lines.len();
    let head = SectionSize {
        bytes: text.len(),
        lines: line - 1,
    };
    let mut sizes = Vec::with_capacity(backends.len());
    for (backend, owner) in backends.values() {
        text.extend_from_slice(b"\n");
        text.extend_from_slice(backend.text.as_bytes());
        spans.push(line + 1, Arc::clone(owner.as_ref().unwrap_or(&top_level_origin)));
        let size = SectionSize::measure(backend);
        line += size.lines;
        sizes.push(size);
        sections.push_back(backend_section(&backend.record, backend.digest));
    }
    let mut spare_sizes = Vec::new();
    for profile in profiles.values().filter(|profile| profile.is_spare()) {
        let section = spare_text(&profile.section);
        text.extend_from_slice(section.as_bytes());
        spans.push(line + 1, unit_origin(profile.owner));
        let size = SectionSize {
            bytes: section.len(),
            lines: lines(&section),
        };
        line += size.lines;
        spare_sizes.push(size);
    }
    ConfigText {
        text: text.freeze().into(),
        sections,
        spans: Arc::new(spans),
        first_span,
        sizes,
        spare_sizes,
        head,
    }
}

/// Returns a spare profile's text, with a leading blank line and a comment that explains why it is loaded.
fn spare_text(profile: &ProfileSection) -> String {
    let (header, settings) = profile.text.split_once('\n').unwrap_or_default();
    let purpose = profile.purpose.as_deref().unwrap_or("a backend with these settings");
    format!("\n{header}\n  # Not in use. It is loaded so that no reload is needed for {purpose}.\n{settings}")
}

fn lines(text: &str) -> u32 {
    u32::try_from(text.bytes().filter(|byte| *byte == b'\n').count()).unwrap_or(u32::MAX)
}

// === impl BackendEdit ===

impl BackendEdit {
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

    pub(super) fn updated(&self) -> Option<&BackendSection> {
        match self {
            Self::Removed { .. } => None,
            Self::Replaced { updated } => Some(updated),
            Self::Inserted { section, .. } => Some(section),
        }
    }
}

// === impl SectionSize ===

impl SectionSize {
    fn measure(section: &BackendSection) -> Self {
        Self {
            bytes: section.text.len() + 1,
            lines: 1 + lines(&section.text),
        }
    }
}

// === impl ConfigText ===

impl ConfigText {
    /// Applies backend edits, which must be sorted by name and contain each name at most once.
    pub(super) fn edit(&mut self, edits: &[BackendEdit]) {
        let first = self.sections.len() - self.sizes.len();
        let order = |section: &SectionRecord, name: &Arc<str>| match section.kind {
            SectionKind::Core | SectionKind::Servers | SectionKind::Profile => Ordering::Less,
            SectionKind::Backend => section.name.cmp(name),
        };
        let position = |edit: &BackendEdit| match self.sections.binary_search_by(|section| order(section, edit.name()))
        {
            Ok(position) | Err(position) => position - first,
        };
        let positions: Vec<usize> = edits.iter().map(position).collect();
        let changes = || edits.iter().zip(&positions);

        let mut offset = self.head.bytes;
        let mut passed = 0;
        let splice = |(edit, position): (&BackendEdit, &usize)| {
            offset += self.sizes[passed..*position]
                .iter()
                .map(|size| size.bytes)
                .sum::<usize>();
            passed = *position;
            let replaced = if edit.affects_existing() {
                self.sizes[*position].bytes
            } else {
                0
            };
            let text = edit
                .updated()
                .map_or_else(Bytes::new, |section| format!("\n{}", section.text).into());
            Splice {
                range: offset..offset + replaced,
                text,
            }
        };
        let splices: Vec<_> = changes().map(splice).collect();
        self.text = self
            .text
            .spliced(&splices)
            .expect("the edits are in the order of the text");

        let moves_lines = changes().any(|(edit, position)| {
            let lines = edit.updated().map(|section| SectionSize::measure(section).lines);
            !edit.affects_existing() || lines != Some(self.sizes[*position].lines)
        });
        // Iterate in reverse, so that earlier indexes stay valid.
        for (edit, &position) in changes().rev() {
            let now = edit
                .updated()
                .map(|now| (backend_section(&now.record, now.digest), SectionSize::measure(now)));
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

    /// Recomputes the first line of each backend and spare profile.
    fn move_spans(&mut self, edits: &[BackendEdit], positions: &[usize]) {
        let spans = Arc::make_mut(&mut self.spans);
        // Iterate in reverse, so that earlier indexes stay valid.
        for (edit, position) in edits.iter().zip(positions).rev() {
            match edit {
                BackendEdit::Removed { .. } => drop(spans.origins.remove(self.first_span + position)),
                BackendEdit::Replaced { .. } => {}
                BackendEdit::Inserted { origin, .. } => {
                    spans.origins.insert(self.first_span + position, Arc::clone(origin));
                }
            }
        }
        spans.first_lines.truncate(self.first_span);
        let mut line = 1 + self.head.lines;
        for size in self.sizes.iter().chain(&self.spare_sizes) {
            spans.first_lines.push(line + 1);
            line += size.lines;
        }
    }
}

// === impl CoreText ===

impl CoreText {
    fn new(core: &CoreSections) -> Self {
        let mut printed = Self {
            text: String::new(),
            spans: vec![(1, None)],
            sections: Vec::new(),
        };
        let mut number = 0;
        let mut server_sections = Vec::new();
        for current in core.sections.iter().filter(|section| !section.lines.is_empty()) {
            let mut plain = String::new();
            let mut servers = String::new();
            for line in &current.lines {
                number += 1;
                if printed.spans.last().is_some_and(|(_, unit)| *unit != line.unit) {
                    printed.spans.push((number, line.unit));
                }
                let text = line.printed();
                printed.text.push_str(&text);
                if line.kind == LineKind::Text {
                    &mut plain
                } else {
                    &mut servers
                }
                .push_str(&text);
            }
            let header = format!("{} {}", current.keyword, current.name);
            let name = if current.keyword.is_empty() {
                "preamble"
            } else {
                header.trim_end()
            };
            printed.sections.push(section(
                SectionKind::Core,
                &name.into(),
                Digest::compute(plain.as_bytes()),
            ));
            if !servers.is_empty() {
                let name = current.name.as_str().into();
                server_sections.push(section(
                    SectionKind::Servers,
                    &name,
                    Digest::compute(servers.as_bytes()),
                ));
            }
        }
        printed.sections.extend(server_sections);
        printed
    }
}
