//! Derives the ValidatingWebhookConfiguration from a configuration's watched resources.

use std::collections::{BTreeMap, BTreeSet};

use haptic_config::ConfigObjects;
use haptic_model::Finding;
use haptic_store::WatchedResource;
use k8s_openapi::{
    ByteString,
    api::admissionregistration::v1::{
        MatchCondition, RuleWithOperations, ServiceReference, ValidatingWebhook, ValidatingWebhookConfiguration,
        WebhookClientConfig,
    },
    apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement, ObjectMeta},
};

use super::token_configuration_name;

/// What the API server does with a write when the webhook returns no decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailurePolicy {
    /// Deny the write.
    Fail,
    /// Allow the write.
    Ignore,
}

/// The webhook's location and the name of its configuration object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebhookNames {
    /// The controller's namespace, which is exempt from admission. `None` means the namespace of its configuration.
    pub namespace: Option<String>,
    /// The name of the ValidatingWebhookConfiguration. The command line defaults to `haptic-<namespace>`.
    pub name: Option<String>,
    /// The Service whose port 443 forwards to `--webhook-listen`. The command line defaults to `haptic-webhook`.
    pub service: String,
    pub failure_policy: FailurePolicy,
    /// The CA certificates in PEM, or `None` if the `caBundle` is injected later.
    pub ca_bundle: Option<Vec<u8>>,
}

/// A ValidatingWebhookConfiguration to apply.
#[derive(Clone, Debug)]
pub struct WebhookConfiguration {
    names: WebhookNames,
    namespace: String,
    rules: BTreeMap<WebhookScope, BTreeSet<Rule>>,
}

/// The settings that the rules of one webhook share.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct WebhookScope {
    /// Whether the kinds have `lenientAdmission`.
    is_lenient: bool,
    /// An empty set means all namespaces.
    namespaces: BTreeSet<String>,
}

/// The requests that one webhook receives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    /// Creates and updates of kinds without `lenientAdmission`.
    Writes,
    /// Deletions of those kinds. Failures are ignored, so that a namespace can be deleted while no controller runs.
    Deletions,
    /// Creates and updates of kinds with `lenientAdmission`.
    Lenient,
}

/// Group, plural name, and versions.
type Rule = (String, String, Vec<String>);

/// Exempt from admission like the controller's own namespace, so that a cluster can always recover.
const EXEMPT_NAMESPACE: &str = "kube-system";

/// Includes updates of an object that is being deleted, because they remove its finalizers.
const IS_DELETION: &str =
    r#"request.operation == "DELETE" || (oldObject != null && has(oldObject.metadata.deletionTimestamp))"#;

// === impl WebhookConfiguration ===

impl WebhookConfiguration {
    /// Derives the object from a configuration with its libraries.
    ///
    /// # Errors
    /// Returns findings, each with file and line, if the objects are not a valid configuration.
    pub fn from_objects(objects: &ConfigObjects, names: WebhookNames) -> Result<Self, Vec<Finding>> {
        let candidate = objects.candidate()?;
        let watched = candidate
            .resources()
            .map_err(|findings| candidate.sources.all_in_manifests(findings))?;
        let own = objects.configs.first().map(|config| config.namespace.to_string());
        let namespace = names.namespace.clone().or(own).unwrap_or_default();
        Ok(Self {
            names,
            namespace,
            rules: rules(&watched),
        })
    }

    /// Returns the object, and the empty copy that the controllers fill. The output is deterministic.
    pub fn manifests(&self) -> [ValidatingWebhookConfiguration; 2] {
        let metadata = ObjectMeta {
            name: Some(token_configuration_name(&self.name())),
            ..ObjectMeta::default()
        };
        [
            self.manifest(),
            ValidatingWebhookConfiguration {
                metadata,
                webhooks: None,
            },
        ]
    }

    fn name(&self) -> String {
        self.names
            .name
            .clone()
            .unwrap_or_else(|| format!("haptic-{}", self.namespace))
    }

    /// Returns the object. It has no webhooks if no resource enables admission.
    fn manifest(&self) -> ValidatingWebhookConfiguration {
        let mut webhooks = Vec::new();
        // The groups are numbered separately, because a webhook that is renamed loses an injected `caBundle`.
        for (prefix, purpose) in [
            ("admission", Purpose::Writes),
            ("deletion", Purpose::Deletions),
            ("lenient", Purpose::Lenient),
        ] {
            let is_lenient = purpose == Purpose::Lenient;
            let group: Vec<_> = self
                .rules
                .iter()
                .filter(|(scope, _)| scope.is_lenient == is_lenient)
                .collect();
            for (index, (scope, rules)) in group.iter().enumerate() {
                let number = if group.len() > 1 {
                    format!("-{index}")
                } else {
                    String::new()
                };
                webhooks.push(self.webhook(&format!("{prefix}{number}.haptic.rs"), purpose, scope, rules));
            }
        }
        let metadata = ObjectMeta {
            name: Some(self.name()),
            ..ObjectMeta::default()
        };
        ValidatingWebhookConfiguration {
            metadata,
            webhooks: Some(webhooks),
        }
    }

