//! Derives the controller's least-privilege RBAC rules from its configuration. No rule has a wildcard or names an
//! object that the configuration does not.
//!
//! `resourceNames` permits a watch with `fieldSelector: metadata.name`, so individual Secrets, ConfigMaps and the Lease
//! are granted by name. `create` can be restricted by name only for server-side apply, whose URL contains the name.
//!
//! ```text
//! ConfigObjects ─▶ Grants (by scope) ─▶ ServiceAccount, Roles, ClusterRole and their bindings
//! ```

mod grants;
mod objects;

use haptic_api as api;
use haptic_certificates::CertificateNames;
use haptic_config::ConfigObjects;
use haptic_kubernetes::kinds::CLUSTER_EVENT_NAMESPACE;
use haptic_model::{Finding, FindingCode};
use haptic_pipeline::declared::OwnedKind;
use haptic_store::{FieldSelector, RawObject, WatchedResource, api_group};

use crate::cluster::{retained, token_configuration_name};
use grants::{GrantScope, Grants, Verbs};
pub use objects::RbacObject;

/// The subject and the names of the RBAC objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessNames {
    /// The controller's namespace. `None` means the namespace of its configuration.
    pub namespace: Option<String>,
    /// The controller's ServiceAccount. The command line defaults to `haptic`.
    pub service_account: String,
    /// The name of the Role and its binding. The ClusterRole and Roles in other namespaces get the controller's
    /// namespace as a suffix, so that two controllers never share one. The command line defaults to `haptic`.
    pub name: String,
    /// `None` if the controller does not issue certificates.
    pub certificates: Option<CertificateNames>,
    /// The ValidatingWebhookConfiguration that the controller copies. `None` if the webhook is disabled.
    pub webhook_token_for: Option<String>,
}

/// The permissions that a controller needs, and the subject that receives them.
#[derive(Clone, Debug)]
pub struct ControllerPermissions {
    namespace: String,
    names: AccessNames,
    grants: Grants,
}

const PUBLISHED: [&str; 4] = [
    "haproxycfgs",
    "haproxycrtlistfiles",
    "haproxygeneralfiles",
    "haproxymapfiles",
];

/// Cluster-scoped resources that a configuration may watch, as group and plural name. A namespace list does not
/// restrict them, and a Role cannot grant them.
const CLUSTER_SCOPED: [(&str, &str); 13] = [
    ("", "namespaces"),
    ("", "nodes"),
    ("", "persistentvolumes"),
    ("admissionregistration.k8s.io", "mutatingwebhookconfigurations"),
    ("admissionregistration.k8s.io", "validatingwebhookconfigurations"),
    ("apiextensions.k8s.io", "customresourcedefinitions"),
    ("certificates.k8s.io", "certificatesigningrequests"),
    ("certificates.k8s.io", "clustertrustbundles"),
    ("gateway.networking.k8s.io", "gatewayclasses"),
    ("networking.k8s.io", "ingressclasses"),
    ("networking.k8s.io", "ipaddresses"),
    ("scheduling.k8s.io", "priorityclasses"),
    ("storage.k8s.io", "storageclasses"),
];

// === impl ControllerPermissions ===

