//! Closes a protected route whose unit has failed. It reads neither backends nor policies, so that it works whichever
//! other step has failed.

use crate::translation::{Result, Translation, policies::attached};
use route_model::{CLOSED_BACKEND, Target};
use serde::Serialize;

use super::{Attachment, Route, RouteAccess, RouteProblems, RouteScope, RuleRoutes, UsedReferences};
use crate::gateway::{
    objects::{GatewayInput, items},
    rule,
};

#[derive(Serialize)]
pub(crate) struct ClosedRoute {
    rules: Vec<RuleRoutes>,
    /// Whether a match is invalid, so that it is unknown which requests the route covers.
    has_invalid_match: bool,
}

/// Returns the routes that respond with 403, or `None` if the route has no protection or no listener.
pub(crate) fn close(translation: &mut Translation, input: GatewayInput) -> Result<Option<ClosedRoute>> {
    let mut route = Route::new(&input)?;
    route.policies = attached(translation, &route.metadata.namespace, route.kind, &route.metadata.name)?;
    let Ok((_, attachments)) = route.attach(translation) else { return Ok(None) };
    let group: Vec<_> = attachments.iter().filter(|attachment| attachment.is_valid).collect();
    if group.is_empty() || !route.is_protected(translation, &attachments) {
        return Ok(None);
    }
    let name = format!("{}/{}", route.kind, route.metadata.id());
    let kind = route.rule_kind();
    let access = RouteAccess::default();
    let mut used = UsedReferences::default();
    let scope = RouteScope { name, kind, route: &route, group: &group, access: &access, used: &mut used };
    let matches: Vec<_> = items(&route.spec["rules"]).iter().flat_map(|rule| rule::parse_matches(rule, kind)).collect();
    let has_invalid_match = matches.contains(&None);
    let rules = scope.routes(translation, matches.into_iter().flatten().collect(), vec![Target::new(CLOSED_BACKEND)]);
    Ok(Some(ClosedRoute { rules, has_invalid_match }))
}

impl Route<'_> {
    /// Returns whether the route, a parent or the operator's default may restrict access. Every policy counts.
    fn is_protected(&self, translation: &mut Translation, attachments: &[Attachment]) -> bool {
        let Ok(access) = self.access(translation, attachments, &mut RouteProblems::default()) else { return true };
        access.is_closed
            || access.has_default_checks
            || !access.defaults[0].is_empty()
            || !self.policies.is_empty()
            || attachments.iter().any(|attachment| !attachment.context.policies.is_empty())
            || self.filters().any(|filter| filter["type"] == "ExtensionRef" || filter["type"] == "ExternalAuth")
    }
}
