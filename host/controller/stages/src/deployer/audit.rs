//! Drift detection for the running worker: compares an agent's audit of its worker with the expected plan.
//!
//! A comparison also precedes a leader's first deployment to a pod. While renders fail or are held, the reload after a
//! drift restores the last acknowledged render. A leader that has none uses the plan that the agent has stored, and
//! cannot restore files.

use haptic_agent_api::{ApplyMode, LiveBackend, LiveServer, Token, WorkerAudit};
use haptic_haproxy::plan::Diff;
use haptic_model::{
    BackendRecord, Entries, FileKind, FilePath, Op, Plan, Reason, ReasonCode, ServerAddress, ServerRecord, ServerState,
    Verdict,
};

use crate::{
    agent::{Agent, AgentError, StateQuery},
    deployer::{baseline::PodBaseline, request},
};

/// Maximum number of differences between worker and plan that are reported.
const MAX_REPORTED_DIFFERENCES: usize = 8;

/// The differences between a worker and its plan.
#[derive(Debug, Default)]
pub(super) struct Drift {
    /// One sentence for each difference.
    differences: Vec<String>,
    /// The operations that undo them. Unlike a reload, they keep the stick tables and counters.
    repairs: Vec<Op>,
    /// The files that those operations read.
    repaired_files: Vec<FilePath>,
    needs_reload: bool,
}

/// Repairs a pod whose worker differs from the plan that its agent has stored. It is for a term without a deployable
/// render.
pub(super) async fn repair_from_stored_plan(pod: &str, agent: &dyn Agent, token: Token) -> Result<(), AgentError> {
    let state = agent.state(StateQuery::Verified).await?;
    let Some((audit, audited)) = state.audit.zip(state.applied_plan) else {
        return Ok(());
    };
    let baseline = PodBaseline::from_state(agent.state(StateQuery::WithPlan).await?, &[]);
    let Some(plan) = baseline.running.as_ref().filter(|plan| plan.id == audited) else {
        return Ok(());
    };
    let drift = Drift::find(&audit, plan);
    if drift.is_empty() {
        return Ok(());
    }
    drift.log(pod);
    let mut manifest = request::unchanged(plan, &baseline, token, None);
    if drift.needs_reload {
        manifest.mode = ApplyMode::Reload;
    } else {
        manifest.ops = drift.repairs;
    }
    agent.apply(manifest, Vec::new()).await.map(drop)
}

// === impl Drift ===

impl Drift {
    pub(super) fn find(audit: &WorkerAudit, plan: &Plan) -> Self {
        let mut drift = Self::default();
        for path in &audit.differing {
            // With `reloadOnChange: false`, a file may be newer than the version that the worker loaded.
            let file = plan
                .files
                .get(path)
                .filter(|file| file.kind != FileKind::General || file.reload_on_change);
            if let Some(file) = file {
                drift.add_file(path, file.kind, "has different content");
            }
        }
        for path in &audit.reordered {
            if plan
                .files
                .get(path)
                .is_some_and(|file| matches!(file.entries, Entries::Map { ordered: true, .. }))
            {
                drift.add_file(path, FileKind::Map, "has its entries in a different order");
            }
        }
        for backend in plan.backends.values() {
            let settings = BackendLines::from_plan(plan, backend);
            match audit.backends.get(&*backend.name) {
                _ if settings.has_directive("disabled") => {}
                Some(live) => drift.compare_backend(backend, &settings, live),
                None => drift.add(format!("backend {} is missing", backend.name), None),
            }
        }
        drift
    }

    pub(super) fn is_empty(&self) -> bool {
        self.differences.is_empty()
    }

    pub(super) fn log(&self, pod: &str) {
        if let Some(first) = self.differences.first() {
            let count = self.differences.len();
            tracing::warn!(
                pod,
                count,
                first,
                reload = self.needs_reload,
                "the worker differs from its plan; repairing"
            );
        }
    }

