//! Compares the new configuration with the installation that it would replace.

use std::collections::{BTreeMap, BTreeSet};

use haptic_api::{FieldError, yaml::Step};
use haptic_config::{Candidate, ChangedLine, LineChange};
use haptic_controller::cluster::{ConfigOwner, stored_decisions};
use haptic_kubernetes::{
    Api, ApiError, ListContent,
    kinds::{CONFIG, POD},
};
use haptic_model::{Finding, FindingCode, MinorVersion, Severity};
use haptic_render::LastGood;
use haptic_store::{RawObject, config_warning};
use serde_json::Value;

/// No agent runs an older HAProxy, so a lower number in an image tag is the version of something else.
const OLDEST_HAPROXY: MinorVersion = MinorVersion::new(3, 0);

/// The last release of haptic that drops the line break after every tag.
const LAST_RELEASE_THAT_JOINS: MinorVersion = MinorVersion::new(0, 6);

/// The new configuration.
pub(super) struct Upgrade<'a> {
    pub(super) config: &'a RawObject,
    pub(super) pod_labels: &'a BTreeMap<String, String>,
    pub(super) min_haproxy: Option<MinorVersion>,
    /// The lines that had another meaning in release 0.6, each with its warning.
    changed_lines: Vec<(&'a ChangedLine, Finding)>,
}

/// The installed configuration with the same name and namespace, and the HAProxy pods.
#[derive(Default)]
pub(crate) struct Installation {
    config: Option<Value>,
    pods: Vec<Value>,
    /// The owners of hosts and the skipped violations that its controller has stored.
    pub(super) decisions: LastGood,
    /// A warning for each part that could not be read.
    pub(crate) unreadable: Vec<Finding>,
}

// === impl Installation ===

impl Installation {
    pub(super) async fn from_cluster(api: &Api, upgrade: &Upgrade<'_>) -> Self {
        let mut installation = Self::default();
        let namespace = &upgrade.config.namespace;

        match CONFIG.objects(api, namespace).get(&upgrade.config.name).await {
            Ok(config) => installation.config = config,
            Err(error) => installation
                .unreadable
                .push(read_warning("the installed configuration", &error)),
        }

        if let Some(uid) = installation
            .config
            .as_ref()
            .and_then(|config| config["metadata"]["uid"].as_str())
        {
            let owner = ConfigOwner {
                namespace: namespace.clone(),
                name: upgrade.config.name.clone(),
                uid: uid.into(),
            };
            match stored_decisions(api, &owner).await {
                Ok(Some(decisions)) => installation.decisions = decisions,
                Ok(None) => installation.unreadable.push(damage_warning()),
                Err(error) => installation
                    .unreadable
                    .push(read_warning("the retained configuration", &error)),
            }
        }

        if installation.exists() && !upgrade.pod_labels.is_empty() {
            let labels: Vec<_> = upgrade
                .pod_labels
                .iter()
                .map(|(name, value)| format!("{name}={value}"))
                .collect();
            match POD
                .objects(api, namespace)
                .list(&labels.join(","), ListContent::Whole)
                .await
            {
                Ok(pods) => installation.pods = pods,
                Err(error) => installation.unreadable.push(read_warning("the HAProxy pods", &error)),
            }
        }
        installation
    }

    pub(super) fn from_dump<'a>(objects: impl Iterator<Item = &'a RawObject>, upgrade: &Upgrade<'_>) -> Self {
        let mut installation = Self::default();
        let config_key = upgrade.config.key();

        for object in objects.filter(|object| object.namespace == upgrade.config.namespace) {
            if object.key() == config_key {
                installation.config = Some(object.value());
            } else if object.group().is_empty() && *object.kind == *POD.name {
                installation.pods.push(object.value());
            }
        }

