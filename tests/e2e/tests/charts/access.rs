//! Checks that the chart's RBAC rules match the output of `haptic rbac` for the rendered configuration, and that its
//! webhook rules match the output of `haptic webhook-configuration`.

use std::{collections::BTreeSet, process::Command};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::binary;
use serde_json::Value;

use crate::{
    cases::{Case, write_configuration},
    helm::{Helm, NAMESPACE, documents},
};

/// A permission: scope, API group, resource, resource name (empty for all objects) and verb.
type Grant = [String; 5];

fn strings(value: &Value) -> Vec<String> {
    value
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .map(str::to_owned)
        .collect()
}

/// Expands all roles into individual grants. Drops a grant for a named object if another one covers all objects.
fn grants(objects: &[Value]) -> BTreeSet<Grant> {
    let mut grants = BTreeSet::new();
    for object in objects
        .iter()
        .filter(|object| ["Role", "ClusterRole"].iter().any(|kind| object["kind"] == *kind))
    {
        let scope = object["metadata"]["namespace"].as_str().unwrap_or_default().to_owned();
        for rule in object["rules"].as_array().into_iter().flatten() {
            let mut names = strings(&rule["resourceNames"]);
            if names.is_empty() {
                names.push(String::new());
            }
            for group in strings(&rule["apiGroups"]) {
                for resource in strings(&rule["resources"]) {
                    for name in &names {
                        for verb in strings(&rule["verbs"]) {
                            grants.insert([scope.clone(), group.clone(), resource.clone(), name.clone(), verb]);
                        }
                    }
                }
            }
        }
    }
    let for_all_objects = |[scope, group, resource, _, verb]: &Grant| {
        [
            scope.clone(),
            group.clone(),
            resource.clone(),
            String::new(),
            verb.clone(),
        ]
    };
    grants
        .iter()
        .filter(|grant| grant[3].is_empty() || !grants.contains(&for_all_objects(grant)))
        .cloned()
        .collect()
}

/// Describes each binding by the kind, namespace and name of its role and its subject.
fn bindings(objects: &[Value]) -> BTreeSet<String> {
    let bound = |object: &Value| {
        let text = |pointer: &str| {
            object
                .pointer(pointer)
                .and_then(Value::as_str)
                .unwrap_or_default()
                .to_owned()
        };
        let role = format!(
            "{} {}/{}",
            text("/roleRef/kind"),
            text("/metadata/namespace"),
            text("/roleRef/name")
        );
        let subject = ["kind", "namespace", "name"].map(|field| text(&format!("/subjects/0/{field}")));
        format!("{role} to {}", subject.join(" "))
    };
    let is_binding = |object: &&Value| object["kind"].as_str().is_some_and(|kind| kind.ends_with("Binding"));
    objects.iter().filter(is_binding).map(bound).collect()
}

/// Returns the controller's command-line arguments for certificate issuance and the webhook's token.
fn certificate_arguments(rendered: &[Value]) -> Result<Vec<String>> {
    let controllers = rendered.iter().find(|object| {
        object["kind"] == "Deployment" && object["metadata"]["labels"]["app.kubernetes.io/component"] == "controller"
    });
    let arguments = strings(&controllers.context("controllers")?["spec"]["template"]["spec"]["containers"][0]["args"]);
    let flags = [
        "--issue-certificates",
        "--authority-secret",
        "--agent-secret",
        "--controller-secret",
        "--webhook-secret",
        "--webhook-service",
        "--webhook-configuration",
        "--webhook-token-for",
    ];
    let wanted = |argument: &String| flags.contains(&argument.split('=').next().unwrap_or_default());
    Ok(arguments.into_iter().filter(wanted).collect())
}

