//! GatewayClasses.

use std::collections::BTreeSet;

use crate::translation::{Collection, Phase, Query, Reason, Result, Translation};
use serde_json::{Map, Value, json};

use crate::gateway::{
    conditions::{ACCEPTED, Conditions, Problem},
    objects::{GROUP, GatewayInput, read},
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
const RESOURCES: &str = "backendtlspolicies gatewayclasses gateways grpcroutes httproutes listenersets referencegrants \
    tcproutes tlsroutes";

pub(crate) fn accept(translation: &mut Translation, input: GatewayInput) -> Result<()> {
    // The annotation divides the classes among installations that have the same controller name.
    let installation = &input.item["metadata"]["annotations"]["haptic.rs/controller-namespace"];
    if !installation.is_null() && *installation != input.settings.namespace {
        return Ok(());
    }

    let parameters: Map<String, Value> = read("spec.parametersRef", &input.item["spec"]["parametersRef"])?;
    let message = "haptic has no GatewayClass parameters; remove spec.parametersRef";
    let problem = (!parameters.is_empty()).then(|| Problem::new(Reason::InvalidParameters, message));
    let mut conditions = Conditions::default();
    conditions.report(translation, ACCEPTED, problem.as_ref(), "");
    check_versions(translation, &mut conditions);
    let features: Vec<_> = FEATURES.split(' ').map(|name| json!({ "name": name })).collect();
    translation.status(
        Phase::Rendered,
        json!({ "conditions": conditions, "supportedFeatures": features }),
    );
    CLASSES.emit(translation, (input.metadata()?.name,), &problem.is_none());
    Ok(())
}

/// Adds `SupportedVersion`. Only the annotations of the CRDs have the version, and the library does not watch them,
/// because that needs a further permission for the whole cluster.
fn check_versions(translation: &mut Translation, conditions: &mut Conditions) {
    let mut versions = BTreeSet::new();
    let supported = RELEASES.join(" and ");
    for resource in RESOURCES.split(' ') {
        let query = Query::object("customresourcedefinitions", &[&format!("{resource}.{GROUP}")]);
        let metadata = translation.value(query.field(&["metadata"]));
        let version = metadata["annotations"][format!("{GROUP}/bundle-version")]
            .as_str()
            .unwrap_or("no version");
        versions.extend((!metadata.is_null()).then(|| version.to_owned()));
    }
    if versions.is_empty() {
        let message = format!(
            "haptic supports Gateway API {supported}; to compare the installed version, add \
             customresourcedefinitions to watchedResources"
        );
        return conditions.push(SUPPORTED_VERSION, "Unknown", "VersionNotChecked".into(), &message);
    }
    let is_tested = versions.iter().all(|version| {
        RELEASES
            .iter()
            .any(|release| version.starts_with(&format!("{release}.")))
    });
    let found = Vec::from_iter(versions).join(" and ");
    let message = format!("the CRDs have {found}, and are served with best effort; haptic supports {supported}");
    conditions.add(
        SUPPORTED_VERSION,
        (!is_tested)
            .then_some(Problem(Reason::UnsupportedVersion, message))
            .as_ref(),
    );
}