impl ControllerPermissions {
    /// Derives the permissions from a configuration with its libraries and plugins.
    ///
    /// # Errors
    /// Returns findings, each with file and line, if the objects are not a valid configuration.
    pub fn from_objects(objects: &ConfigObjects, names: AccessNames) -> Result<Self, Vec<Finding>> {
        let candidate = objects.candidate()?;
        let watched = candidate
            .resources()
            .map_err(|findings| candidate.sources.all_in_manifests(findings))?;
        // A candidate always has exactly one configuration object.
        let Some(config) = objects.configs.first() else {
            return Err(vec![Finding::error(
                FindingCode::ConfigInvalid,
                "no HAProxyTemplateConfig found",
            )]);
        };
        let namespace = names.namespace.clone().unwrap_or_else(|| config.namespace.to_string());
        let spec = config.decode::<api::HAProxyTemplateConfig>()?.spec;
        let mut grants = Grants::default();
        let own_namespace = GrantScope::Namespace(namespace.clone());
        grant_own_kinds(&mut grants, &own_namespace, &config.name);
        for secret in retained::secret_names(&config.name) {
            grants.named(&own_namespace, "", "secrets", Verbs::RETAIN, &secret);
        }
        grant_plugin_references(&mut grants, &own_namespace, &objects.plugins)?;
        if let Some(secret) = &spec.credentials_secret_ref {
            let scope = secret
                .namespace
                .clone()
                .map_or_else(|| own_namespace.clone(), GrantScope::Namespace);
            grants.named(&scope, "", "secrets", Verbs::WATCH, &secret.name);
        }
        if let Some(certificates) = &names.certificates {
            grant_certificates(&mut grants, &own_namespace, certificates);
        }
        if let Some(source) = &names.webhook_token_for {
            grant_webhook_copy(&mut grants, source);
        }
        grants.all(&own_namespace, "", "pods", Verbs::WATCH);
        grants.all(&own_namespace, "", "pods/status", Verbs::PATCH);
        grant_lease(&mut grants, &own_namespace, &spec.controller.leader_election);
        grants.all(&own_namespace, "events.k8s.io", "events", Verbs::CREATE_PATCH);
        // Watch CRDs to notice added, changed and removed kinds immediately.
        grants.all(
            &GrantScope::Cluster,
            "apiextensions.k8s.io",
            "customresourcedefinitions",
            Verbs::WATCH,
        );
        let status = spec.controller.ingress_status;
        let features = Features {
            admission: watched.iter().any(|resource| resource.admission),
            events_everywhere: watched.iter().any(watches_all_namespaces),
        };
        for resource in &watched {
            grant_watched(&mut grants, resource, features);
            if status.is_some()
                && candidate
                    .reporting
                    .address_lists
                    .iter()
                    .any(|list| *list.watch == *resource.name)
            {
                grant_status(&mut grants, resource);
            }
        }
        let write_access = &candidate.templates.write_access;
        for kind in &write_access.statuses {
            grant_status(&mut grants, &kind.resource);
        }
        for kind in &write_access.owned {
            grant_owned(&mut grants, &own_namespace, kind);
        }
        if status.as_ref().is_some_and(|status| status.publish_nodes) {
            grants.all(&GrantScope::Cluster, "", "nodes", Verbs::GET);
        }
        if let Some(service) = status.and_then(|status| status.publish_service) {
            let scope = service.namespace.map_or(own_namespace, GrantScope::Namespace);
            grants.named(&scope, "", "services", Verbs::GET, &service.name);
        }
        Ok(Self {
            namespace,
            names,
            grants,
        })
    }

    /// Returns the objects in apply order. The output is deterministic.
    pub fn manifests(&self) -> Vec<RbacObject> {
        objects::manifests(&self.namespace, &self.names, &self.grants)
    }

    /// Returns [`Self::manifests`] as YAML documents.
    pub fn yaml(&self) -> String {
        let documents = self.manifests().into_iter().map(|object| {
            let yaml = haptic_api::yaml::write(&object).expect("manifests are plain data");
            format!("---\n{yaml}")
        });
        documents.collect()
    }
}

/// Features that need more than `list` and `watch` on the watched resources.
#[derive(Clone, Copy, Debug)]
struct Features {
    /// The webhook reviews some writes. It fetches referenced objects that are not in the store yet.
    admission: bool,
    /// A namespaced resource is watched in all namespaces, so Events can be created in any of them.
    events_everywhere: bool,
}