    /// Adds the repairs to a diff from the worker's plan. Returns `false` if only a full reload can repair the worker.
    pub(super) fn add_repairs(&self, diff: &mut Diff) -> bool {
        if self.is_empty() {
            return true;
        }
        // A repair would load the new content of such a file before the operations that must precede it.
        let is_changing = |path| diff.changed_files.contains(path) || diff.removed_files.contains(path);
        if self.needs_reload || diff.verdict == Verdict::Reload || self.repaired_files.iter().any(is_changing) {
            return false;
        }
        diff.verdict = Verdict::Runtime;
        diff.ops.splice(..0, self.repairs.iter().cloned());
        diff.notes.extend(self.reasons(ReasonCode::Note));
        true
    }

    pub(super) fn reasons(&self, code: ReasonCode) -> Vec<Reason> {
        let reason = |difference| Reason::new(code, format!("drift in the worker: {difference}"));
        self.differences
            .iter()
            .take(MAX_REPORTED_DIFFERENCES)
            .map(reason)
            .collect()
    }

    fn add(&mut self, difference: String, repair: Option<Op>) {
        self.differences.push(difference);
        self.needs_reload |= repair.is_none();
        self.repairs.extend(repair);
    }

    fn add_file(&mut self, path: &FilePath, kind: FileKind, difference: &str) {
        let repair = match kind {
            FileKind::Map => Some(Op::MapReplace { map: path.clone() }),
            // An audit compares a general file only if the worker has loaded it as patterns.
            FileKind::General => Some(Op::PatternReplace { file: path.clone() }),
            FileKind::Cert => Some(Op::CertSet {
                certificate: path.clone(),
            }),
            _ => None,
        };
        self.repaired_files.push(path.clone());
        self.add(format!("{kind} {path} {difference}"), repair);
    }

    fn compare_backend(&mut self, backend: &BackendRecord, settings: &BackendLines<'_>, live: &LiveBackend) {
        let name = &backend.name;
        if live.unpublished && !settings.has_directive("be-unpublished") {
            self.add(
                format!("backend {name} is unpublished"),
                Some(Op::BackendPublish { name: name.clone() }),
            );
        }
        let mut undeclared = live.servers.clone();
        for server in &backend.servers {
            match undeclared.remove(&*server.name) {
                Some(live) => self.compare_server(backend, server, settings, &live),
                None => self.add(format!("server {name}/{} is missing", server.name), None),
            }
        }
        if settings.has_directive("server") || settings.has_directive("server-template") {
            return;
        }
        // A removed server stays in maintenance until its last connection closes.
        for (server, _) in undeclared.iter().filter(|(_, live)| live.state != ServerState::Maint) {
            self.add(format!("server {name}/{server} is not in the plan"), None);
        }
    }

    fn compare_server(
        &mut self,
        backend: &BackendRecord,
        record: &ServerRecord,
        settings: &BackendLines<'_>,
        live: &LiveServer,
    ) {
        let backend = &backend.name;
        let server = &record.name;
        // HAProxy resolves the address of a host name itself, and an SRV record also sets the port and weight.
        if let ServerAddress::Ip(address) = record.address
            && (live.address.map(|live| live.to_canonical()), live.port) != (Some(address.to_canonical()), record.port)
        {
            let repair = Op::ServerSetAddr {
                backend: backend.clone(),
                server: server.clone(),
                address,
                port: record.port,
            };
            self.add(
                format!("server {backend}/{server} has a different address or port"),
                Some(repair),
            );
        }
        // An agent check sets the weight and state.
        if settings.has_keyword(record, "agent-check") {
            return;
        }
        let weight = record.weight;
        if matches!(record.address, ServerAddress::Ip(_)) && live.weight != weight {
            let repair = Op::ServerSetWeight {
                backend: backend.clone(),
                server: server.clone(),
                weight,
            };
            self.add(
                format!(
                    "server {backend}/{server} has weight {} instead of {weight}",
                    live.weight
                ),
                Some(repair),
            );
        }
        let state = if record.disabled {
            ServerState::Maint
        } else {
            ServerState::Ready
        };
        if live.state != state && !settings.has_keyword(record, "disabled") {
            let repair = Op::ServerSetState {
                backend: backend.clone(),
                server: server.clone(),
                state,
            };
            self.add(
                format!(
                    "server {backend}/{server} is in state {} instead of {state}",
                    live.state
                ),
                Some(repair),
            );
        }
    }
}

