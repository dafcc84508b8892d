//! Converts the SecurityPolicies and BackendTrafficPolicies of Envoy Gateway.
//!
//! Each step takes the fields that have the same meaning in a RoutePolicy out of the `spec`. What remains is reported,
//! so a field of a later version is never ignored.

mod security;
mod traffic;

use std::collections::BTreeSet;

use haptic_util::{
    json::{items, text},
    labels,
};
use serde_json::{Value, json};

use crate::{
    ConvertedObjects, ObjectName, Remarks, TargetInstallation,
    objects::{GATEWAY_GROUP, NameAllocator, OriginalObjects, POLICY_KIND, PolicyFields, manifest},
};

const API_GROUP: &str = "gateway.envoyproxy.io/";
const SECURITY_KIND: &str = "SecurityPolicy";
const TRAFFIC_KIND: &str = "BackendTrafficPolicy";
const TARGET_FIELDS: [&str; 3] = ["targetRef", "targetRefs", "targetSelectors"];
const MAX_TARGETS: usize = 16;

/// The conversion of one policy.
struct PolicyConverter<'a> {
    namespace: &'a str,
    /// The fields that are not converted yet.
    rest: Value,
    fields: PolicyFields,
    remarks: Remarks,
}

/// The result of a [`PolicyConverter`].
struct ConvertedPolicy {
    targets: Vec<Value>,
    fields: PolicyFields,
    remarks: Remarks,
}

/// Converts the policies among `objects`, and reports those of other kinds. The remaining objects are the Gateways and
/// routes that selectors can match. `advise` returns the next step for a kind and a part of its `spec`.
pub fn convert(
    objects: &[Value],
    installation: &TargetInstallation,
    advise: impl Fn(&str, &Value) -> String,
) -> Vec<ConvertedObjects> {
    let is_foreign = |object: &&Value| {
        ![GATEWAY_GROUP, "haptic.rs"]
            .iter()
            .any(|group| text(&object["apiVersion"]).starts_with(group))
    };
    let has_targets = |object: &&Value| TARGET_FIELDS.iter().any(|field| !object["spec"][field].is_null());
    let policies: Vec<_> = objects.iter().filter(is_foreign).filter(has_targets).collect();
    let convert = |policy: &&Value| {
        let kind = text(&policy["kind"]);
        let is_known =
            text(&policy["apiVersion"]).starts_with(API_GROUP) && [SECURITY_KIND, TRAFFIC_KIND].contains(&kind);
        let source = format!("{kind} {}", ObjectName::from_object(policy));
        if !is_known {
            let unconverted = [format!("the whole policy; {}", advise(kind, &policy["spec"]))].into();
            let remarks = Remarks {
                unconverted,
                ..Remarks::default()
            };
            return ConvertedObjects {
                source,
                kept: true,
                remarks,
                objects: Vec::new(),
            };
        }
        let ConvertedPolicy {
            targets,
            fields,
            remarks,
        } = read_policy(policy, &policies, objects, &advise);
        ConvertedObjects {
            source,
            kept: false,
            remarks,
            objects: route_policies(policy, &targets, &fields, installation),
        }
    };
    policies.iter().map(convert).collect()
}

/// Reads one of the `policies`, and reports the fields that it cannot convert.
fn read_policy(
    policy: &Value,
    policies: &[&Value],
    objects: &[Value],
    advise: impl Fn(&str, &Value) -> String,
) -> ConvertedPolicy {
    let name = ObjectName::from_object(policy);
    let kind = text(&policy["kind"]);
    let mut converter = PolicyConverter {
        namespace: &name.namespace,
        rest: policy["spec"].clone(),
        fields: PolicyFields::default(),
        remarks: Remarks::default(),
    };
    let targets = converter.targets(objects);
    if kind == SECURITY_KIND {
        converter.read_security();
    } else {
        converter.read_traffic();
    }
    let has_outer = policies
        .iter()
        .any(|other| other["kind"] == kind && targets_gateway(&other["spec"]));
    let targets_routes = targets.iter().any(|target| target["kind"] != "Gateway");
    if converter.take("mergeType").is_null() && has_outer && targets_routes {
        converter
            .note("the policy of the Gateway now applies to these routes too; in Envoy Gateway, this one replaced it");
    }

    let mut lost = BTreeSet::new();
    let rest = without_taken("spec", &policy["spec"], &converter.rest, &mut lost);
    // Without CORS headers, browsers allow less.
    if kind == SECURITY_KIND && lost.iter().any(|field| !field.starts_with("spec.cors")) {
        converter.close_routes();
    }
    if !lost.is_empty() {
        converter.note(&format!("for the rest, {}", advise(kind, &rest)));
    }
    converter.remarks.unconverted.extend(lost);
    ConvertedPolicy {
        targets,
        fields: converter.fields,
        remarks: converter.remarks,
    }
}

