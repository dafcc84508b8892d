//! Closes the paths of an Ingress, so that they respond with 403. It does not read the options, so it works even if
//! another step has failed.

use crate::translation::{Finding, Reason, Result, Translation};
use route_model::{Match, PathType, text};

use super::{Path, Spec, facts::NamespaceHosts};
use crate::closing::{ClosedRequests, close_route, guard_all_spellings};
use crate::{annotations::restricting::suggests_restriction, options::OptionMap};

/// The number of paths that are closed one by one, counted for each name.
const MAX_PATHS: usize = 20_000;

/// What is needed to close the paths of an Ingress.
pub(super) struct IngressPathCloser<'a> {
    /// `NAMESPACE/NAME`.
    pub(super) route: &'a str,
    pub(super) spec: &'a Spec,
    pub(super) hosts: &'a NamespaceHosts<'a>,
    pub(super) annotations: &'a OptionMap,
    pub(super) default_annotations: &'a OptionMap,
    /// Whether the library `annotations` is loaded.
    pub(super) has_facts: bool,
    pub(super) normalize_paths: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum CloseCondition {
    Now,
    Failed,
    /// The unit fails, and the name of an annotation suggests a restriction.
    FailedAndRestricted,
}

/// Returns whether the name or the text of an annotation or of a default suggests that it restricts access.
pub(crate) fn has_restriction(annotations: &OptionMap, defaults: &OptionMap) -> bool {
    let mut all = annotations
        .iter()
        .chain(defaults.iter().filter(|(key, _)| !annotations.contains_key(*key)));
    all.any(|(key, value)| suggests_restriction(key, value))
}

pub(super) fn closed_routes() -> Finding {
    let message = "routes are closed with 403, because their access control cannot be enforced";
    Finding::warning(Reason::RouteClosed, message, "fix the other findings of this Ingress")
}

impl IngressPathCloser<'_> {
    pub(super) fn close(&self, translation: &mut Translation, when: CloseCondition) -> Result<()> {
        if when == CloseCondition::FailedAndRestricted && !has_restriction(self.annotations, self.default_annotations) {
            return Ok(());
        }
        let Self {
            spec, hosts, has_facts, ..
        } = *self;
        let mut rules: Vec<_> = spec.rules().map(|rule| (rule.host().to_owned(), Some(rule))).collect();
        if rules.is_empty() && spec.has_default_backend() {
            rules.push((String::new(), None));
        }
        for rule in spec.rules().filter(|_| has_facts) {
            rules.extend(
                hosts
                    .facts(translation, rule.host())?
                    .aliases()
                    .into_iter()
                    .map(|alias| (alias, Some(rule))),
            );
        }
        rules.retain(|(host, _)| {
            host.len() <= 253 && text::is_lower_word(host.strip_prefix("*.").unwrap_or(host), 0..=253, ".-")
        });
        let mut keys = self.annotations.keys().chain(self.default_annotations.keys());
        let has_patterns = keys.any(|key| {
            ["use-regex", "rewrite-target", "path-type"]
                .iter()
                .any(|end| key.ends_with(end))
        });
        let declare = |translation: &mut Translation| {
            let mut budget = 0..MAX_PATHS;
            for (host, rule) in &rules {
                if has_facts {
                    guard_all_spellings(translation, host);
                }
                for path in rule.iter().flat_map(|rule| rule.paths()) {
                    if budget.next().is_none() {
                        close_route(translation, hosts.namespace, ClosedRequests::Prefix { host, path: "/" });
                        break;
                    }
                    self.close_path(translation, host, path, has_patterns);
                }
                if spec.has_default_backend() {
                    let route = self.logged_route();
                    close_route(
                        translation,
                        hosts.namespace,
                        ClosedRequests::DefaultBackend { host, route },
                    );
                }
            }
            Ok(())
        };
        if when == CloseCondition::Now {
            declare(translation)
        } else {
            translation.on_failure(declare)
        }
    }

    fn logged_route(&self) -> Option<&str> {
        self.has_facts.then_some(self.route)
    }

    fn close_path(&self, translation: &mut Translation, host: &str, path: &Path, has_patterns: bool) {
        let text = text::encode_path(&path.text());
        let is_literal = text.len() <= 4096 && text::is_path(&text, "") && !text.contains(['$', '(', ')', '*', '+']);
        if !is_literal || (text != "/" && (has_patterns || path.path_type == "ImplementationSpecific")) {
            close_route(
                translation,
                self.hosts.namespace,
                ClosedRequests::Prefix { host, path: &text },
            );
        }
        if is_literal {
            let kind = if path.path_type == "Exact" {
                PathType::Exact
            } else {
                PathType::Prefix
            };
            let matching = &Match {
                kind,
                path: text,
                ..Match::default()
            };
            let requests = ClosedRequests::Path {
                host,
                matching,
                normalize_paths: self.normalize_paths,
                route: self.logged_route(),
            };
            close_route(translation, self.hosts.namespace, requests);
        }
    }
}
