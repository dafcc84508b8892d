//! Checks that the cluster's CRDs have every field of this version.

use haptic_command::route_policy;
use haptic_kubernetes::{Api, ApiError, Objects};
use haptic_util::json::items;
use serde_json::{Value, json};

use super::object_name;
use crate::doctor::Report;

pub(super) async fn check(api: &Api, report: &mut Report) -> Result<(), ApiError> {
    let definitions = Objects::in_cluster(api, "apiextensions.k8s.io/v1", "customresourcedefinitions");
    let mut missing = Vec::new();
    let mut outdated = Vec::new();
    let next_step = "install or upgrade the chart haptic-crds, or run `haptic crds | kubectl apply --server-side -f -`";
    for own in haptic_api::crds()
        .iter()
        .map(|definition| json!(definition))
        .chain([route_policy::definition()])
    {
        let name = object_name(&own);
        match definitions.get(name).await? {
            None if own["spec"]["names"]["kind"] == route_policy::KIND => {
                report.warn(
                    "CRDs",
                    format!("{name} is not installed; only RoutePolicies need it"),
                    next_step,
                );
            }
            None => missing.push(name.to_owned()),
            Some(installed) => {
                outdated
                    .extend(missing_field(schema(&own), schema(&installed)).map(|path| format!("{name} lacks {path}")));
            }
        }
    }
    if !missing.is_empty() {
        report.fail("CRDs", format!("not installed: {}", missing.join(", ")), next_step);
    }
    if !outdated.is_empty() {
        report.fail(
            "CRDs",
            format!("older than this binary: {}", outdated.join(", ")),
            next_step,
        );
    }
    if missing.is_empty() && outdated.is_empty() {
        report.ok("CRDs", "the required ones are installed and up to date");
    }
    Ok(())
}

fn schema(definition: &Value) -> &Value {
    let version = items(&definition["spec"]["versions"])
        .iter()
        .find(|version| version["name"] == haptic_api::VERSION);
    version.map_or(&Value::Null, |version| &version["schema"]["openAPIV3Schema"])
}

/// Returns the path of the first field that `installed` lacks. The API server would drop such a field.
fn missing_field(own: &Value, installed: &Value) -> Option<String> {
    let mut fields = own["properties"].as_object().into_iter().flatten();
    let named = fields.find_map(|(name, schema)| match installed["properties"].get(name) {
        None => Some(format!(".{name}")),
        Some(known) => missing_field(schema, known).map(|rest| format!(".{name}{rest}")),
    });
    let nested = |key: &str| missing_field(own.get(key)?, &installed[key]);
    named
        .or_else(|| nested("items"))
        .or_else(|| nested("additionalProperties"))
}
