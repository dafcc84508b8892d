//! Finds the output on which a validator fails without a verdict, by calling it with parts of the render.
//!
//! The search halves the output, so it works for any number of units. With each later change, it first tries the known
//! units alone, and searches again only if the remaining output fails too.

use std::{
    cell::Cell,
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
    time::Duration,
};

use haptic_model::{
    CONFIG_PATH, Digest, Entries, File, FilePath, FileSet, Framer, ROUTES_PATH,
    traits::{Diagnostic, PluginFailureKind, PluginReport},
};

use super::validators::ValidatedOutput;
use crate::quarantine::RejectedUnit;

/// The longest time that a search spends in calls that time out. A plugin that needs more counts as broken.
const TIMEOUT_BUDGET: Duration = Duration::from_mins(1);

/// The outputs on which validators have failed. They direct a search, and exclude nothing without a new failure.
pub struct Suspects {
    /// Those of the previous run of the pipeline.
    earlier: OutputsByUnit,
    pub(crate) found: OutputsByUnit,
}

type OutputsByUnit = BTreeMap<Arc<str>, BTreeSet<Digest>>;

/// A line of `haproxy.cfg` or of the route list, an entry of a map or crt-list, or a whole other file.
#[derive(Clone)]
struct Piece<'a> {
    file: &'a File,
    line: u32,
    bytes: Range<usize>,
}

/// The pieces that one unit wrote.
struct UnitPieces<'a> {
    key: Arc<str>,
    pieces: Vec<Piece<'a>>,
}

struct Search<'a> {
    /// The pieces outside of units, which every call gets.
    common: Vec<Piece<'a>>,
    units: Vec<UnitPieces<'a>>,
    plugin: &'a str,
    validate: &'a dyn Fn(&FileSet) -> Vec<PluginReport>,
    /// The time that calls have spent until their timeouts.
    timed_out: Cell<Duration>,
}

/// Returns the content that causes the first failure in `reports`, which `validate` returned for `files`.
pub fn causes_of_failure(
    reports: &[PluginReport],
    files: &FileSet,
    output: ValidatedOutput<'_>,
    suspects: &mut Suspects,
    validate: &dyn Fn(&FileSet) -> Vec<PluginReport>,
) -> Vec<RejectedUnit> {
    let Some(report) = reports.iter().find(|report| may_fail_on_content(report)) else {
        return Vec::new();
    };
    let (common, units) = split(files, output);
    let search = Search {
        common,
        units,
        plugin: &report.plugin,
        validate,
        timed_out: Cell::default(),
    };
    let message = format!(
        "the output of this object cannot be checked: {}",
        haptic_util::join(&report.failure, "")
    );
    let mut errors = Vec::new();
    for index in search.culprits(&suspects.earlier) {
        let unit = &search.units[index];
        let piece = search.first_failing_piece(&unit.pieces);
        let path = piece.file.path.to_string();
        errors.push(Diagnostic {
            path,
            line: piece.line,
            column: 0,
            message: message.clone(),
        });
        suspects
            .found
            .entry(unit.key.clone())
            .or_default()
            .insert(unit.digest());
    }
    if search.is_over_budget() {
        return Vec::new();
    }
    let report = PluginReport {
        errors,
        failure: None,
        ..report.clone()
    };
    output.rejected_units(&report)
}

fn may_fail_on_content(report: &PluginReport) -> bool {
    use PluginFailureKind::{Contract, MemoryLimit, Reported, StackLimit, Timeout, Trap};
    let kind = report.failure.as_ref().map(|failure| &failure.kind);
    report.is_blocking()
        && matches!(
            kind,
            Some(Trap { .. } | StackLimit | MemoryLimit { .. } | Timeout { .. } | Contract { .. } | Reported { .. })
        )
}

/// Returns the pieces outside of units, and those of each unit.
fn split<'a>(files: &'a FileSet, output: ValidatedOutput<'_>) -> (Vec<Piece<'a>>, Vec<UnitPieces<'a>>) {
    let rendered = output.rendered;
    let mut common = Vec::new();
    let mut units = BTreeMap::<&Arc<str>, Vec<Piece>>::new();
    for (path, file) in files {
        let has_lines = [CONFIG_PATH, ROUTES_PATH].contains(&path.as_str())
            || rendered
                .plan
                .files
                .get(path)
                .is_some_and(|record| !matches!(record.entries, Entries::Opaque));
        // The file exists even if none of its lines is selected.
        if has_lines || file.content.is_empty() {
            common.push(Piece {
                file,
                line: 0,
                bytes: 0..0,
            });
        }
        let mut start = 0;
        for (line, text) in (1..).zip(file.content.split_inclusive(|byte| has_lines && *byte == b'\n')) {
            let piece = Piece {
                file,
                line,
                bytes: start..start + text.len(),
            };
            start += text.len();
            let route_unit = output.route_at(path.as_str(), line).and_then(|route| route.unit());
            match route_unit.or_else(|| rendered.sources.origin(path.as_str(), line)?.unit.as_ref()) {
                Some(unit) => units.entry(unit).or_default().push(piece),
                None => common.push(piece),
            }
        }
    }
    (
        common,
        units
            .into_iter()
            .map(|(key, pieces)| UnitPieces {
                key: Arc::clone(key),
                pieces,
            })
            .collect(),
    )
}

