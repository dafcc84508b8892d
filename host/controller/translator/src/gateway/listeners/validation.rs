//! The validation of one listener, apart from its certificates.

use crate::translation::{Finding, Reason, Result, Translation};
use serde_json::json;

use super::{ListenerReport, ObjectListeners, alpn};
use crate::gateway::{
    claims::{MINIMUM_TLS_VERSION, WIDER_NAMES, wider_hosts},
    conditions::Problem,
    objects::{Listener, ListenerMode, ProtocolFamily},
    permissions::{covers, is_name},
    ports::GatewayPort,
};

impl ObjectListeners<'_> {
    pub(super) fn check(
        &self,
        translation: &mut Translation,
        index: usize,
        port: Option<&GatewayPort>,
        report: &mut ListenerReport,
    ) -> Result<()> {
        let listener = &self.all[index];
        report.read_kinds(listener);
        if let Some(port) = port {
            self.find_conflicts(translation, index, port, report)?;
        }
        let host = &listener.hostname;
        report.rejected = match (listener.family(), port) {
            (None, _) => {
                let message = format!(
                    "the protocol {} is not supported; use HTTP, HTTPS, TLS or TCP",
                    listener.protocol
                );
                Some(Problem(Reason::UnsupportedProtocol, message))
            }
            _ if self.gateway.problem.is_some() => Some(Problem::new(Reason::Invalid, "the Gateway is not accepted")),
            (_, None) => Some(Problem::new(
                Reason::PortUnavailable,
                "the port must be a number from 1 to 65535",
            )),
            // Such a filter authenticates clients, so the listener must not serve without it.
            _ if listener.filters.values().any(|filters| *filters != json!([])) => {
                let message = "the filters of a listener are not supported; attach a RoutePolicy to it instead";
                Some(Problem::new(Reason::UnsupportedValue, message))
            }
            (Some(family), _) if !host.is_empty() && (!is_name(host) || family == ProtocolFamily::Tcp) => {
                let message = "the host name must be a lower-case DNS name, and a TCP listener has none";
                Some(Problem::new(Reason::Invalid, message))
            }
            (_, Some(port)) => match report.conflict.as_ref().or(port.problem.as_ref()) {
                Some(problem) => Some(problem.clone()),
                None if port.shared.is_some_and(|mode| mode != listener.mode()) => {
                    let message = "the Ingresses use this port, so only a listener with their protocol, HTTP or HTTPS, can \
                        share it; move the listener to another Gateway";
                    Some(Problem::new(Reason::UnsupportedProtocol, message))
                }
                None if port.shared.is_some() && port.client_validation.is_some() => {
                    let message = "spec.tls.frontend cannot validate clients on the port of the Ingresses; move the \
                        listener to a Gateway that is not shared";
                    Some(Problem::new(Reason::UnsupportedValue, message))
                }
                None if port.shared == Some(ListenerMode::Https) && port.minimum_tls_version.is_some() => {
                    let message = format!(
                        "{MINIMUM_TLS_VERSION} cannot apply on the port of the Ingresses; use the setting \
                         minimum_tls_version, or a Gateway that is not shared"
                    );
                    Some(Problem(Reason::UnsupportedValue, message))
                }
                None if listener.mode().terminates_tls() => report.check_validation(port),
                None => self.check_unvalidated(translation, listener, port),
            },
        };
        report.valid = report.rejected.is_none() && !report.kinds.is_empty();
        alpn::report_options(translation, listener);
        Ok(())
    }

    fn find_conflicts(
        &self,
        translation: &mut Translation,
        index: usize,
        port: &GatewayPort,
        report: &mut ListenerReport,
    ) -> Result<()> {
        let listener = &self.all[index];
        let id = self.id;
        let family = listener.family();
        let host = &listener.hostname;
        let others = self
            .all
            .iter()
            .enumerate()
            .filter(|(at, other)| *at != index && other.port == listener.port);
        for (_, other) in others.filter(|(_, other)| other.family().is_some()) {
            let Listener {
                name,
                protocol,
                hostname,
                ..
            } = other;
            if other.family() != family {
                // An earlier object decides the protocol. Within one object, no listener wins.
                if port.owner == self.owner {
                    let message = format!("the listener {name} uses this port for {protocol}; change one of the ports");
                    report.conflict = Some(Problem(Reason::ProtocolConflict, message));
                }
            } else if hostname == host {
                let message = format!("the listener {name} has the same port and host name; change one of them");
                report.conflict = Some(Problem(Reason::HostnameConflict, message));
            } else if family == Some(ProtocolFamily::Tls) && (covers(host, hostname) || covers(hostname, host)) {
                let message = format!("the host name overlaps with that of the listener {name}");
                report.overlap = Some(Problem(Reason::OverlappingHostnames, message));
            }
        }
        if family == Some(ProtocolFamily::Tls)
            && report.overlap.is_none()
            && self.overlaps_other_object(translation, listener, port.number)?
        {
            let message = format!("the host name overlaps with that of another listener of Gateway {id}");
            report.overlap = Some(Problem(Reason::OverlappingHostnames, message));
        }
        if family != Some(port.family) {
            let message =
                format!("another listener of Gateway {id} uses this port for another protocol; choose another port");
            report.conflict = Some(Problem(Reason::ProtocolConflict, message));
        } else if let Some(host_conflict) = self
            .host_conflicts
            .iter()
            .flatten()
            .nth(index)
            .filter(|host_conflict| !host_conflict.is_empty())
        {
            report.conflict = Some(Problem::new(Reason::HostnameConflict, host_conflict));
        } else if self.find_owner(translation, listener, host)?.as_ref() != Some(&self.owner) {
            let message =
                format!("an earlier listener of Gateway {id} has this port and host name; change one of them");
            report.conflict = Some(Problem(Reason::HostnameConflict, message));
        }
        Ok(())
    }

    /// Returns whether the Gateway or a ListenerSet has a wider or a narrower host name on the listener's port.
    fn overlaps_other_object(&self, translation: &mut Translation, listener: &Listener, port: u64) -> Result<bool> {
        let mut overlaps = WIDER_NAMES.count_keys(translation, (self.id, port, &listener.hostname))? > 0;
        for wider in wider_hosts(&listener.hostname) {
            overlaps |= self.find_owner(translation, listener, &wider)?.is_some();
        }
        Ok(overlaps)
    }

    /// Checks a listener that does not terminate TLS, and so cannot validate client certificates. It is rejected if
    /// `perPort` requires them, unless it is plain HTTP or a TLS listener on the same port has certificates of its own.
    fn check_unvalidated(
        &self,
        translation: &mut Translation,
        listener: &Listener,
        port: &GatewayPort,
    ) -> Option<Problem> {
        let has_certificates = |listener: &Listener| !listener.tls.certificate_refs.is_empty();
        let is_for_others = port.family == ProtocolFamily::Tls
            && !has_certificates(listener)
            && self
                .all
                .iter()
                .any(|other| other.port == listener.port && has_certificates(other));
        if port.requires_clients && port.family == ProtocolFamily::Http {
            // Gateway API requires that an HTTP listener is accepted.
            let message = format!(
                "listener {}: spec.tls.frontend.perPort has no effect on plain HTTP",
                listener.name
            );
            let hint = "clients of this port need no certificate; use the protocol HTTPS, or remove the entry";
            translation.warn(&Finding::warning(Reason::UnsupportedValue, message, hint));
        } else if port.requires_clients && !is_for_others {
            let message = "spec.tls.frontend.perPort requires client certificates on this port, but the listener does \
                not terminate TLS; terminate it, or remove the entry";
            return Some(Problem::new(Reason::UnsupportedValue, message));
        }
        if port.client_validation.is_some() {
            let message = format!(
                "listener {}: spec.tls.frontend has no effect on TLS passthrough",
                listener.name
            );
            let hint = "validate clients in the backend, and give the port an entry without `validation` in perPort";
            translation.warn(&Finding::warning(Reason::UnsupportedValue, message, hint));
        }
        None
    }
}

