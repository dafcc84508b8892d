//! The annotations with which a route takes the place of an Ingress. `haptic migrate convert` writes them.

use crate::translation::{
    Metadata, Result, Translation,
    policies::{CONVERTED_ANNOTATION, DEFAULTS_ANNOTATION, MAX_POLICIES, attached},
    to_text,
};
use route_model::{CLOSED_BACKEND, Match, PathType, Target};

use super::{RouteScope, RuleRoutes};
use crate::gateway::rule::{CombinedFilters, RouteKind};

/// The backend that responds with 404.
const NO_BACKEND: &str = "haptic-default";

/// What a route has from the Ingresses that it replaces.
#[derive(Default)]
pub(super) struct IngressInheritance {
    /// The table of annotations whose defaults apply.
    pub(super) defaults: Option<String>,
    /// The RoutePolicies that target those Ingresses. The converter may not have seen them.
    pub(super) policies: Vec<String>,
    /// Whether the rules come from several Ingresses, so that a policy for one would replace the options of the others.
    is_joint: bool,
}

// === impl IngressInheritance ===

impl IngressInheritance {
    pub(super) fn read(translation: &mut Translation, metadata: &Metadata) -> Result<Self> {
        let mut inheritance = Self {
            defaults: annotation(translation, metadata, DEFAULTS_ANNOTATION)?,
            ..Self::default()
        };
        let originals = annotation(translation, metadata, CONVERTED_ANNOTATION)?.unwrap_or_default();
        let ingresses = originals
            .split(',')
            .filter_map(|original| original.trim().strip_prefix("Ingress/"));
        inheritance.is_joint = ingresses.clone().count() > 1;
        // A route has at most 16 rules, and so as many originals.
        for ingress in ingresses.take(MAX_POLICIES) {
            for policy in attached(translation, &metadata.namespace, "Ingress", ingress)? {
                if !inheritance.policies.contains(&policy.name) {
                    inheritance.policies.push(policy.name);
                }
            }
        }
        Ok(inheritance)
    }

    /// Returns why the route must be closed.
    pub(super) fn problem(&self) -> Option<String> {
        let policy = self.policies.first().filter(|_| self.is_joint)?;
        Some(format!(
            "RoutePolicy {policy} targets one of the Ingresses that the route replaces; convert them again"
        ))
    }
}

/// Returns a native annotation, unless the user's own templates implement it.
fn annotation(translation: &mut Translation, metadata: &Metadata, name: &str) -> Result<Option<String>> {
    let key = format!("haptic.rs/{name}");
    let Some(value) = metadata.annotation(&key) else {
        return Ok(None);
    };
    let claimed: Vec<String> = translation.claimed_annotations()?;
    Ok(Some(to_text(value).trim().to_owned()).filter(|text| !text.is_empty() && !claimed.contains(&key)))
}

// === impl RouteScope ===

impl RouteScope<'_> {
    /// Returns the backend of an HTTP rule that has none, if the route has the defaults of an Ingress.
    pub(crate) fn default_backend(&self) -> Option<&'static str> {
        (self.route.inheritance.defaults.is_some() && self.kind == RouteKind::Http).then_some(NO_BACKEND)
    }

    /// Returns a catch-all route like the one that ingress-nginx adds to each host. Requests that match no path get the
    /// HTTPS redirect and then 404, instead of falling through to a wildcard host.
    pub(super) fn unmatched_paths(
        &self,
        translation: &mut Translation,
        routes: &[RuleRoutes],
    ) -> Result<Option<RuleRoutes>> {
        let root = Match {
            kind: PathType::Prefix,
            path: "/".to_owned(),
            ..Match::default()
        };
        let is_covered = routes.iter().any(|route| route.matches.contains(&root));
        let has_defaults = self.route.inheritance.defaults.is_some() && self.kind != RouteKind::Stream;
        if !has_defaults || is_covered || self.route.hostnames.is_empty() {
            return Ok(None);
        }
        let effect = self.effect(
            translation,
            "",
            &CombinedFilters::default(),
            std::slice::from_ref(&root),
            None,
        )?;
        let mut targets = match effect.targets.into_iter().next() {
            _ if effect.closed.is_some() || self.is_closed() => vec![Target::new(CLOSED_BACKEND)],
            Some(target) if target.filters.nginx.is_some() => vec![Target {
                backend: NO_BACKEND.to_owned(),
                ..target
            }],
            _ => return Ok(None),
        };
        for (key, text) in Target::store_large(&mut targets) {
            translation.map_entry("routes.map", &key, &text);
        }
        Ok(Some(RuleRoutes::new(vec![root], self.places(true), targets)))
    }
}
