//! The plan diff, which computes how to bring one HAProxy worker from its current plan to the rendered one.
//!
//! [`diff`] is a pure function of the next [`Plan`], its files and a [`Baseline`]. It compares records, and searches
//! the text only for references to changed files. Text that no record explains causes a reload, as does any
//! uncertainty.
//!
//! Operations are ordered so that new objects exist before traffic is switched to them, and old objects are removed
//! last. Only changed items are indexed or parsed. The checks for references and of crt-lists scan the rest.

mod align;
mod backends;
mod certificates;
mod crt_lists;
mod files;
mod guards;
mod keywords;
mod map_order;
mod maps;
mod references;
mod script;
mod sections;
mod server_order;
mod servers;
mod sni;

use std::collections::BTreeSet;

use haptic_model::{FilePath, FileSet, MinorVersion, Op, PLAN_SCHEMA_VERSION, Plan, Reason, ReasonCode, Verdict};

use crate::plan::script::Script;

pub use guards::guard_changes;
pub use servers::server_changes;

/// Maximum number of runtime operations. Beyond it, a reload is cheaper.
pub const MAX_OPERATIONS: usize = 8_000;

/// Maximum number of servers pending deletion, including those from earlier diffs.
pub const MAX_PENDING_SERVERS: usize = 1_000;

/// Maximum number of backends pending deletion, including those from earlier diffs.
pub const MAX_PENDING_BACKENDS: usize = 100;

/// Maximum number of reasons listed individually. A final reason counts the rest.
pub const MAX_REASONS: usize = 32;

/// The known state of one worker.
#[derive(Clone, Copy, Debug)]
pub struct Baseline<'a> {
    /// The plan that the worker runs, including the runtime operations applied since it started. While a reload is
    /// pending, this is the plan before the pending one. `None` means unknown.
    pub plan: Option<&'a Plan>,
    /// Major and minor version of the worker's binary.
    pub haproxy: MinorVersion,
    pub inventory: &'a Inventory,
    /// Servers and backends pending deletion, as `backend/server` or `backend`. The name of such a backend is still in
    /// use. The agent decides how to re-add a server, because only it knows whether the old one still exists.
    pub pending_deletes: &'a BTreeSet<String>,
    /// Whether a reload is waiting for the minimum reload interval.
    pub reload_pending: bool,
    /// The plan that the pending reload will load. The worker has already applied its in-place operations. `None` means
    /// unknown.
    pub pending: Option<&'a Plan>,
}

/// The files that the worker has loaded and can therefore update at run time, by their runtime names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    pub maps: BTreeSet<FilePath>,
    /// Files that are loaded as ACL patterns and not as maps.
    pub patterns: BTreeSet<FilePath>,
    pub certificates: BTreeSet<FilePath>,
    pub ca_files: BTreeSet<FilePath>,
    pub crl_files: BTreeSet<FilePath>,
    pub crt_lists: BTreeSet<FilePath>,
}

/// The decision for one worker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diff {
    pub verdict: Verdict,
    /// The operations in execution order. Empty unless the verdict is `runtime`.
    pub ops: Vec<Op>,
    /// Operations that may run immediately while a reload is pending, regardless of the verdict.
    pub in_place_ops: Vec<Op>,
    /// Files of the next plan that are new or have changed.
    pub changed_files: Vec<FilePath>,
    /// Files of the baseline that the next plan does not have.
    pub removed_files: Vec<FilePath>,
    /// The reasons for a reload. Empty for every other verdict.
    pub reasons: Vec<Reason>,
    /// Information for the operator that does not cause a reload.
    pub notes: Vec<Reason>,
}

/// The inputs that all diff rules share.
#[derive(Clone, Copy)]
struct DiffInput<'a> {
    next: &'a Plan,
    /// The content of the next plan's files.
    files: &'a FileSet,
    old: &'a Plan,
    baseline: &'a Baseline<'a>,
}

// === impl DiffInput ===

impl DiffInput<'_> {
    /// Returns whether a backend is the same in both plans, apart from its servers.
    fn same_settings(&self, backend: &str) -> bool {
        let settings = |plan: &Plan| {
            plan.backends
                .get(backend)
                .map(|known| (known.profile.clone(), known.mode, known.body.clone()))
        };
        self.old.backends.contains_key(backend) && settings(self.old) == settings(self.next)
    }
}

/// Computes how to apply `next`, whose content is `files`, to a worker in the state `baseline`.
pub fn diff(next: &Plan, files: &FileSet, baseline: &Baseline<'_>) -> Diff {
    let Some(old) = baseline.plan else {
        return full_reload(
            next,
            "the running configuration is unknown, so a full reload is required",
        );
    };
    if old.schema_version != next.schema_version || next.schema_version != PLAN_SCHEMA_VERSION {
        return full_reload(
            next,
            "the running configuration was recorded by a different version of haptic",
        );
    }
    let input = DiffInput {
        next,
        files,
        old,
        baseline,
    };
    let mut script = compare(input);
    if baseline.reload_pending && script.reasons.is_empty() {
        let message = "a reload is already pending and will include this change";
        script.reasons.push(Reason::new(ReasonCode::ReloadPending, message));
    }
    let since = baseline
        .pending
        .filter(|_| baseline.reload_pending)
        .map(|pending| compare(DiffInput { old: pending, ..input }));
    script.finish(input, since)
}

fn compare(input: DiffInput<'_>) -> Script {
    let mut script = Script::default();
    if input.old.id != input.next.id {
        let sections = sections::compare(input, &mut script);
        let backends = backends::compare(input, &sections, &mut script);
        files::compare(input, &backends, &mut script);
        script.order_maps();
        script.check_limits(input.files);
    }
    script
}

fn full_reload(next: &Plan, message: &str) -> Diff {
    Diff {
        verdict: Verdict::Reload,
        ops: Vec::new(),
        in_place_ops: Vec::new(),
        changed_files: next.files.keys().cloned().collect(),
        removed_files: Vec::new(),
        reasons: vec![Reason::new(ReasonCode::NoBaseline, message)],
        notes: Vec::new(),
    }
}

/// Returns whether the runtime API reads `token` as exactly one word. The API interprets `\` and `;`, but has no
/// quoting.
fn is_safe_token(token: &str) -> bool {
    !token.is_empty()
        && !token.contains("<<")
        && !token
            .chars()
            .any(|c| c.is_whitespace() || c.is_control() || matches!(c, ';' | '\\'))
}