    /// Returns [`Self::manifests`] as YAML documents.
    pub fn yaml(&self) -> String {
        let documents = self.manifests().map(|object| {
            let yaml = haptic_api::yaml::write(&object).expect("manifests are plain data");
            format!("---\n{yaml}")
        });
        documents.concat()
    }

    fn webhook(&self, name: &str, purpose: Purpose, scope: &WebhookScope, rules: &BTreeSet<Rule>) -> ValidatingWebhook {
        let service = ServiceReference {
            name: self.names.service.clone(),
            namespace: self.namespace.clone(),
            path: Some("/validate".to_owned()),
            port: Some(443),
        };
        let ca_bundle = self.names.ca_bundle.clone().map(ByteString);
        let (operations, failure_policy) = match purpose {
            Purpose::Writes => (["CREATE", "UPDATE"], self.names.failure_policy),
            Purpose::Deletions => (["UPDATE", "DELETE"], FailurePolicy::Ignore),
            Purpose::Lenient => (["CREATE", "UPDATE"], FailurePolicy::Ignore),
        };
        let rules = rules
            .iter()
            .cloned()
            .map(|(group, resources, versions)| RuleWithOperations {
                api_groups: Some(vec![group]),
                api_versions: Some(versions),
                resources: Some(vec![resources]),
                operations: Some(operations.map(str::to_owned).into()),
                scope: Some("*".to_owned()),
            });
        ValidatingWebhook {
            name: name.to_owned(),
            admission_review_versions: vec!["v1".to_owned()],
            client_config: WebhookClientConfig {
                service: Some(service),
                ca_bundle,
                url: None,
            },
            failure_policy: Some(failure_policy.name().to_owned()),
            match_conditions: purpose.condition().map(|condition| vec![condition]),
            match_policy: Some("Equivalent".to_owned()),
            namespace_selector: Some(self.namespace_selector(&scope.namespaces)),
            rules: Some(rules.collect()),
            side_effects: "None".to_owned(),
            timeout_seconds: Some(10),
            ..ValidatingWebhook::default()
        }
    }

    /// Selects `namespaces`, or all namespaces if it is empty, except for the exempt ones.
    fn namespace_selector(&self, namespaces: &BTreeSet<String>) -> LabelSelector {
        let requirement = |operator: &str, names: &BTreeSet<String>| LabelSelectorRequirement {
            key: "kubernetes.io/metadata.name".to_owned(),
            operator: operator.to_owned(),
            values: Some(names.iter().cloned().collect()),
        };
        let exempt = BTreeSet::from([self.namespace.clone(), EXEMPT_NAMESPACE.to_owned()]);
        let mut requirements = vec![requirement("NotIn", &exempt)];
        if !namespaces.is_empty() {
            requirements.push(requirement("In", namespaces));
        }
        LabelSelector {
            match_expressions: Some(requirements),
            match_labels: None,
        }
    }
}

// === impl Purpose ===

impl Purpose {
    fn condition(self) -> Option<MatchCondition> {
        let (name, expression) = match self {
            Self::Writes => ("no-deletion", format!("!({IS_DELETION})")),
            Self::Deletions => ("deletion", IS_DELETION.to_owned()),
            Self::Lenient => return None,
        };
        Some(MatchCondition {
            name: name.to_owned(),
            expression,
        })
    }
}

// === impl FailurePolicy ===

impl FailurePolicy {
    fn name(self) -> &'static str {
        match self {
            Self::Fail => "Fail",
            Self::Ignore => "Ignore",
        }
    }
}

/// Versions in order of preference, and namespaces (`None` for all).
type Coverage = (Vec<String>, Option<BTreeSet<String>>);

/// Builds one rule per kind. If several resources watch a kind, the rule covers all their namespaces and versions.
fn rules(watched: &[WatchedResource]) -> BTreeMap<WebhookScope, BTreeSet<Rule>> {
    // Keyed by group and plural name.
    let mut kinds: BTreeMap<(String, String), Coverage> = BTreeMap::new();
    for resource in watched.iter().filter(|resource| resource.admission) {
        for api_version in &resource.versions {
            let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
            let kind = (group.to_owned(), resource.resources.clone());
            let (versions, namespaces) = kinds.entry(kind).or_insert_with(|| (Vec::new(), Some(BTreeSet::new())));
            if !versions.iter().any(|known| known == version) {
                versions.push(version.to_owned());
            }
            if resource.namespaces.is_empty() {
                *namespaces = None;
            }
            if let Some(namespaces) = namespaces {
                namespaces.extend(resource.namespaces.iter().cloned());
            }
        }
    }
    let mut rules: BTreeMap<WebhookScope, BTreeSet<Rule>> = BTreeMap::new();
    for ((group, resources), (versions, namespaces)) in kinds {
        let mut enabled = watched
            .iter()
            .filter(|resource| resource.admission && resource.matches_resource(&group, &resources));
        let is_lenient = enabled.all(|resource| resource.lenient_admission.is_some());
        let scope = WebhookScope {
            is_lenient,
            namespaces: namespaces.unwrap_or_default(),
        };
        rules.entry(scope).or_default().insert((group, resources, versions));
    }
    rules
}

#[cfg(test)]
mod tests;
