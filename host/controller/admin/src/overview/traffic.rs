//! The failing servers of all backends, and the traffic of those on one page. Each view reads them from every pod.
//!
//! A sum that lacks a pod would be too low, so a figure is unknown unless every pod has reported it.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use haptic_explain::{FaultsByBackend, ListedTarget};
use haptic_model::ServerFault;
use haptic_stages::{
    agent::{Agent, BackendTraffic, Connect, MAX_TRAFFIC_BACKENDS, TrafficReport},
    pod::Pod,
};
use haptic_util::truncate;
use serde::Serialize;
use tokio::{task::JoinSet, time::timeout};

use crate::overview::{checks::READ_TIMEOUT, document::findings::MAX_TEXT_BYTES};

/// Maximum number of pods whose error is listed.
const MAX_REASONS: usize = 5;

#[derive(Default)]
pub struct FleetTraffic {
    /// The backends of each pod that has responded.
    by_pod: Vec<HashMap<String, BackendTraffic>>,
    /// The servers that fail in those pods.
    pub faults: FaultsByBackend,
    /// Sorted by name.
    pub(super) silent_pods: Vec<SilentPod>,
    /// Why figures are unknown.
    pub(super) unknown: Vec<String>,
}

/// A pod that has reported no figures.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct SilentPod {
    name: String,
    cause: SilenceCause,
    message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
enum SilenceCause {
    WorkerUnresponsive,
    /// The agent is unreachable, has no worker, or cannot query it.
    AgentFailed,
    AgentTooOld,
}

/// The figures of a backend in all pods.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct TrafficFigures {
    /// The healthy endpoints in the pod that has the fewest.
    healthy: u64,
    /// The same in the pod that has the most.
    healthy_at_most: u64,
    /// The totals since each pod's last reload.
    requests: u64,
    errors: u64,
    /// `None` until every pod has two readings.
    rates: Option<Rates>,
}

#[derive(Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct Rates {
    requests_per_second: f64,
    errors_per_second: f64,
    /// The longest time over which a pod has measured.
    seconds: f64,
}

/// Returns the backends of as many targets as one request may name, and whether that is all of them.
pub(super) fn backend_names<'a>(targets: impl Iterator<Item = &'a ListedTarget>) -> (Vec<String>, bool) {
    let mut names = BTreeSet::new();
    let mut is_complete = true;
    for target in targets {
        let new: Vec<_> = target
            .backend
            .iter()
            .chain(&target.copies)
            .filter(|name| !names.contains(name))
            .collect();
        if names.len() + new.len() <= MAX_TRAFFIC_BACKENDS {
            names.extend(new);
        } else {
            is_complete = false;
        }
    }
    (names.into_iter().cloned().collect(), is_complete)
}

/// HAProxy counts a server as healthy until its health check fails, whatever its responses are.
fn working_servers(backend: &BackendTraffic) -> u64 {
    let faults = backend.failing_servers.values();
    let unchecked = faults.filter(|fault| **fault != ServerFault::Down).count();
    backend.healthy.saturating_sub(unchecked as u64)
}

async fn read_pod(
    name: String,
    agent: Arc<dyn Agent>,
    backends: Vec<String>,
) -> Result<Vec<BackendTraffic>, SilentPod> {
    let (cause, message) = match timeout(READ_TIMEOUT, agent.backend_traffic(backends)).await {
        Ok(Ok(TrafficReport::Backends(backends))) => return Ok(backends),
        Ok(Ok(TrafficReport::WorkerUnresponsive)) => (
            SilenceCause::WorkerUnresponsive,
            format!("HAProxy's worker in pod {name} does not respond"),
        ),
        Ok(Ok(TrafficReport::Unsupported)) => (
            SilenceCause::AgentTooOld,
            format!("the agent of pod {name} is too old to report figures; upgrade it"),
        ),
        Ok(Err(error)) => (
            SilenceCause::AgentFailed,
            truncate(&format!("pod {name}: {}", error.source), MAX_TEXT_BYTES),
        ),
        Err(_) => (
            SilenceCause::AgentFailed,
            format!("pod {name} did not respond within {} s", READ_TIMEOUT.as_secs()),
        ),
    };
    Err(SilentPod { name, cause, message })
}

