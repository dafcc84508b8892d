//! The policies that the operator declares in the configuration. docs/operations/many-teams.md describes them.
//!
//! 1. [`read`] parses each entry of `platform_policies` as a RoutePolicy in haptic's namespace.
//! 2. [`publish`] resolves its references, and emits it among the RoutePolicies, under the empty namespace.
//! 3. A route's [`Selection`] names its policies. A default is the widest policy of the route's own level, and each
//!    enforced policy is an outer level, like that of a Gateway.
//!
//! `default_annotations` is the first default, and selects every route.

pub(crate) mod enclosure;
mod limits;
mod selection;

use serde::Deserialize;
use serde_json::Value;

pub(crate) use self::selection::{Selection, publish_namespace};
use crate::{
    options::{Options, option_role},
    policies::ParsedPolicy,
    selectors::LabelSelector,
    translation::{Collection, Finding, Reason, Result, Setting, Stop, Translation, settings::DEFAULT_ANNOTATIONS},
};

/// The options of each policy by its name, before their references are resolved.
pub(crate) const OPTIONS: Collection<(String,), Options> = Collection::new("_platform-options");

/// The name of `default_annotations` in [`OPTIONS`]. No other name has an underscore.
pub(crate) const UNSELECTIVE: &str = "default_annotations";

/// The namespace of the policies among the RoutePolicies.
pub(crate) const NAMESPACE: &str = "";

const POLICIES: Setting<Vec<PlatformPolicy>> = Setting::with_nulls("platform_policies");

/// An entry of the setting `platform_policies`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PlatformPolicy {
    name: String,
    mode: Mode,
    namespaces: Option<Vec<String>>,
    #[serde(default)]
    excluded_namespaces: Vec<String>,
    namespace_selector: Option<LabelSelector>,
    route_selector: Option<LabelSelector>,
    /// The fields of a RoutePolicy.
    spec: Value,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Mode {
    Default,
    Enforced,
}

/// Returns whether the configuration has any policy besides `default_annotations`.
pub(crate) fn has_policies(translation: &mut Translation) -> Result<bool> {
    Ok(!POLICIES.get(translation)?.is_empty())
}

pub(crate) fn selects_by_namespace_labels(translation: &mut Translation) -> Result<bool> {
    let policies = POLICIES.get(translation)?;
    Ok(policies.iter().any(|policy| policy.namespace_selector.is_some()))
}

/// Emits the options of each policy. An error fails the render, so that the load gate rejects the configuration.
pub(crate) fn read(translation: &mut Translation) -> Result<()> {
    let policies = POLICIES.get(translation)?;
    for (index, policy) in policies.iter().enumerate() {
        let invalid = |problem: &str, hint: &str| {
            let message = format!("the policy `{}` is invalid: {problem}", policy.name);
            Stop::invalid_setting(&format!("platform_policies[{index}]"), message, hint)
        };
        if policies[..index].iter().any(|earlier| earlier.name == policy.name) {
            return Err(invalid("an earlier policy has the same name", "rename one of them"));
        }

        let options = match ParsedPolicy::parse_for_platform(translation, &policy.spec)? {
            Ok(options) => options,
            Err(problems) => {
                let hint = "fix the fields; `kubectl explain routepolicy.spec` describes them";
                return Err(invalid(&problems, hint));
            }
        };
        if let Some(finding) = limits::find_violation(translation, policy, &options)? {
            return Err(invalid(&finding.problem, finding.hint));
        }
        OPTIONS.emit(translation, (&policy.name,), &options);
    }
    Ok(())
}

/// Resolves the references of one policy, and emits the result.
pub(crate) fn publish(translation: &mut Translation, (name,): (String,)) -> Result<()> {
    let policies = POLICIES.get(translation)?;
    let Some(policy) = policies.iter().find(|policy| policy.name == name) else {
        return Ok(());
    };

    let options = OPTIONS.first(translation, (&name,))?.unwrap_or_default();
    if !ParsedPolicy::publish_for_platform(translation, &name, options, policy.mode == Mode::Enforced)? {
        let message = format!("the routes of the platform policy {name} are closed, because a reference is unusable");
        let hint = "fix the other findings of the configuration";
        translation.warn(&Finding::warning(Reason::RouteClosed, message, hint));
    }
    Ok(())
}

pub(crate) fn default_annotations(translation: &mut Translation) -> Result<Options> {
    Ok(OPTIONS.first(translation, (UNSELECTIVE,))?.unwrap_or_default())
}

/// Returns whether the operator gives the routes of a namespace this value of an option, or a list with it.
pub(crate) fn has_value(translation: &mut Translation, namespace: &str, option: &str, value: &str) -> Result<bool> {
    let policies = POLICIES.get(translation)?;
    let mut names = Vec::new();
    if !DEFAULT_ANNOTATIONS.get(translation)?.is_empty() {
        names.push(UNSELECTIVE);
    }
    if translation.own_namespace()? == namespace {
        names.extend(policies.iter().map(|policy| policy.name.as_str()));
    } else {
        // The access control of an enforced policy runs at its own level, so no route needs its Secrets.
        let is_inherited = option_role(option).is_none();
        let matching = selection::for_namespace(translation, &policies, namespace)?.selected;
        let visible = matching
            .into_iter()
            .filter(|policy| policy.mode == Mode::Default || is_inherited);
        names.extend(visible.map(|policy| policy.name.as_str()));
    }

    for name in names {
        let options = OPTIONS.first_shared(translation, (name,))?;
        if options.is_some_and(|options| options.has_value(option, value)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Names a policy in findings and in `haptic explain`.
pub(crate) fn label(name: &str) -> String {
    if name == UNSELECTIVE {
        return format!("the setting {UNSELECTIVE}");
    }
    format!("the platform policy {name}")
}
