//! The RoutePolicies of a rule. `policies::target` computes their effect.

use crate::translation::{
    Parsed, Reason, Result, Setting, Translation,
    policies::{Attached, Effect, IngressDefaults, Level, PolicyRequest, Service, attached, exists},
};
use route_model::{Match, Target};

use super::{
    Attachment, RouteScope,
    objects::{BackendReference, Text},
};
use crate::gateway::{
    conditions::Problem,
    listeners::{PARENTS, RouteParent},
    objects::{Reference, required},
    ports::PORTS,
    rule::{CombinedFilters, RouteKind},
};

const SERVER_TIMEOUT: Setting<Text> = Setting::new("server_timeout");
const TUNNEL_TIMEOUT: Setting<Text> = Setting::new("tunnel_timeout");

/// Returns the policies of a Gateway for the routes of its ListenerSets.
pub(super) fn gateway_policy_level(translation: &mut Translation, namespace: &str, name: &str) -> Result<Level> {
    let policies = attached(translation, namespace, "Gateway", name)?;
    let mut gateway = None;
    if policies.iter().any(|policy| !policy.section.is_empty()) {
        gateway = PARENTS.first_shared(translation, ("Gateway", namespace, name))?;
    }
    Ok(gateway.map_or_else(
        || Level::new(namespace, &policies, ""),
        |outer| outer.level(namespace, &policies, ""),
    ))
}

// === impl RouteParent ===

impl RouteParent {
    /// Selects the parent's policies for one of its listeners.
    pub(super) fn level(&self, namespace: &str, policies: &[Attached], listener: &str) -> Level {
        let names: Vec<_> = self.listeners.iter().map(|listener| listener.name.as_str()).collect();
        let mut level = Level::new(namespace, policies, listener).with_misplaced(policies, &names);

        let mut http_listeners = self.listeners.iter().filter(|listener| listener.serves_http());
        let is_http = http_listeners.clone().any(|http| http.name == listener);
        let has_http = http_listeners.next().is_some();
        for policy in policies.iter().filter(|_| !is_http) {
            if policy.section == listener || (policy.section.is_empty() && !has_http) {
                level.stream_policies.push(policy.name.clone());
            }
        }
        level
    }
}

// === impl RouteScope ===

