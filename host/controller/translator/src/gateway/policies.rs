//! BackendTLSPolicies.

use std::collections::BTreeSet;

use route_model::text;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    gateway::{
        certificates::check_ca_references,
        conditions::{ACCEPTED, Conditions, Problem, RESOLVED_REFS},
        objects::{ApiObject, GROUP, GatewayInput, Reference, required, valid_items},
        permissions::Referrer,
    },
    policies::admit_first_version,
    secrets::DataSource,
    services::ServiceSpec,
    translation::{Collection, Finding, Parsed, Phase, Reason, Result, Stop, Translation},
};

/// The BackendTLSPolicies, by namespace, Service and port name, which is empty for all ports.
pub(super) const TLS_POLICIES: Collection<(String, String, String), BackendTlsPolicy> =
    Collection::new("gateway-policies");

/// The set of the Gateways with a route to a Service that has a policy, by namespace, Service and Gateway.
pub(super) const TLS_POLICY_USERS: Collection<(String, String, String), bool> = Collection::new("gateway-policy-users");

const MAX_ANCESTORS: usize = 16;

/// A validated BackendTLSPolicy.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct BackendTlsPolicy {
    pub(crate) name: String,
    /// The name that is sent as SNI and verified.
    pub(crate) hostname: String,
    pub(crate) authorities: Vec<DataSource>,
    pub(crate) uses_system_authorities: bool,
    /// How the use of `subjectAltNames` differs from the specification.
    limitation: Option<String>,
    problem: Option<Problem>,
    unresolved: Option<Problem>,
}

