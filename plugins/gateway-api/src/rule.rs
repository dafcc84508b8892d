//! One rule of a route.
//!
//! A rule with a filter that cannot be applied responds with an error. If it were skipped, a wider rule would serve its
//! requests unfiltered.

mod filters;
mod matches;
mod settings;

use std::collections::BTreeSet;

use route_model::{CLOSED_BACKEND, Filters, Match, Policy, Target};
use serde::Deserialize;
use serde_json::{Value, json};
use translation::{Reason, parse};

pub(crate) use self::filters::ListenerPort;
use self::{
    filters::{Mirror, RuleFilter},
    matches::RuleMatch,
    settings::{Retry, RuleSettings, Timeouts},
};
use crate::conditions::Problem;

pub(crate) struct RuleInput<'a> {
    pub(crate) field: &'a str,
    pub(crate) kind: RouteKind,
    /// The route's name in logs.
    pub(crate) name: &'a str,
    pub(crate) listener: ListenerPort,
    /// The result for each of the rule's [`references`].
    pub(crate) resolved: Vec<Resolved>,
    /// The operator's access control.
    pub(crate) policy: &'a Policy,
    pub(crate) is_closed: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum RouteKind {
    Http,
    Grpc,
    Stream,
}

pub(crate) struct Resolved {
    pub(crate) backend: Option<String>,
    pub(crate) problem: Option<Problem>,
}

/// A header or a query parameter.
#[derive(Deserialize)]
struct NamedValue {
    name: String,
    value: Value,
    #[serde(rename = "type")]
    kind: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Rule {
    matches: Vec<RuleMatch>,
    filters: Vec<Value>,
    backend_refs: Vec<Value>,
    timeouts: Timeouts,
    retry: Option<Retry>,
    session_persistence: Value,
}

#[derive(Default)]
pub(crate) struct TranslatedRule {
    pub(crate) matches: Vec<Match>,
    pub(crate) targets: Vec<Target>,
    /// Why the rule responds with an error.
    pub(crate) error: Option<String>,
    /// Why the other matches are dropped.
    pub(crate) invalid_matches: Vec<String>,
    /// The settings without which the rule is served.
    pub(crate) limited: Vec<String>,
    pub(crate) unresolved: Option<Problem>,
}

struct Translator<'a> {
    input: &'a RuleInput<'a>,
    rule: &'a Rule,
    resolved: std::slice::Iter<'a, Resolved>,
    output: TranslatedRule,
}

/// Returns each reference to a backend with the retries that it needs, in the order in which [`translate`] reads them.
pub(crate) fn references(rule: &Rule) -> Vec<(Value, String)> {
    let retry = settings::read(&rule.timeouts, rule.retry.as_ref()).unwrap_or_default().retry;
    let mirrors = |filters: &[Value]| -> Vec<_> {
        let mirrors = filters.iter().filter_map(|filter| mirror_of(parse(filter).ok()?));
        mirrors.map(|mirror| (mirror.backend_ref, String::new())).collect()
    };
    let mut references = mirrors(&rule.filters);
    for reference in &rule.backend_refs {
        references.extend(mirrors(filters_of(reference)));
        references.push((reference.clone(), retry.clone()));
    }
    references
}

pub(crate) fn translate(mut rule: Rule, input: &RuleInput<'_>) -> TranslatedRule {
    if rule.matches.is_empty() {
        rule.matches.push(RuleMatch::default());
    }
    let mut translator =
        Translator { input, rule: &rule, resolved: input.resolved.iter(), output: TranslatedRule::default() };
    let targets = translator.targets();
    let mut output = TranslatedRule { targets, ..translator.output };
    for (index, matching) in rule.matches.iter().enumerate() {
        match matching.read(input.kind) {
            Ok(matching) => output.matches.push(matching),
            Err(error) => output.invalid_matches.push(format!("{}.matches[{index}]: {error}", input.field)),
        }
    }
    output
}

/// Returns the filters of a backend. A value that is not a list counts as one filter, so that it is not ignored.
fn filters_of(reference: &Value) -> &[Value] {
    reference
        .get("filters")
        .map_or(&[], |filters| filters.as_array().map_or(std::slice::from_ref(filters), Vec::as_slice))
}