impl RouteScope<'_> {
    /// Returns the name of the policy that an `ExtensionRef` refers to.
    pub(crate) fn find_policy(
        &mut self,
        translation: &mut Translation,
        reference: &Parsed<Reference>,
    ) -> Result<std::result::Result<String, Problem>> {
        let Reference { group, kind, name, .. } = required("extensionRef", reference)?;
        if group.as_deref() != Some("haptic.rs") || kind != "RoutePolicy" {
            let message = "an ExtensionRef must have the group haptic.rs and the kind RoutePolicy";
            return Ok(Err(Problem::new(Reason::InvalidKind, message)));
        }
        let namespace = &self.route.metadata.namespace;
        if !exists(translation, namespace, name)? {
            let message = format!("RoutePolicy {namespace}/{name} does not exist; create it or fix the reference");
            return Ok(Err(Problem(Reason::BackendNotFound, message)));
        }
        self.used.policies.insert(name.clone());
        Ok(Ok(name.clone()))
    }

    /// Returns the targets for one backend of the rule with this name.
    pub(crate) fn effect(
        &self,
        translation: &mut Translation,
        rule: &str,
        filtered: &CombinedFilters,
        matches: &[Match],
        backend: Option<&BackendReference>,
    ) -> Result<Effect> {
        let namespace = &self.route.metadata.namespace;
        let platform = &self.route.platform;
        let mut outer = platform.outer_levels();
        if let Some(attachment) = self.group.first() {
            outer.extend(attachment.context.policies.iter().cloned());
        }
        let policies = &self.route.policies;
        let mut own = Level::new(namespace, policies, rule).with_misplaced(policies, &self.route.rule_names());
        // The last filter wins, whereas a scope starts with its winner.
        let referenced = filtered.policies.iter().filter(|names| !names.is_empty());
        own.scopes
            .extend(referenced.map(|names| names.iter().rev().cloned().collect()));
        // The policies of the replaced Ingresses override the converted annotations, as they did on the Ingress.
        let inheritance = &self.route.inheritance;
        own.scopes
            .extend((!inheritance.policies.is_empty()).then(|| inheritance.policies.clone()));

        let filters = filtered.filters.clone();
        let policy = self.access.defaults[0].clone();
        let mut effect = Effect {
            targets: vec![Target {
                filters,
                policy,
                ..Target::default()
            }],
            ..Effect::default()
        };

        let has_defaults =
            self.access.has_default_checks || !self.access.defaults[0].is_empty() || !platform.is_empty();
        let has_policies = has_defaults || inheritance.defaults.is_some() || !outer.is_empty() || !own.is_empty();
        if has_policies || !filtered.options.is_empty() || !filtered.access_controls.is_empty() {
            let request = PolicyRequest {
                outer,
                own,
                platform: platform.clone(),
                skips_default_auth: self.access.skips_default_auth,
                defaults: self.access.defaults.clone(),
                has_default_checks: self.access.has_default_checks,
                ingress_defaults: inheritance.defaults.clone().map(|table| IngressDefaults {
                    table,
                    has_certificate: self.route.has_certificate,
                    hostnames: self.route.hostnames.clone(),
                }),
                options: filtered.options.clone(),
                filters: filtered.filters.clone(),
                matches: matches.to_vec(),
                service: backend.map(|reference| Service {
                    namespace: reference.namespace_or(namespace).to_owned(),
                    name: reference.name.clone(),
                    port: reference.port.clone(),
                }),
                has_unsafe_hosts: self.route.has_unsafe_hosts(),
                is_http: self.kind != RouteKind::Stream,
                https_port: self.group.first().and_then(|attachment| attachment.context.https_port),
            };
            let targets = effect.targets;
            effect = crate::policies::target::apply(translation, request)?;
            if effect.targets.is_empty() {
                effect.targets = targets;
            }
            effect.closed = effect.closed.or(inheritance.problem());
            self.check_validation(translation, &mut effect)?;
        }

        if self.kind == RouteKind::Grpc {
            keep_streams_open(translation, &mut effect)?;
        }
        Ok(effect)
    }

    /// Reports the listeners on which no client can have the certificate that a policy requires.
    fn check_validation(&self, translation: &mut Translation, effect: &mut Effect) -> Result<()> {
        let policies = effect.targets.iter().map(|target| &target.policy);
        let mut certificates = policies.flat_map(|policy| {
            policy
                .guards
                .iter()
                .flat_map(|guard| &guard.certificate)
                .chain(&policy.certificate)
        });
        if !certificates.any(|certificate| certificate.required) {
            return Ok(());
        }

        for attachment in self.group {
            let port = PORTS.first_shared(translation, (&attachment.gateway, attachment.port))?;
            if port.is_some_and(|port| port.client_validation.is_some()) {
                return Ok(());
            }
        }

        if let Some(Attachment { listener, .. }) = self.group.first() {
            effect.limited.push(format!(
                "any client on listener {listener}, because a RoutePolicy requires certificates that it does not validate; \
                 set spec.tls.frontend of the Gateway"
            ));
        }
        Ok(())
    }
}

/// Lets a gRPC stream be idle for as long as a WebSocket, unless a policy sets a timeout.
fn keep_streams_open(translation: &mut Translation, effect: &mut Effect) -> Result<()> {
    let is_set = effect
        .variant
        .as_ref()
        .is_some_and(|variant| !variant["rules"]["timeout-server"].is_null());
    if is_set {
        return Ok(());
    }

    let tunnel = milliseconds(&TUNNEL_TIMEOUT.get(translation)?.0);
    let server = milliseconds(&SERVER_TIMEOUT.get(translation)?.0);
    for target in &mut effect.targets {
        target.filters.timeout = target.filters.timeout.or(tunnel.max(server));
    }
    Ok(())
}

/// Parses a time as HAProxy writes it.
fn milliseconds(text: &str) -> Option<u64> {
    Some(text.parse().ok().or(values::milliseconds(text))?.min((1 << 31) - 1)).filter(|time| *time > 0)
}
