//! `haptic diff`, which shows the routes that a change concerns, and predicts whether it causes a reload.

mod changes;
mod protection;
mod report;

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
};

use anyhow::Context as _;
use clap::{Args, ValueEnum};
use haptic_agent_api::AgentClient;
use haptic_command::{
    failure,
    offline::{self, HaproxyChoice, Manifests},
    output,
};
use haptic_haproxy::plan::{Baseline, Inventory, diff};
use haptic_model::{
    FileKind, Finding, FindingCode, LISTS_ROUTES_SETTING, MinorVersion, Plan, Rendered, traits::RouteListOptions,
};
use haptic_pipeline::redact::{redact_json, redacted_about};
use haptic_render::LastGood;

use self::changes::RouteChange;
use crate::{
    routes::{self, listed::ListedRoute},
    stored_state,
};

/// The map with the options of the route list. HAProxy does not load it.
const FACTS_MAP: &str = "maps/haptic-route-facts.map";

#[derive(Args, Debug)]
pub(crate) struct DiffOptions {
    #[command(flatten)]
    manifests: Manifests,
    /// Compare against the render of this directory or file of manifests; repeat the flag for each further path
    #[arg(
        long = "from",
        value_name = "PATH",
        conflicts_with = "state",
        required_unless_present = "state"
    )]
    from: Vec<PathBuf>,
    /// Compare against the active configuration of a running `haptic run --state DIR`
    #[arg(long, value_name = "DIR")]
    state: Option<PathBuf>,
    #[command(flatten)]
    haproxy: HaproxyChoice,
    /// Target HAProxy version, e.g. 3.2 [default: the version of the running or installed HAProxy]
    #[arg(long, value_name = "MAJOR.MINOR")]
    haproxy_version: Option<MinorVersion>,
    /// Exit with 1 if a request would no longer need a login, an address list, a firewall, a plugin or TLS
    #[arg(long)]
    fail_on_lost_protection: bool,
    /// Output format; `markdown` has only the routes and the verdict
    #[arg(long, short, value_enum, default_value_t, value_name = "FORMAT")]
    output: Format,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum Format {
    #[default]
    Text,
    Json,
    Markdown,
}

/// The render of one side.
struct Side {
    rendered: Rendered,
    routes: Vec<ListedRoute>,
    decisions: LastGood,
}

struct Running {
    plan: Option<Plan>,
    inventory: Inventory,
    haproxy: Option<MinorVersion>,
    pending_deletes: BTreeSet<String>,
    reload_pending: bool,
}

// === impl DiffOptions ===

impl DiffOptions {
    pub(crate) async fn run(self) -> anyhow::Result<ExitCode> {
        let running = match &self.state {
            Some(state) => Some(running(state).await?),
            None => None,
        };
        let known = self
            .haproxy_version
            .or_else(|| running.as_ref().and_then(|running| running.haproxy));
        let haproxy = match known {
            Some(known) => known,
            None => self.haproxy.find()?.minor,
        };

        // As in a controller, the new manifests are newcomers to the hosts that the earlier ones have.
        let (running, earlier_routes, decisions) = match running.zip(self.state.as_deref()) {
            Some((running, state)) => {
                let decisions = stored_state::from_directory(state)?;
                (Ok(running), served_routes(state, haproxy, &decisions), decisions)
            }
            None => match Side::render(&Manifests::new(self.from.clone()), haproxy, LastGood::default())? {
                Ok(side) => (Ok(loaded(&side.rendered)), Some(side.routes), side.decisions),
                Err(findings) => (Err(findings), None, LastGood::default()),
            },
        };

        let (next, running) = match (Side::render(&self.manifests, haproxy, decisions)?, running) {
            (Ok(next), Ok(running)) => (next, running),
            (next, running) => {
                return self.fail(&offline::merged(
                    next.err().unwrap_or_default(),
                    running.err().unwrap_or_default(),
                ));
            }
        };
        let changes = earlier_routes.map(|earlier| changes::compare(&earlier, &next.routes));
        let mut next = next.rendered;
        next.findings.extend(self.check_protection(changes.as_deref()));

        let baseline = Baseline {
            plan: running.plan.as_ref(),
            haproxy,
            inventory: &running.inventory,
            pending_deletes: &running.pending_deletes,
            reload_pending: running.reload_pending,
            // Only needed for operations that run in place while a reload is pending, which are not printed.
            pending: None,
        };
        let difference = diff(&next.plan, &next.files, &baseline);
        let listed = changes.as_deref().unwrap_or_default();
        match self.output {
            Format::Json => {
                let mut report = report::json(changes.as_deref(), &difference, &next.findings);
                redact_json(&mut report, &next.files);
                output::print(&format!("{report:#}\n"));
            }
            Format::Text => output::print(&redacted_about(&next.files, &report::text(listed, &difference))),
            Format::Markdown => output::print(&report::markdown(listed, &difference)),
        }
        Ok(offline::report(&next.findings))
    }

