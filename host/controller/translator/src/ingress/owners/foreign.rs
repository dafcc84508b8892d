//! Removes the hosts of other namespaces from an Ingress.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{CERTIFICATE_PREFIX, CLAIMED_HOSTS, GRANTED_HOSTS, HostOwner, HostState, MOVE_ANNOTATION, OWNERS};
use crate::{
    ingress::{
        Spec, certificates, parent_wildcard,
        plan::ImplicitRoute,
        spec::{TextField, TlsHosts},
    },
    isolation::Isolation,
    translation::{Detail, Finding, Metadata, Reason, Result, Stop, Translation},
};

/// The names that an Ingress claims and may not use, or not wholly.
#[derive(Default)]
pub(in crate::ingress) struct ForeignNames {
    hosts: BTreeSet<String>,
    /// The hosts on which it has only its granted paths: no certificate, and no route for other requests.
    pub(in crate::ingress) granted: BTreeSet<String>,
    /// The wildcards for which its certificates serve only its own hosts.
    certificates: BTreeSet<String>,
}

/// The hosts of the remaining rules, by the wildcard directly above them.
type HostsByWildcard = BTreeMap<String, BTreeSet<String>>;

/// Leaves only the rules and certificates that the namespace may have.
pub(in crate::ingress) fn remove(
    translation: &mut Translation,
    foreign: &ForeignNames,
    spec: &mut Spec,
    isolation: Isolation,
) -> Result<()> {
    let has_none = foreign.hosts.is_empty() && foreign.granted.is_empty() && foreign.certificates.is_empty();
    if has_none && isolation != Isolation::Strict {
        return Ok(());
    }

    remove_certificates(translation, foreign, spec, isolation)?;

    // Without its rules, the default backend would get all hosts.
    if !foreign.hosts.is_empty() && spec.served_hosts().iter().all(|host| foreign.hosts.contains(host)) {
        spec.default_backend = None;
        spec.ingress_class_name = None;
    }

    spec.rules.retain(|rule| {
        let host = rule.host.as_ref().and_then(TextField::as_str);
        !foreign.hosts.contains(host.unwrap_or_default())
    });
    Ok(())
}

/// Makes each entry of `spec.tls` list the hosts that it may serve, and removes it if there is none.
fn remove_certificates(
    translation: &mut Translation,
    foreign: &ForeignNames,
    spec: &mut Spec,
    isolation: Isolation,
) -> Result<()> {
    let mut own_hosts = HostsByWildcard::new();
    for host in spec.named_hosts().filter(|host| !foreign.excludes_certificate(host)) {
        own_hosts
            .entry(parent_wildcard(host))
            .or_default()
            .insert(host.to_owned());
    }

    for (index, mut tls) in std::mem::take(&mut spec.tls).into_iter().enumerate() {
        let field = format!("spec.tls[{index}]");
        let mut wanted = tls.hosts.items().to_vec();
        if wanted.is_empty() {
            wanted.extend(spec.named_hosts().map(|host| TextField::Text(host.to_owned())));
        }
        translation.spend_names(wanted.len())?;

        if wanted.is_empty() && isolation == Isolation::Strict {
            let message = format!("{field} is skipped, because it names no host");
            translation.warn(&Finding::invalid(message, "list its hosts").at(field));
            continue;
        }
        if wanted.is_empty() {
            spec.tls.push(tls);
            continue;
        }

        let names = foreign.own_names(translation, wanted, &own_hosts)?;
        if !names.is_empty() {
            tls.hosts = TlsHosts::List(names);
            spec.tls.push(tls);
        } else if let Some(finding) = foreign.skipped_certificate(field) {
            translation.warn(&finding);
        }
    }
    Ok(())
}

/// Returns the finding for a host of another namespace. It is a warning if the host is about to move, so that the
/// webhook admits the new object before the old one is deleted.
pub(crate) fn conflict(metadata: &Metadata, host: &str, owner: &HostOwner) -> Finding {
    let subject = if host.is_empty() {
        "rules without a host are".to_owned()
    } else {
        format!("host {host} is")
    };

    // The name of an ACME challenge has its path.
    let host = host.split_once('/').map_or(host, |(host, _)| host);
    let moves_from = metadata.annotation(MOVE_ANNOTATION).and_then(Value::as_str);
    let finding = match moves_from.filter(|from| owner.owners.contains(*from) && owner.state == HostState::Served) {
        Some(from) => {
            let message =
                format!("{subject} skipped until the namespace {from} and its guests no longer have that name");
            Finding::warning(Reason::RouteConflict, message, "remove the name from their objects")
        }
        None => {
            let message = format!("{subject} skipped, because {}", owner.reason());
            Finding::error(Reason::RouteConflict, message, &owner.remedy(host))
        }
    };
    finding.with_detail(Detail::ForeignHost)
}

