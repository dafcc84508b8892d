//! The listeners that a route attaches to.

use std::{collections::BTreeMap, sync::Arc};

use crate::translation::{
    Finding, Phase, Reason, Result, Stop, Translation, distinct,
    policies::{Attached, Level, attached},
};
use serde_json::{Value, json};

use super::{Route, objects::ParsedFilter, policies::gateway_policy_level};
use crate::annotations::unenforced::UnenforcedKeys;
use crate::gateway::{
    claims::HOST_CLAIMS,
    conditions::{ACCEPTED, Problem},
    listeners::{PARENTS, ParentListener, RouteParent, certificates::has_certificate_for},
    objects::{ListenerMode, ProtocolFamily, Reference, required},
    permissions::{admits, covers, is_name, with_wildcards},
    rule::{ListenerPort, RouteKind},
    sharing::claims::has_granted_challenges,
    tenants,
};

/// A listener that admits the route.
#[derive(Clone)]
pub(super) struct Attachment {
    pub(super) listener: String,
    pub(super) gateway: String,
    /// 0 if the listener has no valid port.
    pub(super) port: u64,
    pub(super) hosts: Vec<String>,
    /// The host name of the listener.
    listener_host: String,
    mode: ListenerMode,
    /// The positions of the parents that select the listener.
    parents: Vec<usize>,
    pub(super) is_valid: bool,
    pub(super) context: ListenerContext,
}

/// Everything about a listener that the translation of a rule depends on.
#[derive(Clone, PartialEq)]
pub(super) struct ListenerContext {
    /// The protocol of the backends.
    pub(super) protocol: &'static str,
    /// The Secret with the client certificate for connections to backends. Empty if there is none.
    pub(super) client: String,
    pub(super) port: ListenerPort,
    /// The RoutePolicies of the Gateway, and then those of a ListenerSet.
    pub(super) policies: Vec<Level>,
    pub(super) unenforced: UnenforcedKeys,
    /// The port on which the route also serves the hosts of an HTTP listener with HTTPS.
    pub(super) https_port: Option<u64>,
}

/// A parent that haptic serves.
pub(super) struct ParentStatus {
    pub(super) entry: Value,
    pub(super) label: String,
    /// The path of the reference.
    pub(super) field: String,
    pub(super) problem: Option<Problem>,
    /// Why requests for a host of the route do not reach it.
    pub(super) unusable: Option<Problem>,
}

/// A Gateway or a ListenerSet that a reference of the route selects.
struct SelectedParent<'a> {
    reference: &'a Reference,
    parent: Arc<RouteParent>,
    policies: Vec<Attached>,
    /// The position of its status.
    index: usize,
}

/// The furthest step of attachment that any listener of a parent has passed. It selects the reason in the status.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum AttachProgress {
    Unselected,
    Selected,
    Admitted,
    Attached,
}

// === impl Route ===

impl<'a> Route<'a> {
    pub(super) fn attach(&mut self, translation: &mut Translation) -> Result<(Vec<ParentStatus>, Vec<Attachment>)> {
        let (mut statuses, selected) = self.select_parents(translation)?;
        if !selected.is_empty() {
            self.hostnames = distinct(required("spec.hostnames", &self.spec.hostnames)?.clone());
        }

        let mut attachments = Vec::new();
        for parent in &selected {
            statuses[parent.index].problem = self.attach_to(translation, parent, &mut attachments)?.problem();
        }
        Ok((statuses, attachments))
    }

    /// Finds the parents that haptic serves, and declares their status for the case that the unit fails.
    fn select_parents(&self, translation: &mut Translation) -> Result<(Vec<ParentStatus>, Vec<SelectedParent<'a>>)> {
        const FIELD: &str = "spec.parentRefs";
        let references = required(FIELD, &self.spec.parent_refs)?
            .iter()
            .map(|given| required(FIELD, given));
        let references = references.collect::<Result<Vec<_>>>()?;

        let mut statuses = Vec::new();
        let mut selected = Vec::new();
        for (position, given) in references.into_iter().enumerate() {
            let reference = required(FIELD, &given.target)?;
            if !reference.is_gateway_api() {
                continue;
            }
            let kind = reference.kind_or("Gateway");
            let namespace = reference.namespace_or(&self.metadata.namespace);
            let Some(parent) = PARENTS.first_shared(translation, (kind, namespace, &reference.name))? else {
                continue;
            };

            let status = ParentStatus {
                entry: given.status_entry(&self.settings.controller),
                label: format!("{kind} {}", reference.name),
                field: format!("{FIELD}[{position}]"),
                problem: None,
                unusable: None,
            };
            status.declare_failures(translation);
            selected.push(SelectedParent {
                reference,
                parent,
                policies: attached(translation, namespace, kind, &reference.name)?,
                index: statuses.len(),
            });
            statuses.push(status);
        }
        Ok((statuses, selected))
    }

