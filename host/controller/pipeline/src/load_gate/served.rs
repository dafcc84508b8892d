//! Finds the objects that are served now, and that a candidate would skip or close.
//!
//! Only what was really served counts. Otherwise an object that breaks the active configuration would also block its
//! repair, and a configuration that no pod has loaded would block its rollback.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_model::{Finding, FindingCode, ObjectRef, Severity, traits::RouteListOptions};
use haptic_render::Renderer;
use haptic_store::Snapshot;
use parking_lot::Mutex;
use route_list::Action;

use crate::{
    compiled::fingerprint,
    execute::{Output, Phase},
    load_gate::{ActiveState, ConfigValidationRequest},
    routes::RouteLister,
};

/// Maximum number of reported objects. One error can affect every object.
const MAX_REPORTED: usize = 5;
/// The reason of the warning about a route that is open although it asks for access control. Closing it is a repair.
const ROUTE_UNPROTECTED: &str = "RouteUnprotected";

/// The newest render that is served, as far as this process knows. It outlives configurations.
#[derive(Clone, Default)]
pub struct LastServed(Arc<Mutex<Option<Arc<ServedRender>>>>);

/// How a process knows that a render is served.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Evidence {
    /// A pod has acknowledged it.
    Acknowledged,
    /// A follower has rendered it. The leader deploys the same, unless HAProxy rejects it.
    Rendered,
}

struct ServedRender {
    snapshot: Arc<Snapshot>,
    output: Output,
    evidence: Evidence,
}

/// An output with its inputs.
#[derive(Clone, Copy)]
pub(super) struct RenderView<'a> {
    pub(super) output: &'a Output,
    pub(super) snapshot: &'a Arc<Snapshot>,
    pub(super) renderer: &'a Renderer,
}

/// The object of a finding or a route. `None` is the configuration itself.
type Owner = Option<ObjectRef>;

/// What a candidate does not serve.
struct Losses<'a> {
    output: &'a Output,
    /// The errors of skipped objects, or of their skipped parts.
    skipped: Vec<&'a Finding>,
    /// The routes of each owner that has a closed one.
    closed: BTreeMap<Owner, RouteCounts>,
    /// The routes of all owners, if the candidate has a new finding.
    routes: BTreeMap<Owner, RouteCounts>,
}

#[derive(Clone, Default)]
struct RouteCounts {
    open: usize,
    closed: usize,
    /// The host and the match of a closed route.
    example: Option<String>,
}

/// Returns the errors for the objects that are served now, and that the candidate skips or closes. It may close those
/// of `failing_tenants`, whose policies do not fit a plugin that works for others.
pub(super) fn check(
    candidate: RenderView<'_>,
    active: Option<&ActiveState>,
    request: &ConfigValidationRequest,
    failing_tenants: &BTreeSet<String>,
) -> Vec<Finding> {
    let Some(active) = active else {
        return check_first(candidate.output);
    };
    let renderer = &active.compiled.pipeline.renderer;
    let served = request.last_served.0.lock().clone();
    let lister = RouteLister::new(RouteListOptions::default());

    // A route that closes without a new finding does so because the operator denies every client.
    let known_findings = served.as_ref().map_or(&[][..], |served| &served.output.findings);
    let new_findings: Vec<_> = candidate
        .output
        .findings
        .iter()
        .filter(|finding| known_findings.binary_search(finding).is_err())
        .collect();
    let mut losses = Losses {
        output: candidate.output,
        skipped: skipped(candidate.output),
        closed: BTreeMap::new(),
        routes: BTreeMap::new(),
    };
    if !new_findings.is_empty() {
        losses.routes = count_routes(&lister, candidate);
        losses.closed.clone_from(&losses.routes);
        losses.closed.retain(|owner, counts| {
            let is_at_fault = owner
                .as_ref()
                .is_some_and(|owner| failing_tenants.contains(&*owner.namespace));
            counts.closed > 0 && !is_at_fault
        });
    }

    if let Some(served) = &served {
        losses.remove_known(
            &lister,
            RenderView {
                output: &served.output,
                snapshot: &served.snapshot,
                renderer,
            },
        );
    }
    if losses.skipped.is_empty() && losses.closed.is_empty() {
        return Vec::new();
    }

    // The objects may have changed since that render. A copy of the memo does not hold up deployments.
    let snapshot = active.compiled.store.lock().snapshot();
    let mut memo = active.compiled.memo.lock().clone();
    let ConfigValidationRequest {
        checker,
        now,
        cancelled,
        ..
    } = request;
    let current =
        active
            .compiled
            .pipeline
            .execute_strict(&snapshot, active.haproxy, &**checker, *now, &mut memo, cancelled);
    match (current, served) {
        (Ok(output), served) => {
            losses.remove_known(
                &lister,
                RenderView {
                    output: &output,
                    snapshot: &snapshot,
                    renderer,
                },
            );
            let existed = |object: &ObjectRef| {
                served
                    .as_ref()
                    .is_none_or(|served| fingerprint(&served.snapshot, object).is_some())
            };
            losses.report(existed, &new_findings)
        }
        // An object that has changed since may be the one that breaks the active configuration.
        (Err(error), Some(served)) if served.evidence == Evidence::Acknowledged || error.phase != Phase::Semantic => {
            let is_unchanged =
                |object: &ObjectRef| fingerprint(&served.snapshot, object) == fingerprint(&snapshot, object);
            losses.report(is_unchanged, &new_findings)
        }
        (Err(_), _) => Vec::new(),
    }
}

