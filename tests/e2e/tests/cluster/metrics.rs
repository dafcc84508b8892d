//! Checks that a running installation exports and updates every documented metric, and that every dashboard and alert
//! query matches its series.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Scrape,
    artifacts::{DocumentedMetric, documented, documented_for_request_host, queries},
    cluster::{
        INGRESS, TEMPLATE_CONFIG,
        stack::{HAPROXY, HAPTIC, LEASE_NAME, Stack},
        webhook::{Webhook, enable_webhook},
    },
    eventually, ingress,
};
use rustix::process::Signal;
use serde_json::{Value, json};

pub(crate) const CONTROLLER: u16 = 9090;
const AGENT: u16 = 5557;
const EXPORTER: u16 = 8404;
/// The target labels that Prometheus adds to every series of a pod.
const TARGET: [&str; 4] = ["job", "instance", "namespace", "pod"];

/// A template that fails the whole render, not only one unit, while an Ingress named `poison` exists.
const POISON: &str = "{% for ingress in resources.ingresses.list() if ingress.metadata.name == 'poison' %}
http-request set-header X-Poison {{ ingress.metadata.nothing.at.all }}
{% endfor %}
";
/// Metrics that may stay at zero, because their event must not occur, is not part of this scenario, or needs another
/// setup.
const MAY_BE_ZERO: [&str; 30] = [
    // These templates fetch nothing. Tested in `fetch`.
    "haptic_http_fetches_total",
    "haptic_http_urls",
    // Tested in `retained`.
    "haptic_retained_config_active",
    "haptic_events_dropped_critical_total",
    "haptic_events_observer_dropped_total",
    "haptic_renders_in_flight",
    "haptic_component_mailbox_depth",
    "haptic_plugin_failures_total",
    "haptic_plugin_load_failures_total",
    "haptic_plugin_notes_dropped_total",
    "haptic_haproxy_pods_rejected_total",
    "haptic_admission_queue_depth",
    // These controllers issue no certificates. Tested in `certificates`.
    "haptic_certificate_expiry_timestamp_seconds",
    // Request tracing is off. Tested in standalone mode.
    "haptic_request_spans_total",
    // The example has no route rules. Tested in the crate `stages`.
    "haptic_rule_violations",
    // No route is closed. Tested in standalone mode.
    "haptic_closed_routes",
    // No route has a check. Tested in standalone mode.
    "haptic_request_host_up",
    "haptic_request_host_restarts_total",
    // No client is connected during the scrape. The chart's `lost_node` tests it on a saturated pod.
    "haptic_agent_haproxy_connections",
    "haptic_agent_log_lines_dropped_total",
    "haptic_agent_old_workers",
    "haptic_agent_old_workers_stopped_total",
    "haptic_agent_rollbacks_total",
    "haptic_agent_invariant_violations_total",
    "haptic_agent_op_errors_total",
    "haptic_agent_pending_deletes",
    "haptic_agent_reload_pending",
    "haptic_agent_queue_depth",
    "haptic_agent_deferred_deletes_total",
    "haptic_deployment_consecutive_failures",
];

/// Adds the `metrics` library, the `POISON` snippet, the metrics listener and trace export to the example.
pub(crate) fn enable_telemetry(object: &mut Value) {
    if object["kind"] == "HAProxyTemplateConfig"
        && let Some(libraries) = object["spec"]["libraryRefs"].as_array_mut()
    {
        libraries.push(json!({ "name": "metrics", "revision": "1" }));
        object["spec"]["templateSnippets"]["frontend/91-poison"]["template"] = POISON.into();
    }
    if object["kind"] == "Deployment" && object["metadata"]["name"] == "haptic" {
        let container = &mut object["spec"]["template"]["spec"]["containers"][0];
        if let Some(args) = container["args"].as_array_mut() {
            args.push("--metrics-listen=0.0.0.0:9090".into());
            // Nothing listens on this port, which must affect only the traces.
            args.push("--otlp-endpoint=http://127.0.0.1:9".into());
        }
    }
}

