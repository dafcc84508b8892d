//! Compares a service account's requests, read from the audit log, with the permissions that its roles grant.
//!
//! ```text
//! audit.log ─▶ AuditedRequest (a request, and whether it was allowed)
//! bindings ─▶ roles ─▶ Permission (a verb on a resource or on one object) ── covers ──▶ AuditedRequest
//! ```

use std::{collections::BTreeSet, fmt, fs};

use anyhow::{Context as _, Result};
use serde::Deserialize;
use serde_json::Value;

use crate::cluster::{CLUSTER_ROLE, CLUSTER_ROLE_BINDING, Cluster, Kind, NAMESPACE, Objects, ROLE, ROLE_BINDING};

/// A request from the audit log. Repeated requests compare equal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AuditedRequest {
    pub permission: Permission,
    /// Whether the authorizer allowed the request. A missing decision counts as denied.
    pub allowed: bool,
}

/// One verb on one resource, as granted by a role or needed by a request.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Permission {
    pub verb: String,
    pub group: String,
    /// The plural name, followed by `/subresource` if there is one. For a non-resource request, its path.
    pub resource: String,
    /// Empty if a rule applies to all namespaces, or if a request is not namespaced.
    pub namespace: String,
    /// Empty if a rule applies to all objects, or if a request names no object.
    pub name: String,
}

/// The relevant fields of an audit log entry.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AuditEntry {
    verb: String,
    #[serde(rename = "requestURI")]
    request_uri: String,
    user: User,
    object_ref: Option<ObjectRef>,
    #[serde(default)]
    annotations: std::collections::BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct User {
    username: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ObjectRef {
    api_group: String,
    resource: String,
    subresource: String,
    namespace: String,
    name: String,
}

const DECISION: &str = "authorization.k8s.io/decision";

// === impl Cluster ===

impl Cluster {
    /// Returns all requests that this service account has made so far.
    pub fn requests_by(&self, namespace: &str, account: &str) -> Result<BTreeSet<AuditedRequest>> {
        let path = self.directory().join("logs/audit.log");
        let log = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
        let username = format!("system:serviceaccount:{namespace}:{account}");
        let mut request = BTreeSet::new();
        // The last line may be incomplete.
        for line in log.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
            let line: AuditEntry =
                serde_json::from_str(line).with_context(|| format!("parse audit log line `{line}`"))?;
            if line.user.username == username {
                request.insert(line.request());
            }
        }
        Ok(request)
    }
}

// === impl Permission ===

impl Permission {
    /// Returns whether this permission allows the request.
    pub fn covers(&self, request: &Self) -> bool {
        let any_or_same = |allowed: &str, request: &str| allowed.is_empty() || allowed == request;
        (&self.verb, &self.group, &self.resource) == (&request.verb, &request.group, &request.resource)
            && any_or_same(&self.namespace, &request.namespace)
            && any_or_same(&self.name, &request.name)
    }

    /// Returns every permission that roles grant to this service account.
    pub async fn granted_to(objects: &Objects, namespace: &str, account: &str) -> Result<BTreeSet<Self>> {
        let mut permissions = BTreeSet::new();
        for (bindings, kind) in [(CLUSTER_ROLE_BINDING, CLUSTER_ROLE), (ROLE_BINDING, ROLE)] {
            for binding in list_all_namespaces(objects, bindings).await? {
                let is_subject = |subject: &Value| {
                    subject["kind"] == "ServiceAccount"
                        && subject["namespace"] == namespace
                        && subject["name"] == account
                };
                if !items(&binding["subjects"]).any(is_subject) {
                    continue;
                }
                let binding_namespace = binding["metadata"]["namespace"].as_str().unwrap_or_default();
                // A RoleBinding may refer to a ClusterRole, but haptic's bindings never do.
                anyhow::ensure!(binding["roleRef"]["kind"] == kind.kind, "{binding}");
                let name = binding["roleRef"]["name"]
                    .as_str()
                    .context("the binding has no role name")?;
                let role = objects.get(kind, binding_namespace, name).await?;
                items(&role["rules"]).for_each(|rule| permissions.extend(Self::from_rule(rule, binding_namespace)));
            }
        }
        Ok(permissions)
    }

