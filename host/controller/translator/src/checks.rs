//! The options that a process beside HAProxy enforces: `jwt-*`, `oidc-*`, the shared rate limit, plugins and `firewall`.
//!
//! The checks of an object are declared once, from its own options. They never merge with those of another object.
//!
//! The declaring unit is `_route-policy`, `ingress`, or `_default-checks` for the defaults. Routes get only the result.

pub(crate) mod declaration;
mod firewall;
pub(crate) mod ingress;
pub(crate) mod limitations;
pub(crate) mod open_issuers;
mod settings;

use crate::translation::{Collection, Detail, Finding, Reason, Resource, Result, Translation};
use route_model::Check;
use serde::{Deserialize, Serialize};
use serde_json::json;

pub(crate) use self::settings::{PluginUse, find_problem, issuers};
use self::settings::{ProviderUrl, Secret};
use crate::{
    alternatives::{Notation, satisfy},
    dependencies::{self, Dependency, Dependent, Purpose},
    ingress::references::References,
    options::Options,
    platform,
};

/// The checks of the setting `default_annotations`, under the empty key. It is empty if they cannot be enforced.
const DEFAULTS: Collection<(), Vec<DeclaredCheck>> = Collection::new("_default-checks");

/// A group of check options. A policy that sets one of them replaces the whole group from other policies of the same
/// object.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum CheckFamily {
    Limit,
    Login,
    Plugins,
    Firewall,
}

/// The order of the checks of one object.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum CheckStage {
    LimitByAddress,
    Login,
    LimitByKey,
    Plugin,
    Firewall,
}

/// A check, and what its routes need to know of its settings.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct DeclaredCheck {
    pub(crate) check: Check,
    pub(crate) stage: CheckStage,
    pub(crate) limit: Option<LimitFacts>,
    /// The path to which the identity provider redirects.
    pub(crate) callback: Option<String>,
    /// The domain whose hosts share the sessions of a login.
    pub(crate) cookie_domain: Option<String>,
    /// The Services of its identity providers, or of its firewall.
    pub(crate) services: Vec<Dependency>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct LimitFacts {
    /// The header that a shared rate limit counts by.
    header: Option<String>,
    /// Whether the object has `limit-exempt`, but no limit that it applies to.
    has_unused_exemption: bool,
}

/// The object whose options select the checks.
#[derive(Clone, Copy)]
pub(crate) enum CheckOwner<'a> {
    /// A namespace, a kind and a name.
    Object(&'a str, &'a str, &'a str),
    /// The namespace of the installation, and a platform policy or `default_annotations`. It may use any Secret.
    Platform(&'a str, &'a str),
}

/// Returns the option and the name of each Secret that a check reads. A plugin reads those that it is granted.
fn used_secrets(
    translation: &mut Translation,
    check: &serde_json::Value,
    own: &[Secret],
) -> Result<Vec<(&'static str, String)>> {
    let Some(plugin) = check["plugin"].as_str() else {
        return Ok(own.iter().map(|secret| (secret.option, secret.name.clone())).collect());
    };

    let granted = translation.host.granted_secrets(plugin)?;
    Ok(granted.into_iter().map(|name| ("plugins", name)).collect())
}

/// Reports a check that cannot be enforced, at the option of its first missing Secret.
fn report_failure(
    translation: &mut Translation,
    tenant: &str,
    secrets: &[(&str, String)],
    message: String,
) -> Result<()> {
    let finding = Finding::warning(Reason::UnresolvedReference, message, "");
    for (option, reference) in secrets {
        let (namespace, name) = reference.split_once('/').unwrap_or((tenant, reference.as_str()));
        if !translation.exists(Resource::Secrets, &[namespace, name])? {
            let finding = finding.referring_to("Secret", &format!("{namespace}/{name}"));
            translation.warn_at_option(option, finding.with_detail(Detail::NotFound));
            return Ok(());
        }
    }
    translation.warn(&finding);
    Ok(())
}

