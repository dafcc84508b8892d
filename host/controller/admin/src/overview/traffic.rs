//! The health and the traffic of the backends on one page, read from every pod for each view.
//!
//! A sum that lacks a pod would be too low, so a figure is unknown unless every pod has reported it.

use std::collections::{BTreeSet, HashMap};

use haptic_explain::ListedTarget;
use haptic_stages::{
    agent::{BackendTraffic, Connect, MAX_TRAFFIC_BACKENDS},
    pod::Pod,
};
use haptic_util::truncate;
use serde::Serialize;
use tokio::{task::JoinSet, time::timeout};

use crate::overview::{checks::READ_TIMEOUT, document::findings::MAX_TEXT_BYTES};

/// Maximum number of pods whose error is listed.
const MAX_REASONS: usize = 5;

#[derive(Default)]
pub(super) struct FleetTraffic {
    /// The backends of each pod. Empty unless all pods have responded.
    by_pod: Vec<HashMap<String, BackendTraffic>>,
    /// Why figures are unknown.
    pub(super) unknown: Vec<String>,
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

// === impl FleetTraffic ===

impl FleetTraffic {
    pub(super) fn unknown(reason: String) -> Self {
        Self {
            by_pod: Vec::new(),
            unknown: vec![reason],
        }
    }

    pub(super) async fn read(pods: &[Pod], connect: &Connect, names: &[String]) -> Self {
        let mut reads = JoinSet::new();
        for pod in pods {
            let agent = connect(&pod.endpoint);
            let pod = pod.name.clone();
            let names = names.to_vec();
            reads.spawn(async move {
                match timeout(READ_TIMEOUT, agent.backend_traffic(names)).await {
                    Ok(Ok(Some(backends))) => Ok(backends),
                    Ok(Ok(None)) => Err(format!("the agent of pod {pod} is too old to report them; upgrade it")),
                    Ok(Err(error)) => Err(truncate(&format!("pod {pod}: {}", error.source), MAX_TEXT_BYTES)),
                    Err(_) => Err(format!("pod {pod} did not respond within {} s", READ_TIMEOUT.as_secs())),
                }
            });
        }
        Self::from_responses(reads.join_all().await)
    }

    fn from_responses(responses: Vec<Result<Vec<BackendTraffic>, String>>) -> Self {
        let mut unknown: Vec<_> = responses
            .iter()
            .filter_map(|response| response.as_ref().err().cloned())
            .collect();
        unknown.sort();
        if unknown.len() > MAX_REASONS {
            let others = unknown.split_off(MAX_REASONS).len();
            unknown.push(format!("{others} more pods did not report them"));
        }
        let by_name = |backends: Vec<BackendTraffic>| {
            backends
                .into_iter()
                .map(|backend| (backend.name.clone(), backend))
                .collect()
        };
        let by_pod = responses
            .into_iter()
            .flatten()
            .filter(|_| unknown.is_empty())
            .map(by_name)
            .collect();
        Self { by_pod, unknown }
    }

    pub(super) fn pods(&self) -> usize {
        self.by_pod.len()
    }

    /// Sums the figures of a backend and its copies. Returns `None` if a pod lacks one of them.
    pub(super) fn figures(&self, target: &ListedTarget) -> Option<TrafficFigures> {
        let backend = target.backend.as_ref()?;
        let healthy: Vec<_> = self
            .by_pod
            .iter()
            .map(|pod| Some(pod.get(backend)?.healthy))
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
    /// Returns whether over half of the requests fail: the recent ones, or without any all since the last reload.
    pub(super) fn is_failing(&self) -> bool {
        match self.rates.as_ref().filter(|rates| rates.requests_per_second > 0.0) {
            Some(rates) => 2.0 * rates.errors_per_second > rates.requests_per_second,
            None => self.errors > self.requests / 2,
        }
    }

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
            backend: Some(backend.to_owned()),
            status: None,
            weight: None,
            copies,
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
        }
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
        for pods in [
            vec![],
            vec![good(), Err("no response".to_owned())],
            vec![good(), Ok(Vec::new())],
        ] {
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
