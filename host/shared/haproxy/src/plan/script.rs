//! Collects operations by phase and produces the final [`Diff`].

use std::{
    collections::{BTreeSet, HashSet},
    sync::Arc,
};

use haptic_model::{BackendNames, FilePath, FileSet, Op, Reason, ReasonCode, Verdict};

use crate::{
    plan::{
        Diff, DiffInput, MAX_OPERATIONS, MAX_PENDING_BACKENDS, MAX_PENDING_SERVERS, MAX_REASONS, map_order::MapOps,
    },
    runtime,
};

/// The operations of a diff. The phases are declared in execution order: create new objects, switch traffic to them,
/// then remove old objects.
#[derive(Default)]
pub(super) struct Script {
    /// Updates of loaded TLS files, and new certificates. These run before anything that references them.
    pub(super) credentials: Vec<Op>,
    /// New backends with their servers, not yet published.
    pub(super) backend_adds: Vec<Op>,
    /// Server updates and additions in backends that the worker already has.
    pub(super) server_updates: Vec<Op>,
    pub(super) publishes: Vec<Op>,
    /// The upserts run before `crt_list_adds`, and the deletions after them.
    pub(super) maps: MapOps,
    pub(super) crt_list_adds: Vec<Op>,
    pub(super) crt_list_deletes: Vec<Op>,
    pub(super) unpublishes: Vec<Op>,
    pub(super) server_deletes: Vec<Op>,
    pub(super) backend_deletes: Vec<Op>,
    pub(super) credential_deletes: Vec<Op>,

    /// Removed servers, which can be put into maintenance before the reload that deletes them.
    pub(super) retirable: Vec<(Arc<str>, Arc<str>)>,
    /// The backends that added and changed map entries declare.
    pub(super) map_backends: Vec<BackendNames>,
    /// Whether a section other than a backend changed, in which case the reload may change the meaning of the maps.
    pub(super) core_changed: bool,
    /// Operations of the phases that exceed a limit of the runtime API.
    oversized: HashSet<Op>,

    pub(super) changed_files: Vec<FilePath>,
    pub(super) removed_files: Vec<FilePath>,
    pub(super) reasons: Vec<Reason>,
    pub(super) notes: Vec<Reason>,
}

// === impl Script ===

impl Script {
    pub(super) fn reload(&mut self, code: ReasonCode, message: impl Into<String>) {
        self.reasons.push(Reason::new(code, message));
    }

    pub(super) fn note(&mut self, code: ReasonCode, message: impl Into<String>) {
        self.notes.push(Reason::new(code, message));
    }

    /// Puts the map operations in order, or adds a reload reason if no order is safe.
    pub(super) fn order_maps(&mut self) {
        self.maps.sort();
        if let Some(map) = self.maps.unorderable() {
            let message = format!(
                "map {map} must be replaced as a whole, which changes entries that restrict access while other maps change"
            );
            self.reload(ReasonCode::FileReloadsOnChange, message);
        }
    }

    /// Adds a reload reason for each operation that exceeds a limit of the runtime API.
    pub(super) fn check_limits(&mut self, files: &FileSet) {
        let failed: Vec<_> = self
            .ops()
            .filter_map(|op| Some((op.clone(), runtime::check_limits(op, files).err()?)))
            .collect();
        for (op, error) in failed {
            let code = if self.credentials.contains(&op) {
                ReasonCode::FileReloadsOnChange
            } else {
                ReasonCode::UnsafeToken
            };
            let message = error.to_string();
            let withheld = crate::sensitive::withhold(&message, crate::sensitive::in_files(files));
            self.reload(code, withheld.unwrap_or(message));
            self.oversized.insert(op);
        }
    }

    /// Produces the diff. `since` is the script from the pending plan to the next one; the worker has already applied
    /// the earlier changes in place.
    pub(super) fn finish(mut self, input: DiffInput<'_>, since: Option<Self>) -> Diff {
        self.check_counts(input);
        let since = since.map(|since| Self {
            core_changed: self.core_changed,
            ..since
        });
        let in_place_ops = since.as_ref().unwrap_or(&self).in_place(input, &self);
        let ops = if self.reasons.is_empty() {
            self.ops().cloned().collect()
        } else {
            Vec::new()
        };
        let verdict = if !self.reasons.is_empty() {
            Verdict::Reload
        } else if !ops.is_empty() {
            Verdict::Runtime
        } else if !self.changed_files.is_empty() || !self.removed_files.is_empty() {
            Verdict::FileOnly
        } else {
            Verdict::Noop
        };
        Diff {
            verdict,
            ops,
            in_place_ops,
            changed_files: self.changed_files,
            removed_files: self.removed_files,
            reasons: capped(self.reasons),
            notes: capped(self.notes),
        }
    }

