//! `haptic explain`, the offline equivalent of the status page's search.

use std::process::ExitCode;

use clap::{ArgGroup, Args};
use haptic_command::{
    ORIGINS_SETTING, failure, offline,
    output::{self, OutputOption},
};
use haptic_explain::{Explainer, FaultsByBackend, RouteQuery};
use haptic_pipeline::clock::WallClock;

use crate::render_input::{InputRender, RenderInput};

/// Show which object and template produced a configuration line, or how a request is routed.
///
/// `haptic explain DIR --line 42` shows the object and template line that produced line 42 of haproxy.cfg.
/// `--line maps/path-prefix.map:3` does the same for another file, and `--line TEXT` for every line that contains the
/// text.
///
/// `haptic explain DIR --host shop.example --path /cart` runs the request engine on the route maps. It shows the
/// matching entry, its object, its options with their origins, its servers, each step of the decision, and why an
/// object is ignored. With `--cluster` in the place of DIR, it reads the installed configuration and its objects.
///
/// Credentials are masked, and files with private keys are not searched. A running controller offers the same queries
/// on its status page and at /debug/explain.
///
/// Exit codes: 0 = found, 1 = no matching line or route, or the manifests do not render, 2 = the command could not run.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("question").required(true).multiple(true).args(["line", "host", "path"]))]
pub(crate) struct ExplainOptions {
    #[command(flatten)]
    input: RenderInput,
    /// Line number in haproxy.cfg, FILE:LINE, or text to find in the configuration, maps and crt-lists
    #[arg(long, value_name = "LINE|TEXT", conflicts_with_all = ["host", "path", "method", "header", "client"])]
    line: Option<String>,
    /// Host or URL of the request [default: any host]
    #[arg(long, value_name = "HOST")]
    host: Option<String>,
    /// Path of the request [default: the path of the URL, or /]
    #[arg(long, value_name = "PATH")]
    path: Option<String>,
    /// Method of the request [default: GET]
    #[arg(long, value_name = "METHOD")]
    method: Option<String>,
    /// Header of the request, as `NAME: VALUE`; can be repeated
    #[arg(long, value_name = "HEADER")]
    header: Vec<String>,
    /// IP address of the client [default: 203.0.113.1]
    #[arg(long, value_name = "ADDRESS")]
    client: Option<String>,
    #[command(flatten)]
    output: OutputOption,
}

// === impl ExplainOptions ===

impl ExplainOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let [host, path, method, client] =
            [&self.host, &self.path, &self.method, &self.client].map(|text| text.as_deref().unwrap_or_default());
        let request = RouteQuery::new(host, path).with(method, client, self.header.iter().map(String::as_str))?;
        let InputRender {
            loaded,
            prepared,
            rendered,
        } = self.input.render(|loaded| {
            if self.line.is_none() {
                loaded.request_route_list();
                loaded.candidate.templates.extra_context[ORIGINS_SETTING] = true.into();
            }
        })?;
        let snapshot = prepared.store.snapshot();
        let explained = Explainer {
            rendered: &rendered,
            snapshot: &snapshot,
            renderer: &prepared.renderer,
            sources: &loaded.candidate.sources,
        };
        let (found, text, json) = if let Some(line) = &self.line {
            let result = explained.lines(line);
            (
                result.total > 0,
                result.to_string(),
                serde_json::to_string_pretty(&result)?,
            )
        } else {
            let now = WallClock::system().timestamp();
            let traced = explained.trace(&request, now, &FaultsByBackend::new(), &[]);
            let trace = &traced.result.trace;
            (
                trace.entry.is_some() || !trace.listeners.is_empty(),
                traced.to_string(),
                serde_json::to_string_pretty(&traced)?,
            )
        };
        output::print(&if self.output.is_json() { json + "\n" } else { text });
        // A skipped object is a common reason for a miss, so print the render's findings.
        offline::print_findings(if found { &loaded.findings } else { &rendered.findings });
        Ok(failure::exit_code(&loaded.findings, found))
    }
}
