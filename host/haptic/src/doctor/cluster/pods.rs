//! Checks that the controller and HAProxy pods exist and are ready.

use haptic_util::json::{items, text};
use serde_json::Value;

use super::{Installation, RUN_AGAIN, awaits_certificate, is_ready, object_name};
use crate::doctor::Report;

pub(super) fn check(installation: &Installation<'_>, report: &mut Report) {
    let Installation { namespace, name, .. } = installation;
    for (role, pods, criterion) in [
        (
            "controller",
            &installation.controllers,
            format!("runs with --config={name}"),
        ),
        (
            "HAProxy",
            &installation.haproxies,
            "matches spec.podSelector".to_owned(),
        ),
    ] {
        if pods.is_empty() {
            let message = format!("found no {role} pod, because no pod in namespace {namespace} {criterion}");
            report.fail(
                "pods",
                message,
                format!("check the workloads with `kubectl -n {namespace} get deploy,ds,events`"),
            );
            continue;
        }
        let before = report.checks.len();
        for pod in pods {
            check_pod(pod, namespace, report);
        }
        if report.checks.len() == before {
            report.ok(
                "pods",
                format!("{0} of {0} {role} pods in namespace {namespace} are ready", pods.len()),
            );
        }
    }
}

fn check_pod(pod: &Value, namespace: &str, report: &mut Report) {
    let name = object_name(pod);
    let conditions = items(&pod["status"]["conditions"]);
    let containers = items(&pod["status"]["containerStatuses"]);
    if !is_ready(pod) {
        if awaits_certificate(pod) {
            let message = format!("{namespace}/{name} is not ready yet, and its certificate has only just been issued");
            return report.warn("pods", message, RUN_AGAIN);
        }

        let waiting = containers.iter().map(|container| &container["state"]["waiting"]);
        let mut causes = waiting.chain(conditions.iter().filter(|condition| condition["status"] == "False"));
        let cause = causes.find(|cause| cause["reason"].is_string()).unwrap_or(&Value::Null);
        let message = format!(
            "{namespace}/{name} is not ready: {} {}",
            text(&cause["reason"]),
            text(&cause["message"])
        );
        let next_step = match text(&cause["reason"]) {
            "ErrImagePull" | "ImagePullBackOff" => {
                "push the image, and check the chart's values imageRegistry and imagePullSecrets".to_owned()
            }
            _ => format!("run `kubectl -n {namespace} describe pod {name}` and `kubectl -n {namespace} logs {name}`"),
        };
        return report.fail("pods", message, next_step);
    }
    for container in containers
        .iter()
        .filter(|container| container["restartCount"].as_u64() > Some(0))
    {
        let reason = text(&container["lastState"]["terminated"]["reason"]);
        let next_step = match reason {
            "OOMKilled" => "raise the container's memory limit".to_owned(),
            _ => format!("run `kubectl -n {namespace} logs --previous {name}`"),
        };
        let message = format!(
            "{namespace}/{name} has restarted (count: {}, reason: {reason})",
            container["restartCount"]
        );
        report.warn("pods", message, next_step);
    }
}

#[cfg(test)]
mod tests {
    use haptic_certificates::ISSUED_ANNOTATION;
    use haptic_pipeline::clock::{Timestamp, WallClock};
    use serde_json::json;

    use super::*;
    use crate::doctor::Status;

    #[test]
    fn only_a_running_pod_with_a_new_certificate_may_be_unready() {
        let now = WallClock::system().timestamp();
        for (issued, state, expected) in [
            (now, "running", Status::Warning),
            (now, "waiting", Status::Failed),
            (Timestamp(now.0 - 600), "running", Status::Failed),
        ] {
            let pod = json!({
                "metadata": { "annotations": { ISSUED_ANNOTATION: issued.to_string() } },
                "status": { "containerStatuses": [{ "state": { state: {} } }] },
            });

            let mut report = Report::default();
            check_pod(&pod, "edge", &mut report);
            assert_eq!(report.count(expected), 1, "{pod}");
        }
    }
}
