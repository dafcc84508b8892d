//! Removes the hosts of other namespaces from an Ingress.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{CERTIFICATE_PREFIX, CLAIMED_HOSTS, GRANTED_HOSTS, HostOwner, HostState, MOVE_ANNOTATION, OWNERS};
use crate::{
    ingress::{Spec, certificates, parent_wildcard},
    isolation::Isolation,
    options::OptionMap,
    translation::{Detail, Finding, Metadata, Reason, Result, Stop, Translation, non_empty},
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

/// Returns the spec with the rules and certificates that the namespace may have, or `None` if it may have all.
pub(in crate::ingress) fn remove(
    translation: &mut Translation,
    foreign: &ForeignNames,
    given: &Value,
    spec: &Spec,
    isolation: Isolation,
) -> Result<Option<Value>> {
    let has_none = foreign.hosts.is_empty() && foreign.granted.is_empty() && foreign.certificates.is_empty();
    if has_none && isolation != Isolation::Strict {
        return Ok(None);
    }

    let mut fields: OptionMap = given.as_object().cloned().unwrap_or_default();
    let mut rules = list(fields.get("rules"));
    rules.retain(|rule| !foreign.hosts.contains(rule["host"].as_str().unwrap_or_default()));
    let own_hosts: Vec<&str> = spec
        .hosts()
        .filter(|host| !host.is_empty() && !foreign.excludes_certificate(host))
        .collect();

    let mut certificates = Vec::new();
    for (index, mut tls) in list(fields.get("tls")).into_iter().enumerate() {
        let rule_hosts = || spec.hosts().filter(|host| !host.is_empty()).map(Value::from).collect();
        let wanted = non_empty(list(tls.get("hosts"))).unwrap_or_else(rule_hosts);
        translation.spend_comparisons(wanted.len(), own_hosts.len())?;
        let field = format!("spec.tls[{index}]");

        if wanted.is_empty() && isolation == Isolation::Strict {
            let message = format!("{field} is skipped, because it names no host");
            translation.warn(&Finding::invalid(message, "list its hosts").at(field));
        } else if wanted.is_empty() {
            certificates.push(tls);
        } else if let Some(names) = non_empty(foreign.own_names(wanted, &own_hosts)).filter(|_| tls.is_object()) {
            tls["hosts"] = names.into();
            certificates.push(tls);
        } else if !foreign.granted.is_empty() {
            let message =
                format!("{field} is skipped, because a namespace with a granted path has no certificate for the host");
            let hint = "remove it; the certificate of the host's owner applies";
            translation.warn(&Finding::warning(Reason::RouteConflict, message, hint).at(field));
        } else if foreign.hosts.is_empty() {
            let message = format!("{field} is skipped, because another namespace has the certificate for its wildcard");
            let hint = "list the hosts of this Ingress instead of the wildcard";
            translation.warn(&Finding::warning(Reason::RouteConflict, message, hint).at(field));
        }
    }

    // Without its rules, the default backend would get all hosts.
    if !foreign.hosts.is_empty() && spec.served_hosts().iter().all(|host| foreign.hosts.contains(host)) {
        fields.clear();
    }
    fields.insert("rules".to_owned(), rules.into());
    fields.insert("tls".to_owned(), certificates.into());
    Ok(Some(fields.into()))
}

fn list(field: Option<&Value>) -> Vec<Value> {
    field.and_then(Value::as_array).cloned().unwrap_or_default()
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

        let mut foreign = Self::default();
        let mut granted = None;
        for name in claimed {
            let owner = OWNERS.first(translation, (&name,))?;
            let is_admitted = owner.as_ref().is_some_and(|owner| owner.admits(&metadata.namespace));

            if let Some(wildcard) = name.strip_prefix(CERTIFICATE_PREFIX) {
                // The hosts without a certificate of their own keep the operator's.
                let has_rule = spec.hosts().any(|host| host == wildcard);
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

                let rule = spec.hosts().position(|host| host == name).filter(|_| !name.is_empty());
                let field = rule.map(|index| format!("spec.rules[{index}].host"));
                translation.warn(&conflict(metadata, &name, &owner.unwrap_or_default()).at_optional(field));
                foreign.hosts.insert(name);
            }
        }
        Ok(foreign)
    }

    /// Removes the granted hosts from the routes that an Ingress has besides its paths.
    pub(in crate::ingress) fn limit_implicit_routes(&self, routes: &mut Vec<Value>) {
        if self.granted.is_empty() {
            return;
        }

        routes.retain_mut(|route| {
            let Some(hosts) = route["hosts"].as_array_mut() else {
                return true;
            };
            hosts.retain(|host| !self.granted.contains(host.as_str().unwrap_or_default()));
            !hosts.is_empty()
        });
    }

    fn excludes_certificate(&self, host: &str) -> bool {
        self.hosts.contains(host) || self.granted.contains(host)
    }

    /// Returns the names that a certificate may serve. `own_hosts` are those of the remaining rules.
    fn own_names(&self, wanted: Vec<Value>, own_hosts: &[&str]) -> Vec<Value> {
        let mut names = Vec::new();
        for name in wanted {
            let text = name.as_str().unwrap_or_default();
            if self.certificates.contains(text) || (text.starts_with('*') && self.excludes_certificate(text)) {
                let covered = own_hosts
                    .iter()
                    .filter(|host| **host != text && parent_wildcard(host) == text);
                names.extend(
                    covered
                        .collect::<BTreeSet<_>>()
                        .into_iter()
                        .map(|host| Value::from(*host)),
                );
            } else if !self.excludes_certificate(text) {
                names.push(name);
            }
        }
        names
    }
}