/// Without an active configuration, the candidate is at fault only if every object fails in a template. A value that a
/// template or a sink rejects is the object's error, however many objects have one.
fn check_first(output: &Output) -> Vec<Finding> {
    let rendered = &output.rendered;
    let all_fail = rendered.units > 1
        && rendered.failed_units.len() == rendered.units
        && errors(output).all(|finding| finding.code == FindingCode::TemplateFailed);
    if !all_fail {
        return Vec::new();
    }
    errors(output).take(MAX_REPORTED).cloned().collect()
}

fn skipped(output: &Output) -> Vec<&Finding> {
    let mut findings: Vec<_> = output.rejected.iter().map(|rejected| &rejected.finding).collect();
    if !output.rendered.failed_units.is_empty() {
        findings.extend(errors(output));
    }
    findings.sort();
    findings.dedup();
    findings
}

fn errors(output: &Output) -> impl Iterator<Item = &Finding> {
    output
        .findings
        .iter()
        .filter(|finding| finding.severity == Severity::Error)
}

fn count_routes(lister: &RouteLister, render: RenderView<'_>) -> BTreeMap<Owner, RouteCounts> {
    let mut by_owner = BTreeMap::<_, RouteCounts>::new();
    let list = match lister.list(&render.output.rendered, render.snapshot, render.renderer) {
        Ok(list) => list,
        Err(error) => {
            tracing::warn!(%error, "the load gate cannot compare the routes, so it protects only objects that are skipped");
            return by_owner;
        }
    };

    for line in list.lines() {
        let counts = by_owner.entry(line.object().cloned()).or_default();
        if line.action() == Action::Closed {
            counts.closed += 1;
            counts.example.get_or_insert_with(|| line.description());
        } else {
            counts.open += 1;
        }
    }
    by_owner
}

// === impl LastServed ===

impl LastServed {
    pub fn record(&self, snapshot: &Arc<Snapshot>, output: &Output, evidence: Evidence) {
        let render = ServedRender {
            snapshot: snapshot.clone(),
            output: output.clone(),
            evidence,
        };
        *self.0.lock() = Some(Arc::new(render));
    }
}

// === impl Losses ===

impl Losses<'_> {
    /// Removes the losses that another render has too. Their causes may differ, because a repair can uncover the next
    /// error.
    fn remove_known(&mut self, lister: &RouteLister, other: RenderView<'_>) {
        // Without a further failed unit, an error such as a conflict shows no skipped object.
        if self
            .output
            .rendered
            .failed_units
            .is_subset(&other.output.rendered.failed_units)
        {
            let rejected: BTreeSet<_> = self.output.rejected.iter().map(|rejected| &rejected.finding).collect();
            self.skipped.retain(|finding| rejected.contains(finding));
        }

        let rejections = other.output.rejected.iter().map(|rejected| &rejected.finding);
        let unprotected = other
            .output
            .findings
            .iter()
            .filter(|finding| finding.reason() == ROUTE_UNPROTECTED);
        let unprotected: BTreeSet<_> = unprotected.map(|finding| &finding.object).collect();
        let failed: BTreeSet<_> = errors(other.output)
            .chain(rejections)
            .map(|finding| &finding.object)
            .collect();
        self.closed.retain(|owner, _| !unprotected.contains(owner));
        let before = LazyCell::new(|| count_routes(lister, other));
        let has_fewer_routes = |owner: &Owner| {
            let open = self.routes.get(owner).map_or(0, |counts| counts.open);
            !self.routes.is_empty() && before.get(owner).is_some_and(|before| before.open > open)
        };

        // An object with one skipped route or server may have others that are served.
        let known_files: BTreeSet<_> = other.output.rejected.iter().map(|rejected| &rejected.file).collect();
        let rejections = self.output.rejected.iter();
        let further_losses: BTreeSet<_> = rejections
            .filter(|rejected| rejected.finding.code == FindingCode::RefusedByValidator)
            .filter(|rejected| !known_files.contains(&rejected.file))
            .filter(|rejected| rejected.is_server() || has_fewer_routes(&rejected.object))
            .map(|rejected| &rejected.finding)
            .collect();
        self.skipped.retain(|finding| {
            let had_error = failed.contains(&finding.object) && !further_losses.contains(finding);
            !had_error && !unprotected.contains(&finding.object)
        });
        self.closed.retain(|owner, _| has_fewer_routes(owner));
    }

    /// Returns the errors for the first objects that `is_protected`, with the likely causes of closed routes.
    fn report(self, is_protected: impl Fn(&ObjectRef) -> bool, new_findings: &[&Finding]) -> Vec<Finding> {
        let is_protected = |owner: &Owner| owner.as_ref().is_none_or(&is_protected);
        let skipped = self.skipped.into_iter().filter(|finding| is_protected(&finding.object));
        let mut findings: Vec<_> = skipped.take(MAX_REPORTED).cloned().collect();

        for (owner, counts) in self
            .closed
            .into_iter()
            .filter(|(owner, _)| is_protected(owner))
            .take(MAX_REPORTED)
        {
            // The cause is a finding of the route's object, or else of a policy or a default.
            let own_cause = new_findings.iter().find(|finding| finding.object == owner);
            let cause = own_cause
                .or(new_findings.first())
                .map_or_default(|finding| finding.message.as_str());
            let route = counts.example.unwrap_or_default();
            let message = format!("the configuration would close the route {route}, which is served now: {cause}");
            let hint = "correct the configuration, or first change or delete this object";
            findings.push(
                Finding::error(FindingCode::ConfigInvalid, message)
                    .about(owner)
                    .hint(hint),
            );
        }
        findings
    }
}

#[cfg(test)]
mod tests;
