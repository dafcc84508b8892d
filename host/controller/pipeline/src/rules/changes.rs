//! Tells the validators which routes have changed since their last run.
//!
//! The unit is a host. All its routes are marked if one of them is new, has changed, is gone, had a warning or was
//! rejected. A rule about one route, or about the routes of one host, therefore has the same findings in the marked
//! routes as in all. A violation that blocks nothing is carried over, so that many old ones do not slow every change.

use std::{collections::BTreeSet, fmt::Write as _, sync::Arc};

use haptic_model::{
    CHANGED_ROUTES_PATH, File, FileKind, FilePath, FileSet, ROUTES_PATH,
    traits::{Now, PluginReport},
};
use parking_lot::Mutex;

use super::{
    Tolerance,
    admitted::{AdmittedViolation, AdmittedViolations},
};
use crate::{
    attribution::validators::ValidatedOutput,
    routes::{LineChange, RouteFile, RouteLine, compare, hash_host},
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
    /// The violations of routes that were not rejected.
    admitted: Arc<AdmittedViolations>,
    /// The validators that have reported a route without a mark. Nothing is carried over for them.
    readers_of_all: BTreeSet<Arc<str>>,
}

fn host(violation: &AdmittedViolation) -> Option<&str> {
    violation.route.as_deref().map(RouteLine::host)
}

// === impl ChangeTracker ===

impl ChangeTracker {
    /// Calls the validators with `files`, which include `list`, and with its changes. Applies the modes.
    pub(crate) fn validate(
        &self,
        list: &RouteFile,
        output: ValidatedOutput<'_>,
        files: &FileSet,
        tolerance: &mut Tolerance,
        call: impl FnOnce(&FileSet) -> Vec<PluginReport>,
    ) -> Vec<PluginReport> {
        let last = self.last.lock().clone();
        let marked = last.as_ref().map(|last| last.marked_hosts(list, tolerance.now()));
        let changes = marked.as_ref().and_then(|hosts| changes_file(list, hosts));
        let marked = marked.filter(|_| changes.is_some());
        let mut reports = match changes {
            Some(changes) => call(&files.update(changes.path.clone(), changes)),
            None => call(files),
        };
        tolerance.apply_to_output(&mut reports, output);

        let mut readers_of_all = last.as_ref().map_or_default(|last| last.readers_of_all.clone());
        if let Some((last, marked)) = last.as_ref().zip(marked) {
            tolerance.in_routes = last.carry_over(&tolerance.in_routes, &marked, &mut readers_of_all);
        }

        if reports.iter().all(|report| report.failure.is_none()) {
            *self.last.lock() = ValidatedList::new(list, &reports, tolerance, readers_of_all).map(Arc::new);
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
    fn new(
        list: &RouteFile,
        reports: &[PluginReport],
        tolerance: &Tolerance,
        readers_of_all: BTreeSet<Arc<str>>,
    ) -> Option<Self> {
        let mut hosts_with_findings = BTreeSet::new();
        let diagnostics = reports
            .iter()
            .flat_map(|report| report.errors.iter().chain(&report.warnings));
        for diagnostic in diagnostics.filter(|diagnostic| diagnostic.path == ROUTES_PATH) {
            hosts_with_findings.insert(list.line(diagnostic.line)?.host().to_owned());
        }

        if tolerance.admits_list_error() {
            return None;
        }
        Some(Self {
            lines: Arc::clone(&list.lines),
            hosts_with_findings,
            admitted: Arc::clone(&tolerance.in_routes),
            readers_of_all,
        })
    }

    /// Returns the violations that the validators have `reported` now, and the earlier ones of the unmarked hosts.
    fn carry_over(
        &self,
        reported: &AdmittedViolations,
        marked: &BTreeSet<&str>,
        readers_of_all: &mut BTreeSet<Arc<str>>,
    ) -> Arc<AdmittedViolations> {
        let is_unmarked = |violation: &AdmittedViolation| host(violation).is_some_and(|host| !marked.contains(host));
        let unexpected = reported.all.iter().filter(|violation| is_unmarked(violation));
        readers_of_all.extend(unexpected.map(|violation| Arc::clone(&violation.plugin)));

        let had_violation = |host: &&str| self.admitted.host_hashes.contains(&hash_host(host));
        if reported.all.is_empty() && readers_of_all.is_empty() && !marked.iter().any(had_violation) {
            return Arc::clone(&self.admitted);
        }

        let earlier = self.admitted.all.iter();
        let kept = earlier.filter(|violation| is_unmarked(violation) && !readers_of_all.contains(&violation.plugin));
        Arc::new(kept.chain(&reported.all).cloned().collect())
    }

    fn marked_hosts<'a>(&'a self, list: &'a RouteFile, now: Now) -> BTreeSet<&'a str> {
        let mut hosts: BTreeSet<&str> = self.hosts_with_findings.iter().map(String::as_str).collect();
        if !Arc::ptr_eq(&self.lines, &list.lines) {
            compare(&self.lines, &list.lines, |change, line| {
                if change != LineChange::Kept {
                    hosts.insert(line.host());
                }
            });
        }

        let has_passed = |end: Option<Now>| end.is_some_and(|end| end <= now);
        if has_passed(self.admitted.end) {
            let ended = self.admitted.all.iter().filter(|violation| has_passed(violation.end()));
            hosts.extend(ended.filter_map(|violation| host(violation)));
        }
        hosts
    }
}

/// Returns the lines of these hosts with their numbers, or `None` if they are most of the list.
fn changes_file(list: &RouteFile, hosts: &BTreeSet<&str>) -> Option<File> {
    let limit = MAX_COPIED_BYTES.max(list.file.content.len() / 2);
    let hashes: BTreeSet<u64> = hosts.iter().map(|host| hash_host(host)).collect();
    let mut text = String::new();
    for (number, line) in (1..).zip(list.lines.iter()).take_while(|_| !hosts.is_empty()) {
        if hashes.contains(&line.host_hash) && hosts.contains(line.host()) {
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
