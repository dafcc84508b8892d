//! Rejects a user's lines that HAProxy does not accept beside an SPOE filter.
//!
//! The hook `frontend` may get that filter only with the first request check, so `haproxy -c` would find the conflict
//! after a tenant's change instead of the operator's.

use haptic_api::FieldError;
use haptic_model::{Finding, syntax};
use haptic_render::usage::Usage;
use haptic_store::config_error;

use crate::{copies::LoadedLibrary, own_templates::OwnTemplate};

/// The library that adds the filter.
const LIBRARY: &str = "route-access";
/// The rules that need a filter, each with the start of its declaration.
const FILTERED_RULES: [(&str, &str); 2] = [
    ("compression algo", "filter comp"),
    ("http-request cache-use", "filter cache"),
];

pub(crate) fn check(libraries: &[LoadedLibrary], templates: &[OwnTemplate<'_>]) -> Vec<Finding> {
    if !libraries
        .iter()
        .any(|library| library.original.is_some_and(|original| original.name == LIBRARY))
    {
        return Vec::new();
    }

    let mut findings = Vec::new();
    for template in templates {
        let conflicts = [check_default_path(template), check_filters(template, templates)];
        for (message, hint) in conflicts.into_iter().flatten() {
            let error = FieldError {
                path: template.path(),
                message,
                hint: Some(hint.to_owned()),
            };
            findings.push(config_error(template.raw, error));
        }
    }
    findings
}

/// The hook `global` ends with `default-path current`, so only a later line counts.
fn check_default_path(template: &OwnTemplate<'_>) -> Option<(String, &'static str)> {
    if template.hook() == Some("global") {
        return None;
    }

    let line = template.text.lines().rfind(|line| starts_with(line, "default-path"))?;
    let (_, later_text) = template.text.rsplit_once(line)?;
    if starts_with(line, "default-path current") || Usage::scan(later_text).hooks.contains("global") {
        return None;
    }
    let message = format!(
        "`{}` breaks the relative paths that follow the SPOE filter of request checks",
        line.trim()
    );
    Some((message, "use `default-path current`"))
}

/// Checks a frontend of the user's own. The bundled frontends declare their filters.
fn check_filters(template: &OwnTemplate<'_>, all: &[OwnTemplate<'_>]) -> Option<(String, &'static str)> {
    if !template.usage.hooks.contains("frontend") {
        return None;
    }

    let in_sections = syntax::lines_in_sections(template.text).filter(|(section, _)| *section != "backend");
    let in_hooks = all
        .iter()
        .filter(|other| matches!(other.hook(), Some("defaults" | "frontend" | "routed" | "filters")));
    let lines: Vec<_> = in_sections
        .map(|(_, line)| line)
        .chain(in_hooks.flat_map(|other| other.text.lines()))
        .collect();
    let has_line = |start| lines.iter().any(|line| starts_with(line, start));

    let (rule, _) = FILTERED_RULES
        .into_iter()
        .find(|(rule, filter)| has_line(rule) && !has_line(filter))?;
    let message = format!("a frontend with the hook `frontend` has `{rule}`, but no `filter` line for it");
    Some((
        message,
        "add `filter compression` or `filter cache NAME`, or move the rule to a backend",
    ))
}

fn starts_with(line: &str, words: &str) -> bool {
    line.split_whitespace().collect::<Vec<_>>().join(" ").starts_with(words)
}