        installation.pods.retain(|pod| upgrade.selects(pod));
        installation
    }

    /// Returns whether namespaces share their hosts in the installation.
    pub(super) fn lacks_isolation(&self) -> bool {
        let is_shared = |config: &Value| config["spec"]["extraContext"]["untrusted_tenants"] == false;
        self.config.as_ref().is_some_and(is_shared)
    }

    /// Returns the release of haptic, which the chart writes into a label.
    fn release(&self) -> Option<MinorVersion> {
        let version = self.config.as_ref()?["metadata"]["labels"]["app.kubernetes.io/version"].as_str()?;
        let mut numbers = version.split('.').map(str::parse);
        Some(MinorVersion::new(numbers.next()?.ok()?, numbers.next()?.ok()?))
    }

    pub(super) fn exists(&self) -> bool {
        self.config.is_some()
    }
}

fn damage_warning() -> Finding {
    let message =
        "the retained configuration is damaged or is being written, so its hosts and skipped routes are unknown";
    Finding::warning(FindingCode::ConfigInvalid, message).hint("run the command again")
}

fn read_warning(subject: &str, error: &ApiError) -> Finding {
    Finding::warning(FindingCode::ConfigInvalid, format!("{subject} cannot be read: {error}"))
        .hint("grant the kubeconfig's user read access, so that the effects of an upgrade can be checked")
}

// === impl Upgrade ===

impl<'a> Upgrade<'a> {
    pub(super) fn new(candidate: &'a Candidate) -> Self {
        Self {
            config: &candidate.object,
            pod_labels: &candidate.cluster.pod_labels,
            min_haproxy: candidate.min_haproxy(),
            changed_lines: candidate
                .changed_lines
                .iter()
                .map(|line| (line, candidate.sources.in_manifest(line.warning())))
                .collect(),
        }
    }

    pub(super) fn findings(&self, installation: &Installation) -> Vec<Finding> {
        let mut findings = installation.unreadable.clone();
        findings.extend(self.changed_settings(installation));
        findings.extend(self.outdated_pods(installation));
        findings.extend(self.retired_mode());
        findings.extend(self.changed_lines(installation));
        findings
    }

    /// Reports the lines unless the installation is newer than 0.6. Its new controller would reject a joined one.
    fn changed_lines(&self, installation: &Installation) -> Vec<Finding> {
        let release = installation.release();
        if release.is_some_and(|release| release > LAST_RELEASE_THAT_JOINS) {
            return Vec::new();
        }

        let mut findings = Vec::new();
        for (line, warning) in &self.changed_lines {
            let mut finding = warning.clone();
            if release.is_some() && line.change == LineChange::Joined {
                finding.severity = Severity::Error;
            }
            findings.push(finding);
        }
        findings
    }

    fn selects(&self, pod: &Value) -> bool {
        let labels = &pod["metadata"]["labels"];
        !self.pod_labels.is_empty() && self.pod_labels.iter().all(|(name, value)| labels[name] == *value)
    }

    /// Lists every change, because the manifests do not show which settings the user chose and which a chart did.
    fn changed_settings(&self, installation: &Installation) -> Option<Finding> {
        let installed = installation.config.as_ref()?;
        let next = self.config.value();
        let changes = changed_fields(&installed["spec"]["extraContext"], &next["spec"]["extraContext"]);
        if changes.is_empty() {
            return None;
        }

        let warning = FieldError {
            path: ["spec", "extraContext"]
                .map(|field| Step::Field(field.to_owned()))
                .into(),
            message: format!(
                "spec.extraContext changes these installed settings: {}",
                changes.join(", ")
            ),
            hint: Some("to keep a setting, set it in the chart's values or in the configuration".to_owned()),
        };
        Some(config_warning(self.config, warning))
    }

