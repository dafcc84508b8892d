//! Finds the installations in a cluster and checks them.

mod certificates;
mod crds;
mod permissions;
mod pods;
mod webhook;

use std::time::Duration;

use haptic_api::{ConfigReason, GROUP};
use haptic_certificates::{ISSUED_ANNOTATION, remaining_delivery_time};
use haptic_kubernetes::{Api, ApiError, ClusterAccess, Limits, ListContent, Objects, connect};
use haptic_pipeline::clock::WallClock;
use haptic_util::{
    ErrorChain,
    json::{items, text},
};
use serde_json::Value;

use crate::doctor::Report;

const TIMEOUT: Duration = Duration::from_secs(10);
const API_VERSION: &str = "haptic.rs/v1alpha1";
/// The oldest minor version of Kubernetes that the charts support.
const OLDEST_KUBERNETES: u32 = 31;
const RUN_AGAIN: &str = "run this command again in a moment";

/// A configuration and the pods that belong to it.
struct Installation<'a> {
    api: &'a Api,
    config: &'a Value,
    namespace: &'a str,
    name: &'a str,
    controllers: Vec<&'a Value>,
    haproxies: Vec<&'a Value>,
}

pub(super) async fn check(access: &ClusterAccess, namespace: Option<&str>, report: &mut Report) {
    let Some(api) = open(access, report).await else { return };
    let checked = crds::check(&api, report).await;
    report_unreadable(report, "CRDs", checked);
    let configs = match namespace {
        Some(namespace) => Objects::in_namespace(&api, API_VERSION, "haproxytemplateconfigs", namespace),
        None => Objects::in_cluster(&api, API_VERSION, "haproxytemplateconfigs"),
    };
    let configs = match configs.list("", ListContent::Whole).await {
        Ok(configs) => configs,
        Err(error) if error.is_not_found() => Vec::new(),
        Err(error) => return report_unreadable(report, "configuration", Err(error)),
    };
    if configs.is_empty() {
        let place = namespace.map_or("the cluster".to_owned(), |namespace| format!("namespace {namespace}"));
        report.fail(
            "configuration",
            format!("{place} has no HAProxyTemplateConfig"),
            "install the chart haptic",
        );
    }
    for config in &configs {
        let namespace = text(&config["metadata"]["namespace"]);
        let pods = match Objects::in_namespace(&api, "v1", "pods", namespace)
            .list("", ListContent::Whole)
            .await
        {
            Ok(pods) => pods,
            Err(error) => {
                report_unreadable(report, "pods", Err(error));
                continue;
            }
        };
        let installation = Installation::new(&api, config, &pods);
        installation.check_conditions(report);
        pods::check(&installation, report);
        let checked = permissions::check(&installation, report).await;
        report_unreadable(report, "permissions", checked);
        let checked = certificates::check(&installation, report).await;
        report_unreadable(report, "certificates", checked);
        let checked = webhook::check(&installation, report).await;
        report_unreadable(report, "webhook", checked);
    }
}

async fn open(access: &ClusterAccess, report: &mut Report) -> Option<Api> {
    let connecting = async {
        let client = connect(access, TIMEOUT).await?;
        let version = tokio::time::timeout(TIMEOUT, client.apiserver_version()).await??;
        anyhow::Ok((client, version))
    };
    let next_step = "check the kubeconfig and its context with `kubectl version`";
    let (client, version) = connecting
        .await
        .map_err(|error| report.fail("API server", format!("{error:#}"), next_step))
        .ok()?;
    let message = format!("Kubernetes {}", version.git_version);
    if version
        .minor
        .trim_end_matches('+')
        .parse::<u32>()
        .is_ok_and(|minor| minor < OLDEST_KUBERNETES)
    {
        report.fail(
            "API server",
            message,
            format!("upgrade to Kubernetes 1.{OLDEST_KUBERNETES} or newer"),
        );
    } else {
        report.ok("API server", message);
    }
    Some(Api::new(client, Limits::for_command()))
}

/// Reports a check that could not finish. It fails, because its result is unknown.
fn report_unreadable(report: &mut Report, topic: &'static str, checked: Result<(), ApiError>) {
    if let Err(error) = checked {
        let message = format!("could not be checked: {}", ErrorChain(&error));
        report.fail(
            topic,
            message,
            "run this command as a user with the permission that the message names",
        );
    }
}

