//! BackendTLSPolicies.

use std::collections::BTreeSet;

use crate::translation::{Collection, Finding, Phase, Query, Reason, Result, Stop, Translation, to_text};
use route_model::text;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::gateway::{
    certificates::{CaSource, check_ca_references},
    conditions::{ACCEPTED, Conditions, Problem, RESOLVED_REFS},
    objects::{GROUP, GatewayInput, Reference, items, read},
    permissions::Referrer,
};
use crate::policies::{STANDS_IN_FOR, admit_first_version};

/// The BackendTLSPolicies, by namespace, Service and port name, which is empty for all ports.
pub(super) const TLS_POLICIES: Collection<(String, String, String), BackendTlsPolicy> =
    Collection::new("gateway-policies");

/// The set of the Gateways with a route to a Service that has a policy, by namespace, Service and Gateway.
pub(super) const TLS_POLICY_USERS: Collection<(String, String, String), bool> = Collection::new("gateway-policy-users");

const MAX_ANCESTORS: usize = 16;

/// A validated BackendTLSPolicy.
#[derive(Serialize, Deserialize)]
pub(crate) struct BackendTlsPolicy {
    pub(crate) name: String,
    /// The name that is sent as SNI and verified.
    pub(crate) hostname: String,
    pub(crate) authorities: Vec<CaSource>,
    pub(crate) uses_system_authorities: bool,
    /// How the use of `subjectAltNames` differs from the specification.
    limitation: Option<String>,
    problem: Option<Problem>,
    unresolved: Option<Problem>,
}

/// Emits the policy for its Services. An invalid one is emitted too, so that they are not reached without TLS.
pub(crate) fn publish_policy(translation: &mut Translation, input: GatewayInput) -> Result<()> {
    let metadata = input.metadata()?;
    let validation = &input.item["spec"]["validation"];
    let references: Vec<Reference> = match read(
        "spec.validation.caCertificateRefs is skipped",
        &validation["caCertificateRefs"],
    ) {
        Err(Stop::Failed(finding)) => {
            translation.warn(&finding);
            Vec::new()
        }
        other => other?,
    };
    let referrer = Referrer {
        kind: "BackendTLSPolicy",
        namespace: &metadata.namespace,
    };
    let authorities = check_ca_references(translation, referrer, &references, Reason::InvalidKind)?;
    let hostname = validation
        .get("hostname")
        .filter(|hostname| !hostname.is_null())
        .map_or_default(to_text);
    let invalid = |message| Some(Problem::new(Reason::Invalid, message));
    let well_known = &validation["wellKnownCACertificates"];
    let alternatives = &validation["subjectAltNames"];
    let verified = verified_name(&hostname, alternatives);
    let problem = if let Some(original) = input.item["spec"][STANDS_IN_FOR].as_str() {
        let message = format!("haptic cannot enforce {original}; correct the error that `haptic validate` reports");
        Some(Problem(Reason::Invalid, message))
    } else if !is_dns_name(&hostname) {
        invalid("validation.hostname must be a lower-case DNS name")
    } else if verified.is_none() {
        invalid("HAProxy cannot verify URIs or wildcards; add a full Hostname to subjectAltNames")
    } else if is_set(well_known) && *well_known != "System" {
        invalid("wellKnownCACertificates must be System")
    } else if is_set(well_known) {
        invalid("set either wellKnownCACertificates or caCertificateRefs")
            .filter(|_| is_set(&validation["caCertificateRefs"]))
    } else {
        let message = "the policy has no usable CA certificate; fix caCertificateRefs";
        authorities
            .certificates
            .is_empty()
            .then(|| Problem::new(Reason::NoValidCACertificate, message))
    };
    let verified = verified.unwrap_or(&hostname);
    let limitation = if verified == hostname {
        (items(alternatives).len() > 1).then(|| format!("of the subjectAltNames, only {verified} is accepted"))
    } else {
        Some(format!(
            "only {verified} is accepted, and it replaces {hostname} as the SNI name"
        ))
    };
    let policy = BackendTlsPolicy {
        name: metadata.name.clone(),
        hostname: verified.to_owned(),
        authorities: authorities.certificates,
        uses_system_authorities: is_set(well_known),
        limitation: limitation.filter(|_| problem.is_none()),
        problem,
        unresolved: authorities.problem,
    };
    for (service, section) in targets(&input) {
        TLS_POLICIES.emit(translation, (&metadata.namespace, service, section), &policy);
    }
    Ok(())
}

