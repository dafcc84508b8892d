//! The route list of one render, and its differences from another.

use std::{cmp::Ordering, sync::Arc};

use haptic_model::{Digest, File, FileKind, FilePath, Finding, FindingCode, ObjectRef, ROUTES_PATH, Splice};

use super::{
    declarations::{Declaration, Owner},
    line::RouteLine,
};

/// The route list of one render.
#[derive(Debug)]
pub struct RouteFile {
    pub(crate) file: File,
    /// Sorted by owner.
    pub(crate) lines: Arc<[Arc<RouteLine>]>,
    pub(super) oversized: Vec<OversizedOwner>,
    /// The digest of the settings and maps on which all lines depend.
    pub(super) context: Digest,
    /// Whether the render has any map of routes.
    pub(crate) has_maps: bool,
}

/// An owner whose lines are omitted, because they would take too much of the validators' input limit.
#[derive(Debug)]
pub(super) struct OversizedOwner {
    pub(super) owner: Arc<Owner>,
    pub(super) declarations: Vec<Arc<Declaration>>,
}

/// The place of a line in a comparison of two lists.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum LineChange {
    Kept,
    Removed,
    Added,
}

/// Visits the lines of two lists in order. Within one owner, it may report an unchanged line as removed and added.
pub(crate) fn compare<'a>(
    mut old: &'a [Arc<RouteLine>],
    mut new: &'a [Arc<RouteLine>],
    mut visit: impl FnMut(LineChange, &'a RouteLine),
) {
    loop {
        let (change, line) = match (old.first(), new.first()) {
            (None, None) => return,
            (Some(before), Some(after)) if Arc::ptr_eq(before, after) || before.text == after.text => {
                (LineChange::Kept, after)
            }
            (Some(before), Some(after)) if before.owner.cmp(&after.owner) == Ordering::Greater => {
                (LineChange::Added, after)
            }
            (Some(before), _) => (LineChange::Removed, before),
            (None, Some(after)) => (LineChange::Added, after),
        };
        visit(change, line);
        if change != LineChange::Added {
            old = &old[1..];
        }
        if change != LineChange::Removed {
            new = &new[1..];
        }
    }
}

// === impl RouteFile ===

impl RouteFile {
    /// Edits the content of an earlier list, so that only the changed parts are copied and hashed.
    pub(super) fn new(lines: Vec<Arc<RouteLine>>, earlier: Option<&Self>) -> Self {
        let mut edits: Vec<(std::ops::Range<usize>, String)> = Vec::new();
        let mut offset = 0;
        compare(earlier.map_or(&[], |earlier| &earlier.lines), &lines, |change, line| {
            if change != LineChange::Kept && edits.last().is_none_or(|(range, _)| range.end != offset) {
                edits.push((offset..offset, String::new()));
            }
            if change != LineChange::Added {
                offset += line.text.len();
            }
            match (change, edits.last_mut()) {
                (LineChange::Removed, Some((range, _))) => range.end = offset,
                (LineChange::Added, Some((_, text))) => text.push_str(&line.text),
                _ => {}
            }
        });
        let splices: Vec<_> = edits
            .into_iter()
            .map(|(range, text)| Splice {
                range,
                text: text.into(),
            })
            .collect();
        let content = earlier.map_or_default(|earlier| earlier.file.content.clone());
        let content = content
            .spliced(&splices)
            .expect("the ranges are in order, and within the earlier lines");
        let path = FilePath::new(ROUTES_PATH).expect("the path is valid");
        Self {
            file: File::from_content(path, FileKind::General, content),
            lines: lines.into(),
            oversized: Vec::new(),
            context: earlier.map_or_else(|| Digest::compute(b""), |earlier| earlier.context),
            has_maps: true,
        }
    }

    /// Returns this list with further lines, each after those of its owner.
    pub(super) fn with_lines(&self, mut added: Vec<Arc<RouteLine>>) -> Self {
        added.sort_by(|first, second| first.owner.cmp(&second.owner));
        let mut lines = Vec::with_capacity(self.lines.len() + added.len());
        let mut rest = &self.lines[..];
        for line in added {
            let (before, after) = rest.split_at(rest.partition_point(|other| other.owner <= line.owner));
            lines.extend_from_slice(before);
            lines.push(line);
            rest = after;
        }
        lines.extend_from_slice(rest);
        Self::new(lines, Some(self))
    }

    pub(crate) fn lines(&self) -> &[Arc<RouteLine>] {
        &self.lines
    }

    pub fn file(&self) -> &File {
        &self.file
    }

    /// Returns the object that declares the route in a 1-based line.
    pub fn owner(&self, line: u32) -> Option<&ObjectRef> {
        self.line(line)?.object()
    }

    pub fn has_route_from(&self, object: &ObjectRef) -> bool {
        !self.lines_of(object).is_empty()
    }

    pub(super) fn lines_of(&self, object: &ObjectRef) -> &[Arc<RouteLine>] {
        let rest = &self.lines[self.lines.partition_point(|line| line.object() < Some(object))..];
        &rest[..rest.partition_point(|line| line.object() == Some(object))]
    }

    pub(crate) fn line(&self, line: u32) -> Option<&Arc<RouteLine>> {
        self.lines.get(usize::try_from(line).ok()?.checked_sub(1)?)
    }

    /// Returns an error for each object whose routes are omitted.
    pub fn oversized_findings(&self) -> impl Iterator<Item = Finding> {
        self.oversized.iter().map(OversizedOwner::finding)
    }
}

// === impl OversizedOwner ===

impl OversizedOwner {
    pub(super) fn finding(&self) -> Finding {
        let message = "its routes cannot be validated, because with its labels and annotations they take too much of the route list";
        Finding::error(FindingCode::RefusedByValidator, message).about(self.owner.object.clone()).hint(
            "split the object or shorten its labels; an operator can name the needed `labels` and `annotations` in `validators`",
        )
    }
}