    fn from_rule(rule: &Value, namespace: &str) -> Vec<Self> {
        let strings = |field: &str| -> Vec<String> {
            items(&rule[field])
                .filter_map(Value::as_str)
                .map(str::to_owned)
                .collect()
        };
        let mut names = strings("resourceNames");
        if names.is_empty() {
            names.push(String::new());
        }
        let mut permissions = Vec::new();
        for group in strings("apiGroups") {
            for resource in strings("resources") {
                for name in &names {
                    permissions.extend(strings("verbs").into_iter().map(|verb| Self {
                        verb,
                        group: group.clone(),
                        resource: resource.clone(),
                        namespace: namespace.to_owned(),
                        name: name.clone(),
                    }));
                }
            }
        }
        permissions
    }
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            verb,
            group,
            resource,
            namespace,
            name,
        } = self;
        write!(f, "{verb} {resource}")?;
        if !group.is_empty() {
            write!(f, ".{group}")?;
        }
        write!(f, " {namespace}/{name}")
    }
}

// === impl AuditEntry ===

impl AuditEntry {
    fn request(self) -> AuditedRequest {
        let allowed = self
            .annotations
            .get(DECISION)
            .is_some_and(|decision| decision == "allow");
        let target = self.object_ref.unwrap_or_default();
        let resource = match (target.resource.as_str(), target.subresource.as_str()) {
            ("", _) => self.request_uri.split('?').next().unwrap_or_default().to_owned(),
            (_, "") => target.resource,
            (resource, subresource) => format!("{resource}/{subresource}"),
        };
        let permission = Permission {
            verb: self.verb,
            group: target.api_group,
            resource,
            namespace: target.namespace,
            name: target.name,
        };
        AuditedRequest { permission, allowed }
    }
}

/// Lists a kind in each namespace separately, because [`Objects::list`] keys its results by name alone.
async fn list_all_namespaces(objects: &Objects, kind: Kind) -> Result<Vec<Value>> {
    if !kind.namespaced {
        return objects.list(kind, "", "").await;
    }
    let mut all = Vec::new();
    for namespace in objects.list(NAMESPACE, "", "").await? {
        let namespace = namespace["metadata"]["name"].as_str().unwrap_or_default();
        all.extend(objects.list(kind, namespace, "").await?);
    }
    Ok(all)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn rule_covers_only_the_requests_it_names() {
        let rule =
            json!({ "apiGroups": [""], "resources": ["secrets"], "resourceNames": ["a"], "verbs": ["get", "watch"] });
        let permissions = Permission::from_rule(&rule, "edge");
        let request = |verb: &str, namespace: &str, name: &str| {
            let line = json!({
                "verb": verb, "requestURI": "/", "user": { "username": "somebody" },
                "objectRef": { "resource": "secrets", "namespace": namespace, "name": name },
                "annotations": { (DECISION): "allow" },
            });
            serde_json::from_value::<AuditEntry>(line).unwrap().request().permission
        };
        let covered = |request: &Permission| permissions.iter().any(|permission| permission.covers(request));
        assert!(covered(&request("get", "edge", "a")) && covered(&request("watch", "edge", "a")));
        for other in [
            request("list", "edge", "a"),
            request("get", "other", "a"),
            request("get", "edge", "b"),
            request("get", "edge", ""),
        ] {
            assert!(!covered(&other), "{other}");
        }
    }

    #[test]
    fn non_resource_request_uses_its_path_and_missing_decision_means_denied() {
        let line = json!({ "verb": "get", "requestURI": "/apis?timeout=1s", "user": { "username": "somebody" } });
        let request = serde_json::from_value::<AuditEntry>(line).unwrap().request();
        assert_eq!(
            (request.permission.resource.as_str(), request.allowed),
            ("/apis", false)
        );
    }
}
