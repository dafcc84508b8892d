//! Finds the Ingresses that can affect the requests for a host.

use std::collections::{BTreeMap, BTreeSet};

use crate::{SourceIngress, objects::with_wildcards};

/// The Ingresses by the names of their hosts and aliases. The empty name is that of rules without a host.
pub(super) struct HostIndex(BTreeMap<String, BTreeSet<usize>>);

/// Returns the host names whose rules can match the requests for a host, the most specific first.
pub(super) fn covering(host: &str) -> impl Iterator<Item = String> {
    with_wildcards(host).chain([String::new()])
}

impl HostIndex {
    pub(super) fn new(sources: &[SourceIngress]) -> Self {
        let mut hosts: BTreeMap<String, BTreeSet<usize>> = BTreeMap::new();
        for (index, SourceIngress { ingress, outline, .. }) in sources.iter().enumerate() {
            for host in outline
                .selectors()
                .flat_map(|selector| &selector.hosts)
                .chain(&ingress.hosts)
            {
                hosts.entry(host.clone()).or_default().insert(index);
            }
        }
        Self(hosts)
    }

    pub(super) fn converted(&self, sources: &[SourceIngress], host: &str) -> Vec<usize> {
        self.all(host)
            .into_iter()
            .filter(|index| sources[*index].is_converted)
            .collect()
    }

    /// Returns the converted Ingresses of the most specific name that has any.
    pub(super) fn closest_converted(&self, sources: &[SourceIngress], host: &str) -> Vec<usize> {
        let converted = |all: &BTreeSet<usize>| {
            all.iter()
                .copied()
                .filter(|index| sources[*index].is_converted)
                .collect()
        };
        let mut by_name = covering(host).filter_map(|name| self.0.get(&name)).map(converted);
        by_name.find(|found: &Vec<usize>| !found.is_empty()).unwrap_or_default()
    }

    pub(super) fn is_shared(&self, host: &str) -> bool {
        self.all(host).len() > 1
    }

    /// Returns whether an unconverted Ingress serves one of the hosts of `source`.
    pub(super) fn shares_host_with_kept_ingress(&self, sources: &[SourceIngress], source: usize) -> bool {
        let neighbours = sources[source].rules.iter().flat_map(|rule| self.all(&rule.host));
        neighbours.into_iter().any(|index| !sources[index].is_converted)
    }

    fn all(&self, host: &str) -> BTreeSet<usize> {
        covering(host)
            .filter_map(|name| self.0.get(&name))
            .flatten()
            .copied()
            .collect()
    }
}
