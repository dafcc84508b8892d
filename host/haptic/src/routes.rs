//! `haptic routes`.

mod filter;
pub(crate) mod listed;
pub(crate) mod table;

use std::process::ExitCode;

use clap::Args;
use haptic_command::{
    failure::NegativeResult,
    offline::{self, Loaded, Prepared},
    output::OutputOption,
};
use haptic_model::{Rendered, traits::RouteListOptions};
use haptic_pipeline::routes::RouteLister;
use serde_json::json;

use self::{filter::RouteFilter, listed::ListedRoute, table::Table};
use crate::render_input::{InputRender, RenderInput};

/// List the effective routes with their owners, backends, TLS and access control.
///
/// `haptic routes DIR` reads manifests, and `haptic routes --cluster` the installed configuration and its objects.
///
/// `--filter` takes a CEL expression as a route rule does, such as `route.public` or
/// `route.owner.namespace == 'shop'`. A route for which it fails, as on a missing label, is not listed.
/// `--output json` prints every field of the route list.
///
/// Exit codes: 0 = the list is complete, 1 = the manifests do not render, 2 = the command could not run.
#[derive(Args, Debug)]
pub(crate) struct RoutesOptions {
    #[command(flatten)]
    input: RenderInput,
    /// List only the routes for which this CEL expression is true
    #[arg(long, value_name = "EXPRESSION")]
    filter: Option<String>,
    #[command(flatten)]
    output: OutputOption,
}

/// Returns the route list as validators get it.
pub(crate) fn list_text(rendered: &Rendered, prepared: &Prepared, options: RouteListOptions) -> anyhow::Result<String> {
    let list = RouteLister::new(options).list(rendered, &prepared.store.snapshot(), &prepared.renderer)?;
    offline::print_findings(&list.oversized_findings().collect::<Vec<_>>());
    Ok(String::from_utf8_lossy(&list.file().content).into_owned())
}

/// Returns the routes of a render, sorted by host and match.
pub(crate) fn list(
    rendered: &Rendered,
    prepared: &Prepared,
    options: RouteListOptions,
) -> anyhow::Result<Vec<ListedRoute>> {
    let text = list_text(rendered, prepared, options)?;
    let mut routes = text.lines().map(ListedRoute::parse).collect::<Result<Vec<_>, _>>()?;
    routes.sort_by_cached_key(ListedRoute::key);
    Ok(routes)
}

fn table(routes: &[ListedRoute]) -> Table {
    let mut table = Table::new(&["HOST", "MATCH", "OWNER", "BACKEND", "TLS", "ACCESS", "STATE"]);
    for route in routes {
        table.add(vec![
            route.place(),
            route.matching(),
            route.owner_name(),
            route.backends(),
            route.tls(),
            route.access(),
            route.state().to_owned(),
        ]);
    }
    table
}

// === impl RoutesOptions ===

impl RoutesOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let filter = self.filter.as_deref().map(RouteFilter::compile).transpose()?;
        let InputRender {
            loaded,
            prepared,
            rendered,
        } = self.input.render(Loaded::request_route_list)?;
        // The list would lack the routes or the policies of that file.
        if loaded.findings.iter().any(offline::is_invalid_manifest) {
            return Err(NegativeResult::from(loaded.findings).into());
        }

        let mut options = RouteListOptions::default();
        if filter.as_ref().is_some_and(RouteFilter::reads_annotations) {
            options.annotations = vec!["*".to_owned()];
        }
        let mut routes = list(&rendered, &prepared, options)?;
        if let Some(filter) = &filter {
            filter.retain(&mut routes, &loaded.candidate.object)?;
        }

        let lines: Vec<_> = routes.iter().map(ListedRoute::to_json).collect();
        let report = json!({ "routes": lines, "findings": rendered.findings });
        self.output.print(&report, || table(&routes).to_text())?;
        offline::print_findings(&rendered.findings);
        Ok(ExitCode::SUCCESS)
    }
}
