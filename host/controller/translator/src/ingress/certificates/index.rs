//! Indexes of the hosts in one Ingress, so that the cost of a certificate does not grow with the others.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    ingress::{Spec, parent_wildcard, spec::TextField},
    translation::{Result, Translation},
};

/// The hosts of the entries of `spec.tls`.
#[derive(Default)]
pub(in crate::ingress) struct TlsIndex<'a> {
    listed: BTreeSet<&'a str>,
    /// The first entry with a Secret, by host or wildcard.
    secrets: BTreeMap<&'a str, TlsEntry<'a>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::ingress) struct TlsEntry<'a> {
    pub(in crate::ingress) position: usize,
    pub(in crate::ingress) secret: &'a str,
}

/// A list of names, each of which needs the certificate of a host.
#[derive(Default)]
pub(super) struct DependentNames<'a> {
    names: Vec<&'a str>,
    /// The positions of the names, by their host.
    by_host: BTreeMap<&'a str, Vec<usize>>,
    /// The positions of the names, by the wildcard directly above their host.
    by_wildcard: BTreeMap<String, Vec<usize>>,
}

// === impl TlsIndex ===

impl<'a> TlsIndex<'a> {
    pub(in crate::ingress) fn new(translation: &mut Translation, spec: &'a Spec) -> Result<Self> {
        translation.spend_names(spec.count_certificate_hosts())?;

        let mut index = Self::default();
        for (position, (tls, hosts)) in spec.certificates().enumerate() {
            index.listed.extend(&hosts);

            let secret = tls.secret_name.as_ref().and_then(TextField::as_str);
            let Some(secret) = secret.filter(|name| !name.is_empty()) else {
                continue;
            };
            for host in hosts {
                index.secrets.entry(host).or_insert(TlsEntry { position, secret });
            }
        }
        Ok(index)
    }

    /// Returns whether an entry has the host or its wildcard.
    pub(in crate::ingress) fn covers(&self, host: &str) -> bool {
        self.lists(host) || self.lists(&parent_wildcard(host))
    }

    pub(in crate::ingress) fn secrets(&self) -> impl Iterator<Item = (&'a str, TlsEntry<'a>)> {
        self.secrets.iter().map(|(host, entry)| (*host, *entry))
    }

    pub(super) fn lists(&self, name: &str) -> bool {
        self.listed.contains(name)
    }

    /// Returns whether an entry with a Secret has the host or its wildcard.
    pub(super) fn has_secret_for(&self, host: &str) -> bool {
        self.secrets.contains_key(host) || self.secrets.contains_key(parent_wildcard(host).as_str())
    }
}

// === impl DependentNames ===

impl<'a> DependentNames<'a> {
    /// Takes each name with its host.
    pub(super) fn new(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> Self {
        let mut index = Self::default();
        for (position, (name, host)) in pairs.enumerate() {
            index.names.push(name);
            index.by_host.entry(host).or_default().push(position);
            index
                .by_wildcard
                .entry(parent_wildcard(host))
                .or_default()
                .push(position);
        }
        index
    }

    /// Returns the names whose host is directly below one of the wildcards, in their order.
    pub(super) fn below(&self, translation: &mut Translation, wildcards: &[String]) -> Result<Vec<&'a str>> {
        let groups = wildcards.iter().filter_map(|wildcard| self.by_wildcard.get(wildcard));
        self.select(translation, groups)
    }

    /// Returns the names whose host one of these hosts and wildcards covers, in their order.
    pub(super) fn covered_by(&self, translation: &mut Translation, hosts: &[String]) -> Result<Vec<&'a str>> {
        let groups = hosts
            .iter()
            .flat_map(|host| [self.by_host.get(host.as_str()), self.by_wildcard.get(host)]);
        self.select(translation, groups.flatten())
    }

    fn select<'g>(
        &self,
        translation: &mut Translation,
        groups: impl Iterator<Item = &'g Vec<usize>>,
    ) -> Result<Vec<&'a str>> {
        let mut positions = BTreeSet::<usize>::new();
        for group in groups {
            translation.spend_names(group.len())?;
            positions.extend(group);
        }
        Ok(positions.into_iter().map(|position| self.names[position]).collect())
    }
}