impl ForeignNames {
    pub(in crate::ingress) fn read(translation: &mut Translation, metadata: &Metadata, spec: &Spec) -> Result<Self> {
        let Some(claimed) = CLAIMED_HOSTS.first(translation, (&metadata.namespace, &metadata.name))? else {
            return Err(Stop::invalid(
                "the hosts of the Ingress cannot be claimed".to_owned(),
                "split the Ingress",
            ));
        };

        let mut first_rules = BTreeMap::new();
        for (index, host) in spec.hosts().enumerate() {
            first_rules.entry(host).or_insert(index);
        }

        let mut foreign = Self::default();
        let mut granted = None;
        for name in claimed {
            let owner = OWNERS.first_shared(translation, (&name,))?;
            let is_admitted = owner.as_ref().is_some_and(|owner| owner.admits(&metadata.namespace));

            if let Some(wildcard) = name.strip_prefix(CERTIFICATE_PREFIX) {
                // The hosts without a certificate of their own keep the operator's.
                let has_rule = first_rules.contains_key(wildcard);
                if !is_admitted || (!has_rule && certificates::is_name_of_default(translation, wildcard)?) {
                    foreign.certificates.insert(wildcard.to_owned());
                }
            } else if !is_admitted {
                if granted.is_none() {
                    let hosts = GRANTED_HOSTS.first(translation, (&metadata.namespace, &metadata.name))?;
                    granted = Some(hosts.unwrap_or_default());
                }
                if granted.as_ref().is_some_and(|granted| granted.contains(&name)) {
                    foreign.granted.insert(name);
                    continue;
                }

                let rule = first_rules.get(name.as_str()).filter(|_| !name.is_empty());
                let field = rule.map(|index| format!("spec.rules[{index}].host"));
                translation.warn(&conflict(metadata, &name, &owner.unwrap_or_default()).at_optional(field));
                foreign.hosts.insert(name);
            }
        }
        Ok(foreign)
    }

    /// Removes the granted hosts from the routes that an Ingress has besides its paths.
    pub(in crate::ingress) fn limit_implicit_routes(&self, routes: &mut Vec<ImplicitRoute>) {
        routes.retain_mut(|implicit| {
            let hosts = &mut implicit.route.hosts;
            hosts.retain(|host| !self.granted.contains(host));
            !hosts.is_empty()
        });
    }

    fn excludes_certificate(&self, host: &str) -> bool {
        self.hosts.contains(host) || self.granted.contains(host)
    }

    /// Returns the names that a certificate may serve.
    fn own_names(
        &self,
        translation: &mut Translation,
        wanted: Vec<TextField>,
        own_hosts: &HostsByWildcard,
    ) -> Result<Vec<TextField>> {
        let mut names = Vec::new();
        for name in wanted {
            let text = name.as_str().unwrap_or_default();
            if self.certificates.contains(text) || (text.starts_with('*') && self.excludes_certificate(text)) {
                translation.spend_names(own_hosts.get(text).map_or(0, BTreeSet::len))?;
                let covered = own_hosts.get(text).into_iter().flatten().filter(|host| *host != text);
                names.extend(covered.cloned().map(TextField::Text));
            } else if !self.excludes_certificate(text) {
                names.push(name);
            }
        }
        Ok(names)
    }

    /// Returns the finding for a certificate without a name, unless that for a foreign host explains it.
    fn skipped_certificate(&self, field: String) -> Option<Finding> {
        if !self.granted.is_empty() {
            let message =
                format!("{field} is skipped, because a namespace with a granted path has no certificate for the host");
            let hint = "remove it; the certificate of the host's owner applies";
            return Some(Finding::warning(Reason::RouteConflict, message, hint).at(field));
        }
        if !self.hosts.is_empty() {
            return None;
        }

        let message = format!("{field} is skipped, because another namespace has the certificate for its wildcard");
        let hint = "list the hosts of this Ingress instead of the wildcard";
        Some(Finding::warning(Reason::RouteConflict, message, hint).at(field))
    }
}