impl ListenerReport {
    pub(super) fn read_kinds(&mut self, listener: &Listener) {
        let supported: &[&str] = match listener.protocol.as_str() {
            "HTTP" | "HTTPS" => &["HTTPRoute", "GRPCRoute"],
            "TLS" => &["TLSRoute"],
            "TCP" => &["TCPRoute"],
            _ => &[],
        };
        if listener.allowed_routes.kinds.is_empty() {
            self.kinds = supported.iter().map(|kind| (*kind).to_owned()).collect();
        }
        for allowed_kind in &listener.allowed_routes.kinds {
            let protocol = &listener.protocol;
            let kind = &allowed_kind.kind;
            if !allowed_kind.is_gateway_api() || !supported.contains(&kind.as_str()) {
                let message =
                    format!("the protocol {protocol} has no routes of the kind {kind}; fix allowedRoutes.kinds");
                self.unresolved = Some(Problem(Reason::InvalidRouteKinds, message));
            } else if !self.kinds.contains(kind) {
                self.kinds.push(kind.clone());
            }
        }
    }

    /// Returns why a listener that terminates TLS cannot validate its clients.
    fn check_validation(&mut self, port: &GatewayPort) -> Option<Problem> {
        port.client_validation.as_ref()?;
        self.unresolved = port.client_problem.clone().or(self.unresolved.take());
        let message = "client certificates cannot be validated without a CA certificate; fix spec.tls.frontend";
        port.client_authorities
            .is_empty()
            .then(|| Problem::new(Reason::NoValidCACertificate, message))
    }
}
