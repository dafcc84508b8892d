//! Rejects a user's templates that replace or use a private part of the bundled libraries.

use std::collections::BTreeSet;

use haptic_api::FieldError;
use haptic_model::Finding;
use haptic_render::usage::Usage;
use haptic_store::config_error;

use crate::{
    copies::LoadedLibrary,
    own_templates::{OwnTemplate, TemplateKind},
};

/// The snippets that a configuration may replace or include.
pub const REPLACEABLE_SNIPPETS: [&str; 8] = [
    "defaults/20-error-pages",
    "defaults/25-header-case",
    "global/20-header-case",
    "global/45-ciphers",
    "global/50-ssl",
    "ingress-backend-rules",
    "ingress-classes",
    "ingress-retries",
];
/// The snippets that a configuration may include or import, but not replace.
pub const INCLUDABLE_SNIPPETS: [&str; 7] = [
    "frontend/00-accept-proxy",
    "haptic-connections",
    "log-macros",
    "route-declarations",
    "route-policies-backend",
    "routing-backend",
    "service-servers",
];

/// What to use instead of a private template, by the start of its name. The first match applies.
const ALTERNATIVES: [(&[&str], &str); 15] = [
    (
        &[
            "ingress-backend",
            "ingress-policy",
            "ingress-protocol",
            "backend",
            "gateway-backend",
        ],
        "the hook `route-backend`, or the setting default_annotations",
    ),
    (&["ingress-unhandled"], "the hook `handled-annotations`"),
    (
        &["access-log", "frontend/00-access-log", "log-macros"],
        "the setting access_log",
    ),
    (
        &["gateway-http-frontend"],
        "the hook `frontend-gateway`, or the setting bind_options",
    ),
    (
        &["frontends/50-https"],
        "the hook `frontend-https`, or the setting bind_options",
    ),
    (
        &["http/", "haptic-http/"],
        "the hook `frontend-http`, or the setting bind_options",
    ),
    (
        &[
            "frontends/70-tcp",
            "tls-passthrough",
            "gateway-tcp-frontend",
            "gateway-tls-frontend",
        ],
        "the hook `frontend-tcp`, or the setting bind_options",
    ),
    (
        &["frontend/50-routing"],
        "the hook `routing-path`, or a rule that sets txn.backend in the hook `routed`",
    ),
    (
        &["routed/20-https-redirect", "routed/30-hsts"],
        "the settings https_redirect and hsts, or the hook `routed`",
    ),
    (
        &["frontend/10-forwarded", "frontend/00-identify"],
        "the setting trusted_proxy_headers, or the hook `frontend`",
    ),
    (
        &["frontend-macros", "routing-listeners"],
        "the result of `hook(\"frontend\")` as it is",
    ),
    (&["connections"], "the snippet `haptic-connections`"),
    (&["route-declarations"], "its macros as they are, in the hook `units`"),
    (
        &["ingress", "annotat", "gateway", "tcp-"],
        "declare_route and declare_backend in the hook `units`",
    ),
    (
        &["route-", "routing", "request-engine"],
        "the hook `routed` or `filters`, or a request plugin",
    ),
];

/// What a user's templates may do with a bundled snippet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    Replace,
    Include,
    Private,
}

// === impl Access ===

impl Access {
    pub fn for_snippet(name: &str) -> Self {
        if REPLACEABLE_SNIPPETS.contains(&name) {
            Self::Replace
        } else if INCLUDABLE_SNIPPETS.contains(&name) {
            Self::Include
        } else {
            Self::Private
        }
    }

    /// Returns the restriction as a sentence, if there is one.
    pub fn note(self) -> Option<&'static str> {
        match self {
            Self::Replace => None,
            Self::Include => Some("Your templates can include this, but not replace it."),
            Self::Private => Some("Private: your templates can neither replace nor include this."),
        }
    }
}

/// Returns an error for each private snippet or file of `libraries` that one of `templates` replaces or uses.
pub(crate) fn check(libraries: &[LoadedLibrary], templates: &[OwnTemplate<'_>]) -> Vec<Finding> {
    let bundled: Vec<_> = libraries.iter().filter(|library| library.original.is_some()).collect();
    if bundled.is_empty() {
        return Vec::new();
    }

    let mut findings = Vec::new();
    for template in templates {
        // The text of a replacement is usually the library's, whose uses would only repeat the error.
        if let Some(error) = check_name(template, &bundled) {
            findings.push(config_error(template.raw, error));
            continue;
        }
        for name in used_snippets(template) {
            let is_own = templates
                .iter()
                .any(|own| own.kind == TemplateKind::Snippet && own.name == name);
            let error = if is_own {
                None
            } else {
                check_use(template, &name, &bundled)
            };
            findings.extend(error.map(|error| config_error(template.raw, error)));
        }
    }
    findings
}

/// Returns the next step for a user who has replaced or used this template.
fn alternative(name: &str) -> String {
    let name = name.trim_start_matches('_');
    let listed = ALTERNATIVES
        .iter()
        .find(|(starts, _)| starts.iter().any(|start| name.starts_with(start)));
    let advice = match (listed, name.split_once('/')) {
        (Some((_, alternative)), _) => (*alternative).to_owned(),
        (None, Some((hook, _))) => format!("a setting, or another name in the hook `{hook}`"),
        (None, None) => "a hook, a setting or a public snippet".to_owned(),
    };
    format!("use {advice}; see `haptic docs templates#private-snippets`")
}

fn check_name(template: &OwnTemplate<'_>, bundled: &[&LoadedLibrary]) -> Option<FieldError> {
    let name = template.name;
    let (noun, owner) = match template.kind {
        TemplateKind::Snippet if Access::for_snippet(name) != Access::Replace => {
            ("snippet", find_owner(name, bundled)?)
        }
        TemplateKind::File => (
            "file",
            *bundled.iter().find(|library| library.spec.files.contains_key(name))?,
        ),
        _ => return None,
    };
    Some(FieldError {
        path: template.path(),
        message: format!(
            "`{name}` would replace a private {noun} of the library {}",
            owner.raw.name
        ),
        hint: Some(format!("rename it if it is your own, or else {}", alternative(name))),
    })
}

fn check_use(template: &OwnTemplate<'_>, name: &str, bundled: &[&LoadedLibrary]) -> Option<FieldError> {
    let owner = find_owner(name, bundled)?;
    if Access::for_snippet(name) != Access::Private {
        return None;
    }

    Some(FieldError {
        path: template.path(),
        message: format!(
            "this template uses `{name}`, which is a private snippet of the library {}",
            owner.raw.name
        ),
        hint: Some(alternative(name)),
    })
}

fn find_owner<'a>(snippet: &str, bundled: &[&'a LoadedLibrary]) -> Option<&'a LoadedLibrary> {
    bundled
        .iter()
        .copied()
        .find(|library| library.spec.template_snippets.contains_key(snippet))
}

/// Returns the snippets that a template includes, imports or renders. For a computed name, that is its literal start
/// followed by each string of the template.
fn used_snippets(template: &OwnTemplate<'_>) -> BTreeSet<String> {
    let Usage {
        snippets,
        computed_snippets,
        strings,
        ..
    } = &template.usage;
    let mut names: BTreeSet<_> = snippets.iter().map(|name| (*name).to_owned()).collect();
    for start in computed_snippets {
        // A plain word such as `ingress` is more likely to be any other string.
        let computed = strings.iter().map(|end| format!("{start}{end}"));
        names.extend(computed.filter(|name| name.contains(['-', '_', '/'])));
    }
    names
}