    /// Adds a reload reason if there are too many operations or pending deletions, because one reload is then cheaper.
    fn check_counts(&mut self, input: DiffInput<'_>) {
        let count = self.ops().count();
        if count > MAX_OPERATIONS {
            let message = format!(
                "the change needs {count} runtime commands, and more than {MAX_OPERATIONS} are slower than a reload"
            );
            self.reload(ReasonCode::TooManyOperations, message);
        }
        let waiting = |server: bool| {
            input
                .baseline
                .pending_deletes
                .iter()
                .filter(|name| name.contains('/') == server)
                .count()
        };
        let servers = self.server_deletes.len();
        let backends = self.backend_deletes.len();
        if servers > 0 && waiting(true) + servers > MAX_PENDING_SERVERS {
            let message = format!("more than {MAX_PENDING_SERVERS} servers would be pending deletion");
            self.reload(ReasonCode::TooManyOperations, message);
        }
        if backends > 0 && waiting(false) + backends > MAX_PENDING_BACKENDS {
            let message = format!("more than {MAX_PENDING_BACKENDS} backends would be pending deletion");
            self.reload(ReasonCode::TooManyOperations, message);
        }
    }

    fn ops(&self) -> impl Iterator<Item = &Op> {
        let create = [
            &self.credentials,
            &self.backend_adds,
            &self.server_updates,
            &self.publishes,
        ];
        let switch = self
            .maps
            .upserts()
            .chain(&self.crt_list_adds)
            .chain(self.maps.deletes())
            .chain(&self.maps.shortcut_adds);
        let remove = [
            &self.crt_list_deletes,
            &self.unpublishes,
            &self.server_deletes,
            &self.backend_deletes,
            &self.credential_deletes,
        ];
        self.maps
            .shortcut_removal()
            .chain(create.into_iter().flatten())
            .chain(switch)
            .chain(remove.into_iter().flatten())
    }

    /// Selects the operations that the worker can run while it waits for a reload. None of them depends on something
    /// that only the reload adds, or removes something that only the reload replaces. `full` is the complete change
    /// that the reload applies, parts of which earlier applies may have postponed.
    fn in_place(&self, input: DiffInput<'_>, full: &Self) -> Vec<Op> {
        let mut ops: Vec<Op> = self
            .credentials
            .iter()
            .filter(|op| matches!(op, Op::CertSet { .. } | Op::CaSet { .. } | Op::CrlSet { .. }))
            .filter(|op| !self.oversized.contains(op))
            .cloned()
            .collect();
        // A new server waits for the reload if it needs a new certificate or changed backend settings.
        let creates = self.credentials.iter().any(|op| matches!(op, Op::CertNew { .. }));
        let waiting = self.server_updates.iter().filter(|op| match op {
            Op::ServerAdd { backend, keywords, .. } => {
                (creates && crate::plan::keywords::has(keywords, "crt")) || !input.same_settings(backend)
            }
            _ => false,
        });
        let oversized: Vec<_> = self.oversized.iter().filter_map(affected_server).collect();
        let waiting: Vec<_> = waiting
            .filter_map(affected_server)
            .chain(oversized.iter().copied())
            .collect();
        let exists = |backend: &str| input.old.backends.contains_key(backend);
        let runs = |op: &&Op| affected_server(op).is_none_or(|server| exists(server.0) && !waiting.contains(&server));
        let empties =
            |op: &&Op| matches!(op, Op::ServerSetState { backend, .. } if is_empty_until_reload(input, backend));
        ops.extend(
            self.server_updates
                .iter()
                .filter(|op| runs(op) && !empties(op))
                .cloned(),
        );
        // If the new servers must wait for the reload, the old ones have to keep serving.
        let retired = self.retirable.iter().filter(|(backend, _)| {
            input.same_settings(backend) && !oversized.iter().any(|(other, _)| *other == &**backend)
        });
        ops.extend(retired.map(|(backend, server)| Op::ServerSetState {
            backend: backend.clone(),
            server: server.clone(),
            state: haptic_model::ServerState::Maint,
        }));
        if !self.maps_need_reload(input) && !full.maps_need_reload(input) {
            // The worker has only the shortcuts of its own plan, and deleting one twice does no harm.
            if self.maps.all().next().is_some() {
                ops.extend(full.maps.shortcut_removal().cloned());
            }
            // The worker may lack commands of the pending plan on which the order of these relies.
            let may_be_behind = !self.maps.all().eq(full.maps.all());
            if may_be_behind && (self.maps.changes_guards() || full.maps.changes_guards()) {
                ops.extend(self.maps.restrictions().cloned());
            } else {
                ops.extend(self.maps.all().cloned());
            }
        }
        // The agent rejects an apply with more operations than this, and running only some of them is unsafe.
        if ops.len() > MAX_OPERATIONS { Vec::new() } else { ops }
    }