    /// Returns the finding for unknown routes, or for lost protection if that must fail the command.
    fn check_protection(&self, changes: Option<&[RouteChange]>) -> Option<Finding> {
        let Some(changes) = changes else {
            let message = "the routes are not compared, because the manifests of the running haptic do not render";
            let finding = if self.fail_on_lost_protection {
                Finding::error
            } else {
                Finding::warning
            };
            return Some(finding(FindingCode::InvalidManifest, message).hint("compare two directories with --from"));
        };

        let exposed = changes
            .iter()
            .filter(|change| !change.lost_protection.is_empty())
            .count();
        if exposed == 0 || !self.fail_on_lost_protection {
            return None;
        }
        let message = format!("routes that lose protection: {exposed}");
        let hint = "restore it, or run the command without --fail-on-lost-protection if that is intended";
        Some(Finding::error(FindingCode::RefusedByValidator, message).hint(hint))
    }

    /// Reports that one side does not render, so that there is no verdict.
    fn fail(&self, findings: &[Finding]) -> anyhow::Result<ExitCode> {
        match self.output {
            Format::Json => output::print_json(&serde_json::json!({ "verdict": null, "findings": findings }))?,
            Format::Markdown => output::print("**The manifests do not render**, so the routes are unknown.\n"),
            Format::Text => {}
        }
        offline::print_findings(findings);
        Ok(failure::exit_code(findings, false))
    }
}

// === impl Side ===

impl Side {
    fn render(
        manifests: &Manifests,
        haproxy: MinorVersion,
        decisions: LastGood,
    ) -> anyhow::Result<Result<Self, Vec<Finding>>> {
        let mut has_validators = false;
        let result = manifests.render_with(haproxy, |loaded| {
            has_validators = loaded.candidate.templates.extra_context[LISTS_ROUTES_SETTING] == true;
            loaded.decisions = decisions;
            loaded.request_route_list();
        })?;
        let (mut rendered, prepared) = match result {
            Ok(render) => render,
            Err(findings) => return Ok(Err(findings)),
        };
        let routes = routes::list(&rendered, &prepared, RouteListOptions::default())?;

        // A controller renders this map only for validators.
        if !has_validators {
            Arc::make_mut(&mut rendered.files).remove(FACTS_MAP);
            Arc::make_mut(&mut rendered.plan).files.remove(FACTS_MAP);
        }
        Ok(Ok(Self {
            rendered,
            routes,
            decisions: prepared.decisions,
        }))
    }
}

/// Renders the manifests that a `haptic run` serves, and returns their routes.
fn served_routes(state: &Path, haproxy: MinorVersion, decisions: &LastGood) -> Option<Vec<ListedRoute>> {
    let paths = haptic_store::recorded_manifests(&state.join("last-good-manifests")).ok()?;
    let side = Side::render(&Manifests::new(paths), haproxy, decisions.clone());
    Some(side.ok()?.ok()?.routes)
}

/// Returns the state of a worker that has loaded this render.
fn loaded(rendered: &Rendered) -> Running {
    let files_with_kind = |kind: FileKind| {
        rendered
            .files
            .values()
            .filter(move |file| file.kind == kind)
            .map(|file| file.path.clone())
            .collect()
    };
    Running {
        plan: Some(Plan::clone(&rendered.plan)),
        inventory: Inventory {
            maps: files_with_kind(FileKind::Map),
            patterns: files_with_kind(FileKind::General),
            certificates: files_with_kind(FileKind::Cert),
            ca_files: files_with_kind(FileKind::Ca),
            crl_files: files_with_kind(FileKind::Crl),
            crt_lists: files_with_kind(FileKind::CrtList),
        },
        haproxy: None,
        pending_deletes: BTreeSet::new(),
        reload_pending: false,
    }
}

async fn running(state: &Path) -> anyhow::Result<Running> {
    let socket = state.join("run/agent.sock");
    let response = AgentClient::unix(&socket)
        .state(true)
        .await
        .context("no `haptic run` responds; start it with this --state, or use --from")?;
    let plan = response.plan.map(serde_json::from_value::<Plan>).transpose();
    let inventory = response.inventory;
    Ok(Running {
        plan: plan.context("decoding the agent's plan")?,
        inventory: Inventory {
            maps: inventory.maps.into_iter().collect(),
            patterns: inventory.patterns.into_iter().collect(),
            certificates: inventory.certificates.into_iter().collect(),
            ca_files: inventory.ca_files.into_iter().collect(),
            crl_files: inventory.crl_files.into_iter().collect(),
            crt_lists: inventory.crt_lists.into_iter().collect(),
        },
        haproxy: response.haproxy.map(|haproxy| haproxy.minor),
        pending_deletes: response.pending_deletes.into_iter().collect(),
        reload_pending: response.reload_pending,
    })
}
