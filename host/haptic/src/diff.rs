//! `haptic diff`, which predicts whether a change causes a reload.

use std::{collections::BTreeSet, fmt::Write as _, path::PathBuf, process::ExitCode};

use anyhow::Context as _;
use clap::Args;
use haptic_agent_api::AgentClient;
use haptic_command::{
    failure,
    offline::{self, HaproxyChoice, Manifests},
    output::{self, OutputOption},
};
use haptic_haproxy::{
    plan::{Baseline, Diff, Inventory, diff},
    runtime::describe,
};
use haptic_model::{FileKind, Finding, MinorVersion, Plan, Rendered};
use haptic_pipeline::redact::{redact_json, redacted_about};
use haptic_render::LastGood;

use crate::stored_state;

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
    #[command(flatten)]
    output: OutputOption,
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
        let mut decisions = match &self.state {
            Some(state) => stored_state::from_directory(state)?,
            None => LastGood::default(),
        };
        let running = match running {
            Some(running) => Ok(running),
            None => Manifests::new(self.from.clone())
                .render_with(haproxy, |_| {})?
                .map(|(rendered, prepared)| {
                    decisions = prepared.decisions;
                    loaded(&rendered)
                }),
        };
        let next = self
            .manifests
            .render_with(haproxy, |loaded| loaded.decisions = decisions)?;
        let next = next.map(|(rendered, _)| rendered);

        let (next, running) = match (next, running) {
            (Ok(next), Ok(running)) => (next, running),
            (next, running) => {
                return self.fail(&offline::merged(
                    next.err().unwrap_or_default(),
                    running.err().unwrap_or_default(),
                ));
            }
        };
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
        if self.output.is_json() {
            let mut report = json(&difference, &next.findings);
            redact_json(&mut report, &next.files);
            output::print(&format!("{report:#}\n"));
        } else {
            output::print(&redacted_about(&next.files, &text(&difference)));
        }
        Ok(offline::report(&next.findings))
    }

    /// Reports that one side does not render, so that there is no verdict.
    fn fail(&self, findings: &[Finding]) -> anyhow::Result<ExitCode> {
        self.output.print(
            &serde_json::json!({ "verdict": null, "findings": findings }),
            String::new,
        )?;
        offline::print_findings(findings);
        Ok(failure::exit_code(findings, false))
    }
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

async fn running(state: &std::path::Path) -> anyhow::Result<Running> {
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

/// Formats the verdict on the first line, followed by reasons, commands and files.
fn text(difference: &Diff) -> String {
    let mut text = format!("{}\n", difference.verdict);
    for reason in difference.reasons.iter().chain(&difference.notes) {
        let _ = writeln!(text, "  because {reason}");
    }
    for command in difference.ops.iter().flat_map(describe) {
        let _ = writeln!(text, "  run {command}");
    }
    for path in &difference.changed_files {
        let _ = writeln!(text, "  write {path}");
    }
    for path in &difference.removed_files {
        let _ = writeln!(text, "  remove {path}");
    }
    text
}

fn json(difference: &Diff, findings: &[Finding]) -> serde_json::Value {
    serde_json::json!({
        "verdict": difference.verdict,
        "reasons": difference.reasons,
        "notes": difference.notes,
        "ops": difference.ops,
        "changedFiles": difference.changed_files,
        "removedFiles": difference.removed_files,
        "findings": findings,
    })
}
