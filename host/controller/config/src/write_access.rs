//! Validates `ownedResources` and the `status` of watched resources.

use std::collections::BTreeMap;

use haptic_api::{self as api, OwnedResource, OwnedScope, StatusOwnership};
use haptic_model::{Finding, FindingCode};
use haptic_render::{Installation, OwnedKind, SharedList, StatusKind, WriteAccess};
use haptic_store::{RawObject, WatchedResource, api_group};

/// Returns what the templates of `config` may write. The installation is standalone until the caller changes that.
pub(crate) fn write_access(
    config: &RawObject,
    watched: &BTreeMap<String, api::WatchedResource>,
    ignore_fields: &[String],
    owned: &BTreeMap<String, OwnedResource>,
    ingress_status: Option<&api::IngressStatus>,
) -> Result<WriteAccess, Vec<Finding>> {
    let mut findings = Vec::new();
    let mut report = |message: String, hint: &str| {
        let finding = Finding::error(FindingCode::ConfigInvalid, message).about(Some(config.reference()));
        findings.push(finding.at(config.source.file.clone(), config.source.line, 0).hint(hint));
    };
    let ingress_status = serde_json::json!(ingress_status);
    let installation = Installation {
        namespace: config.namespace.clone(),
        standalone: true,
        ingress_status,
    };
    let mut access = WriteAccess {
        installation,
        ..WriteAccess::default()
    };
    for (name, spec) in watched {
        // The load gate reports the errors of a watched resource.
        let (Some(status), Ok(resource)) = (&spec.status, WatchedResource::new(name, spec, ignore_fields)) else {
            continue;
        };
        if let Some(other) = access
            .statuses
            .iter()
            .find(|other| is_same_kind(&other.resource, &resource))
        {
            let message = format!(
                "watchedResources.{name} and {} both set `status` for one kind",
                other.resource.name
            );
            report(message, "set it on one of them; it applies to the objects of both");
        }
        let is_needed = |path: &String| matches!(path.as_str(), "metadata.uid" | "metadata.generation");
        for path in resource
            .ignore_fields
            .iter()
            .filter_map(haptic_store::JsonPath::dotted)
            .filter(is_needed)
        {
            report(
                format!("watchedResources.{name} ignores `{path}`, which `status` needs"),
                "stop ignoring the field",
            );
        }
        for entries in status
            .own_entries
            .iter()
            .filter(|entries| entries.value.is_some() == entries.setting.is_some())
        {
            let message = format!(
                "watchedResources.{name}.status.ownEntries: `{}` needs one value",
                entries.list
            );
            report(message, "set either `value` or `setting`");
        }
        access.statuses.push(status_kind(resource, status));
    }
    for (name, spec) in owned {
        let spec = api::WatchedResource {
            api_version: Some(spec.api_version.clone()),
            resources: spec.resources.clone(),
            kind: spec.kind.clone(),
            namespaces: match spec.scope {
                OwnedScope::Namespace => vec![config.namespace.to_string()],
                OwnedScope::Cluster => Vec::new(),
            },
            optional: spec.optional,
            ..api::WatchedResource::default()
        };
        let resource = WatchedResource::new(name, &spec, &[])?;
        if let Some(other) = access
            .owned
            .iter()
            .find(|other| is_same_kind(&other.resource, &resource))
        {
            let message = format!("ownedResources.{name} and {} name the same kind", other.resource.name);
            report(
                message,
                "use one name for both, so that the later entry replaces the earlier one",
            );
        }
        access.owned.push(OwnedKind { resource });
    }
    if findings.is_empty() { Ok(access) } else { Err(findings) }
}

fn status_kind(resource: WatchedResource, status: &StatusOwnership) -> StatusKind {
    let shared_lists = status.own_entries.iter().map(|entries| SharedList {
        list: entries.list.clone(),
        field: entries.field.clone(),
        value: entries.value.clone().unwrap_or_default(),
        setting: entries.setting.clone(),
    });
    StatusKind {
        resource,
        shared_lists: shared_lists.collect(),
        own_conditions: status.own_conditions.clone(),
    }
}

fn is_same_kind(a: &WatchedResource, b: &WatchedResource) -> bool {
    a.versions
        .iter()
        .any(|version| b.matches_resource(api_group(version), &a.resources))
}
