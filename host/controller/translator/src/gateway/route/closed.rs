//! Closes a protected route whose unit has failed. It reads neither backends nor policies, so that it works whichever
//! other step has failed.
//!
//! Each step is more exact and costs more than the one before, which holds if it fails too.

use route_model::{CLOSED_BACKEND, Match, Target, text};
use serde::{Deserialize, de::DeserializeOwned};

use super::{
    Attachment, Route, RouteAccess, RouteInput, RouteProblems, RouteScope, UsedReferences,
    objects::{ParsedFilter, ParsedRule, readable},
};
use crate::{
    closing::{ClosedRequests, close_route},
    entries::Encoder,
    gateway::{listeners::PARENTS, objects::or_default, rule},
    translation::{Finding, Parsed, Reason, Result, Translation},
};

/// The fields that identify a parent. One of the wrong type counts as not set.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ParentName {
    kind: Parsed<String>,
    namespace: Parsed<String>,
    name: Parsed<String>,
}

pub(crate) fn close(translation: &mut Translation) -> Result<()> {
    translation.on_failure(close_namespace)?;

    let item = translation.item_field(&[])?.unwrap_or_default();
    let input = RouteInput::new(translation, item)?;
    let mut route = Route::new(&input)?;
    route.read_policies(translation)?;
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

    let access = RouteAccess::default();
    let mut used = UsedReferences::default();
    let scope = route.scope(&group, &access, &mut used);
    let all_paths = rule::parse_matches(&ParsedRule::default(), scope.kind);
    translation.on_failure(|translation| {
        scope.close_matches(
            translation,
            all_paths.iter().flatten().cloned().collect(),
            Precedence::Last,
        )
    })?;

    let matches = match readable(&route.spec.rules) {
        [] => all_paths,
        rules => rules
            .iter()
            .flat_map(|rule| rule::parse_matches(rule, scope.kind))
            .collect(),
    };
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
    let namespace: String = translation.item_field(&["metadata", "namespace"])?.unwrap_or_default();
    let hosts: Vec<String> = readable_items(translation, "hostnames")?;
    for host in hosts.iter().filter(|host| text::is_lower_word(host, 1..=253, ".-")) {
        close_route(translation, &namespace, ClosedRequests::Prefix { host, path: "/" });
    }
    if !hosts.is_empty() && !hosts.iter().any(|host| host.starts_with('*')) {
        return Ok(());
    }

    for parent in readable_items::<ParentName>(translation, "parentRefs")? {
        let [kind, parent_namespace, name] =
            [parent.kind, parent.namespace, parent.name].map(|field| field.0.unwrap_or_default());
        let key = (
            or_default(&kind, "Gateway"),
            or_default(&parent_namespace, &namespace),
            &name,
        );
        let Some(parent) = PARENTS.first_shared(translation, key)? else {
            continue;
        };
        for listener in &parent.listeners {
            close_route(translation, &namespace, ClosedRequests::Listener(&listener.id));
        }
    }
    Ok(())
}

/// Returns those items of a list in the spec that have the right type.
fn readable_items<T: DeserializeOwned>(translation: &mut Translation, field: &str) -> Result<Vec<T>> {
    let list: Parsed<Vec<Parsed<T>>> = translation.item_field(&["spec", field])?.unwrap_or_default();
    Ok(list.0.into_iter().flatten().filter_map(|item| item.0.ok()).collect())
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
            || !self.platform.is_empty()
            || !access.unenforced.is_empty()
            || attachments
                .iter()
                .any(|attachment| !attachment.context.unenforced.is_empty())
            || attachments
                .iter()
                .any(|attachment| !attachment.context.policies.is_empty())
            || self.spec.filters().any(ParsedFilter::may_restrict_access)
    }
}
