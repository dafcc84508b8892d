//! The setting `default_annotations`.

use crate::translation::{Collection, Finding, Reason, Result, Stop, Translation, settings::DEFAULT_ANNOTATIONS};
use route_model::{Policy, regex};
use route_options::OptionGroup;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{AnnotationInput, AnnotationSettings, Origin, vocabularies};
use crate::{
    address_lists::{
        self,
        config_maps::{self, Loader},
    },
    checks::CheckFamily,
    dependencies::{self, Dependency, Dependent},
    ingress::{access, references::References},
    options::{Options, Role, option_role},
    platform,
};

/// The default access control of routes, by whether the default authentication applies: `true` or `false`.
pub(crate) const DEFAULT_ACCESS: Collection<(String,), DefaultAccess> = Collection::new("default-access");

/// The access control that the defaults give the routes of Gateways and of `declare_route`.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct DefaultAccess {
    pub(crate) closed: bool,
    /// Whether the URL of the authentication server has `$host`.
    pub(crate) needs_host: bool,
    pub(crate) has_checks: bool,
    pub(crate) policy: Policy,
    /// The Service of the authentication server.
    pub(crate) auth_service: Option<Dependency>,
}

/// Returns whether a client could choose a server inside the cluster through `$host` in a URL of a route with these hosts.
pub(crate) fn has_unsafe_host(hosts: &[String]) -> bool {
    let is_internal = |host: &String| regex!(r"\.(?:svc|pod)(?:\.|$)|\.local$").is_match(host);
    hosts.is_empty() || hosts.iter().any(|host| host.is_empty() || is_internal(host))
}

/// Emits the options of the defaults.
pub(crate) fn read(translation: &mut Translation) -> Result<()> {
    let annotations = DEFAULT_ANNOTATIONS.value(translation)?;
    let tables = vocabularies(translation)?;
    let settings = AnnotationSettings::read(translation)?;
    let mut input = AnnotationInput::new(annotations, tables, &translation.own_namespace()?, settings);
    input.origin = Origin::Defaults;

    let parsed = super::read(translation, &input)?;
    if !parsed.rejected.is_empty() {
        let problem = "default_annotations has keys that are unknown, unsupported or invalid";
        let hint = "fix or remove them; `haptic docs reference/annotations#value-forms` lists the forms";
        return Err(Stop::invalid_setting(
            "default_annotations",
            format!("{problem}: {}", parsed.rejected.join(", ")),
            hint,
        ));
    }
    if parsed.summary.closed {
        let messages: Vec<_> = parsed.findings.iter().map(Finding::message_with_hint).collect();
        let problem = format!("default_annotations would close every route: {}", messages.join("; "));
        let hint = "fix or remove it; `haptic docs annotations#nginx-snippets` lists what is translated";
        return Err(Stop::invalid_setting("default_annotations", problem, hint));
    }
    // Without raw text, the snippet would fail every Ingress.
    if parsed.summary.own.backend_snippet.is_some() {
        translation.require_raw_text()?;
    }

    if parsed.summary.own.canary == Some(true) {
        let message = "haptic.rs/canary in default_annotations leaves no main Ingress, so no canary gets requests";
        translation.warn(&Finding::warning(
            Reason::IgnoredAnnotation,
            message,
            "set it on each canary instead",
        ));
    }

    platform::OPTIONS.emit(translation, (platform::UNSELECTIVE,), &parsed.summary.own);
    Ok(())
}

/// Emits the access control for routes other than Ingresses. Client certificates need a listener's own validation.
/// The item is `"true"` if the default authentication applies.
pub(crate) fn access(translation: &mut Translation, item: Value) -> Result<()> {
    let default_auth = item == "true";
    let namespace = translation.own_namespace()?;
    let mut given = platform::default_annotations(translation)?;
    let has_client_ca = given.client_ca().is_some();
    let has_checks = !CheckFamily::from_options(&given).is_empty();
    given.retain(|name| {
        matches!(option_role(name), Some(Role::Restriction | Role::Parameter))
            && (default_auth || !OptionGroup::ExternalAuth.contains(name))
    });
    let mut options = Options {
        client_ca_secret: None,
        client_subject_pattern: None,
        ..given
    };
    let references = References { namespace: &namespace };
    let resolved = references.resolve_access(translation, &options, &["route".to_owned()])?;
    let has_lists = address_lists::store_long(translation, &mut options)?.is_some()
        && config_maps::resolve(translation, references, &mut options, Loader::ThisUnit)?;
    let policy = if !has_lists || (options.auth_url.is_some() && resolved.auth.is_none()) {
        Policy::deny_all()
    } else {
        Some(access::build_policy(&options, resolved.auth.as_ref())?)
            .filter(Policy::restricts_access)
            .unwrap_or_default()
    };
    dependencies::publish(
        translation,
        &Dependent::platform(platform::UNSELECTIVE),
        resolved.dependencies(),
    );
    let needs_host = resolved.auth.is_some_and(|auth| auth.name.as_deref() == Some("$host"));
    let closed = resolved.is_closed || has_client_ca || !has_lists;
    let access = DefaultAccess {
        closed,
        needs_host,
        has_checks,
        policy,
        auth_service: resolved.services.auth,
    };
    DEFAULT_ACCESS.emit(translation, (default_auth.to_string(),), &access);
    Ok(())
}
