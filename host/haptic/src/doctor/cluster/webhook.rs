//! Checks that the API server reaches the admission webhook, with a dry run that the webhook must deny.

use haptic_kubernetes::{ApiError, ListContent, Objects};
use haptic_util::json::{items, text};
use serde_json::{Value, json};

use super::{Installation, RUN_AGAIN, awaits_certificate, has_labels, object_name};
use crate::doctor::Report;

const NETWORKING: &str = "networking.k8s.io/v1";
const CONNECT: &str =
    "allow the control plane to reach the controller pods on webhook.port, and check that they are ready";

pub(super) async fn check(installation: &Installation<'_>, report: &mut Report) -> Result<(), ApiError> {
    let Installation {
        api, namespace, name, ..
    } = installation;
    let services = installation
        .objects("v1", "services")
        .list("", ListContent::Whole)
        .await?;
    let selects_controller = |service: &&Value| {
        installation
            .controllers
            .iter()
            .any(|pod| has_labels(pod, &service["spec"]["selector"]))
    };
    let services: Vec<_> = services.iter().filter(selects_controller).map(object_name).collect();
    let configurations = Objects::in_cluster(
        api,
        "admissionregistration.k8s.io/v1",
        "validatingwebhookconfigurations",
    );
    let configurations = configurations.list("", ListContent::Whole).await?;
    let is_own = |webhook: &&Value| {
        let service = &webhook["clientConfig"]["service"];
        service["namespace"] == *namespace && services.contains(&text(&service["name"]))
    };
    let webhooks: Vec<_> = configurations
        .iter()
        .flat_map(|configuration| items(&configuration["webhooks"]))
        .filter(is_own)
        .collect();
    if webhooks.is_empty() {
        let message = format!("no webhook calls a controller of {namespace}/{name}, so invalid objects are not denied");
        report.warn(
            "webhook",
            message,
            "set webhook.enabled in the chart, and check the controller pods",
        );
        return Ok(());
    }
    if !webhooks.iter().any(|webhook| token(webhook).is_some()) {
        let message = "the webhook has no token, so any caller gets its decisions, and denials have no reason";
        let next_step = "finish the controllers' rollout, or see their log for `the webhook withholds its findings`";
        report.warn("webhook", message, next_step);
    }
    let classes = Objects::in_cluster(api, NETWORKING, "ingressclasses")
        .list("", ListContent::Whole)
        .await?;
    let controller = installation.config["spec"]["extraContext"]["ingress_controller"].as_str();
    let class = classes
        .iter()
        .find(|class| class["spec"]["controller"] == controller.unwrap_or("haptic.rs/ingress"));
    let Some(class) = class else {
        let message = "not tested, because no IngressClass names this controller";
        report.warn(
            "webhook",
            message,
            "create an IngressClass, or set ingressClass.create in the chart",
        );
        return Ok(());
    };
    let watched = &installation.config["spec"]["watchedResources"]["ingresses"]["namespaces"];
    let target = watched[0].as_str().unwrap_or("default");
    let ingress = json!({
        "apiVersion": NETWORKING, "kind": "Ingress",
        "metadata": { "generateName": "haptic-doctor-", "annotations": { "haptic.rs/timeout-server": "invalid" } },
        "spec": { "ingressClassName": object_name(class), "defaultBackend": { "service": { "name": "none", "port": { "number": 1 } } } },
    });
    match Objects::in_namespace(api, NETWORKING, "ingresses", target)
        .create_dry_run(&ingress)
        .await
    {
        Err(ApiError::Rejected(response)) if response.message.contains("haptic.rs\" denied the request") => {
            report.ok(
                "webhook",
                format!("the API server reaches the controllers of {namespace}/{name}"),
            );
        }
        Err(ApiError::Rejected(response)) if response.message.contains("failed calling webhook") => {
            let is_certificate = response.message.contains("x509") || response.message.contains("certificate");
            let next_step = if is_certificate {
                "set the webhook's caBundle to the CA of its certificate"
            } else {
                CONNECT
            };
            // The API server quotes the URL that it has called.
            let tokens = webhooks.iter().filter_map(|webhook| token(webhook));
            let message = tokens.fold(response.message, |message, token| message.replace(token, "TOKEN"));

            if installation.controllers.iter().any(|pod| awaits_certificate(pod)) {
                let message = format!("its certificate has only just been issued: {message}");
                report.warn("webhook", message, RUN_AGAIN);
            } else {
                report.fail("webhook", message, next_step);
            }
        }
        Err(error) => return Err(error),
        Ok(_) => {
            let message = format!("an invalid Ingress in namespace {target} passed a dry run");
            let next_step = format!("check the webhook's selectors; with failurePolicy Ignore, also {CONNECT}");
            report.warn("webhook", message, next_step);
        }
    }
    Ok(())
}

fn token(webhook: &Value) -> Option<&str> {
    text(&webhook["clientConfig"]["service"]["path"]).strip_prefix("/validate/")
}
