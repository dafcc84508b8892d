//! Combines the haproxy.org keys into options.

use std::net::IpAddr;

use crate::translation::{Finding, Reason, Result, distinct, non_empty};
use ipnet::IpNet;

use super::{Origin, reader::TableReader};
use crate::options::{BackendProtocol, OptionMap, Options, Rate, extend_list, fields, is_on, positive};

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

/// The options for which the haproxytech controller applies both the value in its ConfigMap and that of an Ingress.
const GLOBAL_RULES: [&str; 4] = ["allow-list", "deny-list", "request-headers", "response-headers"];

pub(super) fn finish(reader: &mut TableReader<'_, '_>) -> Result<()> {
    let given = reader.options.clone();
    let own = reader.parameters::<Parameters>()?;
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
        redirect: own
            .redirect
            .map(|target| [scheme_for(&target), &target, "${request_uri}"].concat()),
        remove_request_headers: (own.forwarded_for == Some(false)).then(|| vec!["X-Forwarded-For".to_owned()]),
        cors_preflight: given.cors.map(|_| is_on(given.cors_preflight)),
        cors_methods: given
            .cors_methods
            .map(|methods| methods.iter().map(|method| method.to_ascii_uppercase()).collect()),
        rate_limit: positive(own.requests).map(|requests| vec![Rate(requests, period, requests - 1)]),
        backend_protocol: protocol,
        backend_ca_key: given.backend_ca_secret.map(|_| "tls.crt".to_owned()),
        affinity_cookie: given.affinity_cookie.or(own.cookie),
        ..Options::default()
    };
    reader.options.overlay(options);
    own.balance
        .iter()
        .chain(&own.origin)
        .try_for_each(|values| reader.options.set_all(values))?;
    reader.remove_parameters::<Parameters>();
    if reader.input.origin == Origin::Defaults {
        let names = reader
            .options
            .names()
            .into_iter()
            .filter(|name| GLOBAL_RULES.contains(&name.as_str()));
        reader.options.global_rules = non_empty(names.collect());
    }
    Ok(())
}

/// Adds the defaults that this table has read to the same options of an Ingress.
pub(super) fn add_global_rules(defaults: &Options, own: &mut Options, findings: &mut Vec<Finding>) {
    let Some(names) = &defaults.global_rules else { return };
    let defaults = defaults.only(|name| names.iter().any(|known| known == name));
    extend_list(defaults.deny_list.as_ref(), &mut own.deny_list);
    if let Some((global, allowed)) = defaults.allow_list.as_ref().zip(own.allow_list.as_mut()) {
        if let Some(common) = non_empty(intersection(global, allowed)) {
            *allowed = common;
        } else {
            own.deny_list = Some(vec!["0.0.0.0/0".to_owned(), "::/0".to_owned()]);
            let message = "every client gets 403, because none is in both the allow list of the Ingress and \
                haproxy.org/allow-list of default_annotations";
            findings.push(Finding::warning(
                Reason::InvalidValue,
                message,
                "add the clients to both lists",
            ));
        }
    }
    let requests = own.request_headers.as_mut().zip(defaults.request_headers.as_ref());
    for (own, global) in requests
        .into_iter()
        .chain(own.response_headers.as_mut().zip(defaults.response_headers.as_ref()))
    {
        let mut others = global.clone();
        others.retain(|[name, _]| !own.iter().any(|[own, _]| own.eq_ignore_ascii_case(name)));
        own.splice(..0, others);
    }
}

/// Returns the networks whose addresses are in both lists.
fn intersection(one: &[String], other: &[String]) -> Vec<String> {
    let parse = |list: &[String]| {
        let network = |text: &String| text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from)).ok();
        IpNet::aggregate(&list.iter().filter_map(network).collect())
    };
    let one = parse(one);
    let other = parse(other);
    let within = |inner: &[IpNet], outer: &[IpNet]| {
        // Aggregated networks are sorted and disjoint, so only one can contain another network.
        let is_covered = |network: &&IpNet| {
            let before = &outer[..outer.partition_point(|outer_network| outer_network.network() <= network.network())];
            before
                .last()
                .is_some_and(|outer_network| outer_network.contains(*network))
        };
        inner
            .iter()
            .filter(is_covered)
            .map(IpNet::to_string)
            .collect::<Vec<_>>()
    };
    distinct([within(&one, &other), within(&other, &one)].concat())
}

fn check(reader: &mut TableReader<'_, '_>, given: &Options) {
    let origin = &reader.input.origin;
    if *origin != Origin::Defaults
        && given.basic_auth_format.is_some()
        && given.basic_auth_secret.is_none()
        && reader.input.defaults.basic_auth_secret.is_none()
    {
        let message = "annotation haproxy.org/auth-type has no auth-secret".to_owned();
        reader.close(Finding::invalid(message, "add haproxy.org/auth-secret").at_optional(reader.field("auth-type")));
    }
    if let Origin::Service { name, keys } = origin
        && is_on(given.tls_passthrough)
        && keys.iter().any(|key| key.ends_with("ssl-passthrough"))
    {
        let message = format!("annotation haproxy.org/ssl-passthrough of Service {name} is not supported");
        reader.close(Finding::warning(
            Reason::UnsupportedAnnotation,
            message,
            "move it to the Ingress",
        ));
    }
}
