//! Finds the output on which a validator fails without a verdict, by calling it with parts of the render.

use std::{collections::BTreeMap, ops::Range};

use haptic_model::{
    CONFIG_PATH, Entries, File, FilePath, FileSet, Rendered,
    traits::{Diagnostic, PluginFailureKind, PluginReport},
};
use haptic_render::Renderer;

use super::units::rejected_by_validators;
use crate::quarantine::RejectedUnit;

/// A plugin that fails on more units than this, or on most of them, counts as broken itself.
const MAX_CULPRITS: usize = 16;

/// A line of `haproxy.cfg`, an entry of a map or crt-list, or a whole other file.
#[derive(Clone)]
struct Piece<'a> {
    file: &'a File,
    line: u32,
    bytes: Range<usize>,
}

/// The pieces that one unit wrote.
type UnitPieces<'a> = Vec<Piece<'a>>;

struct Search<'a> {
    /// The pieces outside of units, which every call gets.
    common: Vec<Piece<'a>>,
    plugin: &'a str,
    validate: &'a dyn Fn(&FileSet) -> Vec<PluginReport>,
}

/// Returns the content that causes the first reproducible failure in `reports`, which `validate` returned for `files`.
pub(crate) fn causes_of_failure(
    reports: &[PluginReport],
    files: &FileSet,
    rendered: &Rendered,
    renderer: &Renderer,
    validate: &dyn Fn(&FileSet) -> Vec<PluginReport>,
) -> Vec<RejectedUnit> {
    let Some(report) = reports.iter().find(|report| has_reproducible_failure(report)) else { return Vec::new() };
    let (common, units) = split(files, rendered);
    let search = Search { common, plugin: &report.plugin, validate };
    let message = format!("the output of this object cannot be checked: {}", haptic_util::join(&report.failure, ""));
    let diagnostic = |unit| {
        let piece = search.first_failing_piece(unit);
        Diagnostic { path: piece.file.path.to_string(), line: piece.line, column: 0, message: message.clone() }
    };
    let errors = search.culprits(&units).into_iter().map(|index| diagnostic(&units[index])).collect();
    rejected_by_validators(&[PluginReport { errors, failure: None, ..report.clone() }], rendered, renderer)
}

/// A timeout depends on the machine's load, and searching for its cause would delay every change many times over.
fn has_reproducible_failure(report: &PluginReport) -> bool {
    use PluginFailureKind::{Contract, MemoryLimit, Reported, StackLimit, Trap};
    let kind = report.failure.as_ref().map(|failure| &failure.kind);
    report.is_blocking()
        && matches!(kind, Some(Trap { .. } | StackLimit | MemoryLimit { .. } | Contract { .. } | Reported { .. }))
}

/// Returns the pieces outside of units, and those of each unit.
fn split<'a>(files: &'a FileSet, rendered: &Rendered) -> (Vec<Piece<'a>>, Vec<UnitPieces<'a>>) {
    let (mut common, mut units) = (Vec::new(), BTreeMap::<_, UnitPieces>::new());
    for (path, file) in files {
        let has_lines = path.as_str() == CONFIG_PATH
            || rendered.plan.files.get(path).is_some_and(|record| !matches!(record.entries, Entries::Opaque));
        // The file exists even if none of its lines is selected.
        if has_lines || file.content.is_empty() {
            common.push(Piece { file, line: 0, bytes: 0..0 });
        }
        let mut start = 0;
        for (line, text) in (1..).zip(file.content.split_inclusive(|byte| has_lines && *byte == b'\n')) {
            let piece = Piece { file, line, bytes: start..start + text.len() };
            start += text.len();
            match rendered.sources.origin(path.as_str(), line).and_then(|origin| origin.unit.as_ref()) {
                Some(unit) => units.entry(unit).or_default().push(piece),
                None => common.push(piece),
            }
        }
    }
    (common, units.into_values().collect())
}

impl<'a> Search<'a> {
    /// Returns the positions of the units that make the plugin fail, both alone and among all that do not.
    fn culprits(&self, units: &[UnitPieces<'a>]) -> Vec<usize> {
        let limit = MAX_CULPRITS.min(units.len() / 2);
        if limit == 0 || self.fails(&[]) {
            return Vec::new();
        }
        let (mut suspects, mut ranges) = (Vec::new(), Vec::new());
        ranges.push(0..units.len());
        while let Some(range) = ranges.pop() {
            if range.len() == 1 {
                suspects.push(range.start);
            } else {
                let middle = range.start.midpoint(range.end);
                let halves = [range.start..middle, middle..range.end];
                ranges.extend(halves.into_iter().filter(|half| self.fails(units[half.clone()].iter().flatten())));
            }
            if suspects.len() > limit {
                return Vec::new();
            }
        }
        // A unit may fail alone only because it refers to the output of another one.
        let others = || (0..units.len()).filter(|index| !suspects.contains(index)).flat_map(|index| &units[index]);
        if self.fails(others()) {
            return Vec::new();
        }
        suspects.iter().copied().filter(|index| self.fails(others().chain(&units[*index]))).collect()
    }

    fn first_failing_piece<'u>(&self, unit: &'u UnitPieces<'a>) -> &'u Piece<'a> {
        let lengths = (1..unit.len()).collect::<Vec<_>>();
        &unit[lengths.partition_point(|length| !self.fails(&unit[..*length]))]
    }

    fn fails<'p>(&'p self, pieces: impl IntoIterator<Item = &'p Piece<'a>>) -> bool {
        let mut by_file = BTreeMap::<&FilePath, Vec<&Piece>>::new();
        for piece in self.common.iter().chain(pieces) {
            by_file.entry(&piece.file.path).or_default().push(piece);
        }
        let files = by_file.into_iter().map(|(path, mut pieces)| {
            pieces.sort_by_key(|piece| piece.line);
            let file = pieces[0].file;
            let content: Vec<&[u8]> = pieces.iter().map(|piece| &file.content[piece.bytes.clone()]).collect();
            (path.clone(), File { sensitive: file.sensitive, ..File::new(path.clone(), file.kind, content.concat()) })
        });
        let reports = (self.validate)(&files.collect());
        reports.iter().any(|report| *report.plugin == *self.plugin && has_reproducible_failure(report))
    }
}

#[cfg(test)]
mod tests;
