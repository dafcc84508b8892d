//! GatewayClasses.

use serde_json::{Map, Value, json};
use translation::{Phase, Reason, Result, Translation};

use crate::{
    conditions::{ACCEPTED, Conditions, Problem},
    objects::{Input, read},
};

/// The supported features, which the API requires in sorted order.
const FEATURES: &str = "BackendTLSPolicy GRPCRoute GRPCRouteNamedRouteRule Gateway GatewayAddressEmpty \
    GatewayBackendClientCertificate GatewayFrontendClientCertificateValidation \
    GatewayFrontendClientCertificateValidationInsecureFallback GatewayHTTPListenerIsolation \
    GatewayHTTPSListenerDetectMisdirectedRequests GatewayInfrastructure GatewayPort8080 GatewayStaticAddresses \
    HTTPRoute HTTPRoute303RedirectStatusCode HTTPRoute307RedirectStatusCode HTTPRoute308RedirectStatusCode \
    HTTPRouteBackendProtocolH2C HTTPRouteBackendProtocolWebSocket HTTPRouteBackendRequestHeaderModification \
    HTTPRouteBackendTimeout HTTPRouteCORS HTTPRouteDestinationPortMatching HTTPRouteHostRewrite \
    HTTPRouteMethodMatching HTTPRouteNamedRouteRule HTTPRouteParentRefPort HTTPRoutePathRedirect \
    HTTPRoutePathRewrite HTTPRoutePortRedirect HTTPRouteQueryParamMatching HTTPRouteRequestMirror \
    HTTPRouteRequestMultipleMirrors HTTPRouteRequestPercentageMirror HTTPRouteRequestTimeout \
    HTTPRouteResponseHeaderModification HTTPRouteRetry HTTPRouteRetryBackendTimeout HTTPRouteRetryConnectionError \
    HTTPRouteSchemeRedirect ListenerSet ReferenceGrant TCPRoute TLSRoute TLSRouteModeMixed TLSRouteModeTerminate";

pub(crate) fn accept(translation: &mut Translation, input: Input) -> Result<()> {
    let parameters: Map<String, Value> = read("spec.parametersRef", &input.item["spec"]["parametersRef"])?;
    let message = "haptic has no GatewayClass parameters; remove spec.parametersRef";
    let problem = (!parameters.is_empty()).then(|| Problem::new(Reason::InvalidParameters, message));
    let mut conditions = Conditions::default();
    conditions.report(translation, ACCEPTED, problem.as_ref(), "");
    let features: Vec<_> = FEATURES.split(' ').map(|name| json!({ "name": name })).collect();
    translation.status(Phase::Rendered, json!({ "conditions": conditions, "supportedFeatures": features }));
    translation.emit("gateway-classes", json!([input.metadata()?.name]), problem.is_none().into());
    Ok(())
}
