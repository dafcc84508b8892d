//! The part of a policy that controls access.

use crate::translation::{distinct, pair};
use route_model::{ApiKey, BasicAuth, ClientCertificate, Destination, ExternalAuth, Header, Policy};

use crate::{
    address_lists, annotations,
    options::{CertificateMode, Options, Satisfy, is_on},
};

/// The headers that describe the client's certificate, with their variables.
pub(super) const CERTIFICATE_HEADERS: [(&str, &str); 4] = [
    ("ssl-client-verify", "$ssl_client_verify"),
    ("ssl-client-subject-dn", "$ssl_client_s_dn"),
    ("ssl-client-issuer-dn", "$ssl_client_i_dn"),
    ("ssl-client-cert", "$ssl_client_escaped_cert"),
];

pub(crate) fn build_policy(options: &Options, destination: Option<&Destination>) -> Result<Policy, String> {
    let destination = options
        .auth_url
        .as_ref()
        .map(|_| destination.ok_or("auth-url has no destination"))
        .transpose()?;
    Ok(Policy {
        addresses: address_lists::rules(options),
        address_header: options.client_address_header.clone(),
        trusted_proxies: options.trusted_proxies.as_ref().map(|networks| networks.join(",")),
        satisfy_any: options.satisfy == Some(Satisfy::Any),
        server: options.server_block.clone().unwrap_or_default(),
        location: options.location_block.clone().unwrap_or_default(),
        basic: options.basic_auth_secret.as_ref().map(|secret| BasicAuth {
            secret: format!("{secret}:{}", options.basic_auth_format.unwrap_or_default().name()),
            realm: options.basic_auth_realm.clone().unwrap_or_default(),
            forward: is_on(options.basic_auth_forward),
        }),
        api_key: options.api_key_secret.as_ref().map(|secret| ApiKey {
            secret: format!("{secret}:keys"),
            header: options
                .api_key_header
                .as_deref()
                .unwrap_or("x-api-key")
                .to_ascii_lowercase(),
            consumer: options.api_key_consumer_header.as_deref().map(str::to_ascii_lowercase),
        }),
        auth: destination.map(|destination| external_auth(options, destination)),
        certificate: certificate(options),
        ..Policy::default()
    })
}

/// Returns the headers for a route with client certificates. An empty value removes the client's own header.
pub(crate) fn certificate_headers(options: &Options) -> Vec<Header> {
    let is_sent = |name: &str| name != "ssl-client-cert" || is_on(options.client_pass_certificate);
    let headers = CERTIFICATE_HEADERS.map(|(name, variable)| pair(name, if is_sent(name) { variable } else { "" }));
    certificate(options).map_or_else(Vec::new, |_| headers.into())
}

fn certificate(options: &Options) -> Option<ClientCertificate> {
    Some(ClientCertificate {
        ca: options.client_ca()?.to_owned(),
        required: options.client_certificate != Some(CertificateMode::Optional),
        error_page: options.client_error_page.clone(),
        subject: options.client_subject_pattern.clone(),
    })
}

/// Makes the authentication speak the HTTP protocol of Envoy's `ext_authz`. Its service gets only the listed headers.
pub(crate) fn with_envoy_protocol(mut auth: ExternalAuth, sent_headers: &[String]) -> ExternalAuth {
    let sent = sent_headers.iter().map(|name| name.to_ascii_lowercase());
    auth.only = Some(distinct(sent.chain(["authorization".to_owned()]).collect()));
    auth.relay = true;
    "$http_host".clone_into(&mut auth.destination.host);
    auth
}

fn external_auth(options: &Options, destination: &Destination) -> ExternalAuth {
    let parameter = options.auth_signin_parameter.as_deref().unwrap_or("rd");
    let with_return_url = |url: &String| {
        if parameter.is_empty()
            || ['?', '&']
                .iter()
                .any(|start| url.contains(&format!("{start}{parameter}=")))
        {
            return url.clone();
        }
        format!(
            "{url}{}{parameter}=$scheme://$http_host$escaped_request_uri",
            if url.contains('?') { '&' } else { '?' }
        )
    };
    let mut auth = ExternalAuth {
        destination: destination.clone(),
        method: options.auth_method.clone(),
        signin: options.auth_signin.as_ref().map(with_return_url),
        copy: options.auth_response_headers.clone(),
        request: [
            certificate_headers(options),
            options.auth_request_headers.clone().unwrap_or_default(),
        ]
        .concat(),
        block: options.auth_block.clone(),
        always_set_cookie: is_on(options.auth_always_set_cookie),
        redirects: is_on(options.auth_redirects),
        fail_any: is_on(options.auth_fail_any),
        relay: is_on(options.auth_relay),
        exempt: options.auth_exempt_path.clone(),
        only: None,
    };

    if options.auth_protocol.as_deref() == Some("envoy") {
        auth = with_envoy_protocol(auth, options.auth_sent_headers.as_deref().unwrap_or_default());
    }

    let lifetimes = options.auth_cache_duration.as_deref().unwrap_or("200 202 401 5m");
    if let (Some(key), Some(lifetimes)) = (&options.auth_cache_key, annotations::lifetimes(lifetimes)) {
        auth.set_cache(key, &lifetimes);
    }
    auth
}