fn object_name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

fn is_ready(pod: &Value) -> bool {
    let conditions = items(&pod["status"]["conditions"]);
    conditions
        .iter()
        .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

/// Returns whether a running pod has a certificate so new that the kubelet may not have delivered it. A ready pod has it.
fn awaits_certificate(pod: &Value) -> bool {
    let issued = text(&pod["metadata"]["annotations"][ISSUED_ANNOTATION]);
    let is_recent = remaining_delivery_time(issued, WallClock::system().timestamp()).is_some();

    let containers = items(&pod["status"]["containerStatuses"]);
    let is_running = |container: &Value| container["state"]["running"].is_object();

    is_recent && !is_ready(pod) && !containers.is_empty() && containers.iter().all(is_running)
}

/// Returns whether a pod has all these labels. An empty selector selects nothing.
fn has_labels(pod: &Value, selector: &Value) -> bool {
    let has = |(key, value): (&String, &Value)| pod["metadata"]["labels"][key] == *value;
    selector
        .as_object()
        .is_some_and(|labels| !labels.is_empty() && labels.iter().all(has))
}

/// Returns the value of a flag in the command line of one of a pod's containers.
fn flag<'a>(pod: &'a Value, name: &str) -> Option<&'a str> {
    items(&pod["spec"]["containers"]).iter().find_map(|container| {
        let mut words = items(&container["command"])
            .iter()
            .chain(items(&container["args"]))
            .map(text);
        let word = words.find(|word| word.split('=').next() == Some(name))?;
        word.split_once('=').map(|(_, value)| value).or_else(|| words.next())
    })
}

// === impl Installation ===

impl<'a> Installation<'a> {
    fn new(api: &'a Api, config: &'a Value, pods: &'a [Value]) -> Self {
        let namespace = text(&config["metadata"]["namespace"]);
        let name = object_name(config);
        let is_current = |pod: &&Value| {
            pod["metadata"]["deletionTimestamp"].is_null()
                && !matches!(text(&pod["status"]["phase"]), "Succeeded" | "Failed")
        };
        let pods = pods.iter().filter(is_current);
        let controllers = pods.clone().filter(|pod| flag(pod, "--config") == Some(name)).collect();
        let haproxies = pods
            .filter(|pod| has_labels(pod, &config["spec"]["podSelector"]["matchLabels"]))
            .collect();
        Self {
            api,
            config,
            namespace,
            name,
            controllers,
            haproxies,
        }
    }

    fn objects(&self, api_version: &str, resources: &str) -> Objects {
        Objects::in_namespace(self.api, api_version, resources, self.namespace)
    }

    fn check_conditions(&self, report: &mut Report) {
        let Self {
            namespace,
            name,
            config,
            ..
        } = self;
        let describe = format!("kubectl -n {namespace} describe haproxytemplateconfigs.{GROUP} {name}");
        let conditions = items(&config["status"]["conditions"]);
        if !conditions
            .iter()
            .any(|condition| condition["observedGeneration"] == config["metadata"]["generation"])
        {
            let message = format!("no controller has reported on the current version of {namespace}/{name}");
            return report.fail("configuration", message, "check the controller pods and their logs");
        }
        let before = report.checks.len();
        for condition in conditions {
            let [kind, status, reason, message] =
                ["type", "status", "reason", "message"].map(|field| text(&condition[field]));
            let message = format!("{namespace}/{name} has {kind}={status} ({reason}): {message}");
            // `Stalled` repeats the message of `Accepted`.
            if kind == "Stalled" {
                continue;
            }
            if kind == "Reconciling" {
                if status == "True" {
                    report.warn("configuration", message, RUN_AGAIN);
                }
                continue;
            }
            if reason == ConfigReason::Deploying.to_string() {
                report.warn("configuration", message, RUN_AGAIN);
                continue;
            }
            let (good, bad) = if kind == "Degraded" {
                ("False", "True")
            } else {
                ("True", "False")
            };
            if status == bad {
                report.fail(
                    "configuration",
                    message,
                    format!("correct the cause; `{describe}` has the details"),
                );
            } else if status != good || reason == "AcceptedWithWarnings" {
                report.warn("configuration", message, format!("read the details with `{describe}`"));
            }
        }
        if report.checks.len() == before {
            report.ok("configuration", format!("{namespace}/{name} is accepted and deployed"));
        }
    }
}
