//! The findings about a route that depend on other routes.

use crate::translation::{Collection, Detail, Finding, Reason, Result, Translation};
use serde::{Deserialize, Serialize};

use super::{Route, callbacks::Callback, objects::ObjectHead, parents::Attachment, patterns::Pattern};
use crate::closing;
use crate::gateway::{objects::GatewayInput, permissions::with_wildcards, rule::RouteKind};

/// The resource, namespace and name of a route.
type RouteKey = (String, String, String);

/// The parts of each route that must be compared with other routes.
const COMPARISONS: Collection<RouteKey, Comparison> = Collection::new("_gateway-guarded-patterns");
pub(crate) const COMPARED_ROUTES: &str = COMPARISONS.name();

/// The set of the routes that may have findings.
pub(crate) const REPORTED_ROUTES: Collection<RouteKey, bool> = Collection::new("_gateway-reported-routes");

const MAX_FINDINGS: usize = 8;

/// A part of a route that must be compared with other routes.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum Comparison {
    Pattern(Pattern),
    Callback(Callback),
    CoveredCallback(crate::translation::callbacks::Callback),
}

/// Emits the key of a route, which is the unit's item, if the route may have findings. The next stage then reads only
/// those routes.
pub(crate) fn compare(translation: &mut Translation, route: RouteKey) -> Result<()> {
    let comparisons = COMPARISONS.all(translation, &route)?;
    let has_login = comparisons
        .iter()
        .any(|comparison| matches!(comparison, Comparison::CoveredCallback(_)));
    if has_login || !findings(translation, &route)?.is_empty() {
        REPORTED_ROUTES.insert(translation, route);
    }
    Ok(())
}

pub(crate) fn report(translation: &mut Translation, input: GatewayInput<ObjectHead>) -> Result<()> {
    let metadata = input.item.metadata()?;
    for finding in findings(
        translation,
        &neighbour_key(&input.item.kind, &metadata.namespace, &metadata.name),
    )? {
        translation.warn(&finding);
    }
    Ok(())
}

fn findings(translation: &mut Translation, route: &RouteKey) -> Result<Vec<Finding>> {
    let mut findings = Vec::<Finding>::new();
    for comparison in COMPARISONS.all(translation, route)? {
        let found = match comparison {
            Comparison::Pattern(pattern) => pattern.conflicts(translation)?,
            Comparison::Callback(callback) => callback.problem(translation).into_iter().collect(),
            Comparison::CoveredCallback(callback) => callback.report_if_taken(translation).map(|()| Vec::new())?,
        };
        for finding in found {
            if findings.len() < MAX_FINDINGS && findings.iter().all(|known| known.message != finding.message) {
                findings.push(finding);
            }
        }
    }
    Ok(findings)
}

fn neighbour_key(kind: &str, namespace: &str, name: &str) -> RouteKey {
    (
        format!("{}s", kind.to_ascii_lowercase()),
        namespace.to_owned(),
        name.to_owned(),
    )
}

impl Route<'_> {
    pub(super) fn request_comparison(&self, translation: &mut Translation, comparison: &Comparison) {
        let key = neighbour_key(self.kind, &self.metadata.namespace, &self.metadata.name);
        COMPARISONS.emit(translation, key, comparison);
    }

    /// Reports the route while a failed object of its namespace closes one of its hosts or listeners.
    pub(super) fn report_closed_hosts(&self, translation: &mut Translation, attachments: &[Attachment]) {
        let mut scopes = Vec::new();
        for Attachment { listener, hosts, .. } in attachments.iter().filter(|_| self.rule_kind() != RouteKind::Stream) {
            scopes.push(closing::listener_scope(listener));
            for host in hosts.iter().filter(|host| !host.is_empty()) {
                scopes.extend(with_wildcards(host).take(2).map(|name| closing::host_scope(&name, "/")));
            }
        }
        let keys = scopes
            .iter()
            .map(|scope| closing::closed_path_key(&self.metadata.namespace, scope));
        let message = "the route is closed with 403 on a host for which a route or Ingress of this namespace cannot \
                       enforce its access control";
        let finding = Finding::warning(Reason::RouteClosed, message, "fix the error of that object")
            .with_detail(Detail::ClosedByNeighbour);
        translation.warn_while_entry(&finding, closing::CLOSED_PATHS_MAP, &keys.collect());
    }
}