    /// Adds the listeners of one parent that admit the route.
    fn attach_to(
        &self,
        translation: &mut Translation,
        selected: &SelectedParent,
        attachments: &mut Vec<Attachment>,
    ) -> Result<AttachProgress> {
        let SelectedParent {
            reference,
            parent,
            policies,
            index,
        } = selected;
        let own = &self.metadata.namespace;
        let namespace = reference.namespace_or(own);
        let gateway_level = match parent.gateway.split_once('/') {
            Some((namespace, name)) if reference.kind == "ListenerSet" => {
                Some(gateway_policy_level(translation, namespace, name)?)
            }
            _ => None,
        };

        let mut progress = AttachProgress::Unselected;
        for listener in parent
            .listeners
            .iter()
            .filter(|listener| listener.has_section(reference))
        {
            progress = progress.max(AttachProgress::Selected);
            let has_kind = listener.kinds.iter().any(|kind| kind == self.kind);
            if !has_kind || !admits(translation, &listener.namespaces, namespace, own) {
                continue;
            }

            translation.spend_names(self.hostnames.len())?;
            translation.spend_comparisons(1, attachments.len() + parent.listeners.len())?;
            let hosts = self.hosts_on(translation, parent, listener)?;
            progress = progress.max(if hosts.is_empty() {
                AttachProgress::Admitted
            } else {
                AttachProgress::Attached
            });

            if let Some(known) = attachments
                .iter_mut()
                .find(|attachment| attachment.listener == listener.id)
            {
                known.parents.push(*index);
            } else if !hosts.is_empty() {
                let level = parent.level(namespace, policies, &listener.name);
                let levels = gateway_level
                    .iter()
                    .cloned()
                    .chain([level])
                    .filter(|level| !level.is_empty());
                attachments.push(Attachment {
                    listener: listener.id.clone(),
                    gateway: parent.gateway.clone(),
                    port: listener.port.as_u64().unwrap_or_default(),
                    hosts,
                    listener_host: listener.host.clone(),
                    mode: listener.mode,
                    parents: vec![*index],
                    is_valid: listener.valid,
                    context: self.context(parent, listener, levels.collect()),
                });
            }
        }
        Ok(progress)
    }

    pub(super) fn check_hostnames(&self) -> Result<()> {
        let Some(host) = self.hostnames.iter().find(|host| !is_name(host)) else {
            return Ok(());
        };
        let finding = Finding::invalid(
            format!("the host name {host} is not a lower-case DNS name"),
            "fix spec.hostnames",
        );
        Err(Stop::Failed(finding.at("spec.hostnames")))
    }

    /// Returns the route's host names on a listener. The empty name stands for all of the listener's.
    fn hosts_on(
        &self,
        translation: &mut Translation,
        parent: &RouteParent,
        listener: &ParentListener,
    ) -> Result<Vec<String>> {
        let mut hosts = if self.hostnames.is_empty() {
            vec![String::new()]
        } else {
            Vec::new()
        };
        let matches = |host: &&String| covers(&listener.host, host) || covers(host, &listener.host);
        hosts.extend(
            self.hostnames
                .iter()
                .filter(matches)
                .filter(|host| is_name(host))
                .cloned(),
        );
        if !self.settings.untrusted_tenants || self.kind == "TCPRoute" {
            return Ok(hosts);
        }
        let mut owned = Vec::new();
        for host in hosts {
            let name = if covers(&listener.host, &host) {
                &host
            } else {
                &listener.host
            };
            let namespace = &self.metadata.namespace;
            if (listener.shared && has_granted_challenges(translation, namespace, name, self.spec))
                || tenants::may_serve(translation, &parent.gateway, listener, name, namespace)?
            {
                owned.push(host);
            }
        }
        Ok(owned)
    }

    fn context(&self, parent: &RouteParent, listener: &ParentListener, policies: Vec<Level>) -> ListenerContext {
        let protocol = match self.rule_kind() {
            RouteKind::Http => "http",
            RouteKind::Grpc => "grpc",
            RouteKind::Stream if listener.mode == ListenerMode::Terminate => "terminated",
            RouteKind::Stream => "tcp",
        };
        // Only redirects depend on the listener's port.
        let has_redirect = self.spec.filters().any(ParsedFilter::has_redirect);
        let default_port = has_redirect.then_some(if listener.mode == ListenerMode::Https { 443 } else { 80 });
        let port = default_port
            .filter(|default| listener.port != *default)
            .map(|_| format!(":{}", listener.port));
        let client = if protocol == "tcp" {
            String::new()
        } else {
            parent.client.clone()
        };
        ListenerContext {
            protocol,
            client,
            port: ListenerPort { default_port, port },
            policies,
            unenforced: parent.unenforced.clone(),
            https_port: None,
        }
    }
}