    fn retired_mode(&self) -> Option<Finding> {
        let config = self.config.value();
        let is_retired = |validator: &Value| {
            let rules = validator["rules"]
                .as_object()
                .into_iter()
                .flat_map(serde_json::Map::values);
            rules.chain([&validator["mode"]]).any(|mode| mode == "DenyNew")
        };
        let position = config["spec"]["validators"].as_array()?.iter().position(is_retired)?;

        let warning = FieldError {
            path: vec![
                Step::Field("spec".to_owned()),
                Step::Field("validators".to_owned()),
                Step::Item(position),
            ],
            message: format!("spec.validators[{position}] has the mode DenyNew, which reads as Enforce"),
            hint: Some("write Enforce; the existing violations need the output of `haptic exceptions`".to_owned()),
        };
        Some(config_warning(self.config, warning))
    }

    fn outdated_pods(&self, installation: &Installation) -> Option<Finding> {
        let needed = self.min_haproxy?;
        let versions = installation
            .pods
            .iter()
            .filter_map(|pod| Some((haproxy_version(pod)?, pod)));
        let (version, pod) = versions.min_by_key(|(version, _)| *version)?;
        if version >= needed {
            return None;
        }

        let name = pod["metadata"]["name"].as_str().unwrap_or_default();
        let message = format!(
            "pod {}/{name} has an image of HAProxy {version}, but the libraries need {needed} or later",
            self.config.namespace
        );
        let hint = "upgrade the HAProxy pods first; with the chart, set haproxy.version in the installed release";
        Some(Finding::error(FindingCode::ConfigInvalid, message).hint(hint))
    }
}

/// Describes the fields in which two maps differ. A missing map counts as empty.
fn changed_fields(installed: &Value, next: &Value) -> Vec<String> {
    let maps = [installed, next].into_iter().filter_map(Value::as_object);
    let names: BTreeSet<&String> = maps.flat_map(serde_json::Map::keys).collect();

    let mut changes = Vec::new();
    for name in names {
        let before = &installed[name];
        let after = &next[name];
        if before.is_object() && after.is_object() {
            changes.extend(
                changed_fields(before, after)
                    .iter()
                    .map(|change| format!("{name}.{change}")),
            );
        } else if before != after {
            changes.push(format!("{name} ({})", describe_change(before, after)));
        }
    }
    changes
}

fn describe_change(before: &Value, after: &Value) -> String {
    match (printable(before), printable(after)) {
        (Some(before), Some(after)) => format!("{before} to {after}"),
        _ if after.is_null() => "removed".to_owned(),
        _ if before.is_null() => "added".to_owned(),
        _ => "changed".to_owned(),
    }
}

