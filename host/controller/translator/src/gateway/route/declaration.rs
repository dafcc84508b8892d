//! Declares the map entries of a route, and closes the hosts on which a validator has rejected a protected rule.

use route_model::{CLOSED_BACKEND, Match, Route, Target};

use super::{
    Place, RouteInput, RuleRoutes,
    objects::{RouteSpec, readable},
    translate,
};
use crate::{
    closing::{ClosedRequests, close_route},
    entries::Encoder,
    gateway::{listeners::PARENTS, objects::required},
    translation::{Detail, Finding, Reason, Resource, Result, Translation},
};

pub(crate) fn declare(translation: &mut Translation, input: RouteInput) -> Result<()> {
    let namespace = &input.item.metadata()?.namespace;
    let encoder = Encoder::read(translation)?;

    for rule in translate(translation, &input)? {
        for route in rule.routes(translation)? {
            if !try_declare(translation, encoder, route.clone())? {
                rule.declare_each_host(translation, encoder, namespace, &route)?;
            }
        }
    }

    // Without a cluster, `haptic validate` reports them.
    if !translation.installation()?.standalone {
        report_missing_parents(translation, &input.item.spec, namespace)?;
    }
    Ok(())
}

/// Returns `false` if HAProxy or a validator has rejected the route.
fn try_declare(translation: &mut Translation, encoder: Encoder, route: Route) -> Result<bool> {
    translation.unless_rejected(|translation| encoder.declare(translation, route))
}

/// Reports the parents that do not exist, because no controller gives the route a status for them.
fn report_missing_parents(translation: &mut Translation, spec: &RouteSpec, own_namespace: &str) -> Result<()> {
    for (index, given) in readable(&spec.parent_refs).iter().enumerate() {
        let field = format!("spec.parentRefs[{index}]");
        let parent = required(&field, &required(&field, given)?.target)?;
        let kind = parent.kind_or("Gateway");
        let resource = match kind {
            "Gateway" => Resource::Gateways,
            "ListenerSet" => Resource::ListenerSets,
            _ => continue,
        };

        let namespace = parent.namespace_or(own_namespace);
        if parent.is_gateway_api()
            && PARENTS.count(translation, (kind, namespace, &parent.name))? == 0
            && translation.is_watched(resource)?
            && !translation.exists(resource, &[namespace, &parent.name])?
        {
            let id = format!("{namespace}/{}", parent.name);
            let message = format!("{kind} {id} does not exist");
            let finding = Finding::warning(
                Reason::UnresolvedReference,
                message,
                "create it, or fix spec.parentRefs",
            );
            translation.warn(&finding.at(field).referring_to(kind, &id).with_detail(Detail::NotFound));
        }
    }
    Ok(())
}

// === impl RuleRoutes ===

impl RuleRoutes {
    pub(super) fn routes(&self, translation: &mut Translation) -> Result<impl Iterator<Item = Route> + use<'_>> {
        translation.spend_copies(self.matches.len().saturating_mul(self.places.len()), &self.targets)?;

        let on_each_place = move |matching| {
            self.places
                .iter()
                .map(move |place| place.route(matching, &self.targets))
        };
        Ok(self.matches.iter().flat_map(on_each_place))
    }

    /// Declares a rejected route for each of its hosts alone. Where that is rejected too, a route with access control must
    /// not fall through to another one. It responds with 403, or else the namespace's routes under its path do.
    fn declare_each_host(
        &self,
        translation: &mut Translation,
        encoder: Encoder,
        namespace: &str,
        route: &Route,
    ) -> Result<()> {
        let without_hosts = Route {
            hosts: Vec::new(),
            ..route.clone()
        };
        translation.spend_copies(route.hosts.len(), &self.targets)?;

        for host in &route.hosts {
            let single = Route {
                hosts: vec![host.clone()],
                ..without_hosts.clone()
            };
            if try_declare(translation, encoder, single.clone())? || !self.restricts_access {
                continue;
            }

            let closed = Route {
                targets: vec![Target::new(CLOSED_BACKEND)],
                ..single
            };
            if !try_declare(translation, encoder, closed)? {
                let listener = route.listener.as_deref().unwrap_or_default();
                close_route(
                    translation,
                    namespace,
                    ClosedRequests::on_listener(listener, host, &route.matching.path),
                );
            }
        }
        Ok(())
    }
}

// === impl Place ===

impl Place {
    fn route(&self, matching: &Match, targets: &[Target]) -> Route {
        Route {
            name: self.name.clone(),
            hosts: self.hosts.clone(),
            listener: Some(self.listener.clone()),
            matching: matching.clone(),
            targets: targets.to_vec(),
            checks: Vec::new(),
            shared: false,
            claimed: Vec::new(),
            yields: self.yields,
        }
    }
}
