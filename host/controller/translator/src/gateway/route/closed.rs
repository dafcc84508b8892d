//! Closes a protected route whose unit has failed. It reads neither backends nor policies, so that it works whichever
//! other step has failed.
//!
//! Each step is more exact and costs more than the one before, which holds if it fails too.

use route_model::{CLOSED_BACKEND, Match, Target, text};
use serde_json::{Value, json};

use super::{Attachment, Route, RouteAccess, RouteProblems, RouteScope, UsedReferences};
use crate::{
    closing::{ClosedRequests, close_route},
    entries::Encoder,
    gateway::{
        listeners::PARENTS,
        objects::{GatewayInput, items},
        rule,
    },
    translation::{Finding, Query, Reason, Result, Translation, non_empty, policies::attached},
};

pub(crate) fn close(translation: &mut Translation) -> Result<()> {
    translation.on_failure(close_namespace)?;

    let item = translation.value(Query::item(&[]));
    let input = GatewayInput::read(translation, item)?;
    let mut route = Route::new(&input)?;
    route.policies = attached(translation, &route.metadata.namespace, route.kind, &route.metadata.name)?;
    let Ok((_, attachments)) = route.attach(translation) else {
        return Ok(());
    };
    let group: Vec<_> = attachments.iter().filter(|attachment| attachment.is_valid).collect();
    if group.is_empty() || !route.is_protected(translation, &attachments) {
        return Ok(());
    }

    let message = "the route is closed with 403, because its access control cannot be enforced";
    translation.warn(&Finding::warning(
        Reason::RouteClosed,
        message,
        "fix the other findings of this route",
    ));

    let name = format!("{}/{}", route.kind, route.metadata.id());
    let kind = route.rule_kind();
    let access = RouteAccess::default();
    let mut used = UsedReferences::default();
    let scope = RouteScope {
        name,
        kind,
        route: &route,
        group: &group,
        access: &access,
        used: &mut used,
    };
    let without_matches = json!({});
    let all_paths = rule::parse_matches(&without_matches, kind)
        .into_iter()
        .flatten()
        .collect();
    translation.on_failure(|translation| scope.close_matches(translation, all_paths, Precedence::Last))?;

    let rules = non_empty(items(&route.spec["rules"]).iter().collect()).unwrap_or(vec![&without_matches]);
    let matches: Vec<_> = rules
        .into_iter()
        .flat_map(|rule| rule::parse_matches(rule, kind))
        .collect();
    let has_invalid_match = matches.contains(&None);
    scope.close_matches(translation, matches.into_iter().flatten().collect(), Precedence::Own)?;
    if has_invalid_match {
        // It is unknown which requests the route covers.
        close_namespace(translation)?;
    }
    Ok(())
}

/// Closes the namespace's routes for the hosts. It reads only what it needs, and accepts any type there.
fn close_namespace(translation: &mut Translation) -> Result<()> {
    let namespace: String = translation.get(Query::item(&["metadata", "namespace"]))?;
    let hostnames = translation.value(Query::item(&["spec", "hostnames"]));
    let hosts: Vec<_> = items(&hostnames).iter().filter_map(Value::as_str).collect();
    for host in hosts.iter().filter(|host| text::is_lower_word(host, 1..=253, ".-")) {
        close_route(translation, &namespace, ClosedRequests::Prefix { host, path: "/" });
    }
    if !hosts.is_empty() && !hosts.iter().any(|host| host.starts_with('*')) {
        return Ok(());
    }

    let parents = translation.value(Query::item(&["spec", "parentRefs"]));
    for parent in items(&parents) {
        let field = |name: &str, default| parent[name].as_str().filter(|text| !text.is_empty()).unwrap_or(default);
        let key = (
            field("kind", "Gateway"),
            field("namespace", &namespace),
            field("name", ""),
        );
        for listener in PARENTS
            .first(translation, key)?
            .into_iter()
            .flat_map(|parent| parent.listeners)
        {
            close_route(translation, &namespace, ClosedRequests::Listener(&listener.id));
        }
    }
    Ok(())
}

/// The place of closed matches among the other routes.
#[derive(Clone, Copy, PartialEq)]
enum Precedence {
    Own,
    /// They get only the requests that no other route matches.
    Last,
}

impl RouteScope<'_> {
    fn close_matches(&self, translation: &mut Translation, matches: Vec<Match>, precedence: Precedence) -> Result<()> {
        let encoder = Encoder::read(translation)?;
        for rule in self.routes(translation, matches, vec![Target::new(CLOSED_BACKEND)]) {
            for mut route in rule.routes(translation)? {
                route.yields |= precedence == Precedence::Last;
                encoder.declare(translation, route)?;
            }
        }
        Ok(())
    }
}

impl Route<'_> {
    /// Returns whether the route, a parent or the operator's default may restrict access. Every policy counts.
    fn is_protected(&self, translation: &mut Translation, attachments: &[Attachment]) -> bool {
        let Ok(access) = self.access(translation, attachments, &mut RouteProblems::default()) else {
            return true;
        };
        access.is_closed
            || access.has_default_checks
            || !access.defaults[0].is_empty()
            || !self.policies.is_empty()
            || !access.unenforced.is_empty()
            || attachments
                .iter()
                .any(|attachment| !attachment.context.unenforced.is_empty())
            || attachments
                .iter()
                .any(|attachment| !attachment.context.policies.is_empty())
            || self
                .filters()
                .any(|filter| filter["type"] == "ExtensionRef" || filter["type"] == "ExternalAuth")
    }
}
