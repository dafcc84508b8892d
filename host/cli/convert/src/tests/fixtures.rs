//! Builds the input of a conversion, and reads its result.

use std::collections::{BTreeMap, BTreeSet};

use haptic_util::json::{items, text};
use route_model::{Match, PathType, Target};
use route_options::{OptionName, Syntax};
use serde_json::{Value, json};

use crate::{
    ClusterSimulator, Conversion, ConvertedObjects, DeletionOrder, ExistingObject, Fidelity, FindingCause,
    InputIngress, MigrationState, ObjectFinding, ObjectName, Remarks, RequestEffects, SimulationResult,
    TargetInstallation,
};

/// An Ingress with one path, whose backend is the Service of the same name.
pub(super) struct TestIngress {
    pub(super) input: InputIngress,
    pub(super) outline: Value,
}

/// A cluster whose responses a test defines.
pub(super) struct FakeCluster {
    /// Returns the effects of a request for a path.
    pub(super) respond: fn(&MigrationState<'_>, &str) -> RequestEffects,
    /// The cause of a finding about the HTTPRoute `shop/web`, once the output is applied.
    pub(super) finding: Option<FindingCause>,
}

pub(super) const HOST: &str = "shop.example";
pub(super) const OFFICE_NETWORK: &str = "10.0.0.0/8";

/// Returns an installation with the table of the `haptic.rs/` annotations, and without any object.
pub(super) fn installation() -> TargetInstallation {
    TargetInstallation {
        gateway: ObjectName::new("haptic", "haptic"),
        gateway_class: "haptic".to_owned(),
        settings: json!({ "annotation_vocabularies": { "haptic": { "keys": native_keys() } } }),
        service_ports: BTreeMap::new(),
        existing: Vec::new(),
        fidelity: Fidelity::Exact,
        deletion: DeletionOrder::AnyOrder,
    }
}

/// Returns an installation that has one object in the namespace `shop`.
pub(super) fn installation_with(kind: &str, name: &str, manifest: Value) -> TargetInstallation {
    let object = ExistingObject {
        kind: kind.to_owned(),
        name: ObjectName::new("shop", name),
        manifest,
    };
    TargetInstallation {
        existing: vec![object],
        ..installation()
    }
}

/// Converts Ingresses in a cluster that forwards every request in every state.
pub(super) fn convert_all(ingresses: Vec<TestIngress>, installation: &TargetInstallation) -> Conversion {
    FakeCluster::new(|_, _| forwarded("")).convert(ingresses, installation)
}

pub(super) fn convert_one(ingress: TestIngress, installation: &TargetInstallation) -> ConvertedObjects {
    convert_all(vec![ingress], installation).converted.pop().unwrap()
}

/// Returns the result for the Ingress `NAMESPACE/NAME`.
pub(super) fn find_result<'a>(conversion: &'a Conversion, name: &str) -> &'a ConvertedObjects {
    let source = format!("Ingress {name}");
    conversion
        .converted
        .iter()
        .find(|result| result.source == source)
        .unwrap()
}

/// Returns whether an Ingress is left as it is, with a reason.
pub(super) fn is_kept(result: &ConvertedObjects) -> bool {
    result.kept && result.objects.is_empty() && !result.remarks.unconverted.is_empty()
}

pub(super) fn kinds(result: &ConvertedObjects) -> Vec<&str> {
    result.objects.iter().map(|object| text(&object["kind"])).collect()
}

/// Returns the first object of a kind.
pub(super) fn find_object<'a>(result: &'a ConvertedObjects, kind: &str) -> &'a Value {
    let object = result.objects.iter().find(|object| object["kind"] == kind);
    object.unwrap_or_else(|| panic!("no {kind} among {:?}: {:?}", kinds(result), result.remarks.unconverted))
}

/// Returns the rules of the first HTTPRoute.
pub(super) fn rules(result: &ConvertedObjects) -> &[Value] {
    items(&find_object(result, "HTTPRoute")["spec"]["rules"])
}

/// Returns the effects of a request that a route passes to its backend.
pub(super) fn forwarded(route: &str) -> RequestEffects {
    let details = BTreeMap::from([("decision".to_owned(), "backend".to_owned())]);
    RequestEffects {
        route: route.to_owned(),
        status: None,
        is_reply: false,
        details,
    }
}

/// Returns the effects of a request to which a route responds itself.
pub(super) fn rejected(route: &str, status: u16) -> RequestEffects {
    let details = BTreeMap::from([("decision".to_owned(), status.to_string())]);
    RequestEffects {
        route: route.to_owned(),
        status: Some(status),
        is_reply: true,
        details,
    }
}