/// Returns the RoutePolicies that replace a policy, each with at most [`MAX_TARGETS`] targets.
fn route_policies(
    policy: &Value,
    targets: &[Value],
    fields: &PolicyFields,
    installation: &TargetInstallation,
) -> Vec<Value> {
    if fields.is_empty() {
        return Vec::new();
    }
    let name = ObjectName::from_object(policy);
    let kind = text(&policy["kind"]);
    let suffix = if kind == SECURITY_KIND { "-security" } else { "-traffic" };
    let mut names = NameAllocator::new(installation, kind, BTreeSet::from([name.clone()]));
    let write = |targets: &[Value]| {
        let spec: PolicyFields = [("targetRefs".to_owned(), json!(targets))]
            .into_iter()
            .chain(fields.clone())
            .collect();
        let own = names.allocate(POLICY_KIND, &name, suffix);
        manifest(POLICY_KIND, &own, Some(OriginalObjects::new(kind, [&name])), spec)
    };
    targets.chunks(MAX_TARGETS).map(write).collect()
}

fn targets_gateway(spec: &Value) -> bool {
    let mut targets = items(&spec["targetRefs"])
        .iter()
        .chain(items(&spec["targetSelectors"]))
        .chain([&spec["targetRef"]]);
    targets.any(|target| target["kind"] == "Gateway")
}

/// Returns the unconverted parts of a value, and adds their paths to `found`.
fn without_taken(path: &str, original: &Value, rest: &Value, found: &mut BTreeSet<String>) -> Value {
    let remaining: Value = match rest {
        Value::Null => return Value::Null,
        _ if rest == original => {
            found.insert(path.to_owned());
            return rest.clone();
        }
        Value::Object(fields) => {
            let inner = fields.iter().map(|(name, field)| {
                (
                    name,
                    without_taken(&format!("{path}.{name}"), &original[name], field, found),
                )
            });
            inner.filter(|(_, value)| !value.is_null()).collect()
        }
        _ => {
            let inner = items(rest)
                .iter()
                .enumerate()
                .map(|(at, item)| without_taken(&format!("{path}[{at}]"), &original[at], item, found));
            inner.filter(|value| !value.is_null()).collect()
        }
    };
    if remaining == json!({}) || remaining == json!([]) {
        Value::Null
    } else {
        remaining
    }
}

impl PolicyConverter<'_> {
    /// Returns the value at a path such as `jwt/providers/0/issuer`, or null.
    fn get(&self, path: &str) -> &Value {
        self.rest.pointer(&format!("/{path}")).unwrap_or(&Value::Null)
    }

    fn take(&mut self, path: &str) -> Value {
        self.rest.pointer_mut(&format!("/{path}")).map_or_default(Value::take)
    }

    /// Removes a field if it has the value with which Envoy Gateway behaves as haptic does.
    fn take_if(&mut self, path: &str, value: impl Into<Value>) -> bool {
        *self.get(path) == value.into() && !self.take(path).is_null()
    }

    fn set(&mut self, field: &str, value: impl Into<Value>) {
        self.fields.extend(
            Some(value.into())
                .filter(|value| !value.is_null())
                .map(|value| (field.to_owned(), value)),
        );
    }

    /// Moves values whose form is the same in both policies.
    fn copy(&mut self, parent: &str, fields: &[(&str, &str)]) {
        for (path, field) in fields {
            let value = self.take(&format!("{parent}/{path}"));
            self.set(field, value);
        }
    }

    fn note(&mut self, note: &str) {
        self.remarks.notes.insert(note.to_owned());
    }

    /// Denies every request with both a deny list and a fixed status. `satisfy: any` would bypass the list, and an ACME
    /// challenge would bypass the status.
    fn close_routes(&mut self) {
        let mut denied = self.fields.get("denyList").map_or_default(|list| items(list).to_vec());
        for network in [json!("0.0.0.0/0"), json!("::/0")] {
            if !denied.contains(&network) {
                denied.push(network);
            }
        }
        self.set("denyList", denied);
        self.set("fixedResponseStatus", 403);
        self.note("the routes are closed until you remove fixedResponseStatus, and 0.0.0.0/0 and ::/0 from denyList");
    }

    /// Returns the references to the targets. A RoutePolicy has no selectors, so it names the objects that match now.
    fn targets(&mut self, objects: &[Value]) -> Vec<Value> {
        let mut named = [items(&self.take("targetRefs")), &[self.take("targetRef")]].concat();
        named.retain(Value::is_object);
        let selectors = self.get("targetSelectors").clone();
        for (index, selector) in items(&selectors).iter().enumerate() {
            let selected = objects.iter().filter(|object| {
                object["kind"] == selector["kind"]
                    && object["metadata"]["namespace"] == self.namespace
                    && labels::selects(selector, &object["metadata"]["labels"])
            });
            let count = named.len();
            named.extend(selected.map(|object| json!({ "kind": object["kind"], "name": object["metadata"]["name"] })));
            self.note("a RoutePolicy has no selectors; add each new route to its targetRefs, or use platform_policies");
            let is_plain = selector.as_object().is_some_and(|fields| {
                fields
                    .keys()
                    .all(|key| ["group", "kind", "matchLabels", "matchExpressions"].contains(&key.as_str()))
            });
            if is_plain && named.len() > count {
                self.take(&format!("targetSelectors/{index}"));
            }
        }
        let reference = |target: &Value| {
            let fields = ["kind", "name", "sectionName"]
                .into_iter()
                .filter_map(|field| Some((field, target.get(field)?.clone())));
            [("group", json!(GATEWAY_GROUP))].into_iter().chain(fields).collect()
        };
        named.iter().map(reference).collect()
    }
}
