//! BackendTLSPolicies.

use std::collections::BTreeSet;

use route_model::text;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use translation::{Finding, Phase, Query, Reason, Result, Stop, Translation, text_of};

use crate::{
    certificates::{Source, check_authorities},
    conditions::{ACCEPTED, Conditions, Problem, RESOLVED_REFS},
    objects::{GROUP, Input, Reference, items, read},
    permissions::Referrer,
};

const MAX_ANCESTORS: usize = 16;

/// A value of the collection `gateway-policies`.
#[derive(Serialize, Deserialize)]
struct Policy {
    name: String,
    hostname: String,
    authorities: Vec<Source>,
    problem: Option<Problem>,
    unresolved: Option<Problem>,
}

/// Emits the policy for its Services. An invalid one is emitted too, so that they are not reached without TLS.
pub(crate) fn offer(translation: &mut Translation, input: Input) -> Result<()> {
    let (metadata, validation) = (input.metadata()?, &input.item["spec"]["validation"]);
    let references: Vec<Reference> =
        match read("spec.validation.caCertificateRefs is skipped", &validation["caCertificateRefs"]) {
            Err(Stop::Failed(finding)) => {
                translation.warn(&finding);
                Vec::new()
            }
            other => other?,
        };
    let referrer = Referrer { kind: "BackendTLSPolicy", namespace: &metadata.namespace };
    let authorities = check_authorities(translation, referrer, &references, Reason::InvalidKind)?;
    let hostname = validation.get("hostname").filter(|it| !it.is_null()).map(text_of).unwrap_or_default();
    let invalid = |message| Some(Problem::new(Reason::Invalid, message));
    let problem = if is_set(&validation["subjectAltNames"]) {
        invalid("HAProxy cannot validate subjectAltNames; remove them and use hostname")
    } else if is_set(&validation["wellKnownCACertificates"]) {
        invalid("wellKnownCACertificates is not supported; use caCertificateRefs")
    } else if !text::is_lower_word(&hostname, 1..=253, ".-") || hostname.starts_with(['.', '-']) {
        invalid("validation.hostname must be a lower-case DNS name")
    } else {
        let message = "the policy has no usable CA certificate; fix caCertificateRefs";
        authorities.certificates.is_empty().then(|| Problem::new(Reason::NoValidCACertificate, message))
    };
    let name = metadata.name.clone();
    let policy =
        Policy { name, hostname, authorities: authorities.certificates, problem, unresolved: authorities.problem };
    for (service, section) in targets(&input) {
        translation.emit("gateway-policies", json!([metadata.namespace, service, section]), json!(policy));
    }
    Ok(())
}

/// Reports to each Gateway that has a route to one of the policy's Services.
pub(crate) fn report(translation: &mut Translation, input: Input) -> Result<()> {
    let metadata = input.metadata()?;
    let (namespace, mut gateways, mut problem, mut own) = (&*metadata.namespace, BTreeSet::new(), None, None);
    for (service, section) in targets(&input) {
        let policies: Vec<Policy> =
            translation.get(Query::collected("gateway-policies", json!([namespace, service, section])))?;
        let ports = translation.value(Query::object("services", &[namespace, service]).field(&["spec", "ports"]));
        let users: Vec<[String; 3]> =
            translation.get(Query::keys("gateway-policy-users", json!([namespace, service])))?;
        gateways.extend(users.into_iter().map(|[.., gateway]| gateway));
        let older = policies.first().map(|policy| policy.name.clone()).filter(|name| *name != metadata.name);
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
    let Some(policy) = own.filter(|_| !gateways.is_empty()) else { return Ok(()) };
    let mut conditions = Conditions::default();
    conditions.report(translation, ACCEPTED, problem.or(policy.problem).as_ref(), "");
    conditions.report(translation, RESOLVED_REFS, policy.unresolved.as_ref(), "");
    if is_set(&input.item["spec"]["options"]) {
        translation.warn(&Finding::warning(Reason::UnsupportedValue, "spec.options has no effect", "remove it"));
    }
    for (namespace, name) in gateways.iter().take(MAX_ANCESTORS).filter_map(|gateway| gateway.split_once('/')) {
        let gateway = json!({ "group": GROUP, "kind": "Gateway", "namespace": namespace, "name": name });
        let ancestor =
            json!({ "controllerName": input.settings.controller, "conditions": conditions, "ancestorRef": gateway });
        translation.status(Phase::Rendered, json!({ "ancestors": [ancestor] }));
    }
    Ok(())
}

/// Returns the name of each Service that the policy targets, with that of its port or nothing.
fn targets(input: &Input) -> impl Iterator<Item = (&str, &str)> {
    let services =
        items(&input.item["spec"]["targetRefs"]).iter().filter(|it| !is_set(&it["group"]) && it["kind"] == "Service");
    let named = services.filter_map(|it| Some((it["name"].as_str()?, it["sectionName"].as_str().unwrap_or_default())));
    named.filter(|(name, _)| !name.is_empty())
}

fn is_set(field: &Value) -> bool {
    ![Value::Null, json!(""), json!([]), json!({})].contains(field)
}
