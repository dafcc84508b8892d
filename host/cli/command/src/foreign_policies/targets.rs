//! Finds the served objects that a policy selects.

use std::collections::{BTreeMap, BTreeSet};

use haptic_model::ObjectRef;
use haptic_store::RawObject;
use haptic_util::{
    json::{items, text},
    labels,
};
use serde_json::Value;

use crate::gateway_api;

/// The objects that haptic serves, and the Services behind them.
#[derive(Default)]
pub struct ServedObjects(BTreeMap<ObjectRef, TargetCandidate>);

struct TargetCandidate {
    group: String,
    labels: Value,
}

/// A served object, or one of its listeners, rules or ports.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct PolicyTarget {
    pub object: ObjectRef,
    pub(crate) section: String,
}

/// The label of a Gateway's pods, by which Istio's policies can select it.
const GATEWAY_LABEL: &str = "gateway.networking.k8s.io/gateway-name";

// === impl ServedObjects ===

impl ServedObjects {
    /// `all` supplies the labels of the Services.
    pub fn new<'a>(
        served: impl IntoIterator<Item = &'a RawObject>,
        all: impl IntoIterator<Item = &'a RawObject>,
    ) -> Self {
        let mut targets = BTreeMap::new();
        for object in served {
            let mut value = object.value();
            for service in services(&object.namespace, &value["spec"]) {
                targets.insert(
                    service,
                    TargetCandidate {
                        group: String::new(),
                        labels: Value::Null,
                    },
                );
            }
            let labels = value["metadata"]["labels"].take();
            targets.insert(
                object.reference(),
                TargetCandidate {
                    group: object.group().to_owned(),
                    labels,
                },
            );
        }
        for service in all
            .into_iter()
            .filter(|object| &*object.kind == "Service" && object.group().is_empty())
        {
            if let Some(target) = targets.get_mut(&service.reference()) {
                target.labels = service.value()["metadata"]["labels"].take();
            }
        }
        Self(targets)
    }

    /// Returns the targets of a policy in `namespace`.
    pub(crate) fn selected_by(&self, namespace: &str, spec: &Value) -> BTreeSet<PolicyTarget> {
        let mut selected = BTreeSet::new();
        let mut add = |object: &ObjectRef, reference: &Value| {
            selected.insert(PolicyTarget {
                object: object.clone(),
                section: text(&reference["sectionName"]).to_owned(),
            });
        };
        for reference in items(&spec["targetRefs"]).iter().chain([&spec["targetRef"]]) {
            let kind = text(&reference["kind"]);
            let namespace = if kind == "GatewayClass" {
                ""
            } else {
                gateway_api::referenced_namespace(reference, namespace)
            };
            let object = ObjectRef::new(kind, namespace, text(&reference["name"]));
            if self
                .0
                .get(&object)
                .is_some_and(|candidate| candidate.matches_group(reference))
            {
                add(&object, reference);
            }
        }
        for selector in items(&spec["targetSelectors"]) {
            let is_local = matches!(text(&selector["namespaces"]["from"]), "" | "Same");
            for (object, candidate) in &self.0 {
                let is_in_scope =
                    *object.kind == *text(&selector["kind"]) && (!is_local || *object.namespace == *namespace);
                if is_in_scope && candidate.matches_group(selector) && labels::selects(selector, &candidate.labels) {
                    add(object, selector);
                }
            }
        }
        let gateway = ObjectRef::new(
            "Gateway",
            namespace,
            text(&spec["selector"]["matchLabels"][GATEWAY_LABEL]),
        );
        if self.0.contains_key(&gateway) {
            add(&gateway, &Value::Null);
        }
        selected
    }
}

/// Returns the Services in the backends of a route or an Ingress.
pub(crate) fn services(namespace: &str, spec: &Value) -> Vec<ObjectRef> {
    let rules = items(&spec["rules"]);
    let references = rules.iter().flat_map(|rule| items(&rule["backendRefs"]));
    let references = references.filter(|reference| matches!(text(&reference["kind"]), "" | "Service"));
    let paths = rules.iter().flat_map(|rule| items(&rule["http"]["paths"]));
    let backends = paths.map(|path| &path["backend"]).chain([&spec["defaultBackend"]]);
    let service = |reference: &Value| {
        Some(ObjectRef::new(
            "Service",
            gateway_api::referenced_namespace(reference, namespace),
            reference["name"].as_str()?,
        ))
    };
    references
        .chain(backends.map(|backend| &backend["service"]))
        .filter_map(service)
        .collect()
}

// === impl TargetCandidate ===

impl TargetCandidate {
    /// An empty group matches too, because each implementation has its own default.
    fn matches_group(&self, reference: &Value) -> bool {
        let group = text(&reference["group"]);
        group.is_empty() || group == self.group || (group == "core" && self.group.is_empty())
    }
}

// === impl PolicyTarget ===

impl std::fmt::Display for PolicyTarget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { object, section } = self;
        match &*object.kind {
            _ if section.is_empty() => write!(f, "{object}"),
            "Gateway" | "ListenerSet" => write!(f, "listener {section} of {object}"),
            "Service" => write!(f, "port {section} of {object}"),
            _ => write!(f, "rule {section} of {object}"),
        }
    }
}
