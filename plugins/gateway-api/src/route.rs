//! Translates a route of any kind. It reads the listeners that its parents emitted, and never the Gateway itself.

mod access;
mod backends;
pub(crate) mod parents;

use route_model::{Match, Target};
use serde::Serialize;
use serde_json::{Value, json};
use translation::{Finding, Metadata, Phase, Reason, Result, Stop, Translation, distinct, non_empty};

use self::{
    access::Access,
    parents::{Attachment, ParentStatus},
};
use crate::{
    conditions::{ACCEPTED, Conditions, Problem, RESOLVED_REFS},
    objects::{Input, Settings, read},
    rule::{self, RouteKind, RuleInput},
};

/// The arguments of `declare_route` for each combination of a match and a place.
#[derive(Serialize)]
pub(crate) struct RuleRoutes {
    matches: Vec<Match>,
    places: Vec<Value>,
    targets: Vec<Target>,
}

struct Route<'a> {
    kind: &'a str,
    metadata: Metadata,
    spec: &'a Value,
    hostnames: Vec<String>,
    settings: &'a Settings,
}

/// What the route's status reports.
#[derive(Default)]
struct Problems {
    /// Why rules or matches do not serve their requests.
    dropped: Vec<String>,
    /// The settings without which rules are served.
    limited: Vec<String>,
    unresolved: Option<Problem>,
    is_served: bool,
}

pub(crate) fn translate(translation: &mut Translation, input: Input) -> Result<Vec<RuleRoutes>> {
    let mut route = Route::new(&input)?;
    let (parents, attachments) = route.attach(translation)?;
    translation.wait()?;
    if parents.is_empty() {
        return Ok(Vec::new());
    }
    let mut problems = Problems::default();
    let access = route.access(translation, &attachments, &mut problems)?;
    let mut groups: Vec<Vec<&Attachment>> = Vec::new();
    for attachment in attachments.iter().filter(|attachment| attachment.is_valid) {
        match groups.iter_mut().find(|group| group[0].context == attachment.context) {
            Some(group) => group.push(attachment),
            None => groups.push(vec![attachment]),
        }
    }
    let mut routes = Vec::new();
    // Without a listener, the rules are translated only for the status.
    for group in non_empty(groups).unwrap_or(vec![Vec::new()]) {
        routes.extend(route.rules(translation, &group, &access, &mut problems)?);
    }
    if problems.is_served {
        for attachment in &attachments {
            translation.emit("gateway-attached-routes", json!([attachment.listener]), true.into());
        }
    }
    problems.report(translation, &parents);
    Ok(routes)
}

// === impl Route ===

impl<'a> Route<'a> {
    fn new(input: &'a Input) -> Result<Self> {
        let (kind, metadata) = (input.kind.as_deref().unwrap_or_default(), input.metadata()?);
        Ok(Self { kind, metadata, spec: &input.item["spec"], hostnames: Vec::new(), settings: &input.settings })
    }

    fn rule_kind(&self) -> RouteKind {
        match self.kind {
            "HTTPRoute" => RouteKind::Http,
            "GRPCRoute" => RouteKind::Grpc,
            _ => RouteKind::Stream,
        }
    }

    /// Translates the rules for attachments that have one context.
    fn rules(
        &self,
        translation: &mut Translation,
        group: &[&Attachment],
        access: &Access,
        problems: &mut Problems,
    ) -> Result<Vec<RuleRoutes>> {
        let name = format!("{}/{}", self.kind, self.metadata.id());
        let places: Vec<_> =
            group.iter().map(|it| json!({ "name": name, "listener": it.listener, "hosts": it.hosts })).collect();
        let rules = non_empty(read("spec.rules", &self.spec["rules"])?).unwrap_or(vec![json!({})]);
        let mut routes = Vec::new();
        for (index, rule) in rules.iter().enumerate() {
            let field = format!("spec.rules[{index}]");
            let rule = read(&field, rule)?;
            let references = rule::references(&rule).into_iter();
            let resolved: Vec<_> =
                references.map(|(it, retry)| self.resolve(translation, group, &it, &retry)).collect::<Result<_>>()?;
            if translation.wait().is_err() {
                continue;
            }
            let listener = group.first().map(|it| it.context.port.clone()).unwrap_or_default();
            let (kind, policy, is_closed) = (self.rule_kind(), &access.policy, access.is_closed);
            let input = RuleInput { field: &field, kind, name: &name, listener, resolved, policy, is_closed };
            let translated = rule::translate(rule, &input);
            if let Some(error) = translated.invalid_matches.first().filter(|_| is_closed) {
                let hint = "fix the match; until then the namespace's routes for these hosts are closed";
                return Err(Stop::invalid(error.clone(), hint));
            }
            problems.is_served |= translated.error.is_none() && !is_closed && !translated.matches.is_empty();
            problems.dropped.extend(translated.error.into_iter().chain(translated.invalid_matches));
            problems.limited.extend(translated.limited);
            problems.unresolved = problems.unresolved.take().or(translated.unresolved);
            routes.push(RuleRoutes {
                matches: translated.matches,
                places: places.clone(),
                targets: translated.targets,
            });
        }
        Ok(routes)
    }
}

// === impl Problems ===

impl Problems {
    fn report(self, translation: &mut Translation, parents: &[ParentStatus]) {
        let (dropped, limited) = (distinct(self.dropped).join("; "), distinct(self.limited).join("; "));
        let invalid = (!self.is_served).then(|| Problem::new(Reason::UnsupportedValue, &dropped));
        let parts = [
            (!dropped.is_empty()).then(|| format!("Dropped Rule {dropped}")),
            Some(limited).filter(|it| !it.is_empty()),
        ];
        let parts = non_empty(parts.into_iter().flatten().collect()).filter(|_| self.is_served);
        let partial = parts.map(|parts| Problem(Reason::UnsupportedValue, parts.join("; ")));
        if let Some(Problem(reason, message)) = &partial {
            translation.warn(&Finding::warning(*reason, message, "").error_if(!dropped.is_empty()));
        }
        for parent in parents {
            let mut conditions = Conditions::default();
            match &parent.problem {
                Some(problem) => {
                    conditions.report(translation, ACCEPTED, Some(problem), &format!("{}: ", parent.label));
                }
                None => conditions.report(translation, ACCEPTED, invalid.as_ref(), ""),
            }
            conditions.report(translation, RESOLVED_REFS, self.unresolved.as_ref(), "");
            conditions.flag("PartiallyInvalid", partial.as_ref().filter(|_| parent.problem.is_none()));
            translation.status(Phase::Rendered, parent.with(json!(conditions)));
        }
    }
}