/// Returns the first entry of each name, because only that one counts.
fn first_of_each(entries: &[NamedValue], name: fn(&str) -> String) -> Vec<(String, &NamedValue)> {
    let mut seen = BTreeSet::new();
    entries.iter().map(|entry| (name(&entry.name), entry)).filter(|(name, _)| seen.insert(name.clone())).collect()
}

fn mirror_of(filter: RuleFilter) -> Option<Mirror> {
    filter.request_mirror.filter(|_| filter.kind == "RequestMirror")
}

impl Translator<'_> {
    fn targets(&mut self) -> Vec<Target> {
        let Self { input, rule, .. } = *self;
        let failing = match input.kind {
            RouteKind::Http => "haptic-invalid",
            RouteKind::Grpc => "haptic-unavailable",
            RouteKind::Stream => "none",
        };
        let timing = self.settings().filters;
        let shared = self.filters(&rule.filters, timing);
        let mut targets = Vec::new();
        for reference in &rule.backend_refs {
            let filters = self.filters(filters_of(reference), shared.clone());
            let backend = self.next_backend().unwrap_or(failing.to_owned());
            match reference.get("weight").map_or(Some(1), Value::as_u64) {
                Some(0) => {}
                weight @ Some(..=Target::MAX_WEIGHT) => {
                    targets.push(Target { backend, weight, filters, policy: input.policy.clone(), guard: false });
                }
                _ => self.fail("a weight must be a number from 0 to 1000000"),
            }
        }
        let limit = if targets.is_empty() { Target::MAX_BYTES } else { Target::MAX_SHARED_BYTES };
        if targets.is_empty() {
            targets.push(Target { filters: shared, ..Target::new(failing) });
        }
        if self.output.error.is_none() && targets.iter().map(|it| it.encode(input.name).len()).sum::<usize>() > limit {
            self.fail("its backends and filters exceed 12,000 bytes; shorten the filters");
        }
        match (input.is_closed, &self.output.error) {
            (false, None) => targets,
            (true, _) if input.kind != RouteKind::Stream => vec![Target::new(CLOSED_BACKEND)],
            _ => vec![Target::new(failing)],
        }
    }

    fn settings(&mut self) -> RuleSettings {
        let rule = self.rule;
        let settings =
            settings::read(&rule.timeouts, rule.retry.as_ref()).inspect_err(|it| self.fail(it)).unwrap_or_default();
        if let Some(limitation) = &settings.limitation {
            self.serve_without(&format!("its retries: {limitation}"));
        }
        if !rule.session_persistence.is_null() && rule.session_persistence != json!({}) {
            self.serve_without("sessionPersistence, which is not supported");
        }
        settings
    }

    fn filters(&mut self, listed: &[Value], mut filters: Filters) -> Filters {
        for filter in listed {
            if let Err(error) = parse(filter).and_then(|filter| self.add_filter(filter, &mut filters)) {
                self.fail(&error);
            }
        }
        filters
    }

    fn add_filter(&mut self, filter: RuleFilter, filters: &mut Filters) -> Result<(), String> {
        if filter.kind == "ExtensionRef" {
            self.report_unresolved(&Problem::new(Reason::InvalidKind, "haptic has no extension filters"));
        }
        filter.apply(filters, &self.rule.matches, &self.input.listener)?;
        let Some(mirror) = mirror_of(filter) else { return Ok(()) };
        let backend = self.next_backend().filter(|_| mirror.per_million() > 0);
        if self.input.kind == RouteKind::Grpc {
            self.serve_without("its mirror, because gRPC calls cannot be mirrored");
        } else if let Some(backend) = backend {
            filters.mirror.get_or_insert_default().push(format!("{}:{backend}", mirror.per_million()));
        }
        Ok(())
    }

    fn next_backend(&mut self) -> Option<String> {
        let resolved = self.resolved.next()?;
        if let Some(problem) = &resolved.problem {
            self.report_unresolved(problem);
        }
        resolved.backend.clone()
    }

    fn report_unresolved(&mut self, Problem(reason, message): &Problem) {
        self.output.unresolved.get_or_insert(Problem(*reason, format!("{}: {message}", self.input.field)));
    }

    fn serve_without(&mut self, setting: &str) {
        self.output.limited.push(format!("{} is served without {setting}", self.input.field));
    }

    fn fail(&mut self, error: &str) {
        self.output.error = Some(format!("{}: {error}", self.input.field));
    }
}
