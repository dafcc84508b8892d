//! Closes the paths of an Ingress, so that they respond with 403. It does not read the options, so it works even if
//! another step has failed.

use crate::translation::{Finding, Reason, Result, Translation};
use route_model::{Match, PathType, text};

use super::{Path, Spec, facts::NamespaceHosts, spec::PathKind};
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
    pub(super) normalize_paths: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum CloseCondition {
    Now,
    Failed,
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

impl<'a> IngressPathCloser<'a> {
    pub(super) fn close(&self, translation: &mut Translation, when: CloseCondition) -> Result<()> {
        let names = self.paths_by_name(translation)?;
        match when {
            CloseCondition::Now => {
                self.close_names(translation, &names);
                Ok(())
            }
            CloseCondition::Failed => translation.on_failure(|translation| {
                self.close_names(translation, &names);
                Ok(())
            }),
        }
    }

    /// Returns each valid host and alias with the paths of its rule.
    fn paths_by_name(&self, translation: &mut Translation) -> Result<Vec<(String, &'a [Path])>> {
        let rules = &self.spec.rules;
        let mut names: Vec<_> = rules
            .iter()
            .map(|rule| (rule.host().to_owned(), rule.paths()))
            .collect();
        if names.is_empty() && self.spec.has_default_backend() {
            names.push((String::new(), &[]));
        }

        for rule in rules {
            let aliases = self.hosts.facts(translation, rule.host())?.aliases();
            names.extend(aliases.into_iter().map(|alias| (alias, rule.paths())));
        }

        names.retain(|(host, _)| {
            host.len() <= 253 && text::is_lower_word(host.strip_prefix("*.").unwrap_or(host), 0..=253, ".-")
        });
        Ok(names)
    }

    fn close_names(&self, translation: &mut Translation, names: &[(String, &[Path])]) {
        let namespace = self.hosts.namespace;
        let has_patterns = self.may_have_patterns();
        let mut budget = 0..MAX_PATHS;

        for (host, paths) in names {
            guard_all_spellings(translation, host);
            for path in *paths {
                if budget.next().is_none() {
                    close_route(translation, namespace, ClosedRequests::Prefix { host, path: "/" });
                    break;
                }
                self.close_path(translation, host, path, has_patterns);
            }

            if self.spec.has_default_backend() {
                let route = self.route;
                close_route(translation, namespace, ClosedRequests::DefaultBackend { host, route });
            }
        }
    }

    /// Returns whether the name of an annotation suggests that the paths are patterns.
    fn may_have_patterns(&self) -> bool {
        const ENDS: [&str; 3] = ["use-regex", "rewrite-target", "path-type"];

        let mut keys = self.annotations.keys().chain(self.default_annotations.keys());
        keys.any(|key| ENDS.iter().any(|end| key.ends_with(end)))
    }

    fn close_path(&self, translation: &mut Translation, host: &str, path: &Path, has_patterns: bool) {
        let namespace = self.hosts.namespace;
        let text = text::encode_path(path.text());
        let is_literal = text.len() <= 4096 && text::is_path(&text, "") && !text.contains(['$', '(', ')', '*', '+']);
        if !is_literal || (text != "/" && (has_patterns || path.kind == PathKind::ImplementationSpecific)) {
            close_route(translation, namespace, ClosedRequests::Prefix { host, path: &text });
        }
        if !is_literal {
            return;
        }

        let kind = if path.kind == PathKind::Exact {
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
            route: self.route,
        };
        close_route(translation, namespace, requests);
    }
}