// === impl SilentPod ===

impl SilentPod {
    /// Returns whether the pod may be failing its requests.
    pub(super) fn is_outage(&self) -> bool {
        self.cause != SilenceCause::AgentTooOld
    }
}

// === impl FleetTraffic ===

impl FleetTraffic {
    pub(super) fn unknown(reason: String) -> Self {
        Self {
            unknown: vec![reason],
            ..Self::default()
        }
    }

    pub(super) async fn read(pods: &[Pod], connect: &Connect, names: &[String]) -> Self {
        let mut reads = JoinSet::new();
        for pod in pods {
            reads.spawn(read_pod(pod.name.to_string(), connect(&pod.endpoint), names.to_vec()));
        }
        Self::from_responses(reads.join_all().await)
    }

    fn from_responses(responses: Vec<Result<Vec<BackendTraffic>, SilentPod>>) -> Self {
        let mut traffic = Self::default();
        for response in responses {
            match response {
                Ok(backends) => traffic.add_pod(backends),
                Err(pod) => traffic.silent_pods.push(pod),
            }
        }
        traffic.silent_pods.sort();

        let named = traffic.silent_pods.iter().take(MAX_REASONS);
        traffic.unknown = named.map(|pod| pod.message.clone()).collect();
        let others = traffic.silent_pods.len().saturating_sub(MAX_REASONS);
        if others > 0 {
            traffic.unknown.push(format!("{others} more pods did not report them"));
        }
        traffic
    }

    fn add_pod(&mut self, backends: Vec<BackendTraffic>) {
        for backend in backends.iter().filter(|backend| !backend.failing_servers.is_empty()) {
            let faults = self.faults.entry(backend.name.clone()).or_default();
            faults.servers.extend(backend.failing_servers.clone());
            faults.is_total |= backend.all_servers_fail;
        }

        let by_name = backends.into_iter().map(|backend| (backend.name.clone(), backend));
        self.by_pod.push(by_name.collect());
    }

    /// Returns the number of pods that the figures are summed over, which is all or none.
    pub(super) fn pods(&self) -> usize {
        if self.unknown.is_empty() { self.by_pod.len() } else { 0 }
    }

    /// Sums the figures of a backend and its copies. Returns `None` if a pod lacks one of them.
    pub(super) fn figures(&self, target: &ListedTarget) -> Option<TrafficFigures> {
        let backend = target.backend.as_ref().filter(|_| self.pods() > 0)?;
        let healthy: Vec<_> = self
            .by_pod
            .iter()
            .map(|pod| pod.get(backend).map(working_servers))
            .collect::<Option<_>>()?;
        let all = self
            .by_pod
            .iter()
            .flat_map(|pod| [backend].into_iter().chain(&target.copies).map(|copy| pod.get(copy)));
        let all: Vec<_> = all.collect::<Option<_>>()?;
        Some(TrafficFigures {
            healthy: *healthy.iter().min()?,
            healthy_at_most: *healthy.iter().max()?,
            requests: all
                .iter()
                .map(|counters| counters.requests)
                .fold(0, u64::saturating_add),
            errors: all.iter().map(|counters| counters.errors).fold(0, u64::saturating_add),
            rates: all.iter().try_fold(Rates::default(), |sum, backend| {
                let rates = backend.rates?;
                Some(Rates {
                    requests_per_second: sum.requests_per_second + rates.requests,
                    errors_per_second: sum.errors_per_second + rates.errors,
                    seconds: sum.seconds.max(rates.seconds),
                })
            }),
        })
    }
}

// === impl TrafficFigures ===

impl TrafficFigures {
    pub(super) fn is_measuring(&self) -> bool {
        self.rates.is_none()
    }
}

#[cfg(test)]
mod tests {
    use haptic_stages::agent::TrafficRates;

