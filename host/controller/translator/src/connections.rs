//! The options that apply to a TCP or TLS connection, which has no request.

use route_model::{AccessControl, Limits, Policy, Target};
use serde::Deserialize;

use crate::{
    address_lists,
    ingress::target,
    options::{Options, restricts},
    translation::{Result, Translation},
};

const OPTIONS: [&str; 8] = [
    "allow-list",
    "allow-list-config-map",
    "connection-limit",
    "default-auth",
    "deny-list",
    "deny-list-config-map",
    "limit-exempt",
    "proxy-protocol",
];

/// The access control of an entry of the setting `tcp_services`.
#[derive(Deserialize)]
pub(crate) struct TcpService {
    name: String,
    allow_list: Option<Vec<String>>,
    deny_list: Option<Vec<String>>,
    connection_limit: Option<u64>,
}

pub(crate) fn has_effect(option: &str) -> bool {
    OPTIONS.contains(&option)
}

/// Returns an option that restricts access, and needs a request for that.
pub(crate) fn find_unenforceable(options: &Options) -> Option<String> {
    let needs_request = |name: &String| match name.as_str() {
        "fixed-response-status" => options.has_fixed_denial(),
        "default-auth" => options.default_auth == Some(true),
        name => !has_effect(name) && restricts(name, &options.get(name)),
    };
    options.names().into_iter().find(needs_request)
}

/// Returns the address lists and the connection limit. The options have references in the place of stored lists.
pub(crate) fn access_control(options: &Options) -> AccessControl {
    let limits = target::limits(options).filter(|limits| limits.connections > 0);
    AccessControl {
        addresses: address_lists::rules(options),
        limits: limits.map(|limits| Limits { rates: None, ..limits }),
        ..AccessControl::default()
    }
}

/// Returns the policy with which a connection must pass each of these levels. The route's own is last.
pub(crate) fn policy(mut levels: Vec<AccessControl>) -> Policy {
    let own = levels.pop().unwrap_or_default();
    levels.retain(|level| *level != AccessControl::default());
    Policy {
        guards: levels,
        ..own.into()
    }
}

/// Returns the target of a TCP service for `tcp-services.map`, or `None` if it admits every connection.
pub(crate) fn encode_tcp_service(translation: &mut Translation, service: TcpService) -> Result<Option<String>> {
    let mut options = Options {
        allow_list: service.allow_list,
        deny_list: service.deny_list,
        connection_limit: service.connection_limit,
        ..Options::default()
    };
    if address_lists::store_long(translation, &mut options)?.is_none() {
        return Err(format!("an address list of the TCP service {} is too long", service.name).into());
    }

    let target = Target {
        policy: policy(vec![access_control(&options)]),
        ..Target::new(&format!("tcp-service:{}", service.name))
    };
    Ok((!target.policy.is_empty()).then(|| target.encode(&format!("tcp/{}", service.name))))
}