/// The lines of a backend and its profile that can make its servers differ from their records.
struct BackendLines<'a>(Vec<&'a str>);

// === impl BackendLines ===

impl<'a> BackendLines<'a> {
    fn from_plan(plan: &'a Plan, backend: &'a BackendRecord) -> Self {
        let inherited = plan
            .profiles
            .get(&backend.profile)
            .into_iter()
            .flat_map(|profile| &profile.server_lines);
        Self(inherited.map(|line| &**line).chain(backend.body.lines()).collect())
    }

    fn has_directive(&self, name: &str) -> bool {
        self.0.iter().any(|line| line.split_whitespace().next() == Some(name))
    }

    fn has_keyword(&self, server: &ServerRecord, name: &str) -> bool {
        let mut defaults = self
            .0
            .iter()
            .filter(|line| line.trim_start().starts_with("default-server"));
        server.keywords.iter().any(|keyword| &*keyword.name == name)
            || defaults.any(|line| line.split_whitespace().any(|word| word == name))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::sync::Arc;

    use haptic_model::ProxyMode;

    use super::*;
    use crate::testing::render;

    const LIVE: LiveServer = LiveServer {
        address: Some(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST)),
        port: 80,
        weight: 1,
        state: ServerState::Ready,
    };

    /// Counts the differences between these live servers and a backend that has `body` and declares the server `a`.
    fn count(body: &str, servers: &[(&str, LiveServer)]) -> usize {
        let address = ServerAddress::Ip(LIVE.address.unwrap());
        let server = ServerRecord {
            name: "a".into(),
            address,
            port: 80,
            weight: 1,
            disabled: false,
            keywords: vec![],
        };
        let name = Arc::<str>::from("web");
        let profile = "p".into();
        let backend = BackendRecord {
            name: name.clone(),
            profile,
            mode: ProxyMode::Http,
            body: body.into(),
            servers: vec![server],
        };
        let mut plan = Plan::clone(&render(1, "").output.rendered.plan);
        plan.backends.insert(name, Arc::new(backend));
        let servers = servers.iter().map(|(name, live)| ((*name).to_owned(), *live)).collect();
        let backends = [(
            "web".to_owned(),
            LiveBackend {
                unpublished: false,
                servers,
            },
        )]
        .into();
        Drift::find(
            &WorkerAudit {
                backends,
                ..WorkerAudit::default()
            },
            &plan,
        )
        .differences
        .len()
    }

    #[test]
    fn state_caused_by_the_configuration_is_not_drift() {
        let drained = LiveServer {
            weight: 7,
            state: ServerState::Drain,
            ..LIVE
        };
        assert_eq!(count("", &[("a", drained)]), 2);
        assert_eq!(count("default-server agent-check agent-port 9", &[("a", drained)]), 0);
        assert_eq!(count("timeout server 1s", &[("a", LIVE), ("b", LIVE)]), 1);
        assert_eq!(
            count("server-template b 1 web.test:80", &[("a", LIVE), ("b1", LIVE)]),
            0
        );
        assert_eq!(
            count(
                "",
                &[
                    ("a", LIVE),
                    (
                        "removed",
                        LiveServer {
                            state: ServerState::Maint,
                            ..LIVE
                        }
                    )
                ]
            ),
            0
        );
    }
}
