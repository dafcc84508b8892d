//! GatewayClasses.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::{
    gateway::{
        conditions::{ACCEPTED, Conditions, Problem},
        objects::{ApiObject, GROUP, GatewayInput, required},
    },
    translation::{Collection, Metadata, Parsed, Phase, Reason, Resource, Result, Translation},
};

/// Whether each GatewayClass of this controller is accepted, by name.
pub(crate) const CLASSES: Collection<(String,), bool> = Collection::new("gateway-classes");

/// The supported features, which the API requires in sorted order. Only version 1.6 has `HTTPRouteRetry` and
/// `HTTPRouteRetryBackendTimeout`.
const FEATURES: &str = "BackendTLSPolicy GRPCRoute GRPCRouteNamedRouteRule GRPCRouteRequestHeaderModifier Gateway \
    GatewayAddressEmpty GatewayBackendClientCertificate GatewayFrontendClientCertificateValidation \
    GatewayFrontendClientCertificateValidationInsecureFallback GatewayHTTPListenerIsolation \
    GatewayHTTPSListenerDetectMisdirectedRequests GatewayInfrastructure GatewayPort8080 \
    GatewayRouteHostnameIntersectionPrecedence GatewayStaticAddresses HTTPRoute HTTPRoute303RedirectStatusCode \
    HTTPRoute307RedirectStatusCode HTTPRoute308RedirectStatusCode HTTPRouteBackendProtocolH2C \
    HTTPRouteBackendProtocolWebSocket HTTPRouteBackendRequestHeaderModification HTTPRouteBackendTimeout \
    HTTPRouteBackendURLRewrite HTTPRouteCORS HTTPRouteDestinationPortMatching HTTPRouteHostRewrite \
    HTTPRouteMethodMatching HTTPRouteNamedRouteRule HTTPRouteParentRefPort HTTPRoutePathRedirect \
    HTTPRoutePathRewrite HTTPRoutePortRedirect HTTPRouteQueryParamMatching HTTPRouteRequestMirror \
    HTTPRouteRequestMultipleMirrors HTTPRouteRequestPercentageMirror HTTPRouteRequestTimeout \
    HTTPRouteResponseHeaderModification HTTPRouteRetry HTTPRouteRetryBackendTimeout HTTPRouteRetryCodes \
    HTTPRouteRetryConnectionError HTTPRouteSchemeRedirect ListenerSet ReferenceGrant TCPRoute TLSRoute \
    TLSRouteModeMixed TLSRouteModeTerminate";

const SUPPORTED_VERSION: &str = "SupportedVersion";
const RELEASES: [&str; 2] = ["v1.6", "v1.7"];
const RESOURCES: [Resource; 9] = [
    Resource::BackendTlsPolicies,
    Resource::GatewayClasses,
    Resource::Gateways,
    Resource::GrpcRoutes,
    Resource::HttpRoutes,
    Resource::ListenerSets,
    Resource::ReferenceGrants,
    Resource::TcpRoutes,
    Resource::TlsRoutes,
];

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct GatewayClassSpec {
    parameters_ref: Parsed<Map<String, Value>>,
}

pub(crate) fn accept(translation: &mut Translation, input: GatewayInput<ApiObject<GatewayClassSpec>>) -> Result<()> {
    let metadata = input.item.metadata()?;

    // The annotation divides the classes among installations that have the same controller name.
    let installation = metadata.annotation("haptic.rs/controller-namespace");
    if installation.is_some_and(|namespace| *namespace != input.settings.namespace) {
        return Ok(());
    }

    let parameters = required("spec.parametersRef", &input.item.spec()?.parameters_ref)?;
    let message = "haptic has no GatewayClass parameters; remove spec.parametersRef";
    let problem = (!parameters.is_empty()).then(|| Problem::new(Reason::InvalidParameters, message));
    let mut conditions = Conditions::default();
    conditions.report(translation, ACCEPTED, problem.as_ref(), "");
    check_versions(translation, &mut conditions)?;

    let features: Vec<_> = FEATURES.split(' ').map(|name| json!({ "name": name })).collect();
    translation.status(
        Phase::Rendered,
        json!({ "conditions": conditions, "supportedFeatures": features }),
    );
    CLASSES.emit(translation, (&metadata.name,), &problem.is_none());
    Ok(())
}

/// Adds `SupportedVersion`. Only the annotations of the CRDs have the version, and the library does not watch them,
/// because that needs a further permission for the whole cluster.
fn check_versions(translation: &mut Translation, conditions: &mut Conditions) -> Result<()> {
    let versions = installed_versions(translation)?;
    let supported = RELEASES.join(" and ");
    if versions.is_empty() {
        let message = format!(
            "haptic supports Gateway API {supported}; to compare the installed version, add \
             customresourcedefinitions to watchedResources"
        );
        conditions.push(SUPPORTED_VERSION, "Unknown", "VersionNotChecked".into(), &message);
        return Ok(());
    }

    let is_tested = versions.iter().all(|version| is_supported(version));
    let found = Vec::from_iter(versions).join(" and ");
    let message = format!("the CRDs have {found}, and are served with best effort; haptic supports {supported}");
    let problem = (!is_tested).then_some(Problem(Reason::UnsupportedVersion, message));
    conditions.add(SUPPORTED_VERSION, problem.as_ref());
    Ok(())
}

fn installed_versions(translation: &mut Translation) -> Result<BTreeSet<String>> {
    let annotation = format!("{GROUP}/bundle-version");
    let mut versions = BTreeSet::new();
    for resource in RESOURCES {
        let name = format!("{}.{GROUP}", resource.name());
        let metadata: Option<Metadata> =
            translation.object_field(Resource::CustomResourceDefinitions, &[&name], &["metadata"])?;
        if let Some(metadata) = metadata {
            let version = metadata.annotation(&annotation).and_then(Value::as_str);
            versions.insert(version.unwrap_or("no version").to_owned());
        }
    }
    Ok(versions)
}

fn is_supported(version: &str) -> bool {
    RELEASES
        .iter()
        .any(|release| version.starts_with(&format!("{release}.")))
}
