//! Selects routes with a CEL expression. The plugin `route-rules` evaluates it, so a filter means the same as a rule.

use std::{collections::BTreeSet, fmt::Write as _, sync::Arc};

use anyhow::{Context as _, anyhow, bail};
use haptic_command::offline;
use haptic_config::ConfigObjects;
use haptic_model::{CONFIG_PATH, File, FileKind, FilePath, Finding, ROUTES_PATH};
use haptic_plugin_host::{Limits, LoadedPlugin, ValidatorRequest};
use haptic_store::RawObject;
use serde_json::{Value, json};

use super::listed::ListedRoute;
use crate::render_input::raw_object;

const PLUGIN: &str = "route-rules";

/// The list and the expression are the user's own, so the limits only have to fit a large cluster.
const LIMITS: Limits = Limits {
    timeout: std::time::Duration::from_mins(2),
    memory_bytes: 2 << 30,
    output_bytes: 1 << 30,
    input_bytes: 1 << 30,
};

pub(super) struct RouteFilter {
    expression: String,
    plugin: Arc<LoadedPlugin>,
}

fn manifest(kind: &str, spec: &Value) -> Option<Arc<RawObject>> {
    let metadata = json!({ "name": PLUGIN, "namespace": "default" });
    raw_object(&json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec }))
}

fn invalid(findings: &[Finding]) -> anyhow::Error {
    let message = findings.first().map_or("", |finding| &finding.message);
    let cause = message.split_once("`filter`: ").map_or(message, |(_, cause)| cause);
    anyhow!("--filter is invalid: {cause}; `haptic docs plugins/route-rules#variables` lists the fields")
}

/// Returns a route's line. Rules skip a route without an owner, so it gets the configuration.
fn line_with_owner(route: &ListedRoute, config: &RawObject) -> Value {
    let mut line = route.to_json().clone();
    if line.get("owner").is_none() {
        line["owner"] = json!({
            "kind": config.kind, "namespace": config.namespace, "name": config.name,
            "annotations": {}, "namespaceLabels": {}, "namespaceAnnotations": {},
        });
    }
    line
}

// === impl RouteFilter ===

impl RouteFilter {
    pub(super) fn compile(expression: &str) -> anyhow::Result<Self> {
        let rule = json!({ "name": "filter", "expression": expression, "message": "is not selected" });
        let plugin = json!({ "module": { "builtin": { "name": PLUGIN } }, "config": { "rules": [rule] } });
        let config = json!({ "haproxyConfig": { "template": "global" }, "plugins": [{ "name": PLUGIN }] });
        let objects = [
            manifest("HAProxyPlugin", &plugin),
            manifest("HAProxyTemplateConfig", &config),
        ];

        let candidate = ConfigObjects::select(objects.into_iter().flatten()).candidate();
        let candidate = candidate.map_err(|findings| invalid(&findings))?;
        let plugins = offline::plugin_loader()?.load(&candidate).set;
        let plugins = plugins.map_err(|findings| invalid(&findings))?;

        let plugin = plugins
            .plugins()
            .next()
            .context("the plugin route-rules is not loaded")?;
        Ok(Self {
            expression: expression.to_owned(),
            plugin: Arc::clone(plugin),
        })
    }

    /// Annotations may contain credentials, so the list has them only on request.
    pub(super) fn reads_annotations(&self) -> bool {
        self.expression.to_ascii_lowercase().contains("annotations")
    }

    pub(super) fn retain(&self, routes: &mut Vec<ListedRoute>, config: &RawObject) -> anyhow::Result<()> {
        let mut text = String::new();
        for route in routes.iter() {
            let _ = writeln!(text, "{}", line_with_owner(route, config));
        }
        let files = [
            File::new(FilePath::new(ROUTES_PATH)?, FileKind::General, text),
            File::new(FilePath::new(CONFIG_PATH)?, FileKind::Config, String::new()),
        ];
        let files = files.into_iter().map(|file| (file.path.clone(), file)).collect();

        let request = ValidatorRequest::RenderedOutput {
            files: &files,
            now: offline::now(),
        };
        let report = self.plugin.probe(&request, LIMITS).report;
        if let Some(failure) = report.failure {
            bail!("evaluating --filter has failed: {failure}");
        }
        if let Some(error) = report.errors.iter().find(|error| error.line == 0) {
            bail!("--filter cannot be evaluated: {}", error.message);
        }

        let rejected: BTreeSet<_> = report.errors.iter().map(|error| error.line).collect();
        let mut lines = 1..;
        routes.retain(|_| lines.next().is_some_and(|line| !rejected.contains(&line)));
        Ok(())
    }
}
