//! Applies policies to a TCPRoute or a TLSRoute.

use route_model::{AccessControl, Target};
use serde_json::json;

use super::{ParsedPolicy, merge::MergedPolicies};
use crate::{
    annotations::fields::option_path,
    connections,
    ingress::backend,
    listed,
    options::Options,
    translation::{
        Result, Translation,
        policies::{Effect, PolicyRequest},
    },
};

/// Returns why a restriction of one object's policies cannot be enforced.
pub(super) fn find_problem(level: &MergedPolicies) -> Option<String> {
    let option = connections::find_unenforceable(&level.parsed.options)?;
    let policy = match &level.parsed.enforced {
        Some(name) => crate::platform::label(name),
        None => "a policy".to_owned(),
    };
    Some(format!(
        "{} of {policy} restricts access, which needs HTTP; only address lists work without it",
        option_path(&option)
    ))
}

/// `levels` has the policies of each object, with those of the route last.
pub(super) fn apply(
    translation: &mut Translation,
    request: &PolicyRequest,
    levels: &[MergedPolicies],
) -> Result<Effect> {
    let options = || levels.iter().map(|level| &level.parsed.options);
    let default = AccessControl {
        addresses: request.defaults[0].addresses.clone(),
        ..AccessControl::default()
    };
    let access = [default].into_iter().chain(options().map(connections::access_control));
    let mut target = Target {
        policy: connections::policy(access.collect()),
        ..Target::default()
    };

    let enforced = levels.iter().filter(|level| level.parsed.enforced.is_some());
    let mut by_precedence = enforced.map(|level| &level.parsed.options).chain(options().rev());
    let backend_options = Options {
        proxy_protocol: by_precedence.find_map(|options| options.proxy_protocol),
        ..Options::default()
    };

    if listed::is_requested(translation)? {
        let effective: Vec<_> = options().map(|options| options.only(connections::has_effect)).collect();
        let mut facts = listed::from_connection(effective.iter().chain([&backend_options]));
        for (level, options) in levels.iter().zip(&effective) {
            listed::add_origins(&mut facts, options, &level.sources);
        }
        target.listed = Some(facts);
    }

    Ok(Effect {
        targets: vec![target],
        variant: backend::variant(&backend_options, None, "leastconn").map(|variant| json!(variant)),
        limited: list_unused(translation, request)?,
        ..Effect::default()
    })
}

/// Describes the fields without an effect. Of a policy that HTTP routes may have too, only the limits count.
fn list_unused(translation: &mut Translation, request: &PolicyRequest) -> Result<Vec<String>> {
    let is_limit = |name: &str| name.ends_with("-limit") || name == "backend-snippet";

    let mut unused = Vec::new();
    for level in request.outer.iter().chain([&request.own]) {
        for name in level.scopes.iter().flatten() {
            let is_specific = *level == request.own || level.stream_policies.contains(name);
            let policy = if level.namespace == crate::platform::NAMESPACE {
                crate::platform::label(name)
            } else {
                format!("RoutePolicy {}/{name}", level.namespace)
            };

            let mut options = ParsedPolicy::find_options(translation, &level.namespace, name)?.names();
            options.retain(|option| !connections::has_effect(option) && (is_specific || is_limit(option)));
            unused.extend(
                options
                    .iter()
                    .map(|option| format!("{} of {policy}, which needs HTTP", option_path(option))),
            );
        }
    }
    Ok(unused)
}