/// Runs `haptic rbac` with the names that the chart generated.
fn rbac(rendered: &[Value], binding: &Value) -> Result<Vec<Value>> {
    let text = |pointer: &str| {
        binding
            .pointer(pointer)
            .and_then(Value::as_str)
            .context("the binding has no such name")
    };
    let directory = tempfile::tempdir().context("create a temporary directory")?;
    write_configuration(rendered, directory.path())?;
    let mut command = Command::new(binary());
    command.args(["rbac", "--namespace", NAMESPACE, "--name", text("/roleRef/name")?]);
    command.args(["--service-account", text("/subjects/0/name")?]);
    command.args(certificate_arguments(rendered)?);
    let output = command
        .arg("--config-dir")
        .arg(directory.path())
        .output()
        .context("run haptic rbac")?;
    ensure!(
        output.status.success(),
        "haptic rbac: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    documents(&String::from_utf8(output.stdout).context("decode stdout")?)
}

#[test]
#[ignore = "make test-cluster"]
fn roles_match_haptic_rbac_and_have_no_wildcards() -> Result<()> {
    let helm = Helm::three()?;
    for case in Case::all()? {
        let rendered = helm.render(&case.values())?;
        let own = |object: &&Value| object["kind"] == "RoleBinding" && object["metadata"]["namespace"] == NAMESPACE;
        let Some(binding) = rendered.iter().find(own) else {
            assert_eq!(case.name, "minimal", "only the minimal case may have no Roles");
            continue;
        };
        let needed = rbac(&rendered, binding)?;
        // The aggregated roles are for users.
        let is_aggregated = |object: &Value| object["metadata"]["labels"].to_string().contains("/aggregate-to-");
        let controller_objects: Vec<_> = rendered
            .iter()
            .filter(|object| !is_aggregated(object))
            .cloned()
            .collect();
        let found = grants(&controller_objects);
        assert_eq!(found, grants(&needed), "{}", case.name);
        assert_eq!(bindings(&rendered), bindings(&needed), "{}", case.name);
        assert!(
            found.iter().all(|grant| grant.iter().all(|part| part != "*")),
            "{}: {found:?}",
            case.name
        );
    }
    Ok(())
}

/// Describes each webhook rule: its group, resource, versions and namespace selector expressions.
fn webhook_rules(configuration: &Value) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for webhook in configuration["webhooks"].as_array().into_iter().flatten() {
        let mut conditions: Vec<String> = Vec::new();
        for condition in webhook["namespaceSelector"]["matchExpressions"]
            .as_array()
            .into_iter()
            .flatten()
        {
            let values: BTreeSet<_> = strings(&condition["values"]).into_iter().collect();
            conditions.push(format!("{} {} {values:?}", condition["key"], condition["operator"]));
        }
        let mut rest = webhook.clone();
        for field in ["name", "rules", "namespaceSelector"] {
            rest[field] = Value::Null;
        }
        for rule in webhook["rules"].as_array().into_iter().flatten() {
            // Ignore the order of the fields.
            let rest: BTreeSet<_> = rest
                .as_object()
                .into_iter()
                .flatten()
                .map(|(name, value)| (name, canonical(value)))
                .collect();
            let rule: BTreeSet<_> = rule
                .as_object()
                .into_iter()
                .flatten()
                .map(|(name, value)| (name, canonical(value)))
                .collect();
            found.insert(format!("{rule:?} {conditions:?} {rest:?}"));
        }
    }
    found
}

/// Formats a value with its fields sorted by name.
fn canonical(value: &Value) -> String {
    match value {
        Value::Object(fields) => {
            let fields: BTreeSet<_> = fields
                .iter()
                .map(|(name, value)| format!("{name}: {}", canonical(value)))
                .collect();
            format!("{fields:?}")
        }
        Value::Array(items) => format!("{:?}", items.iter().map(canonical).collect::<Vec<_>>()),
        other => other.to_string(),
    }
}

#[test]
#[ignore = "make test-cluster"]
fn webhook_rules_match_haptic_webhook_configuration() -> Result<()> {
    let helm = Helm::three()?;
    let mut compared = 0;
    for case in Case::all()? {
        // This case sets custom selectors.
        if case.name == "existing-certificates" {
            continue;
        }
        // The command knows nothing about Ingress classes.
        let rendered = helm.render_with(&case.values(), &["--set=webhook.matchIngressClass=false"])?;
        let Some(configuration) = rendered
            .iter()
            .find(|object| object["kind"] == "ValidatingWebhookConfiguration")
        else {
            continue;
        };
        let name = configuration["metadata"]["name"]
            .as_str()
            .context("the webhook configuration has no name")?;
        let service = configuration
            .pointer("/webhooks/0/clientConfig/service/name")
            .and_then(Value::as_str);
        let directory = tempfile::tempdir().context("create a temporary directory")?;
        write_configuration(&rendered, directory.path())?;
        let mut command = Command::new(binary());
        command.args(["webhook-configuration", "--namespace", NAMESPACE, "--name", name]);
        command
            .args([
                "--service",
                service.context("the webhook has no Service")?,
                "--config-dir",
            ])
            .arg(directory.path());
        let output = command.output().context("run haptic webhook-configuration")?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let needed = documents(&String::from_utf8(output.stdout).context("decode stdout")?)?;
        assert_eq!(webhook_rules(configuration), webhook_rules(&needed[0]), "{}", case.name);
        compared += 1;
    }
    ensure!(compared > 3, "only {compared} cases have a webhook");
    Ok(())
}