/// The spec of a BackendTLSPolicy. No error in one field hides the targets, which would then be reached without TLS.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct TlsPolicySpec {
    target_refs: Parsed<Vec<Parsed<Target>>>,
    validation: Parsed<Validation>,
    options: Value,
    /// The invalid object that this policy replaces. See [`crate::policies::STANDS_IN_FOR`].
    stands_in_for: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Target {
    #[serde(default)]
    group: Value,
    kind: String,
    name: String,
    /// A name of the wrong type selects all ports.
    #[serde(default)]
    section_name: Parsed<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Validation {
    hostname: Parsed<String>,
    ca_certificate_refs: Parsed<Vec<Reference>>,
    #[serde(rename = "wellKnownCACertificates")]
    well_known_certificates: Parsed<String>,
    subject_alt_names: Parsed<Vec<Parsed<AlternativeName>>>,
}

#[derive(Deserialize)]
struct AlternativeName {
    #[serde(rename = "type")]
    kind: String,
    hostname: String,
}

/// Emits the policy for its Services. An invalid one is emitted too, so that they are not reached without TLS.
pub(crate) fn publish_policy(translation: &mut Translation, object: ApiObject<TlsPolicySpec>) -> Result<()> {
    let metadata = object.metadata()?;
    let Some(spec) = object.valid_spec() else {
        return Ok(());
    };

    let empty = Validation::default();
    let validation = spec.validation.0.as_ref().unwrap_or(&empty);
    let references = validation.ca_references(translation)?;
    let referrer = Referrer {
        kind: "BackendTLSPolicy",
        namespace: &metadata.namespace,
    };
    let authorities = check_ca_references(translation, referrer, references, Reason::InvalidKind)?;

    let problem = match spec.stands_in_for.as_str() {
        Some(original) => {
            let message = format!("haptic cannot enforce {original}; correct the error that `haptic validate` reports");
            Some(Problem(Reason::Invalid, message))
        }
        None => validation.problem(&authorities.certificates),
    };
    let policy = BackendTlsPolicy {
        name: metadata.name.clone(),
        hostname: validation.verified_name().unwrap_or(validation.hostname()).to_owned(),
        authorities: authorities.certificates,
        uses_system_authorities: validation.has_well_known_certificates(),
        limitation: validation.limitation().filter(|_| problem.is_none()),
        problem,
        unresolved: authorities.problem,
    };

    for (service, section) in spec.targets() {
        TLS_POLICIES.emit(translation, (&metadata.namespace, service, section), &policy);
    }
    Ok(())
}

/// Writes the policy's status, with one ancestor for each Gateway that has a route to one of the policy's Services.
pub(crate) fn write_policy_status(
    translation: &mut Translation,
    input: GatewayInput<ApiObject<TlsPolicySpec>>,
) -> Result<()> {
    let metadata = input.item.metadata()?;
    let Some(spec) = input.item.valid_spec() else {
        return Ok(());
    };

    let namespace = &*metadata.namespace;
    let mut gateways = BTreeSet::new();
    let mut problem = None;
    let mut own = None;
    for (service, section) in spec.targets() {
        let policies = TLS_POLICIES.all(translation, (namespace, service, section))?;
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
        } else if !section.is_empty() && !has_port(translation, namespace, service, section)? {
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
        admit_first_version(translation)?;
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
    if is_set(&spec.options) {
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

fn has_port(translation: &mut Translation, namespace: &str, service: &str, name: &str) -> Result<bool> {
    let spec = ServiceSpec::read(translation, namespace, service)?;
    Ok(spec.is_some_and(|spec| spec.ports.iter().any(|port| port.name == name)))
}

fn is_dns_name(name: &str) -> bool {
    text::is_lower_word(name, 1..=253, ".-") && !name.starts_with(['.', '-'])
}

fn is_set(field: &Value) -> bool {
    ![Value::Null, json!(""), json!([]), json!({})].contains(field)
}

// === impl TlsPolicySpec ===

impl TlsPolicySpec {
    /// Returns the name of each Service that the policy targets, and the port name, which is empty for all ports.
    fn targets(&self) -> impl Iterator<Item = (&str, &str)> {
        valid_items(&self.target_refs)
            .filter(|target| !is_set(&target.group) && target.kind == "Service" && !target.name.is_empty())
            .map(|target| (&*target.name, target.section_name.0.as_deref().unwrap_or_default()))
    }
}

// === impl Validation ===

impl Validation {
    fn hostname(&self) -> &str {
        self.hostname.0.as_deref().unwrap_or_default()
    }

    fn has_well_known_certificates(&self) -> bool {
        self.well_known_certificates != Parsed::default()
    }

    /// Returns the references, or none after a finding about their form.
    fn ca_references(&self, translation: &mut Translation) -> Result<&[Reference]> {
        match required(
            "spec.validation.caCertificateRefs is skipped",
            &self.ca_certificate_refs,
        ) {
            Err(Stop::Failed(finding)) => {
                translation.warn(&finding);
                Ok(&[])
            }
            references => references.map(Vec::as_slice),
        }
    }

    /// Selects the one name that HAProxy can verify. With `subjectAltNames`, only they may authenticate a backend.
    fn verified_name(&self) -> Option<&str> {
        let hostname = self.hostname();
        if self.subject_alt_names.0.as_ref().is_ok_and(Vec::is_empty) {
            return Some(hostname);
        }

        valid_items(&self.subject_alt_names)
            .filter(|alternative| alternative.kind == "Hostname" && is_dns_name(&alternative.hostname))
            .map(|alternative| &*alternative.hostname)
            .min_by_key(|name| *name != hostname)
    }

    /// Returns how the use of `subjectAltNames` differs from the specification.
    fn limitation(&self) -> Option<String> {
        let hostname = self.hostname();
        let verified = self.verified_name()?;
        if verified != hostname {
            return Some(format!(
                "only {verified} is accepted, and it replaces {hostname} as the SNI name"
            ));
        }

        let has_others = self.subject_alt_names.0.as_ref().is_ok_and(|names| names.len() > 1);
        has_others.then(|| format!("of the subjectAltNames, only {verified} is accepted"))
    }

    fn problem(&self, authorities: &[DataSource]) -> Option<Problem> {
        let invalid = |message| Some(Problem::new(Reason::Invalid, message));
        if !is_dns_name(self.hostname()) {
            return invalid("validation.hostname must be a lower-case DNS name");
        }
        if self.verified_name().is_none() {
            return invalid("HAProxy cannot verify URIs or wildcards; add a full Hostname to subjectAltNames");
        }

        if !self.has_well_known_certificates() {
            let message = "the policy has no usable CA certificate; fix caCertificateRefs";
            return authorities
                .is_empty()
                .then(|| Problem::new(Reason::NoValidCACertificate, message));
        }

        if self.well_known_certificates.0.as_deref() != Ok("System") {
            return invalid("wellKnownCACertificates must be System");
        }
        if !self.ca_certificate_refs.0.as_ref().is_ok_and(Vec::is_empty) {
            return invalid("set either wellKnownCACertificates or caCertificateRefs");
        }
        None
    }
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
            let text = json!({ "hostname": "a.test", "subjectAltNames": alternatives }).to_string();
            let validation: Validation = serde_json::from_str(&text).expect("an object");
            assert_eq!(validation.verified_name(), expected, "{alternatives}");
        }
    }
}