/// Marks the parents whose listeners do not pass the requests for a host to the route.
pub(super) fn find_unusable(translation: &mut Translation, parents: &mut [ParentStatus], attachments: &[Attachment]) {
    for attachment in attachments {
        let Attachment {
            listener,
            gateway,
            port,
            ..
        } = attachment;
        let family = if attachment.mode == ListenerMode::Http {
            ProtocolFamily::Http
        } else {
            ProtocolFamily::Tls
        };
        let mut problem = (!attachment.is_valid).then(|| format!("listener {listener} is not valid; see its status"));
        for host in attachment
            .hosts
            .iter()
            .filter(|host| covers(&attachment.listener_host, host) && !host.is_empty())
        {
            let mut narrower_names = with_wildcards(host).take_while(|name| *name != attachment.listener_host);
            let claimed = narrower_names.find(|name| HOST_CLAIMS.contains(translation, (gateway, port, family, name)));
            let is_attached_to = |name: &String| {
                attachments.iter().any(|attachment| {
                    (&attachment.gateway, &attachment.port, &attachment.listener_host) == (gateway, port, name)
                })
            };
            if let Some(name) = claimed.filter(|name| !is_attached_to(name)) {
                let next_step = "attach the route to that listener";
                problem = problem.or(Some(format!(
                    "the listener for {name} on port {port} takes {host}; {next_step}"
                )));
            }
        }
        for index in attachment.parents.iter().filter(|_| problem.is_some()) {
            parents[*index].unusable = problem
                .clone()
                .map(|message| Problem(Reason::ListenerNotUsable, message));
        }
    }
}

/// Returns the valid attachments. That of an HTTP listener is split by whether its hosts also have a certificate.
pub(super) fn with_https_ports(translation: &mut Translation, attachments: &[Attachment]) -> Result<Vec<Attachment>> {
    let (mut secure, others): (Vec<_>, Vec<_>) = attachments
        .iter()
        .filter(|attachment| attachment.is_valid)
        .cloned()
        .partition(|attachment| attachment.mode == ListenerMode::Https);
    let secure_hosts = secure.iter().map(|attachment| attachment.hosts.len()).sum();
    secure.sort_by_key(|attachment| attachment.port != 443);

    let mut split = Vec::new();
    for attachment in others {
        translation.spend_comparisons(attachment.hosts.len(), secure_hosts)?;
        let mut by_port: BTreeMap<Option<u64>, Vec<String>> = BTreeMap::new();
        let is_plain = attachment.mode == ListenerMode::Http;
        for host in &attachment.hosts {
            let name = attachment.narrowest_name(host);
            let twin = secure
                .iter()
                .filter(|twin| is_plain && twin.gateway == attachment.gateway && twin.serves(name))
                .find(|twin| twin.has_certificate() || has_certificate_for(translation, &twin.listener, name));
            by_port
                .entry(twin.map(|twin| twin.port))
                .or_default()
                .push(host.clone());
        }

        for (port, hosts) in by_port {
            let mut part = Attachment {
                hosts,
                ..attachment.clone()
            };
            part.context.https_port = port;
            split.push(part);
        }
    }

    // The port has no effect on HTTPS, and an equal context lets the listeners share one translation.
    let shared_port = split.iter().find_map(|attachment| attachment.context.https_port);
    for attachment in &mut secure {
        attachment.context.https_port = shared_port;
    }
    split.append(&mut secure);
    Ok(split)
}

// === impl Attachment ===

impl Attachment {
    pub(super) fn has_certificate(&self) -> bool {
        self.mode == ListenerMode::Https && !self.listener_host.is_empty()
    }

    /// Returns the name whose requests a host of the route gets on this listener.
    fn narrowest_name<'a>(&'a self, host: &'a str) -> &'a str {
        if covers(&self.listener_host, host) {
            host
        } else {
            &self.listener_host
        }
    }

    fn serves(&self, name: &str) -> bool {
        self.hosts.iter().any(|host| covers(self.narrowest_name(host), name))
    }
}

// === impl ParentStatus ===

impl ParentStatus {
    /// Declares the conditions for a unit that fails, or that loses some of its map entries.
    fn declare_failures(&self, translation: &mut Translation) {
        let failed = json!({ "type": ACCEPTED, "status": "False", "reason": Reason::UnsupportedValue });
        translation.status(Phase::Failed, self.with_conditions(json!([failed])));

        let partial = json!({ "type": "PartiallyInvalid", "status": "True", "reason": Reason::UnsupportedValue });
        translation.status(Phase::Partial, self.with_conditions(json!([partial])));
    }

    /// Returns the status fields that give this parent its conditions.
    pub(super) fn with_conditions(&self, conditions: Value) -> Value {
        let mut entry = self.entry.clone();
        entry["conditions"] = conditions;
        json!({ "parents": [entry] })
    }
}

// === impl AttachProgress ===

impl AttachProgress {
    fn problem(self) -> Option<Problem> {
        let (reason, message) = match self {
            Self::Unselected => (
                Reason::NoMatchingParent,
                "no listener has this sectionName and port; fix spec.parentRefs",
            ),
            Self::Selected => (
                Reason::NotAllowedByListeners,
                "no listener allows routes of this kind from this namespace; see its allowedRoutes",
            ),
            Self::Admitted => (
                Reason::NoMatchingListenerHostname,
                "no listener has a matching host name; fix spec.hostnames",
            ),
            Self::Attached => return None,
        };
        Some(Problem::new(reason, message))
    }
}
