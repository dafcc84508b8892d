//! Converts grants to Kubernetes RBAC objects.

use k8s_openapi::{
    Resource as _,
    api::{
        core::v1::ServiceAccount,
        rbac::v1::{ClusterRole, ClusterRoleBinding, PolicyRule, Role, RoleBinding, RoleRef, Subject},
    },
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use serde::Serialize;

use crate::cluster::rbac::{
    AccessNames,
    grants::{GrantScope, Grants, Rule},
};

/// One of the objects that give a controller its permissions.
#[derive(Clone, Debug, Serialize)]
#[serde(untagged)]
pub enum RbacObject {
    ServiceAccount(ServiceAccount),
    Role(Role),
    RoleBinding(RoleBinding),
    ClusterRole(ClusterRole),
    ClusterRoleBinding(ClusterRoleBinding),
}

pub(super) fn manifests(namespace: &str, names: &AccessNames, grants: &Grants) -> Vec<RbacObject> {
    let account = ServiceAccount {
        metadata: metadata(&names.service_account, Some(namespace)),
        ..Default::default()
    };
    let subject = Subject {
        api_group: None,
        kind: ServiceAccount::KIND.to_owned(),
        name: names.service_account.clone(),
        namespace: Some(namespace.to_owned()),
    };
    let qualified_name = format!("{}-{namespace}", names.name);
    let mut manifests = vec![RbacObject::ServiceAccount(account)];
    for scope in grants.scopes() {
        let rules = Some(grants.rules(scope).into_iter().map(policy_rule).collect());
        let subjects = Some(vec![subject.clone()]);
        manifests.extend(match scope {
            GrantScope::Cluster => {
                let metadata = metadata(&qualified_name, None);
                let role_ref = role_ref(ClusterRole::KIND, &qualified_name);
                [
                    RbacObject::ClusterRole(ClusterRole {
                        metadata: metadata.clone(),
                        rules,
                        aggregation_rule: None,
                    }),
                    RbacObject::ClusterRoleBinding(ClusterRoleBinding {
                        metadata,
                        role_ref,
                        subjects,
                    }),
                ]
            }
            GrantScope::Namespace(scope) => {
                let name = if scope == namespace {
                    &names.name
                } else {
                    &qualified_name
                };
                let metadata = metadata(name, Some(scope));
                let role_ref = role_ref(Role::KIND, name);
                [
                    RbacObject::Role(Role {
                        metadata: metadata.clone(),
                        rules,
                    }),
                    RbacObject::RoleBinding(RoleBinding {
                        metadata,
                        role_ref,
                        subjects,
                    }),
                ]
            }
        });
    }
    manifests
}

fn metadata(name: &str, namespace: Option<&str>) -> ObjectMeta {
    ObjectMeta {
        name: Some(name.to_owned()),
        namespace: namespace.map(str::to_owned),
        ..ObjectMeta::default()
    }
}

fn role_ref(kind: &str, name: &str) -> RoleRef {
    RoleRef {
        api_group: Role::GROUP.to_owned(),
        kind: kind.to_owned(),
        name: name.to_owned(),
    }
}

fn policy_rule(rule: Rule) -> PolicyRule {
    PolicyRule {
        api_groups: Some(vec![rule.group]),
        resources: Some(rule.resources),
        resource_names: (!rule.names.is_empty()).then_some(rule.names),
        verbs: rule.verbs.into_iter().map(str::to_owned).collect(),
        non_resource_urls: None,
    }
}
