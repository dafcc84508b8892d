//! The filters that only the second edition of the libraries calls. Its templates run steps one by one that the current
//! edition runs in one call. They are released, so these inputs and results cannot change.

use haptic_plugin_sdk::FilterError;
use route_model::{RouteEntries, TableFormat};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use translation::{Metadata, Translation, decode};

pub(crate) use crate::ingress::backend::{
    nearby::groups as nearby_endpoints, protocol as backend_protocol, resilience::check as backend_resilience,
};
use crate::{
    annotations::basic::{self, BasicSettings},
    entries::{Encoder, Support, closed, parse},
    ingress::{
        Spec,
        facts::{HostFacts, NamespaceHosts},
        plan::{Plan, PlanContext, build},
        sharing,
    },
    options::OptionMap,
};

/// A route, and the fields of an [`Encoder`].
#[derive(Deserialize)]
struct Declaration(Box<RawValue>, bool, Support, #[serde(default)] TableFormat);

#[derive(Serialize)]
pub(crate) struct DeclaredEntries {
    /// The entries of the route. If it is invalid, these are the entries that close it, or `None` if its hosts or match
    /// are invalid too.
    route: Option<RouteEntries>,
    problem: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PlanInput {
    metadata: Metadata,
    spec: Option<Spec>,
    /// The facts about the host of each rule.
    facts: Option<Vec<HostFacts>>,
    /// Whether other namespaces may have the same hosts.
    shares_hosts: bool,
    /// What only an Ingress with options needs.
    context: Option<PlanContext>,
}

#[derive(Serialize)]
pub(crate) struct BasicAnnotations {
    #[serde(flatten)]
    basic: BasicSettings,
    /// Always null, but the templates read it.
    error: (),
}

pub(crate) fn route_entries(declaration: &str) -> Result<DeclaredEntries, FilterError> {
    let Declaration(route, normalize_paths, support, format) = decode(declaration)?;
    let encode = |mut route| Encoder { normalize_paths, support, format }.entries(&mut route);
    Ok(match parse(route.get()).and_then(encode) {
        Ok(entries) => DeclaredEntries { route: Some(entries), problem: None },
        Err(problem) => DeclaredEntries { route: closed(route.get()).and_then(encode).ok(), problem: Some(problem) },
    })
}

pub(crate) fn basic_annotations(annotations: OptionMap) -> BasicAnnotations {
    BasicAnnotations { basic: basic::parse(&annotations), error: () }
}

pub(crate) fn ingress_routes(translation: &mut Translation, input: PlanInput) -> translation::Result<Plan> {
    let PlanInput { metadata, spec, facts, shares_hosts, context } = input;
    let spec = spec.unwrap_or_default();
    let hosts = NamespaceHosts::new(&metadata.namespace, &spec, facts.unwrap_or_default());
    let is_canary = context.as_ref().is_some_and(|context| context.is_canary(&hosts));
    let plan = build(translation, &metadata, &spec, &hosts, context, shares_hosts)?;
    if shares_hosts && !is_canary {
        sharing::publish(
            translation,
            &metadata,
            &spec,
            plan.annotated.iter().flat_map(|annotated| annotated.extra_hosts.keys()),
        );
    }
    Ok(plan)
}
