//! Tells the validators which routes have changed since their last run.
//!
//! The unit is a host. All its routes are marked if one of them is new, has changed, is gone or had a finding. A rule
//! about one route, or about the routes of one host, therefore has the same findings in the marked routes as in all.

use std::{collections::BTreeSet, fmt::Write as _, sync::Arc};

use haptic_model::{CHANGED_ROUTES_PATH, File, FileKind, FilePath, FileSet, ROUTES_PATH, traits::PluginReport};
use parking_lot::Mutex;

use super::{
    RouteFile, RouteLine,
    file::{LineChange, compare},
};

/// Above this size, the changes are omitted if they are most of the list. That marks all routes.
const MAX_COPIED_BYTES: usize = 64 << 10;

#[derive(Default)]
pub(crate) struct ChangeTracker {
    last: Mutex<Option<Arc<ValidatedList>>>,
}

/// A list for which every validator has returned a verdict.
struct ValidatedList {
    lines: Arc<[Arc<RouteLine>]>,
    hosts_with_findings: BTreeSet<String>,
}

// === impl ChangeTracker ===

impl ChangeTracker {
    /// Calls the validators with `files`, which include `list`, and with its changes.
    pub(crate) fn validate(
        &self,
        list: &RouteFile,
        files: &FileSet,
        call: impl FnOnce(&FileSet) -> Vec<PluginReport>,
    ) -> Vec<PluginReport> {
        let last = self.last.lock().clone();
        let reports = match last.and_then(|last| last.changes_in(list)) {
            Some(changes) => call(&files.update(changes.path.clone(), changes)),
            None => call(files),
        };
        if reports.iter().all(|report| report.failure.is_none()) {
            *self.last.lock() = ValidatedList::new(list, &reports).map(Arc::new);
        }
        reports
    }

    pub(super) fn reset(&self) {
        *self.last.lock() = None;
    }
}

// === impl ValidatedList ===

impl ValidatedList {
    /// Returns `None` if a finding in the list names no route.
    fn new(list: &RouteFile, reports: &[PluginReport]) -> Option<Self> {
        let mut hosts_with_findings = BTreeSet::new();
        let diagnostics = reports
            .iter()
            .flat_map(|report| report.errors.iter().chain(&report.warnings));
        for diagnostic in diagnostics.filter(|diagnostic| diagnostic.path == ROUTES_PATH) {
            hosts_with_findings.insert(list.line(diagnostic.line)?.host().to_owned());
        }
        Some(Self {
            lines: Arc::clone(&list.lines),
            hosts_with_findings,
        })
    }

    fn changes_in(&self, list: &RouteFile) -> Option<File> {
        let mut hosts: BTreeSet<&str> = self.hosts_with_findings.iter().map(String::as_str).collect();
        if !Arc::ptr_eq(&self.lines, &list.lines) {
            compare(&self.lines, &list.lines, |change, line| {
                if change != LineChange::Kept {
                    hosts.insert(line.host());
                }
            });
        }
        let limit = MAX_COPIED_BYTES.max(list.file.content.len() / 2);
        let mut text = String::new();
        for (number, line) in (1..).zip(list.lines.iter()).take_while(|_| !hosts.is_empty()) {
            if hosts.contains(line.host()) {
                write!(text, "{number} {}", line.text).expect("a string accepts any text");
            }
            if text.len() > limit {
                return None;
            }
        }
        Some(File::new(
            FilePath::new(CHANGED_ROUTES_PATH).expect("the path is valid"),
            FileKind::General,
            text,
        ))
    }
}
