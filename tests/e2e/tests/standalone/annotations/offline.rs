//! Runs the cases without HAProxy: their findings, and the requests that the engine decides from the maps alone.

use anyhow::{Context as _, Result, ensure};
use futures_util::{StreamExt as _, stream};
use haptic_explain::{Action, Decision, Explainer, RouteQuery};
use serde_json::json;

use super::{
    PARALLEL_GROUPS,
    case::{self, ANNOTATION_CASES, Case, OneOrMore, Source},
    client::{Call, Client},
    expect::Expectation,
    findings::{Finding, check_findings},
    group_sources, manifests, matrix, selection,
    stage::Stage,
};
use crate::offline::{OfflineRender, render};

/// Fails the test if a change makes most requests undecidable.
const MIN_DECIDED_REQUESTS: usize = 1000;
/// The texts of the cases whose result depends on HAProxy's rules or on a random draw.
const UNDECIDABLE: [&str; 3] = ["templateSnippets", "backend-snippet", "canary-weight"];

#[derive(Default)]
struct Report {
    decided: usize,
    failures: Vec<String>,
}

struct Tracer<'a> {
    stage: &'a Stage,
    explainer: Explainer<'a>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn findings_and_decisions_match_the_cases() -> Result<()> {
    let check =
        |group: Vec<Source>| tokio::spawn(async move { check_group(&group).await.context(group[0].label.clone()) });
    let groups = group_sources(case::load(ANNOTATION_CASES, &selection())?);
    let mut reports = stream::iter(groups).map(check).buffer_unordered(PARALLEL_GROUPS);
    let mut decided = 0;
    let mut failures = Vec::new();
    while let Some(report) = reports.next().await {
        let report = report??;
        decided += report.decided;
        failures.extend(report.failures);
    }
    ensure!(
        failures.is_empty(),
        "{} failures among {decided} requests:\n{}",
        failures.len(),
        failures.join("\n")
    );
    ensure!(
        decided >= MIN_DECIDED_REQUESTS || !selection().is_empty(),
        "only {decided} requests were decided"
    );
    Ok(())
}

async fn check_group(sources: &[Source]) -> Result<Report> {
    let stage = Stage::open().await?;
    let cases = sources
        .iter()
        .map(|source| source.expand(&stage.placeholders))
        .collect::<Result<Vec<_>>>()?;
    stage.configure(&cases[0])?;
    stage.share_hosts(sources.iter().zip(&cases))?;
    let mut objects = Vec::new();
    for (source, case) in sources.iter().zip(&cases) {
        objects.extend(manifests::objects(&stage, source, case)?);
    }
    stage.shop.apply("cases", &objects)?;

    let OfflineRender {
        loaded,
        prepared,
        rendered,
    } = &render(vec![stage.shop.manifests()])?;
    let snapshot = &prepared.store.snapshot();
    let tracer = Tracer {
        stage: &stage,
        explainer: Explainer {
            rendered,
            snapshot,
            renderer: &prepared.renderer,
            sources: &loaded.candidate.sources,
        },
    };
    let mut report = Report::default();
    for (source, case) in sources
        .iter()
        .zip(&cases)
        .filter(|(_, case)| case.needs_haproxy.is_none())
    {
        let problems = check_findings(case, &case_findings(source, &rendered.findings));
        report
            .failures
            .extend(problems.iter().map(|problem| format!("{}: {problem}", source.label)));
        if !UNDECIDABLE.iter().any(|text| source.mentions(text)) {
            tracer.check_requests(source, case, &mut report)?;
        }
    }
    Ok(report)
}

fn case_findings(source: &Source, findings: &[haptic_model::Finding]) -> Vec<Finding> {
    let namespaces = [source.namespace.clone(), source.other_namespace()];
    let convert = |finding: &haptic_model::Finding| {
        let object = finding
            .object
            .as_ref()
            .filter(|object| namespaces.iter().any(|own| **own == *object.namespace))?;
        let mut fields = json!(finding);
        fields["nextStep"] = json!(finding.hint);
        Some(Finding::new(&object.to_string(), &fields))
    };
    findings.iter().filter_map(convert).collect()
}

// === impl Tracer ===

impl Tracer<'_> {
    fn check_requests(&self, source: &Source, case: &Case, report: &mut Report) -> Result<()> {
        let default_host = source.host();
        let default_paths = ["/".to_owned()];
        let default = Expectation::default();
        for (number, request) in (1..).zip(&case.requests).filter(|(_, request)| request.is_traceable()) {
            let Some(expectation) = request.expect.as_ref().or(case.nginx.is_none().then_some(&default)) else {
                continue;
            };
            let host = request.host.as_deref().unwrap_or(&default_host);
            let paths = request.path.as_ref().map_or(&default_paths[..], OneOrMore::as_slice);
            for path in paths.iter().filter(|path| matrix::is_origin_form(path)) {
                for variant in matrix::AS_WRITTEN.apply(request, path) {
                    let call = Call {
                        request,
                        variant,
                        host,
                        path,
                        namespace: &source.namespace,
                    };
                    let Some(problems) = self.check_call(&call, expectation)? else {
                        continue;
                    };
                    report.decided += 1;
                    let label = format!("{}: request {number} ({variant} {path:.200})", source.label);
                    report
                        .failures
                        .extend(problems.iter().map(|problem| format!("{label}: {problem}")));
                }
            }
        }
        Ok(())
    }

    /// Returns the unmet expectations, or `None` if the result depends on more than the engine.
    fn check_call(&self, call: &Call, expectation: &Expectation) -> Result<Option<Vec<String>>> {
        let headers = call.header_lines("offline", &Client::default());
        let query = RouteQuery::new(&format!("{}://{}", call.variant.scheme, call.host), call.path);
        let Ok(query) = query.with(
            call.method(),
            &call.source(self.stage),
            headers.iter().map(String::as_str),
        ) else {
            // HAProxy's parser decides on a malformed request.
            return Ok(None);
        };
        let trace = self.explainer.route(&query).trace;
        let Decision { steps, action, .. } = trace.decision.context(trace.summary)?;
        if steps.iter().any(|step| step.starts_with("assumed:")) {
            return Ok(None);
        }
        Ok(match action {
            Action::Reply { status, location } => expectation.check_reply(status, location.as_deref()),
            Action::Close => expectation.check_reply(0, None),
            Action::Forward { target, .. } => {
                let servers = trace.backend.iter().flat_map(|backend| &backend.servers);
                let mocks: Vec<_> = servers
                    .filter_map(|server| self.stage.mock_at(&server.address))
                    .collect();
                expectation.check_forward(&mocks, target.as_deref().unwrap_or_default())
            }
        })
    }
}
