//! Finds the operator's own rules that a request may pass. A trace runs only the request engine, so it ignores them.

use std::sync::Arc;

use haptic_config::BUNDLED_LIBRARIES;
use haptic_model::CONFIG_PATH;
use haptic_render::Template;

use crate::{Action, Explainer, TemplateLine, route::Trace};

/// The hooks whose rules any request may pass.
const FRONTEND_HOOKS: [&str; 10] = [
    "defaults",
    "filters",
    "frontend",
    "frontend-gateway",
    "frontend-http",
    "frontend-https",
    "frontend-tcp",
    "haptic-http",
    "routed",
    "routing-path",
];
/// The hooks and snippets with the rules of a route's backend.
const BACKEND_HOOKS: [&str; 4] = [
    "ingress-backend-lines",
    "ingress-backend-rules",
    "ingress-retries",
    "route-backend",
];
const DEFAULT_BACKEND_HOOK: &str = "default-backend";
/// The keywords of the rules that can answer, edit or route a request, and the filter that can print any of them.
const RULE_WORDS: [&str; 7] = [
    "default_backend",
    "http-request",
    "raw",
    "redirect",
    "tcp-request",
    "use-server",
    "use_backend",
];

impl Explainer<'_> {
    /// Returns the first rule of each own template that could change the result of a trace.
    pub(crate) fn own_rules(&self, trace: &Trace) -> Vec<TemplateLine> {
        let hooks = passed_hooks(trace);
        let mut passed: Vec<Arc<str>> = Vec::new();
        for (name, template) in self.renderer.templates() {
            let hook = name.split_once('/').map_or(&**name, |(hook, _)| hook);
            if hooks.contains(&hook) && is_own(name, template) {
                passed.extend(self.renderer.with_includes(name));
            }
        }

        let templates = self.renderer.templates();
        let own = templates.filter(|(name, template)| passed.contains(name) && is_own(name, template));
        own.filter_map(|(_, template)| Some(self.template_line(&template.name, first_rule(template)?)))
            .collect()
    }
}

fn passed_hooks(trace: &Trace) -> Vec<&'static str> {
    let mut hooks = vec![CONFIG_PATH];
    hooks.extend(FRONTEND_HOOKS);

    let of_listeners = trace.listeners.iter().flat_map(|listener| &listener.decision);
    for decision in trace.decision.iter().chain(of_listeners) {
        match decision.action {
            Action::Forward { .. } => hooks.extend(BACKEND_HOOKS),
            Action::Reply { status: 404, .. } => hooks.push(DEFAULT_BACKEND_HOOK),
            Action::Reply { .. } | Action::Close => {}
        }
    }
    hooks
}

/// Returns whether no bundled library has this template. An edited one is the operator's.
fn is_own(name: &str, template: &Template) -> bool {
    !BUNDLED_LIBRARIES.iter().any(|library| {
        let bundled = if name == CONFIG_PATH {
            library
                .spec()
                .haproxy_config
                .as_ref()
                .map(|main| main.template.as_str())
        } else {
            library.snippet(name)
        };
        bundled == Some(&*template.source)
    })
}

fn first_rule(template: &Template) -> Option<u32> {
    let is_separator = |character: char| !character.is_alphanumeric() && !matches!(character, '-' | '_');
    let has_rule = |line: &str| line.split(is_separator).any(|word| RULE_WORDS.contains(&word));
    let mut lines = (1..).zip(template.source.lines());
    lines.find(|(_, line)| has_rule(line)).map(|(number, _)| number)
}