/// Grants access to haptic's own kinds: read and status access to the input kinds, and write access to the published
/// kinds.
fn grant_own_kinds(grants: &mut Grants, own_namespace: &GrantScope, config: &str) {
    let group = api::GROUP;
    grants.named(own_namespace, group, "haproxytemplateconfigs", Verbs::GET, config);
    grants.named(own_namespace, group, "haproxytemplateconfigs", Verbs::WATCH, config);
    grants.named(
        own_namespace,
        group,
        "haproxytemplateconfigs/status",
        Verbs::PATCH,
        config,
    );
    // Published objects are owned by the configuration and block its foreground deletion.
    grants.named(
        own_namespace,
        group,
        "haproxytemplateconfigs/finalizers",
        Verbs::UPDATE,
        config,
    );
    grants.all(own_namespace, group, "haproxytemplatelibraries", Verbs::GET);
    grants.all(own_namespace, group, "haproxytemplatelibraries", Verbs::WATCH);
    grants.all(own_namespace, group, "haproxytemplatelibraries/status", Verbs::PATCH);
    grants.all(own_namespace, group, "haproxyplugins", Verbs::GET);
    grants.all(own_namespace, group, "haproxyplugins", Verbs::WATCH);
    grants.all(own_namespace, group, "haproxyplugins/status", Verbs::PATCH);
    for resource in PUBLISHED {
        grants.all(own_namespace, group, resource, Verbs::PUBLISH);
    }
    // Pod status is written only to the HAProxyCfg, because files can be shared between configurations.
    grants.all(own_namespace, group, "haproxycfgs/status", Verbs::PATCH);
}

/// Grants access to the Secrets and ConfigMaps that plugins reference, whether or not the configuration uses the
/// plugin.
fn grant_plugin_references<'a>(
    grants: &mut Grants,
    own_namespace: &GrantScope,
    plugins: impl IntoIterator<Item = &'a std::sync::Arc<RawObject>>,
) -> Result<(), Vec<Finding>> {
    for plugin in plugins {
        if serde_json::from_value::<api::PluginModule>(plugin.value()["spec"]["module"].take()).is_err() {
            // The strict decoder reports the error with its file and line. One in the rest matters only if the plugin is used.
            plugin.decode::<api::HAProxyPlugin>()?;
        }
        for object in haptic_config::references(plugin) {
            let resource = if &*object.kind == "Secret" {
                "secrets"
            } else {
                "configmaps"
            };
            grants.named(own_namespace, "", resource, Verbs::WATCH, &object.name);
        }
    }
    Ok(())
}

/// Grants access to update the certificate Secrets and the webhook's `caBundle`, but not to create them.
fn grant_certificates(grants: &mut Grants, own_namespace: &GrantScope, names: &CertificateNames) {
    for secret in names.secrets() {
        for verbs in [Verbs::GET, Verbs::WATCH, Verbs::UPDATE, Verbs::CREATE_PATCH] {
            grants.named(own_namespace, "", "secrets", verbs, secret);
        }
    }
    if let Some(configuration) = names.configuration() {
        let group = "admissionregistration.k8s.io";
        let resource = "validatingwebhookconfigurations";
        grants.named(&GrantScope::Cluster, group, resource, Verbs::GET_PATCH, configuration);
    }
}

/// Grants access to read the webhook configuration, and to fill its copy.
fn grant_webhook_copy(grants: &mut Grants, source: &str) {
    let group = "admissionregistration.k8s.io";
    let resource = "validatingwebhookconfigurations";
    grants.named(&GrantScope::Cluster, group, resource, Verbs::GET, source);
    grants.named(
        &GrantScope::Cluster,
        group,
        resource,
        Verbs::GET_PATCH,
        &token_configuration_name(source),
    );
}

fn grant_lease(grants: &mut Grants, own_namespace: &GrantScope, election: &api::LeaderElection) {
    let group = "coordination.k8s.io";
    grants.all(own_namespace, group, "leases", Verbs::CREATE);
    grants.named(own_namespace, group, "leases", Verbs::LEASE, &election.lease_name);
}

