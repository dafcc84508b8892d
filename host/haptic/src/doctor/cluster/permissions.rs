//! Checks each permission that a configuration needs with a SubjectAccessReview for the controller's ServiceAccount.

use std::{collections::BTreeSet, sync::Arc};

use haptic_config::ConfigObjects;
use haptic_controller::cluster::{AccessNames, ControllerPermissions};
use haptic_kubernetes::{ApiError, ListContent, Objects};
use haptic_model::SourceLocation;
use haptic_store::RawObject;
use haptic_util::json::{items, text};
use serde_json::{Value, json};

use super::{API_VERSION, Installation, flag};
use crate::doctor::Report;

/// The maximum number of missing permissions to name.
const MAX_LISTED: usize = 8;

pub(super) async fn check(installation: &Installation<'_>, report: &mut Report) -> Result<(), ApiError> {
    let Installation { namespace, name, .. } = installation;
    // The check of the pods has already reported a missing controller.
    let Some(controller) = installation.controllers.first() else {
        return Ok(());
    };
    let account = text(&controller["spec"]["serviceAccountName"]);
    let names = AccessNames {
        namespace: None,
        service_account: account.to_owned(),
        name: (*name).to_owned(),
        certificates: None,
        webhook_token_for: flag(controller, "--webhook-token-for").map(str::to_owned),
    };
    let access = match ControllerPermissions::from_objects(&config_objects(installation).await?, names) {
        Ok(access) => access,
        Err(findings) => {
            let cause = findings.first().map_or_default(ToString::to_string);
            let message = format!("cannot be derived from an invalid configuration: {cause}");
            report.fail(
                "permissions",
                message,
                "correct the configuration, or use the haptic version that the cluster runs",
            );
            return Ok(());
        }
    };
    let reviews = Objects::in_cluster(installation.api, "authorization.k8s.io/v1", "subjectaccessreviews");
    let user = format!("system:serviceaccount:{namespace}:{account}");
    let groups = [
        "system:authenticated",
        "system:serviceaccounts",
        &format!("system:serviceaccounts:{namespace}"),
    ];
    let needed = attributes(&json!(access.manifests()));
    let mut missing = BTreeSet::new();
    for attributes in &needed {
        let spec = json!({ "user": user, "groups": groups, "resourceAttributes": attributes });
        let review = json!({ "apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": spec });
        if reviews.create(&review).await?["status"]["allowed"] != true {
            let resource = ["resource", "subresource"]
                .map(|field| text(&attributes[field]))
                .join("/");
            missing.insert(format!(
                "{} {}",
                text(&attributes["verb"]),
                resource.trim_end_matches('/')
            ));
        }
    }
    if missing.is_empty() {
        report.ok(
            "permissions",
            format!(
                "{namespace}/{account} has all {} that the configuration needs",
                needed.len()
            ),
        );
    } else {
        let mut listed: Vec<_> = missing.iter().take(MAX_LISTED).map(String::as_str).collect();
        listed.extend((missing.len() > MAX_LISTED).then_some("and more"));
        let message = format!("the ServiceAccount {namespace}/{account} may not {}", listed.join(", "));
        report.fail(
            "permissions",
            message,
            "run `helm upgrade` with rbac.create=true, or apply the output of `haptic rbac`",
        );
    }
    Ok(())
}

async fn config_objects(installation: &Installation<'_>) -> Result<ConfigObjects, ApiError> {
    let mut objects = vec![installation.config.clone()];
    for resources in ["haproxytemplatelibraries", "haproxyplugins"] {
        objects.extend(
            installation
                .objects(API_VERSION, resources)
                .list("", ListContent::Whole)
                .await?,
        );
    }
    let source = SourceLocation {
        file: "".into(),
        line: 0,
        column: 0,
    };
    let raw = objects
        .iter()
        .filter_map(|object| RawObject::new(object, installation.namespace, source.clone()));
    Ok(ConfigObjects::select(raw.map(Arc::new)))
}

/// Expands the rules of Roles and ClusterRoles into the attributes of single requests.
fn attributes(manifests: &Value) -> Vec<Value> {
    let mut all = Vec::new();
    for role in items(manifests) {
        for rule in items(&role["rules"]) {
            let names = Some(items(&rule["resourceNames"]))
                .filter(|names| !names.is_empty())
                .unwrap_or(&[Value::Null]);
            for group in items(&rule["apiGroups"]) {
                for resource in items(&rule["resources"]).iter().map(text) {
                    let (resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));
                    for verb in items(&rule["verbs"]) {
                        all.extend(names.iter().map(|name| {
                            json!({
                                "namespace": role["metadata"]["namespace"], "group": group, "resource": resource,
                                "subresource": subresource, "verb": verb, "name": name,
                            })
                        }));
                    }
                }
            }
        }
    }
    all
}
