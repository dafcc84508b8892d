//! One rule of a route.
//!
//! A rule with a filter that cannot be applied responds with an error. If it were skipped, a wider rule would serve its
//! requests unfiltered.

mod external_auth;
mod filters;
mod matches;
mod sessions;
mod settings;

use std::collections::BTreeSet;

use crate::translation::{Reason, Result, Translation, policies::Effect};
use route_model::{AccessControl, CLOSED_BACKEND, Filters, Match, Policy, REJECTING_BACKEND, Target};
use serde_json::{Map, Value};

pub(crate) use self::filters::ListenerPort;
use self::settings::RuleSettings;
use crate::annotations::unenforced::Protection;
use crate::dependencies::Purpose;
use crate::gateway::{
    conditions::Problem,
    route::{
        RouteScope,
        objects::{BackendReference, NamedValue, ParsedFilter, ParsedRule, Rule, RuleBackend, RuleFilter},
        spend_copies,
    },
};

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum RouteKind {
    Http,
    Grpc,
    Stream,
}

impl NamedValue {
    /// Returns the value without the line break with which a block scalar of YAML ends.
    fn header_value(&self) -> String {
        self.value.0.trim_matches(['\r', '\n']).to_owned()
    }
}

/// The combined result of the filters of a rule, or of one of its backends.
#[derive(Clone, Default)]
pub(crate) struct CombinedFilters {
    pub(crate) filters: Filters,
    /// The RoutePolicies of the `ExtensionRef` filters: those of the rule, and then those of the backend.
    pub(crate) policies: Vec<Vec<String>>,
    /// The policy options derived from other fields of the rule, such as `sessionPersistence`.
    pub(crate) options: Map<String, Value>,
    /// The access control of each of its `ExternalAuth` filters.
    pub(crate) access_controls: Vec<AccessControl>,
}

#[derive(Default)]
pub(crate) struct TranslatedRule {
    pub(crate) matches: Vec<Match>,
    /// One list of targets for each match, or a single list that all matches share.
    pub(crate) targets: Vec<Vec<Target>>,
    /// Why the rule responds with an error.
    pub(crate) error: Option<String>,
    /// Why another object keeps it from serving its requests.
    pub(crate) blocked: Option<String>,
    /// The errors of the matches that are invalid, and therefore missing from `matches`.
    pub(crate) invalid_matches: Vec<String>,
    /// Messages about the settings that are ignored while the rule is still served.
    pub(crate) limited: Vec<String>,
    pub(crate) unresolved: Option<Problem>,
    /// Whether its own filters or policies may restrict access.
    pub(crate) is_restricted: bool,
    /// Whether they are known to restrict access. A reference to a policy without access control does not count.
    pub(crate) has_access_control: bool,
}

struct RuleTranslator<'a, 'b, 'unit> {
    translation: &'a mut Translation<'unit>,
    scope: &'a mut RouteScope<'b>,
    field: &'a str,
    rule: &'a Rule,
    is_closed: bool,
    output: TranslatedRule,
}

pub(crate) fn translate(
    translation: &mut Translation,
    scope: &mut RouteScope<'_>,
    field: &str,
    rule: &Rule,
) -> Result<TranslatedRule> {
    let mut output = TranslatedRule::default();
    for (index, matching) in rule.matches.iter().enumerate() {
        match matching.read(scope.kind) {
            Ok(matching) => output.matches.push(matching),
            Err(error) => output
                .invalid_matches
                .push(format!("{field}.matches[{index}]: {error}")),
        }
    }

    let mut translator = RuleTranslator {
        is_closed: scope.is_closed(),
        translation,
        scope,
        field,
        rule,
        output,
    };
    let targets = translator.targets()?;
    Ok(TranslatedRule {
        targets,
        ..translator.output
    })
}

/// Returns the matches of a rule, with `None` for an invalid one.
pub(crate) fn parse_matches(rule: &ParsedRule, kind: RouteKind) -> Vec<Option<Match>> {
    let Some(matches) = rule.matches() else {
        return vec![None];
    };
    matches.iter().map(|matching| matching.read(kind).ok()).collect()
}