fn grant_watched(grants: &mut Grants, resource: &WatchedResource, features: Features) {
    if resource.admission && resource.versions.len() > 1 {
        // A write may use a different version than the templates read. The CRD shows whether their fields differ.
        for group in resource
            .versions
            .iter()
            .map(|version| api_group(version))
            .filter(|group| group.contains('.'))
        {
            let name = format!("{}.{group}", resource.resources);
            grants.named(
                &GrantScope::Cluster,
                "apiextensions.k8s.io",
                "customresourcedefinitions",
                Verbs::GET,
                &name,
            );
        }
    }
    for group in resource.versions.iter().map(|version| api_group(version)) {
        let cluster_scoped = CLUSTER_SCOPED.contains(&(group, resource.resources.as_str()));
        // The webhook fetches objects that templates look up by namespace and name.
        let fetched_by_webhook = features.admission && resource.is_indexed_by_names() && !cluster_scoped;
        let needs_get = fetched_by_webhook || resource.has_on_demand_objects();
        for scope in scopes(resource, group) {
            for verbs in [Some(Verbs::WATCH), needs_get.then_some(Verbs::GET)]
                .into_iter()
                .flatten()
            {
                match only_name(&resource.field_selector) {
                    Some(name) => grants.named(&scope, group, &resource.resources, verbs, &name),
                    None => grants.all(&scope, group, &resource.resources, verbs),
                }
            }
            // Events are created in their object's namespace, or in `default` for cluster-scoped objects.
            let event_scope = match (cluster_scoped, features.events_everywhere) {
                (false, _) => scope.clone(),
                (true, true) => GrantScope::Cluster,
                (true, false) => GrantScope::Namespace(CLUSTER_EVENT_NAMESPACE.to_owned()),
            };
            grants.all(&event_scope, "events.k8s.io", "events", Verbs::CREATE_PATCH);
        }
    }
}

/// Grants access to read the objects of a watched resource individually and to write their status.
fn grant_status(grants: &mut Grants, resource: &WatchedResource) {
    let subresource = format!("{}/status", resource.resources);
    for group in resource.versions.iter().map(|version| api_group(version)) {
        for scope in scopes(resource, group) {
            for (resources, verbs) in [(&resource.resources, Verbs::GET), (&subresource, Verbs::PATCH)] {
                match only_name(&resource.field_selector) {
                    Some(name) => grants.named(&scope, group, resources, verbs, &name),
                    None => grants.all(&scope, group, resources, verbs),
                }
            }
        }
    }
}

fn grant_owned(grants: &mut Grants, own_namespace: &GrantScope, kind: &OwnedKind) {
    let scope = if kind.namespace().is_some() {
        own_namespace
    } else {
        &GrantScope::Cluster
    };
    for version in &kind.resource.versions {
        grants.all(scope, api_group(version), &kind.resource.resources, Verbs::OWN);
    }
}

/// Returns the scopes in which a resource is watched.
fn scopes(resource: &WatchedResource, group: &str) -> Vec<GrantScope> {
    if resource.namespaces.is_empty() || CLUSTER_SCOPED.contains(&(group, resource.resources.as_str())) {
        return vec![GrantScope::Cluster];
    }
    resource.namespaces.iter().cloned().map(GrantScope::Namespace).collect()
}

/// Returns whether a namespaced resource is watched in all namespaces.
fn watches_all_namespaces(resource: &WatchedResource) -> bool {
    let is_namespaced = |version: &String| !CLUSTER_SCOPED.contains(&(api_group(version), resource.resources.as_str()));
    resource.namespaces.is_empty() && resource.versions.iter().any(is_namespaced)
}

/// Returns the object name if the field selector selects exactly one.
fn only_name(selector: &FieldSelector) -> Option<String> {
    selector.server_requirements().find_map(|(path, requirement)| {
        let name = requirement.strip_prefix("metadata.name=")?;
        (path == "metadata.name" && !name.is_empty()).then(|| name.to_owned())
    })
}

#[cfg(test)]
mod tests;