    use super::*;

    fn target(backend: &str, copies: &[&str]) -> ListedTarget {
        let copies = copies.iter().map(|name| (*name).to_owned()).collect();
        ListedTarget {
            copies,
            ..ListedTarget::from_backend(backend)
        }
    }

    fn backend(name: &str, healthy: u64, rate: Option<f64>) -> BackendTraffic {
        let rates = rate.map(|requests| TrafficRates {
            seconds: 2.0,
            requests,
            errors: 0.5,
        });
        BackendTraffic {
            name: name.to_owned(),
            healthy,
            requests: 10,
            errors: 1,
            rates,
            ..BackendTraffic::default()
        }
    }

    fn hung_pod() -> Result<Vec<BackendTraffic>, SilentPod> {
        Err(SilentPod {
            name: "hung".to_owned(),
            cause: SilenceCause::WorkerUnresponsive,
            message: "no response".to_owned(),
        })
    }

    #[test]
    fn server_that_fails_in_one_pod_is_reported_beside_a_silent_pod() {
        let failing = BackendTraffic {
            failing_servers: [("web-1".to_owned(), ServerFault::Down)].into(),
            all_servers_fail: true,
            ..backend("web", 0, None)
        };
        let healthy = vec![backend("web", 1, None), backend("api", 1, None)];
        let traffic = FleetTraffic::from_responses(vec![Ok(vec![failing]), hung_pod(), Ok(healthy)]);

        assert_eq!(traffic.faults.keys().collect::<Vec<_>>(), ["web"]);
        assert!(traffic.faults["web"].is_total);
        assert_eq!((traffic.silent_pods.len(), traffic.pods()), (1, 0));
    }

    #[test]
    fn response_of_an_older_agent_has_no_faults() {
        let response = r#"[{"name": "web", "healthy": 2, "requests": 9, "errors": 9, "rates": null}]"#;
        let traffic = FleetTraffic::from_responses(vec![Ok(serde_json::from_str(response).unwrap())]);
        assert!(traffic.faults.is_empty());
        assert_eq!(traffic.figures(&target("web", &[])).unwrap().healthy, 2);
    }

    #[test]
    fn sums_the_traffic_of_pods_and_copies_but_not_their_endpoints() {
        let pod = |healthy| {
            Ok(vec![
                backend("web", healthy, Some(1.0)),
                backend("web:zone", 1, Some(4.0)),
            ])
        };
        let figures = FleetTraffic::from_responses(vec![pod(3), pod(2)]).figures(&target("web", &["web:zone"]));
        let rates = Some(Rates {
            requests_per_second: 10.0,
            errors_per_second: 2.0,
            seconds: 2.0,
        });
        assert_eq!(
            figures,
            Some(TrafficFigures {
                healthy: 2,
                healthy_at_most: 3,
                requests: 40,
                errors: 4,
                rates
            })
        );
    }

    #[test]
    fn figure_is_unknown_unless_every_pod_reports_it() {
        let web = target("web", &[]);
        let good = || Ok(vec![backend("web", 2, Some(1.0))]);
        for pods in [vec![], vec![good(), hung_pod()], vec![good(), Ok(Vec::new())]] {
            assert_eq!(FleetTraffic::from_responses(pods).figures(&web), None);
        }
        let restarted = FleetTraffic::from_responses(vec![good(), Ok(vec![backend("web", 2, None)])]);
        assert!(restarted.figures(&web).is_some_and(|figures| figures.is_measuring()));
    }

    #[test]
    fn target_with_too_many_copies_costs_no_other_its_figures() {
        let copies: Vec<_> = (0..MAX_TRAFFIC_BACKENDS).map(|node| format!("daemon:{node}")).collect();
        let targets = [
            ListedTarget {
                copies,
                ..target("daemon", &[])
            },
            target("web", &[]),
            target("web", &[]),
        ];
        assert_eq!(backend_names(targets.iter()), (vec!["web".to_owned()], false));
    }
}
