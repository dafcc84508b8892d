//! Combines the haproxy.org keys into options.

use translation::{Finding, Reason};

use super::{Origin, reader::TableReader};
use crate::options::{BackendProtocol, OptionMap, Options, Rate, fields, is_on, positive};

fields!(Parameters("haproxytech-") {
    redirect: String,
    forwarded_for: bool,
    origin: OptionMap,
    requests: u64,
    period: u64,
    whitelist: Vec<String>,
    allowlist: Vec<String>,
    blacklist: Vec<String>,
    denylist: Vec<String>,
    ssl: bool,
    h2: bool,
    balance: OptionMap,
    cookie: String,
});

pub(super) fn finish(reader: &mut TableReader<'_>) -> Result<(), String> {
    let (given, own) = (reader.options.clone(), reader.parameters::<Parameters>()?);
    check(reader, &given);
    let period = reader.with_defaults::<Parameters>()?.period.unwrap_or(1000);
    let has_tls = is_on(own.ssl) || given.backend_ca_secret.is_some() || given.backend_client_secret.is_some();
    let protocol = match (has_tls, own.h2) {
        (true, Some(_)) => Some(BackendProtocol::H2),
        (true, None) => Some(BackendProtocol::Https),
        (false, h2) => h2.map(|_| BackendProtocol::H2c),
    };
    let scheme_for = |target: &str| if target.contains("://") { "" } else { "${scheme}://" };
    let options = Options {
        allow_list: given.allow_list.or(own.whitelist).or(own.allowlist),
        deny_list: given.deny_list.or(own.blacklist).or(own.denylist),
        redirect: own.redirect.map(|target| [scheme_for(&target), &target, "${request_uri}"].concat()),
        remove_request_headers: (own.forwarded_for == Some(false)).then(|| vec!["X-Forwarded-For".to_owned()]),
        cors_preflight: given.cors.map(|_| is_on(given.cors_preflight)),
        rate_limit: positive(own.requests).map(|requests| vec![Rate(requests, period, requests - 1)]),
        backend_protocol: protocol,
        backend_ca_key: given.backend_ca_secret.map(|_| "tls.crt".to_owned()),
        affinity_cookie: given.affinity_cookie.or(own.cookie),
        ..Options::default()
    };
    reader.options.overlay(options);
    own.balance.iter().chain(&own.origin).try_for_each(|values| reader.options.set_all(values))?;
    reader.remove_parameters::<Parameters>();
    Ok(())
}

fn check(reader: &mut TableReader<'_>, given: &Options) {
    let origin = &reader.input.origin;
    if *origin != Origin::Defaults
        && given.basic_auth_format.is_some()
        && given.basic_auth_secret.is_none()
        && reader.input.defaults.basic_auth_secret.is_none()
    {
        let message = "annotation haproxy.org/auth-type has no auth-secret".to_owned();
        reader.close(Finding::invalid(message, "add haproxy.org/auth-secret"));
    }
    if let Origin::Service { name, keys } = origin
        && is_on(given.tls_passthrough)
        && keys.iter().any(|key| key.ends_with("ssl-passthrough"))
    {
        let message = format!("annotation haproxy.org/ssl-passthrough of Service {name} is not supported");
        reader.close(Finding::warning(Reason::UnsupportedAnnotation, message, "move it to the Ingress"));
    }
}