/// Writes the policy's status, with one ancestor for each Gateway that has a route to one of the policy's Services.
pub(crate) fn write_policy_status(translation: &mut Translation, input: GatewayInput) -> Result<()> {
    let metadata = input.metadata()?;
    let namespace = &*metadata.namespace;
    let mut gateways = BTreeSet::new();
    let mut problem = None;
    let mut own = None;
    for (service, section) in targets(&input) {
        let policies = TLS_POLICIES.all(translation, (namespace, service, section))?;
        let ports = translation.value(Query::object("services", &[namespace, service]).field(&["spec", "ports"]));
        let users = TLS_POLICY_USERS.keys(translation, (namespace, service))?;
        gateways.extend(users.into_iter().map(|(.., gateway)| gateway));
        let older = policies
            .first()
            .map(|policy| policy.name.clone())
            .filter(|name| *name != metadata.name);
        own = policies.into_iter().find(|policy| policy.name == metadata.name);
        if let Some(older) = older.filter(|_| own.is_some()) {
            let message = format!("the older policy {older} applies to Service {service}; remove one of them");
            problem = Some(Problem(Reason::Conflicted, message));
        } else if !section.is_empty() && !items(&ports).iter().any(|port| port["name"] == section) {
            problem = Some(Problem(
                Reason::TargetNotFound,
                format!("Service {service} has no port {section}; fix sectionName"),
            ));
        }
    }
    let Some(policy) = own.filter(|_| !gateways.is_empty()) else {
        return Ok(());
    };
    if policy.problem.is_some() || policy.unresolved.is_some() {
        admit_first_version(translation, &input.item);
    }

    // The policy has no condition `Programmed`. A new CA needs a reload, until which HAProxy does not verify the backend.
    let phase = if problem.is_none() && policy.problem.is_none() {
        Phase::Deployed
    } else {
        Phase::Rendered
    };
    let mut conditions = Conditions::default();
    match (problem.or(policy.problem), policy.limitation) {
        (None, Some(limitation)) => {
            let message = format!("HAProxy verifies only the name that it sends: {limitation}");
            conditions.push(ACCEPTED, "True", json!(ACCEPTED), &message);
            let hint = "set hostname to a name in the certificate, and remove subjectAltNames";
            translation
                .warn(&Finding::warning(Reason::UnsupportedValue, message, hint).at("spec.validation.subjectAltNames"));
        }
        (problem, _) => conditions.report(translation, ACCEPTED, problem.as_ref(), ""),
    }
    conditions.report(translation, RESOLVED_REFS, policy.unresolved.as_ref(), "");
    if is_set(&input.item["spec"]["options"]) {
        translation.warn(
            &Finding::warning(Reason::UnsupportedValue, "spec.options has no effect", "remove it").at("spec.options"),
        );
    }
    for (namespace, name) in gateways
        .iter()
        .take(MAX_ANCESTORS)
        .filter_map(|gateway| gateway.split_once('/'))
    {
        let gateway = json!({ "group": GROUP, "kind": "Gateway", "namespace": namespace, "name": name });
        let ancestor =
            json!({ "controllerName": input.settings.controller, "conditions": conditions, "ancestorRef": gateway });
        translation.status(phase, json!({ "ancestors": [ancestor] }));
    }
    Ok(())
}

/// Selects the one name that HAProxy can verify. With `subjectAltNames`, only they may authenticate a backend.
fn verified_name<'a>(hostname: &'a str, alternatives: &'a Value) -> Option<&'a str> {
    if !is_set(alternatives) {
        return Some(hostname);
    }
    let names = items(alternatives)
        .iter()
        .filter(|alternative| alternative["type"] == "Hostname");
    names
        .filter_map(|alternative| alternative["hostname"].as_str())
        .filter(|name| is_dns_name(name))
        .min_by_key(|name| *name != hostname)
}

fn is_dns_name(name: &str) -> bool {
    text::is_lower_word(name, 1..=253, ".-") && !name.starts_with(['.', '-'])
}

/// Returns the name of each Service that the policy targets, and the port name, which is empty for all ports.
fn targets(input: &GatewayInput) -> impl Iterator<Item = (&str, &str)> {
    let services = items(&input.item["spec"]["targetRefs"])
        .iter()
        .filter(|target| !is_set(&target["group"]) && target["kind"] == "Service");
    let named = services.filter_map(|target| {
        Some((
            target["name"].as_str()?,
            target["sectionName"].as_str().unwrap_or_default(),
        ))
    });
    named.filter(|(name, _)| !name.is_empty())
}

fn is_set(field: &Value) -> bool {
    ![Value::Null, json!(""), json!([]), json!({})].contains(field)
}

// === impl BackendTlsPolicy ===

impl BackendTlsPolicy {
    /// Returns the policy of a port, or else that of its Service.
    pub(crate) fn for_port(
        translation: &mut Translation,
        namespace: &str,
        service: &str,
        port: &str,
    ) -> Result<Option<Self>> {
        if let Some(policy) = TLS_POLICIES.first(translation, (namespace, service, port))? {
            return Ok(Some(policy));
        }

        TLS_POLICIES.first(translation, (namespace, service, ""))
    }

    /// Returns why the policy is invalid. The backends of such a policy have no servers.
    pub(crate) fn backend_problem(&self, namespace: &str) -> Option<Problem> {
        let Problem(reason, message) = self.problem.as_ref()?;
        Some(Problem(
            *reason,
            format!("BackendTLSPolicy {namespace}/{} is invalid: {message}", self.name),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_listed_name_authenticates_a_backend() {
        let dns = |name| json!({ "type": "Hostname", "hostname": name });
        let uri = json!({ "type": "URI", "uri": "spiffe://test/a", "hostname": "a.test" });
        for (alternatives, expected) in [
            (json!([]), Some("a.test")),
            (json!([dns("b.test"), dns("a.test")]), Some("a.test")),
            (json!([uri, dns("b.test"), dns("c.test")]), Some("b.test")),
            (json!([uri, dns("*.test")]), None),
            (json!("a.test"), None),
        ] {
            assert_eq!(verified_name("a.test", &alternatives), expected, "{alternatives}");
        }
    }
}