    /// Returns whether the map operations must wait for the reload. If one of them must wait, all of them do.
    fn maps_need_reload(&self, input: DiffInput<'_>) -> bool {
        let only_after_reload =
            |value: &str| input.next.backends.contains_key(value) && !input.old.backends.contains_key(value);
        // A backend without a record can be among the changed sections.
        let is_missing = |name: &Arc<str>| {
            !input.old.backends.contains_key(name) && (self.core_changed || input.next.backends.contains_key(name))
        };
        let any_missing = |names: &BackendNames| names.iter().any(is_missing);
        let upsert_waits = |op: &Op| match op {
            Op::MapAdd { value, .. } | Op::MapSet { value, .. } => only_after_reload(value),
            Op::MapReplace { map } => {
                // A replacement can also delete entries; see below.
                self.core_changed
                    || crate::plan::maps::entries(input.next, map).any(|entry| {
                        only_after_reload(&entry.value) || entry.backends.as_ref().is_some_and(any_missing)
                    })
            }
            Op::PatternReplace { .. } => self.core_changed,
            _ => false,
        };
        let has_other_settings = |name: &Arc<str>| input.old.backends.contains_key(name) && !input.same_settings(name);
        let maps = &self.maps;
        // A deny entry must stay until the configuration that replaces it is loaded.
        let removes_entries = !maps.deletes.is_empty() || !maps.guard_deletes.is_empty();
        // The rules that enforce a guard may come with the reload.
        let sets_guards = !maps.set_guards.is_empty();
        (self.core_changed && (removes_entries || sets_guards))
            || maps.guard_backends().any(has_other_settings)
            || maps.has_unreachable_guard
            // These commands would leave no room for those of the servers.
            || maps.shortcut_deletes.len() > MAX_OPERATIONS / 2
            || maps.unorderable().is_some()
            || maps.all().any(upsert_waits)
            || self.map_backends.iter().any(any_missing)
            || (!self.oversized.is_empty() && maps.all().any(|op| self.oversized.contains(op)))
    }
}

/// Returns whether every enabled server of a backend is new and must wait for the reload because the backend's settings
/// changed.
fn is_empty_until_reload(input: DiffInput<'_>, backend: &str) -> bool {
    let (Some(old), Some(next)) = (input.old.backends.get(backend), input.next.backends.get(backend)) else {
        return false;
    };
    if input.same_settings(backend) {
        return false;
    }
    let loaded: BTreeSet<_> = old.servers.iter().map(|server| &server.name).collect();
    let mut serving = next.servers.iter().filter(|server| !server.disabled).peekable();
    serving.peek().is_some() && serving.all(|server| !loaded.contains(&server.name))
}

fn affected_server(op: &Op) -> Option<(&str, &str)> {
    match op {
        Op::ServerAdd { backend, server, .. }
        | Op::ServerEnable { backend, server, .. }
        | Op::ServerSetAddr { backend, server, .. }
        | Op::ServerSetWeight { backend, server, .. }
        | Op::ServerSetState { backend, server, .. } => Some((backend, server)),
        _ => None,
    }
}

fn capped(mut reasons: Vec<Reason>) -> Vec<Reason> {
    if reasons.len() > MAX_REASONS {
        let more = reasons.len() - MAX_REASONS;
        let code = reasons[MAX_REASONS].code;
        reasons.truncate(MAX_REASONS);
        reasons.push(Reason::new(code, format!("and {more} more")));
    }
    reasons
}