/// Scrapes `port` of all ready pods with these labels and merges the results.
pub(crate) async fn scrape_pods(stack: &Stack, labels: &str, port: u16) -> Result<Scrape> {
    let mut all = Scrape::default();
    for pod in stack
        .env
        .pods(labels)
        .await?
        .into_iter()
        .filter(|pod| pod.ready && !pod.terminating)
    {
        let tunnel = stack.env.tunnel(&pod, port).await?;
        all.add(
            Scrape::fetch(tunnel.address())
                .await
                .with_context(|| format!("scrape {}", pod.name))?,
        );
    }
    Ok(all)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn documented_metrics_are_exported_and_updated() -> Result<()> {
    let stack = Stack::prepare("metrics").await?;
    let webhook = Webhook::prepare(&stack).await?;
    webhook.renew().await?;
    let change = |object: &mut Value| {
        enable_telemetry(object);
        enable_webhook(object);
    };
    stack.finish(&change).await?;
    stack.ready().await?;
    admissions(&stack, &webhook).await?;
    let before = run_scenario(&stack).await?;

    let mut controllers = scrape_pods(&stack, HAPTIC, CONTROLLER).await?;
    controllers.add(before);
    let agents = scrape_pods(&stack, HAPROXY, AGENT).await?;
    let exporters = scrape_pods(&stack, HAPROXY, EXPORTER).await?;
    check_documented(&documented("Metrics of the controller")?, &controllers);
    let mut agent_metrics = documented("Metrics of the agent")?;
    let page = documented("Metrics of the controller")?;
    let shared = page
        .into_iter()
        .filter(|(name, _)| name.starts_with("process_") || name == "haptic_build_info");
    agent_metrics.extend(shared);
    check_documented(&agent_metrics, &agents);

    let mut all = controllers;
    all.add(agents);
    all.add(exporters);
    // No route has a check. The test of shared rate limits in standalone mode covers these.
    let request_host_metrics = documented_for_request_host()?;
    let is_exported = |metric: &str| !request_host_metrics.contains_key(metric.trim_end_matches("_bucket"));
    for query in queries()? {
        for selector in query.selectors.iter().filter(|selector| is_exported(&selector.metric)) {
            let samples: Vec<_> = all.samples(&selector.metric).collect();
            let may_be_absent = MAY_BE_ZERO.contains(&selector.metric.as_str());
            assert!(
                may_be_absent || !samples.is_empty(),
                "{}: metric {} is not exported",
                query.place,
                selector.metric
            );
            let labels = samples.iter().flat_map(|sample| sample.labels.keys().cloned());
            let known: BTreeSet<_> = labels.chain(TARGET.map(str::to_owned)).collect();
            let unknown: Vec<_> = selector.labels.difference(&known).collect();
            let absent = samples.is_empty() || unknown.is_empty();
            assert!(absent, "{}: {} has no label {unknown:?}", query.place, selector.metric);
        }
    }
    stack.env.close().await
}

/// Sends writes through the webhook, then unregisters it, because later steps create objects that it would deny.
async fn admissions(stack: &Stack, webhook: &Webhook<'_>) -> Result<()> {
    let env = &stack.env;
    let config = env.objects.get(TEMPLATE_CONFIG, env.system(), "shop").await?;
    webhook.register(&config, "Fail").await?;
    let bad = [("haptic.rs/load-balance", "heavy")];
    webhook
        .wait_until_enforced(
            &env.manifest(&ingress("bad", "bad.localhost", "/", &bad, "web"))?
                .remove(0),
        )
        .await?;
    env.objects
        .dry_run(
            &env.manifest(&ingress("good", "good.localhost", "/", &[], "web"))?
                .remove(0),
        )
        .await?;
    counted(stack, "haptic_webhook_requests_total", &[("result", "denied")], 1.0).await;
    counted(stack, "haptic_webhook_validation_total", &[("result", "allowed")], 1.0).await;
    webhook.unregister().await
}

/// Causes a runtime change, a reload, a rejected object, a rejected configuration, a failed deployment and a failover.
/// Returns the metrics from before the failover.
async fn run_scenario(stack: &Stack) -> Result<Scrape> {
    let env = &stack.env;
    let lease = env.watch_lease(LEASE_NAME);
    stack.add_route("counted", "counted.localhost").await?;
    let hostile = [("haptic.rs/backend-protocol", "evil\n  http-request deny")];
    env.apply_text(&ingress("hostile", "hostile.localhost", "/", &hostile, "web"))
        .await?;
    counted(stack, "haptic_rejected_watched_inputs", &[], 1.0).await;

    env.apply_text(&ingress("poison", "poison.localhost", "/", &[], "web"))
        .await?;
    counted(stack, "haptic_reconciliation_errors_total", &[("phase", "render")], 1.0).await;
    env.objects.delete(INGRESS, env.shop(), "poison").await?;

    let header = "http-response set-header X-Reloaded yes\n";
    let reloaded = json!({ "spec": { "templateSnippets": { "frontend/92-header": { "template": header } } } });
    stack.configure(&reloaded).await?;
    stack.wait_for_header("x-reloaded", "yes").await?;

    let rejected = stack
        .configure(&json!({ "spec": { "haproxyConfig": { "template": "{{ broken" } } }))
        .await?;
    assert!(stack.wait_for_verdict(rejected).await?.starts_with("False "));
    counted(
        stack,
        "haptic_config_rejected_total",
        &[("reason", "TemplateInvalid")],
        1.0,
    )
    .await;
    counted(stack, "haptic_config_validated", &[("status", "False")], 1.0).await;
    // `haproxy -c` accepts this bind, but the agent's probe listener uses the port in every pod.
    let taken = "frontend taken from haptic\n  {{ bind('taken', 5557) }}\n";
    let with = |template: Value| json!({ "spec": { "haproxyConfig": null, "templateSnippets": { "frontends/95-taken": template } } });
    stack.configure(&with(json!({ "template": taken }))).await?;
    counted(stack, "haptic_deployment_errors_total", &[], 1.0).await;
    stack.configure(&with(Value::Null)).await?;
    stack.add_route("freed", "freed.localhost").await?;
    counted(stack, "haptic_trace_spans_total", &[("result", "failed")], 1.0).await;
    let before = scrape_pods(stack, HAPTIC, CONTROLLER).await?;

    let term = lease
        .until("a leader", |state| state.holder.is_some().then(|| state.clone()))
        .await?;
    let leader = term.holder.context("the Lease has no holder")?;
    env.signal(&leader, "haptic", Signal::KILL).await?;
    lease
        .until("another term", |state| (state.epoch > term.epoch).then_some(()))
        .await?;
    env.ready_pods(HAPTIC, 2).await?;
    stack.add_route("after", "after.localhost").await?;
    counted(stack, "haptic_haproxy_fleet_converged", &[], 2.0).await;
    Ok(before)
}

/// Waits until a metric, summed over all controllers, reaches the given value.
async fn counted(stack: &Stack, name: &str, labels: &[(&str, &str)], least: f64) {
    eventually(&format!("{name} {labels:?} to reach {least}"), async || {
        let scrape = scrape_pods(stack, HAPTIC, CONTROLLER).await.ok()?;
        (scrape.sum(name, labels) >= least).then_some(())
    })
    .await;
}

/// Checks that the documented and the exported metrics match, and that all except `MAY_BE_ZERO` are above zero.
fn check_documented(page: &BTreeMap<String, DocumentedMetric>, exported: &Scrape) {
    let documented_names: BTreeSet<_> = page.keys().collect();
    let exported_names: BTreeSet<_> = exported.families.keys().collect();
    assert_eq!(
        documented_names, exported_names,
        "the documented and the exported metrics differ"
    );
    for (name, metric) in &exported.families {
        let row = &page[name];
        assert_eq!(row.kind, metric.kind, "{name}");
        let labels = metric.labels();
        assert!(metric.samples.is_empty() || row.labels == labels, "{name}: {labels:?}");
        let counted = metric.samples.iter().any(|sample| sample.value > 0.0);
        assert!(
            counted || MAY_BE_ZERO.contains(&name.as_str()),
            "{name} is never above zero: {:?}",
            metric.samples
        );
    }
}
