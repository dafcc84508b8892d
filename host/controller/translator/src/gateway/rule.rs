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

use crate::translation::{Query, Reason, Result, Translation, parse, policies::Effect};
use route_model::{AccessControl, CLOSED_BACKEND, Filters, Match, Target};
use serde::Deserialize;
use serde_json::{Map, Value};

pub(crate) use self::filters::ListenerPort;
use self::{
    filters::RuleFilter,
    matches::RuleMatch,
    settings::{Retry, RuleSettings, Timeouts},
};
use crate::annotations::unenforced::Protection;
use crate::dependencies::Purpose;
use crate::gateway::{conditions::Problem, objects::read, route::RouteScope};

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum RouteKind {
    Http,
    Grpc,
    Stream,
}

/// A header or a query parameter.
#[derive(Deserialize)]
struct NamedValue {
    name: String,
    value: Value,
    #[serde(rename = "type")]
    kind: Option<String>,
}

impl NamedValue {
    /// Returns the value without the line break with which a block scalar of YAML ends.
    fn header_value(&self) -> String {
        crate::translation::to_text(&self.value)
            .trim_matches(['\r', '\n'])
            .to_owned()
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Rule {
    name: String,
    matches: Vec<RuleMatch>,
    filters: Vec<Value>,
    backend_refs: Vec<Value>,
    timeouts: Timeouts,
    retry: Option<Retry>,
    session_persistence: Value,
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
    mut rule: Rule,
) -> Result<TranslatedRule> {
    if rule.matches.is_empty() {
        rule.matches.push(RuleMatch::default());
    }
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
        rule: &rule,
        output,
    };
    let targets = translator.targets()?;
    Ok(TranslatedRule {
        targets,
        ..translator.output
    })
}

/// Returns the matches of a rule, with `None` for an invalid one.
pub(crate) fn parse_matches(rule: &Value, kind: RouteKind) -> Vec<Option<Match>> {
    let Ok(mut matches) = read::<Vec<RuleMatch>>("matches", &rule["matches"]) else {
        return vec![None];
    };
    if matches.is_empty() {
        matches.push(RuleMatch::default());
    }
    matches.iter().map(|matching| matching.read(kind).ok()).collect()
}

/// Returns the filters of a backend. A value that is not a list counts as one filter, so that it is not ignored.
fn reference_filters(reference: &Value) -> &[Value] {
    reference.get("filters").map_or(&[], |filters| {
        filters.as_array().map_or(std::slice::from_ref(filters), Vec::as_slice)
    })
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

impl RuleTranslator<'_, '_, '_> {
    fn targets(&mut self) -> Result<Vec<Vec<Target>>> {
        let rule = self.rule;
        let kind = self.scope.kind;
        let failing = match kind {
            RouteKind::Http => "haptic-invalid",
            RouteKind::Grpc => "haptic-unavailable",
            RouteKind::Stream => "none",
        };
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
        // Each backend gets a copy of the rule's filters for each match.
        let target_count = rule.backend_refs.len().saturating_mul(rule.matches.len());
        self.translation.spend_names(target_count)?;
        self.translation.spend_copies(target_count, &rule.filters)?;
        if !shared.options.is_empty() {
            // With session persistence, each target lists all backends.
            self.translation
                .spend_names(rule.backend_refs.len().saturating_pow(2))?;
        }

        let mut by_backend = Vec::new();
        for reference in &rule.backend_refs {
            let earlier_error = self.output.error.take();
            let filtered = self.filters(reference_filters(reference), shared.clone())?;
            if let Some(error) = self.output.error.take_if(|_| reference["weight"] == 0) {
                self.output.limited.push(format!(
                    "{error}; that backend has the weight 0, so the others serve the rule"
                ));
            }
            self.output.error = self.output.error.take().or(earlier_error);
            let Effect {
                mut targets,
                variant,
                fallback,
                ..
            } = self.effect(&filtered, Some(reference))?;
            let resolved = self.scope.resolve(self.translation, reference, &retry, variant)?;
            let backend = self
                .usable(resolved)
                .map_or(failing.to_owned(), |name| fallback.unwrap_or(name));
            match reference.get("weight").map_or(Some(1), Value::as_u64) {
                Some(0) => {}
                weight @ Some(..=Target::MAX_WEIGHT) => {
                    for target in &mut targets {
                        target.backend.clone_from(&backend);
                        target.weight = weight;
                        if self.scope.is_verified(&backend) && crate::listed::is_requested(self.translation)? {
                            target.listed.get_or_insert_default().is_verified = true;
                        }
                    }
                    by_backend.push(targets);
                }
                _ => self.fail("a weight must be a number from 0 to 1000000"),
            }
        }
        if by_backend.is_empty() {
            let targets = self.effect(&shared, None)?.targets.into_iter();
            let backend = self
                .scope
                .default_backend()
                .filter(|_| rule.backend_refs.is_empty())
                .unwrap_or(failing);
            by_backend.push(
                targets
                    .map(|target| Target {
                        backend: backend.to_owned(),
                        ..target
                    })
                    .collect(),
            );
        }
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
        if self.is_closed && kind != RouteKind::Stream {
            return Ok(vec![vec![Target::new(CLOSED_BACKEND)]]);
        }
        if self.is_closed || self.output.error.is_some() || self.output.blocked.is_some() {
            let guard = self.output.is_restricted && kind != RouteKind::Stream;
            return Ok(vec![vec![Target {
                guard,
                ..Target::new(failing)
            }]]);
        }
        Ok(by_match)
    }

    /// Applies the policies to the filters of one backend.
    fn effect(&mut self, filtered: &CombinedFilters, backend: Option<&Value>) -> Result<Effect> {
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
        let persistence = &self.rule.session_persistence;
        if persistence.is_null() {
            return Map::new();
        }
        let read = sessions::read(persistence, &format!("{} {}", self.scope.name, self.field));
        let (options, limitation) = read.inspect_err(|error| self.fail(error)).unwrap_or_default();
        if let Some(limitation) = limitation {
            self.serve_without(limitation);
        }
        if self.has_policy_rules() {
            return options;
        }
        self.serve_without("sessionPersistence, which needs the library annotations");
        Map::new()
    }

    fn has_policy_rules(&mut self) -> bool {
        self.translation
            .value(Query::setting_keys("annotation_vocabularies"))
            .get(0)
            .is_some()
    }

    fn filters(&mut self, listed: &[Value], mut filtered: CombinedFilters) -> Result<CombinedFilters> {
        filtered.policies.push(Vec::new());
        for filter in listed {
            self.output.is_restricted |= ["ExtensionRef", "ExternalAuth"]
                .iter()
                .any(|kind| filter["type"] == *kind);
            self.output.has_access_control |= filter["type"] == "ExternalAuth";
            match parse(filter) {
                Ok(filter) => self.add_filter(filter, &mut filtered)?,
                Err(error) => self.fail(&error),
            }
        }
        Ok(filtered)
    }

    fn add_filter(&mut self, filter: RuleFilter, filtered: &mut CombinedFilters) -> Result<()> {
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
                let resolved = self.scope.resolve(self.translation, &auth.backend_ref, "", None)?;
                match (self.usable(resolved), self.has_policy_rules()) {
                    (_, false) => self.fail("the filter ExternalAuth needs the library annotations"),
                    (None, _) => self.output.blocked = Some(format!("{}: ExternalAuth has no backend", self.field)),
                    (Some(backend), _) => {
                        self.scope
                            .add_filter_service(self.field, Purpose::Authentication, &auth.backend_ref)?;
                        filtered
                            .access_controls
                            .extend(auth.access_control(backend).inspect_err(|problem| self.fail(problem)));
                    }
                }
            }
            ("RequestMirror", Some(mirror), _) => {
                let resolved = self.scope.resolve(self.translation, &mirror.backend_ref, "", None)?;
                let backend = self.usable(resolved).filter(|_| mirror.per_million() > 0);
                if self.scope.kind == RouteKind::Grpc {
                    self.serve_without("its mirror, because gRPC calls cannot be mirrored");
                } else if let Some(backend) = backend {
                    self.scope
                        .add_filter_service(self.field, Purpose::Mirror, &mirror.backend_ref)?;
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
