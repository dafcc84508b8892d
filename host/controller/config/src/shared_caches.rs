//! Reports a user's cache that can give the responses of one route to the clients of another.
//!
//! HAProxy's key for a cache is the host and the path after all rewrites, which two routes can have in common.

use haptic_api::FieldError;
use haptic_model::{Finding, FindingCode, Severity};
use haptic_store::config_error;

use crate::{copies::LoadedLibrary, own_templates::OwnTemplate};

/// The library that applies the access control and the rewrites of routes.
const LIBRARY: &str = "routing";
/// The hooks whose rules run after a route's access control.
const BACKEND_HOOKS: [&str; 2] = ["ingress-backend-lines", "route-backend"];
const FRONTEND_HOOKS: [&str; 7] = [
    "filters",
    "frontend",
    "frontend-gateway",
    "frontend-http",
    "frontend-https",
    "routed",
    "routing-path",
];

pub(crate) fn check(libraries: &[LoadedLibrary], templates: &[OwnTemplate<'_>]) -> Vec<Finding> {
    let is_loaded = |library: &LoadedLibrary| library.original.is_some_and(|original| original.name == LIBRARY);
    if !libraries.iter().any(is_loaded) {
        return Vec::new();
    }

    let warning = |template: &OwnTemplate<'_>| {
        let error = FieldError {
            path: template.path(),
            message: "this cache can give the responses of a protected route to the clients of another".to_owned(),
            hint: Some(
                "use it in a backend, with the backend's name in the path; see `haptic docs patterns#a-cache`"
                    .to_owned(),
            ),
        };
        Finding {
            severity: Severity::Warning,
            code: FindingCode::TemplateWarning,
            ..config_error(template.raw, error)
        }
    };
    templates
        .iter()
        .filter(|template| mixes_routes(template))
        .map(warning)
        .collect()
}

fn mixes_routes(template: &OwnTemplate<'_>) -> bool {
    let hook = template.hook().unwrap_or_default();
    let is_backend = BACKEND_HOOKS.contains(&hook) || template.name == "ingress-backend-rules";
    if !is_backend && !FRONTEND_HOOKS.contains(&hook) {
        return false;
    }

    let mut has_own_key = false;
    for line in template.text.lines() {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            [
                "http-request",
                "set-path" | "set-pathq" | "set-query" | "set-uri",
                format,
                ..,
            ] => {
                has_own_key = is_backend && format.contains("be_name");
            }
            ["http-request", "cache-use", ..] if !has_own_key => return true,
            _ => {}
        }
    }
    false
}