// === impl Suspects ===

impl Suspects {
    pub fn new(earlier: OutputsByUnit) -> Self {
        Self {
            earlier,
            found: OutputsByUnit::new(),
        }
    }
}

// === impl UnitPieces ===

impl UnitPieces<'_> {
    fn digest(&self) -> Digest {
        let mut framer = Framer::default();
        for piece in &self.pieces {
            framer
                .field(piece.file.path.as_str())
                .field(&piece.file.content[piece.bytes.clone()]);
        }
        framer.finish()
    }
}

// === impl Search ===

impl<'a> Search<'a> {
    /// Returns the positions of the units that make the plugin fail, both alone and among all that do not. A plugin that
    /// fails without any unit, or on each of them, counts as broken itself.
    fn culprits(&self, earlier: &OutputsByUnit) -> Vec<usize> {
        if self.units.len() < 2 || self.fails_on(&[]) {
            return Vec::new();
        }
        let fails_again = |index: &usize| earlier.contains_key(&self.units[*index].key) && self.fails_on(&[*index]);
        let (mut suspects, mut others): (Vec<usize>, Vec<usize>) = (0..self.units.len()).partition(fails_again);
        if suspects.is_empty() || self.fails_on(&others) {
            let failing = self.bisect(&others);
            others.retain(|index| !failing.contains(index));
            if failing.is_empty() || self.fails_on(&others) {
                return Vec::new();
            }
            suspects.extend(failing);
        }
        if others.is_empty() {
            return Vec::new();
        }
        // A unit may fail alone only because it refers to the output of another one. Ruling that out costs a call with
        // the whole output, so it is done once for each output of a unit.
        suspects.retain(|index| {
            let unit = &self.units[*index];
            earlier
                .get(&unit.key)
                .is_some_and(|outputs| outputs.contains(&unit.digest()))
                || self.fails_on(&[others.as_slice(), &[*index]].concat())
        });
        suspects
    }

    /// Returns the units that fail alone, among some that fail together.
    fn bisect(&self, units: &[usize]) -> BTreeSet<usize> {
        let mut failing = BTreeSet::new();
        let mut groups = vec![units];
        while let Some(group) = groups.pop() {
            if group.len() < 2 {
                failing.extend(group.iter().copied());
            } else {
                groups.extend(group.chunks(group.len().div_ceil(2)).filter(|half| self.fails_on(half)));
            }
        }
        failing
    }

    fn first_failing_piece<'u>(&self, pieces: &'u [Piece<'a>]) -> &'u Piece<'a> {
        let lengths = (1..pieces.len()).collect::<Vec<_>>();
        &pieces[lengths.partition_point(|length| !self.fails(&pieces[..*length]))]
    }

    fn is_over_budget(&self) -> bool {
        self.timed_out.get() > TIMEOUT_BUDGET
    }

    fn fails_on(&self, units: &[usize]) -> bool {
        self.fails(units.iter().flat_map(|index| &self.units[*index].pieces))
    }

    /// Calls the validators with these pieces. Over the budget it returns `false` instead, which ends the search.
    fn fails<'p>(&'p self, pieces: impl IntoIterator<Item = &'p Piece<'a>>) -> bool {
        if self.is_over_budget() {
            return false;
        }
        let mut by_file = BTreeMap::<&FilePath, Vec<&Piece>>::new();
        for piece in self.common.iter().chain(pieces) {
            by_file.entry(&piece.file.path).or_default().push(piece);
        }
        let files = by_file.into_iter().map(|(path, mut pieces)| {
            pieces.sort_by_key(|piece| piece.line);
            let file = pieces[0].file;
            let content: Vec<&[u8]> = pieces.iter().map(|piece| &file.content[piece.bytes.clone()]).collect();
            (
                path.clone(),
                File {
                    sensitive: file.sensitive,
                    secret_texts: Arc::clone(&file.secret_texts),
                    ..File::new(path.clone(), file.kind, content.concat())
                },
            )
        });
        let reports = (self.validate)(&files.collect());
        let failures = reports.iter().filter_map(|report| report.failure.as_ref());
        let timeouts = failures.filter_map(|failure| match failure.kind {
            PluginFailureKind::Timeout { limit_ms } => Some(Duration::from_millis(limit_ms)),
            _ => None,
        });
        self.timed_out
            .set(self.timed_out.get() + timeouts.max().unwrap_or_default());
        reports
            .iter()
            .any(|report| *report.plugin == *self.plugin && may_fail_on_content(report))
    }
}

#[cfg(test)]
mod tests;
