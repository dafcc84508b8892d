//! The references of a route to its backends. Routes share a backend if it has the same key.

use route_model::text;
use serde_json::{Value, json};
use translation::{Query, Reason, Result, Translation, text_of};

use super::{Route, parents::Attachment};
use crate::{
    conditions::Problem,
    objects::{Reference, items, read},
    permissions::Referrer,
    rule::{Resolved, RouteKind},
};

const APP_PROTOCOLS: [&str; 10] = ["http", "https", "http2", "h2c", "ws", "wss", "grpc", "grpcs", "grpc-web", "tcp"];

impl Route<'_> {
    /// Requests the backend of a reference for attachments that have one context.
    pub(super) fn resolve(
        &self,
        translation: &mut Translation,
        group: &[&Attachment],
        reference: &Value,
        retry: &str,
    ) -> Result<Resolved> {
        let reference: Reference = read("a reference to a backend", reference)?;
        let (namespace, service) = (reference.namespace_or(&self.metadata.namespace), &reference.name);
        let context = group.first().map(|attachment| &attachment.context);
        let has_policy = context.is_some_and(|context| context.protocol != "tcp")
            && !items(&translation.value(Query::keys("gateway-policies", json!([namespace, service])))).is_empty();
        if let Err(problem) = self.check(translation, &reference, namespace) {
            return Ok(Resolved { backend: None, problem: Some(problem) });
        }
        let Some(context) = context else { return Ok(Resolved { backend: None, problem: None }) };
        // The access log splits the name at `_`, and finds no Ingress in it.
        let mut name = format!("{namespace}__{service}_{}", reference.port);
        if context.protocol != "http" {
            name.extend([":", context.protocol]);
        }
        if !context.client.is_empty() || !retry.is_empty() {
            name.extend([":", &text::digest(&format!("{} {retry}", context.client), 24)]);
        }
        let key = json!([namespace, service, reference.port, context.protocol, context.client, retry, name]);
        translation.emit("gateway-backends", key, true.into());
        for attachment in group.iter().filter(|_| has_policy) {
            translation.emit("gateway-policy-users", json!([namespace, service, attachment.gateway]), true.into());
        }
        Ok(Resolved { backend: Some(name), problem: None })
    }

    fn check(
        &self,
        translation: &mut Translation,
        reference: &Reference,
        namespace: &str,
    ) -> std::result::Result<(), Problem> {
        let name = &reference.name;
        if !reference.is_core() || reference.kind_or("Service") != "Service" {
            return Err(Problem(
                Reason::InvalidKind,
                format!("the backend {name} is not a Service; refer to a Service"),
            ));
        }
        Referrer { kind: self.kind, namespace: &self.metadata.namespace }.check_grant(
            translation,
            "Service",
            namespace,
            name,
        )?;
        let spec = translation.value(Query::object("services", &[namespace, name]).field(&["spec"]));
        let is_wanted =
            |port: &&Value| port["port"] == reference.port && port["protocol"] != "UDP" && port["protocol"] != "SCTP";
        let (reason, problem) = match items(&spec["ports"]).iter().find(is_wanted) {
            _ if spec.is_null() => {
                (Reason::BackendNotFound, "does not exist; create it or fix the reference".to_owned())
            }
            _ if spec["type"] == "ExternalName" => {
                (Reason::InvalidKind, "is an ExternalName; use a Service with endpoints".to_owned())
            }
            None => {
                let is_given = !reference.port.is_null() && reference.port != 0;
                let port = if is_given { text_of(&reference.port) } else { "in the reference".to_owned() };
                (Reason::BackendNotFound, format!("has no TCP port {port}; use one of its ports"))
            }
            Some(port) => {
                let protocol = port["appProtocol"].as_str().unwrap_or_default();
                let lower = protocol.to_ascii_lowercase();
                let is_known = APP_PROTOCOLS.contains(&lower.strip_prefix("kubernetes.io/").unwrap_or(&lower));
                if protocol.is_empty() || is_known || self.rule_kind() == RouteKind::Stream {
                    return Ok(());
                }
                (
                    Reason::UnsupportedProtocol,
                    format!("has the appProtocol {protocol}; use http, https or kubernetes.io/h2c"),
                )
            }
        };
        Err(Problem(reason, format!("Service {namespace}/{name} {problem}")))
    }
}