/// Returns the first entry of each name, because only that one counts.
fn first_of_each(entries: &[NamedValue], name: fn(&str) -> String) -> Vec<(String, &NamedValue)> {
    let mut seen = BTreeSet::new();
    entries
        .iter()
        .map(|entry| (name(&entry.name), entry))
        .filter(|(name, _)| seen.insert(name.clone()))
        .collect()
}

// === impl RouteKind ===

impl RouteKind {
    pub(crate) fn from_name(kind: &str) -> Self {
        match kind {
            "HTTPRoute" => Self::Http,
            "GRPCRoute" => Self::Grpc,
            _ => Self::Stream,
        }
    }

    /// Returns the backend that responds with an error.
    fn failing_backend(self) -> &'static str {
        match self {
            Self::Http => "haptic-invalid",
            Self::Grpc => "haptic-unavailable",
            Self::Stream => REJECTING_BACKEND,
        }
    }
}

// === impl RuleTranslator ===

impl RuleTranslator<'_, '_, '_> {
    fn targets(&mut self) -> Result<Vec<Vec<Target>>> {
        let rule = self.rule;
        let kind = self.scope.kind;
        let RuleSettings { filters, retry, .. } = self.settings();
        let options = self.session_options();
        let shared = self.filters(
            &rule.filters,
            CombinedFilters {
                filters,
                options,
                ..CombinedFilters::default()
            },
        )?;
        self.spend_targets(&shared)?;

        let mut by_backend = Vec::new();
        for backend in &rule.backend_refs {
            by_backend.extend(self.backend_targets(backend, &shared, &retry)?);
        }
        if by_backend.is_empty() {
            by_backend.push(self.targets_without_backend(&shared)?);
        }
        let by_match = self.group_by_match(&by_backend);

        if self.is_closed && kind != RouteKind::Stream {
            return Ok(vec![vec![Target::new(CLOSED_BACKEND)]]);
        }
        if self.is_closed {
            return Ok(vec![vec![Target {
                policy: Policy::deny_all(),
                ..Target::new(REJECTING_BACKEND)
            }]]);
        }
        if self.output.error.is_some() || self.output.blocked.is_some() {
            let guard = self.output.is_restricted && kind != RouteKind::Stream;
            return Ok(vec![vec![Target {
                guard,
                ..Target::new(kind.failing_backend())
            }]]);
        }
        Ok(by_match)
    }

    /// Pays for the targets. Each backend gets a copy of the rule's filters for each match.
    fn spend_targets(&mut self, shared: &CombinedFilters) -> Result<()> {
        let rule = self.rule;
        let count = rule.backend_refs.len().saturating_mul(rule.matches.len());
        self.translation.spend_names(count)?;
        spend_copies(
            self.translation,
            count,
            rule.filters.iter().map(|filter| filter.bytes).sum(),
        )?;

        if !shared.options.is_empty() {
            // With session persistence, each target lists all backends.
            self.translation
                .spend_names(rule.backend_refs.len().saturating_pow(2))?;
        }
        Ok(())
    }

    /// Returns one target for each match, or one for all. A backend without a usable weight has none.
    fn backend_targets(
        &mut self,
        backend: &RuleBackend,
        shared: &CombinedFilters,
        retry: &str,
    ) -> Result<Option<Vec<Target>>> {
        let earlier_error = self.output.error.take();
        let filtered = self.filters(&backend.filters, shared.clone())?;
        if let Some(error) = self.output.error.take_if(|_| backend.weight == Some(0)) {
            self.output.limited.push(format!(
                "{error}; that backend has the weight 0, so the others serve the rule"
            ));
        }
        self.output.error = self.output.error.take().or(earlier_error);

        let reference = BackendReference::require(&backend.reference)?;
        let mut effect = self.effect(&filtered, Some(reference))?;
        let resolved = self.scope.resolve(self.translation, reference, retry, effect.variant)?;
        let name = match self.usable(resolved) {
            Some(name) => effect.fallback.unwrap_or(name),
            None => self.scope.kind.failing_backend().to_owned(),
        };

        match backend.weight {
            Some(0) => return Ok(None),
            Some(..=Target::MAX_WEIGHT) => {}
            _ => {
                self.fail("a weight must be a number from 0 to 1000000");
                return Ok(None);
            }
        }

        for target in &mut effect.targets {
            target.backend.clone_from(&name);
            target.weight = backend.weight;
            if self.scope.is_verified(&name) && crate::listed::is_requested(self.translation)? {
                target.listed.get_or_insert_default().is_verified = true;
            }
        }
        Ok(Some(effect.targets))
    }

    fn targets_without_backend(&mut self, shared: &CombinedFilters) -> Result<Vec<Target>> {
        let mut targets = self.effect(shared, None)?.targets;
        let backend = match self.scope.default_backend() {
            Some(backend) if self.rule.backend_refs.is_empty() => backend,
            _ => self.scope.kind.failing_backend(),
        };

        for target in &mut targets {
            backend.clone_into(&mut target.backend);
        }
        Ok(targets)
    }

    /// Turns the targets of each backend into the targets of each match, and checks their size.
    fn group_by_match(&mut self, by_backend: &[Vec<Target>]) -> Vec<Vec<Target>> {
        let mut by_match = Vec::new();
        for index in 0..by_backend.iter().map(Vec::len).max().unwrap_or_default().max(1) {
            let match_targets = by_backend
                .iter()
                .filter_map(|targets| targets.get(index).or(targets.first()));
            let mut targets: Vec<_> = match_targets.cloned().collect();
            if !sessions::span_backends(&mut targets) {
                self.serve_without("affinity to one of its backends, because their filters differ");
            }

            match Target::check_sizes(&targets, &self.scope.name) {
                Err(error) if targets.iter().any(|target| !target.policy.guards.is_empty()) => {
                    self.output.blocked = Some(format!("{}, with the policies of its parents: {error}", self.field));
                }
                Err(error) => self.fail(&error),
                Ok(()) => {}
            }
            by_match.push(targets);
        }
        by_match
    }

    /// Applies the policies to the filters of one backend.
    fn effect(&mut self, filtered: &CombinedFilters, backend: Option<&BackendReference>) -> Result<Effect> {
        let mut effect = self.scope.effect(
            self.translation,
            &self.rule.name,
            filtered,
            &self.output.matches,
            backend,
        )?;
        if effect.closed.is_none() {
            let is_protected =
                !filtered.access_controls.is_empty() || effect.targets.iter().all(Target::restricts_access);
            effect.closed =
                self.scope
                    .find_unenforced(self.translation, backend, Protection::enforced_if(is_protected))?;
        }

        self.output.is_restricted |= effect.is_restricted;
        self.output.has_access_control |= effect.is_restricted;
        for _ in &effect.callbacks {
            self.translation.spend_patterns(&self.output.matches)?;
        }
        self.scope.add_callbacks(&effect, &self.output.matches);
        for dependency in std::mem::take(&mut effect.dependencies) {
            self.scope.add_dependency(self.field, dependency);
        }
        if let Some(problem) = &effect.closed {
            self.is_closed = true;
            self.output.blocked = Some(format!("{} is closed, because {problem}", self.field));
        }
        effect.limited.iter().for_each(|setting| self.serve_without(setting));
        for target in &mut effect.targets {
            target.policy.guards.extend(filtered.access_controls.iter().cloned());
            target.filters.plain.take_if(|_| !filtered.access_controls.is_empty());
        }
        Ok(effect)
    }

    fn settings(&mut self) -> RuleSettings {
        let rule = self.rule;
        let settings = settings::read(&rule.timeouts, rule.retry.as_ref())
            .inspect_err(|problem| self.fail(problem))
            .unwrap_or_default();
        settings
            .limitation
            .iter()
            .for_each(|limitation| self.serve_without(limitation));
        settings
    }

    fn session_options(&mut self) -> Map<String, Value> {
        let Some(persistence) = &self.rule.session_persistence else {
            return Map::new();
        };

        let read = sessions::read(persistence, &format!("{} {}", self.scope.name, self.field));
        let (options, limitation) = read.inspect_err(|error| self.fail(error)).unwrap_or_default();
        if let Some(limitation) = limitation {
            self.serve_without(limitation);
        }
        options
    }

    fn filters(&mut self, listed: &[ParsedFilter], mut filtered: CombinedFilters) -> Result<CombinedFilters> {
        filtered.policies.push(Vec::new());
        for filter in listed {
            self.output.is_restricted |= filter.may_restrict_access();
            self.output.has_access_control |= filter.is_external_auth();
            match filter.settings.get() {
                Ok(settings) => self.add_filter(settings, &mut filtered)?,
                Err(error) => self.fail(&error),
            }
        }
        Ok(filtered)
    }

    fn add_filter(&mut self, filter: &RuleFilter, filtered: &mut CombinedFilters) -> Result<()> {
        // A header modifier is compared with itself and with all earlier ones.
        let edits = filter.count_header_edits(&filtered.filters);
        self.translation.spend_names(edits)?;
        self.translation.spend_comparisons(edits, edits)?;

        match (filter.kind.as_str(), &filter.request_mirror, &filter.external_auth) {
            ("ExtensionRef", ..) => match self.scope.find_policy(self.translation, &filter.extension_ref)? {
                Ok(name) => filtered
                    .policies
                    .last_mut()
                    .expect("each list of filters has an item")
                    .push(name),
                Err(problem) if problem.0 == Reason::InvalidKind => {
                    self.fail(&problem.1);
                    self.report_unresolved(&problem);
                }
                Err(problem) => {
                    // The rule is closed until the policy exists.
                    self.output.has_access_control = true;
                    self.output.blocked = Some(format!("{}: {}", self.field, problem.1));
                    self.report_unresolved(&problem);
                }
            },
            ("ExternalAuth", _, Some(auth)) if self.scope.kind == RouteKind::Http => {
                let reference = BackendReference::require(&auth.backend_ref)?;
                let resolved = self.scope.resolve(self.translation, reference, "", None)?;
                let Some(backend) = self.usable(resolved) else {
                    self.output.blocked = Some(format!("{}: ExternalAuth has no backend", self.field));
                    return Ok(());
                };

                self.scope
                    .add_filter_service(self.field, Purpose::Authentication, reference);
                match auth.access_control(backend) {
                    Ok(access_control) => filtered.access_controls.push(access_control),
                    Err(problem) => self.fail(&problem),
                }
            }
            ("RequestMirror", Some(mirror), _) => {
                let reference = BackendReference::require(&mirror.backend_ref)?;
                let resolved = self.scope.resolve(self.translation, reference, "", None)?;
                let backend = self.usable(resolved).filter(|_| mirror.per_million() > 0);
                if self.scope.kind == RouteKind::Grpc {
                    self.serve_without("its mirror, because gRPC calls cannot be mirrored");
                } else if let Some(backend) = backend {
                    self.scope.add_filter_service(self.field, Purpose::Mirror, reference);
                    filtered
                        .filters
                        .mirror
                        .get_or_insert_default()
                        .push(format!("{}:{backend}", mirror.per_million()));
                }
            }
            _ => match filter.apply(&mut filtered.filters, &self.rule.matches, &self.scope.port()) {
                Ok(skipped) => skipped.iter().for_each(|name| {
                    self.serve_without(&format!(
                        "its edit of the header {name}, which HAProxy sets for each connection"
                    ));
                }),
                Err(error) => self.fail(&error),
            },
        }
        Ok(())
    }

    fn usable(&mut self, (backend, problem): (Option<String>, Option<Problem>)) -> Option<String> {
        if let Some(problem) = &problem {
            self.report_unresolved(problem);
        }
        backend
    }

    fn report_unresolved(&mut self, Problem(reason, message): &Problem) {
        self.output
            .unresolved
            .get_or_insert(Problem(*reason, format!("{}: {message}", self.field)));
    }

    fn serve_without(&mut self, setting: &str) {
        self.output
            .limited
            .push(format!("{} is served without {setting}", self.field));
    }

    fn fail(&mut self, error: &str) {
        self.output.error = Some(format!("{}: {error}", self.field));
    }
}
