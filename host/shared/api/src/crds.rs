//! The CustomResourceDefinitions of the core's kinds, from which `crds/` is generated.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt as _;
use serde_json::Value;

use crate::{
    HAProxyCRTListFile, HAProxyCfg, HAProxyGeneralFile, HAProxyMapFile, HAProxyPlugin, HAProxyTemplateConfig,
    HAProxyTemplateLibrary,
};

/// Returns the CRDs of this crate's kinds, with the user-written kinds first.
pub fn crds() -> Vec<CustomResourceDefinition> {
    [
        HAProxyTemplateConfig::crd(),
        HAProxyTemplateLibrary::crd(),
        HAProxyPlugin::crd(),
        HAProxyCfg::crd(),
        HAProxyMapFile::crd(),
        HAProxyGeneralFile::crd(),
        HAProxyCRTListFile::crd(),
    ]
    .into_iter()
    .map(|crd| {
        let mut value = serde_json::to_value(crd).expect("a CRD is always serializable");
        use_signed_formats(&mut value);
        if value["spec"]["names"]["kind"] == "HAProxyTemplateConfig" {
            // Tools that follow kstatus take an object without this field for complete.
            let schema = &mut value["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
            schema["properties"]["status"]["default"] = serde_json::json!({ "observedGeneration": -1 });
        }
        serde_json::from_value(value).expect("the schema is still valid")
    })
    .collect()
}

/// Returns the file name and YAML manifest of each CRD. The output is deterministic.
pub fn manifests() -> Vec<(String, String)> {
    let definitions = crds()
        .into_iter()
        .map(|crd| serde_json::to_value(crd).expect("a CRD is always serializable"));
    definitions
        .map(|definition| manifest(definition, "host/shared/api"))
        .collect()
}

/// Returns the file name and YAML manifest of a CRD. `origin` names what it is generated from.
pub fn manifest(definition: Value, origin: &str) -> (String, String) {
    let text = |pointer| definition.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    let file = format!("{}_{}.yaml", text("/spec/group"), text("/spec/names/plural"));
    let yaml = crate::yaml::write(&sorted(definition)).expect("a CRD is always serializable");
    (
        file,
        format!("# Generated from {origin}. Do not edit: run `make generate`.\n---\n{yaml}"),
    )
}

/// Replaces the unsigned integer formats, which the API server does not know and warns about. `minimum` excludes
/// negative values.
fn use_signed_formats(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            match fields.get_mut("format") {
                Some(format) if format == "uint8" || format == "uint16" => *format = "int32".into(),
                Some(format) if format == "uint32" || format == "uint64" || format == "uint" => {
                    *format = "int64".into();
                }
                _ => {}
            }
            fields.values_mut().for_each(use_signed_formats);
        }
        Value::Array(items) => items.iter_mut().for_each(use_signed_formats),
        _ => {}
    }
}

/// Sorts the fields of every object, so that the output does not depend on the order in which the schema was built.
fn sorted(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let mut fields: Vec<_> = fields.into_iter().map(|(name, value)| (name, sorted(value))).collect();
            fields.sort_by(|a, b| a.0.cmp(&b.0));
            Value::Object(fields.into_iter().collect())
        }
        Value::Array(items) => Value::Array(items.into_iter().map(sorted).collect()),
        scalar => scalar,
    }
}