/// Declares the checks of some options in their order. Returns `None` after a finding if one cannot be enforced.
pub(crate) fn declare(
    translation: &mut Translation,
    owner: CheckOwner<'_>,
    options: &Options,
) -> Result<Option<Vec<DeclaredCheck>>> {
    let (tenant, name) = match owner {
        CheckOwner::Object(namespace, kind, name) => (namespace, format!("{kind}/{name}")),
        CheckOwner::Platform(namespace, name) => (namespace, format!("Setting/{name}")),
    };
    let mut results = Vec::new();
    for mut pending in settings::list(options) {
        let mut is_permitted = true;
        for Secret { option, name, .. } in &mut pending.secrets {
            let references = References { namespace: tenant };
            is_permitted &=
                matches!(owner, CheckOwner::Platform(..)) || references.may_read(translation, option, name)?;
            *name = name.strip_prefix(&format!("{tenant}/")).unwrap_or(name).to_owned();
        }
        if !is_permitted {
            results.push(None);
            continue;
        }
        let mut check = pending.definition;
        check["tenant"] = json!(tenant);
        check["owner"] = json!(name);
        if let [first, others @ ..] = pending.secrets.as_slice() {
            check["secret"] = json!(first);
            check["other_secrets"] = json!(others);
        }
        let result = declaration::declare(translation, &check)?;
        if let Err(problem) = &result {
            let message = format!("{} cannot be enforced: {problem}", pending.label);
            if pending.limit.is_some() {
                // A limit refers to nothing, so only its rates can be the cause.
                let finding = Finding::invalid(message, "correct the rates");
                translation.warn_at_option("shared-rate-limit", finding);
            } else {
                let secrets = used_secrets(translation, &check, &pending.secrets)?;
                report_failure(translation, tenant, &secrets, message)?;
            }
        }
        let mut services = Vec::new();
        for ProviderUrl { option, url } in &pending.providers {
            let dependency = Dependency::from_url(translation, Purpose::IdentityProvider, url)?;
            services.extend(dependency.map(|dependency| dependency.named_by(option)));
        }
        let settings::PendingCheck {
            stage,
            limit,
            callback,
            cookie_domain,
            ..
        } = pending;
        results.push(result.ok().map(|check| DeclaredCheck {
            check,
            stage,
            limit,
            callback,
            cookie_domain,
            services,
        }));
    }
    if let Some(application) = &options.firewall {
        results.push(firewall::resolve(translation, application)?);
    }
    Ok(results.into_iter().collect())
}

/// Declares and emits the checks of the setting `default_annotations`.
pub(crate) fn declare_defaults(translation: &mut Translation, _: serde_json::Value) -> Result<()> {
    let namespace = translation.own_namespace()?;
    let options = platform::default_annotations(translation)?;
    satisfy::report(translation, &options, Notation::Annotations);
    if let Some(checks) = declare(
        translation,
        CheckOwner::Platform(&namespace, platform::UNSELECTIVE),
        &options,
    )? {
        DEFAULTS.emit(translation, (), &checks);
        dependencies::publish(
            translation,
            &Dependent::platform(platform::UNSELECTIVE),
            dependencies(&checks),
        );
    }
    Ok(())
}

/// Returns the checks of the setting `default_annotations`, or why they close the routes.
pub(crate) fn read_default_checks(
    translation: &mut Translation,
) -> Result<std::result::Result<Vec<DeclaredCheck>, String>> {
    let found = DEFAULTS.first(translation, ())?;
    let problem = "a check of the setting default_annotations cannot be enforced; see the configuration's findings";
    Ok(found.ok_or(problem.to_owned()))
}

pub(crate) fn dependencies(checks: &[DeclaredCheck]) -> impl Iterator<Item = Dependency> {
    checks.iter().flat_map(|declared| declared.services.iter().cloned())
}

pub(crate) fn to_model_checks(checks: &[DeclaredCheck]) -> Vec<Check> {
    checks.iter().map(|declared| declared.check.clone()).collect()
}

// === impl CheckFamily ===

impl CheckFamily {
    /// Returns the family of an option, or of its native annotation.
    pub(crate) fn for_option(option: &str) -> Option<Self> {
        match option.strip_prefix("haptic.rs/").unwrap_or(option) {
            "plugins" => Some(Self::Plugins),
            "firewall" => Some(Self::Firewall),
            name if name.starts_with("shared-rate-limit") => Some(Self::Limit),
            name if ["jwt-", "oidc-", "issuer-ca-", "issuer-token-"]
                .iter()
                .any(|start| name.starts_with(start)) =>
            {
                Some(Self::Login)
            }
            _ => None,
        }
    }

    pub(crate) fn for_check(check: &Check) -> Self {
        match check.name.as_str() {
            _ if check.is_firewall() => Self::Firewall,
            "rate-limit" => Self::Limit,
            "jwt" | "oidc" | "jwt-or-oidc" => Self::Login,
            _ => Self::Plugins,
        }
    }

    pub(crate) fn from_options(options: &Options) -> Vec<Self> {
        options
            .names()
            .iter()
            .filter_map(|option| Self::for_option(option))
            .collect()
    }

    /// Returns whether an option belongs to one of these families.
    pub(crate) fn includes(families: &[Self], option: &str) -> bool {
        Self::for_option(option).is_some_and(|family| families.contains(&family))
    }
}

// === impl CheckStage ===

impl CheckStage {
    pub(crate) fn family(self) -> CheckFamily {
        match self {
            Self::LimitByAddress | Self::LimitByKey => CheckFamily::Limit,
            Self::Login => CheckFamily::Login,
            Self::Plugin => CheckFamily::Plugins,
            Self::Firewall => CheckFamily::Firewall,
        }
    }
}
