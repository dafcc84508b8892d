//! Warns about uses of `satisfy: any` that weaken access control in ways that the user may not intend.

use crate::translation::{Translation, to_text};
use route_model::regex;

use super::{Notation, warn};
use crate::options::{OptionMap, Options, Satisfy};

/// The access control of one of several sources that are merged for an object.
pub(crate) struct AccessContribution {
    /// Its name in findings.
    source: String,
    satisfy: Option<Satisfy>,
    methods: Vec<AccessMethod>,
}

#[derive(Clone, Copy, PartialEq)]
enum AccessMethod {
    Address,
    Password,
    ApiKey,
    Service,
}

/// Reports an allow list that lets every client skip the credentials, and a deny list that credentials bypass.
pub(crate) fn report(translation: &mut Translation, options: &Options, notation: Notation) {
    if options.satisfy != Some(Satisfy::Any) {
        return;
    }
    let methods = AccessMethod::from_options(options);
    let Some(credential) = methods
        .iter()
        .find(|method| **method != AccessMethod::Address)
        .map(|method| method.name())
    else {
        return;
    };
    let has_deny_list = options.deny_list.is_some() || options.deny_list_config_map.is_some();
    let everyone = options
        .allow_list
        .iter()
        .flatten()
        .find(|network| network.ends_with("/0"));
    if !methods.contains(&AccessMethod::Address) {
        if has_deny_list {
            let message = format!("with `satisfy: any`, the deny list has no effect, because {credential} is enough");
            warn(translation, message, "set `satisfy` to `all`, or remove the deny list");
        }
    } else if let Some(network) = everyone.filter(|_| !has_deny_list && options.allow_list_config_map.is_none()) {
        let message =
            format!("with `satisfy: any`, the allowed network {network} admits everyone without {credential}");
        warn(translation, message, "remove that network, or set `satisfy` to `all`");
    } else if let Some(header) = options
        .client_address_header
        .as_ref()
        .filter(|_| options.trusted_proxies.is_none())
    {
        let message =
            format!("with `satisfy: any`, every client can skip {credential} by naming an allowed address in {header}");
        warn(
            translation,
            message,
            &format!("list the proxies that set it in {}", notation.label("trusted-proxies")),
        );
    }
}

/// Reports the findings of an Ingress. `merged` has the defaults, overridden by its `own` options.
pub(crate) fn report_ingress(translation: &mut Translation, own: &Options, merged: &Options) {
    if merged.satisfy != Some(Satisfy::Any) {
        return;
    }
    // Findings that concern only the defaults are reported on the configuration instead.
    let has_deny_list = own.deny_list.is_some() || own.deny_list_config_map.is_some();
    if own.satisfy.is_some()
        || own.client_address_header.is_some()
        || has_deny_list
        || !AccessMethod::from_options(own).is_empty()
    {
        report(translation, merged, Notation::Annotations);
    }
    if own.satisfy.is_none() {
        let defaults = AccessContribution::new("the setting default_annotations".to_owned(), merged);
        report_merge(
            translation,
            &[defaults, AccessContribution::new("the Ingress".to_owned(), own)],
        );
    }
}

/// Reports each source whose restriction becomes optional by the `satisfy: any` of another. Later sources win.
pub(crate) fn report_merge(translation: &mut Translation, sources: &[AccessContribution]) {
    let winner = sources.iter().rfind(|source| source.satisfy.is_some());
    let Some(winner) = winner.filter(|source| source.satisfy == Some(Satisfy::Any)) else {
        return;
    };
    let methods = || sources.iter().flat_map(|source| &source.methods);
    for AccessContribution {
        source, methods: own, ..
    } in sources.iter().filter(|source| source.satisfy != Some(Satisfy::Any))
    {
        let Some(required) = own.last() else { continue };
        let Some(other) = methods().find(|method| *method != required) else {
            continue;
        };
        let required = required.name();
        let other = other.name();
        let message = format!(
            "{source} requires {required}, but {other} is enough, because {} sets `satisfy: any`",
            winner.source
        );
        warn(
            translation,
            message,
            "set `satisfy` to the same value in both: `all`, or `any` if this is intended",
        );
    }
}

// === impl AccessContribution ===

impl AccessContribution {
    pub(crate) fn new(source: String, options: &Options) -> Self {
        Self {
            source,
            satisfy: options.satisfy,
            methods: AccessMethod::from_options(options),
        }
    }

    /// Infers the access methods of an Ingress from its annotation keys, because policies are merged into the
    /// annotations before those are parsed.
    pub(crate) fn from_annotations(annotations: &OptionMap) -> Self {
        let mut found = Self {
            source: "the Ingress".to_owned(),
            satisfy: None,
            methods: Vec::new(),
        };
        for (key, value) in annotations {
            match key.rsplit('/').next().unwrap_or_default() {
                "satisfy" if to_text(value).trim().eq_ignore_ascii_case("any") => found.satisfy = Some(Satisfy::Any),
                "basic-auth-secret" | "auth-secret" => found.methods.push(AccessMethod::Password),
                "api-key-secret" => found.methods.push(AccessMethod::ApiKey),
                "auth-url" | "oauth" => found.methods.push(AccessMethod::Service),
                name if regex!("^(?:allow|white)-?list(?:-source-range|-config-map)?$").is_match(name) => {
                    found.methods.push(AccessMethod::Address);
                }
                _ => {}
            }
        }
        found
    }
}

// === impl AccessMethod ===

impl AccessMethod {
    fn from_options(options: &Options) -> Vec<Self> {
        let all = [
            (
                Self::Address,
                options.allow_list.is_some() || options.allow_list_config_map.is_some(),
            ),
            (Self::Password, options.basic_auth_secret.is_some()),
            (Self::ApiKey, options.api_key_secret.is_some()),
            (Self::Service, options.auth_url.is_some()),
        ];
        all.into_iter()
            .filter_map(|(method, is_set)| is_set.then_some(method))
            .collect()
    }

    fn name(self) -> &'static str {
        match self {
            Self::Address => "an allowed address",
            Self::Password => "a password",
            Self::ApiKey => "an API key",
            Self::Service => "external authentication",
        }
    }
}