fn native_keys() -> Value {
    let mut keys = json!({});
    for option in OptionName::ALL {
        let Some(key) = option.native_key() else { continue };
        let mut row = json!({ "option": option.as_str(), "min": key.min, "max": key.max, "access": key.access });
        match key.syntax {
            Syntax::Form(form) => row["form"] = json!(form.as_str()),
            Syntax::Pattern { pattern, .. } => row["pattern"] = json!(pattern),
            syntax => row["values"] = Value::Object(syntax.values().into_iter().collect()),
        }
        keys[option.key_name()] = row;
    }
    keys
}

// === impl TestIngress ===

impl TestIngress {
    /// Creates the Ingress `NAMESPACE/NAME` with the prefix `/`.
    pub(super) fn new(qualified_name: &str, host: &str) -> Self {
        let (namespace, name) = qualified_name.split_once('/').unwrap();
        let input = InputIngress {
            name: ObjectName::new(namespace, name),
            is_namespace_implied: false,
            metadata: json!({}),
            annotations: BTreeMap::new(),
            hosts: BTreeSet::from([host.to_owned()]),
            is_selected: true,
            outline: None,
            is_unprotected: false,
            remarks: Remarks::default(),
        };
        let path = json!({
            "field": "spec.rules[0].http.paths[0]",
            "backend": { "service": { "name": name, "port": { "number": 80 } } },
            "route": { "hosts": [host], "match": Match::default() },
            "target": { "index": 0, "is_guarded": false },
        });
        let annotated = json!({ "targets": [Target::new(name)], "routes": [], "extra_hosts": {} });
        let outline = json!({
            "plan": { "paths": [path], "annotated": annotated },
            "plain": {}, "defaults": {}, "route_defaults": {}, "roles": {}, "certificates": [],
            "is_closed": false, "is_canary": false, "is_passthrough": false,
        });
        Self { input, outline }
    }

    pub(super) fn with_path(mut self, kind: PathType, path: &str) -> Self {
        let matching = Match {
            kind,
            path: path.to_owned(),
            ..Match::default()
        };
        self.path_mut()["route"]["match"] = json!(matching);
        self
    }

    /// Sets an option. One with a role in access control also marks the path as protected.
    pub(super) fn with_option(mut self, option: OptionName, value: Value) -> Self {
        self.outline["plain"][option.as_str()] = value;
        if let Some(role) = option.access().role() {
            self.outline["roles"][option.as_str()] = json!(role);
            self.path_mut()["target"]["is_guarded"] = json!(true);
        }
        self
    }

    pub(super) fn with_allow_list(self, network: &str) -> Self {
        self.with_option(OptionName::AllowList, json!([network]))
    }

    pub(super) fn with_annotation(mut self, key: &str, value: &str) -> Self {
        self.input.annotations.insert(key.to_owned(), value.to_owned());
        self
    }

    /// Lists a host in `spec.tls`, with the Secret `tls`.
    pub(super) fn with_certificate(mut self, host: &str) -> Self {
        let namespace = self.input.name.namespace.as_str();
        self.outline["certificates"] = json!([{ "secret": [namespace, "tls"], "hosts": [host] }]);
        self
    }

    pub(super) fn path_mut(&mut self) -> &mut Value {
        &mut self.outline["plan"]["paths"][0]
    }

    /// Returns the route model's policy for the path.
    pub(super) fn policy_mut(&mut self) -> &mut Value {
        &mut self.outline["plan"]["annotated"]["targets"][0]["policy"]
    }

    /// Returns the converter's input. A null outline means that the render skipped the Ingress.
    fn into_input(self) -> InputIngress {
        let outline = (!self.outline.is_null()).then_some(self.outline);
        InputIngress { outline, ..self.input }
    }
}

// === impl FakeCluster ===

impl FakeCluster {
    pub(super) fn new(respond: fn(&MigrationState<'_>, &str) -> RequestEffects) -> Self {
        Self { respond, finding: None }
    }

    pub(super) fn convert(&mut self, ingresses: Vec<TestIngress>, installation: &TargetInstallation) -> Conversion {
        let inputs = ingresses.into_iter().map(TestIngress::into_input).collect();
        crate::convert(inputs, installation, self).unwrap()
    }
}

impl ClusterSimulator for FakeCluster {
    fn observe(&mut self, state: &MigrationState<'_>, batches: Vec<Vec<Value>>) -> anyhow::Result<SimulationResult> {
        let paths = batches.iter().flatten().map(|input| text(&input["request"]["path"]));
        let effects = paths.map(|path| (self.respond)(state, path)).collect();
        let finding = self
            .finding
            .filter(|_| !state.applied.is_empty())
            .map(|cause| ObjectFinding {
                kind: "HTTPRoute".to_owned(),
                name: ObjectName::new("shop", "web"),
                cause,
                message: String::new(),
            });
        Ok(SimulationResult {
            effects,
            findings: Vec::from_iter(finding),
        })
    }
}