/// Returns `None` for a value that may contain a credential.
fn printable(value: &Value) -> Option<String> {
    match value {
        Value::Null => Some("unset".to_owned()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::String(_) | Value::Array(_) | Value::Object(_) => None,
    }
}

fn haproxy_version(pod: &Value) -> Option<MinorVersion> {
    let containers = pod["spec"]["containers"].as_array()?;
    containers
        .iter()
        .find_map(|container| image_version(container["image"].as_str()?))
}

/// Reads the version from an image such as `haptic-haproxy:1.0.0-3.2` or `haptic-haproxy:3.2`.
fn image_version(image: &str) -> Option<MinorVersion> {
    let without_digest = image.split('@').next()?;
    let (repository, tag) = without_digest.rsplit_once(':')?;
    if !repository.ends_with("haproxy") {
        return None;
    }

    let (major, minor) = tag.rsplit('-').next()?.split_once('.')?;
    let version = MinorVersion::new(major.parse().ok()?, minor.parse().ok()?);
    (version >= OLDEST_HAPROXY).then_some(version)
}

#[cfg(test)]
mod tests {
    use haptic_model::SourceLocation;
    use serde_json::json;

    use super::*;

    fn object(value: &Value) -> RawObject {
        let source = SourceLocation {
            file: "dump.yaml".into(),
            line: 1,
            column: 0,
        };
        RawObject::new(value, value["metadata"]["namespace"].as_str().unwrap_or("edge"), source)
            .expect("the object has a name")
    }

    fn config(namespace: &str, settings: &Value) -> RawObject {
        object(&json!({
            "apiVersion": CONFIG.api_version, "kind": CONFIG.name,
            "metadata": { "name": "haptic", "namespace": namespace }, "spec": { "extraContext": settings },
        }))
    }

    fn pod(app: &str, image: &str) -> RawObject {
        object(&json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "proxy", "labels": { "app": app } },
            "spec": { "containers": [{ "image": image }] },
        }))
    }

    fn findings(dump: &[RawObject], settings: &Value, min_haproxy: Option<MinorVersion>) -> Vec<Finding> {
        let config = config("edge", settings);
        let pod_labels = BTreeMap::from([("app".to_owned(), "haproxy".to_owned())]);
        let upgrade = Upgrade {
            config: &config,
            pod_labels: &pod_labels,
            min_haproxy,
            changed_lines: Vec::new(),
        };
        upgrade.findings(&Installation::from_dump(dump.iter(), &upgrade))
    }

    #[test]
    fn changes_show_only_booleans_and_numbers() {
        let installed = json!({
            "legacy_tls_ciphers": true, "port": 80, "same": [1], "token": "hunter2",
            "services": { "enabled": true, "type": "ClusterIP" },
        });
        let next = json!({
            "metrics_per_server": false, "port": 81, "same": [1], "users": { "ada": "hunter2" },
            "services": { "enabled": true, "type": "LoadBalancer" },
        });
        let expected = [
            "legacy_tls_ciphers (true to unset)",
            "metrics_per_server (unset to false)",
            "port (80 to 81)",
            "services.type (changed)",
            "token (removed)",
            "users (added)",
        ];
        assert_eq!(changed_fields(&installed, &next), expected);
    }

    #[test]
    fn warns_only_about_changes_to_the_same_object() {
        let installed = json!({ "legacy_tls_ciphers": true });
        let warnings = findings(&[config("edge", &installed)], &Value::Null, None);
        assert_eq!(warnings.len(), 1, "{warnings:?}");
        assert_eq!(warnings[0].severity, Severity::Warning);
        assert!(warnings[0].message.contains("legacy_tls_ciphers"), "{warnings:?}");

        assert_eq!(findings(&[config("edge", &installed)], &installed, None), []);
        assert_eq!(findings(&[config("other", &installed)], &Value::Null, None), []);
    }

    #[test]
    fn a_selected_pod_with_an_older_haproxy_is_an_error() {
        let needed = Some(MinorVersion::new(3, 2));
        let fleet = [
            pod("haproxy", "haptic-haproxy:3.4"),
            pod("haproxy", "haptic-haproxy:3.0"),
        ];
        let errors = findings(&fleet, &Value::Null, needed);
        assert_eq!(errors.len(), 1, "{errors:?}");
        assert_eq!(errors[0].severity, Severity::Error);

        assert_eq!(findings(&fleet, &Value::Null, None), []);
        assert_eq!(
            findings(&[pod("haproxy", "haptic-haproxy:3.2")], &Value::Null, needed),
            []
        );
        assert_eq!(
            findings(&[pod("other", "haptic-haproxy:3.0")], &Value::Null, needed),
            []
        );
    }

    #[test]
    fn reads_a_version_only_from_the_tag_of_an_haproxy_image() {
        for image in [
            "haptic-haproxy:3.0",
            "registry.example:5000/haptic-haproxy:0.5.0-3.0@sha256:ab",
        ] {
            assert_eq!(image_version(image), Some(MinorVersion::new(3, 0)), "{image}");
        }
        for image in [
            "haptic-haproxy",
            "haptic-haproxy:1.2",
            "haptic-haproxy:3.0.1",
            "logs:3.0",
            "haproxy@sha256:ab",
        ] {
            assert_eq!(image_version(image), None, "{image}");
        }
    }
}
