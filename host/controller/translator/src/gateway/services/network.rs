//! The IP families and the load balancer of a Service.
//!
//! The API server rejects a Service whose immutable fields differ, and with it every change of its ports. An existing
//! Service therefore keeps them.

use crate::translation::{Finding, Reason, Translation};
use serde_json::{Value, json};

use super::Services;

impl Services {
    /// Sets `ipFamilyPolicy` and `ipFamilies`. `existing` is the spec of the current Service, or null.
    pub(super) fn set_families(
        &self,
        translation: &mut Translation,
        spec: &mut Value,
        existing: &Value,
        addresses: usize,
    ) {
        let mut families = self.ip_families.clone();
        if let Some(first) = existing["ipFamilies"][0]
            .as_str()
            .filter(|family| families.first().is_some_and(|own| own != family))
        {
            report_kept(translation, &format!("the first IP family {first}"), "ip_families");
            families.reverse();
            first.clone_into(&mut families[0]);
        }
        let policy = match self.ip_family_policy.as_str() {
            // A cluster with one family rejects RequireDualStack.
            "" if families.len() > 1 || addresses > 1 => "PreferDualStack",
            policy => policy,
        };
        if policy == "SingleStack" {
            families.truncate(1);
        }
        if !policy.is_empty() {
            spec["ipFamilyPolicy"] = policy.into();
        }
        if !families.is_empty() {
            spec["ipFamilies"] = families.into();
        }
    }

    /// Returns the `externalTrafficPolicy`, which is `Local` by default for a load balancer, to keep the client's address.
    ///
    /// An existing load balancer keeps its policy. After a change to `Local`, nodes without a pod drop its connections
    /// until it has a new health check.
    pub(super) fn traffic_policy<'a>(&'a self, existing: &'a Value) -> Option<&'a str> {
        if !self.external_traffic_policy.is_empty() && self.kind != "ClusterIP" {
            return Some(&self.external_traffic_policy);
        }
        if self.kind != "LoadBalancer" {
            return None;
        }

        if existing["type"] == "LoadBalancer" {
            return existing["externalTrafficPolicy"].as_str();
        }
        Some("Local")
    }

    /// Sets `loadBalancerClass` and `loadBalancerSourceRanges`.
    pub(super) fn set_load_balancer(&self, translation: &mut Translation, spec: &mut Value, existing: &Value) {
        let mut class = self.load_balancer_class.as_str();
        if existing["type"] == "LoadBalancer" {
            let kept = existing["loadBalancerClass"].as_str().unwrap_or_default();
            // Without the setting, an admission webhook may have chosen the class.
            if !class.is_empty() && class != kept {
                let subject = if kept.is_empty() {
                    "the default class".to_owned()
                } else {
                    format!("the class {kept}")
                };
                report_kept(translation, &subject, "load_balancer_class");
            }
            class = kept;
        }
        if !class.is_empty() {
            spec["loadBalancerClass"] = class.into();
        }
        if !self.source_ranges.is_empty() {
            spec["loadBalancerSourceRanges"] = json!(self.source_ranges);
        }
    }
}

fn report_kept(translation: &mut Translation, subject: &str, setting: &str) {
    let message = format!(
        "the Gateway's Service keeps {subject} despite gateway_services.{setting}, because the field is immutable"
    );
    let hint = "delete the Service to get a new one, which can have another address";
    translation.warn(&Finding::warning(Reason::ServiceKept, message, hint));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_load_balancer_defaults_to_local_traffic() {
        let balancer = |policy: &str| json!({ "type": "LoadBalancer", "externalTrafficPolicy": policy });
        for (kind, setting, existing, expected) in [
            ("LoadBalancer", "", Value::Null, Some("Local")),
            ("LoadBalancer", "", json!({ "type": "ClusterIP" }), Some("Local")),
            ("LoadBalancer", "", balancer("Local"), Some("Local")),
            ("LoadBalancer", "", balancer("Cluster"), Some("Cluster")),
            ("LoadBalancer", "Local", balancer("Cluster"), Some("Local")),
            ("LoadBalancer", "Cluster", Value::Null, Some("Cluster")),
            ("NodePort", "", balancer("Local"), None),
            ("NodePort", "Local", Value::Null, Some("Local")),
            ("ClusterIP", "Local", Value::Null, None),
        ] {
            let services = Services {
                kind: kind.to_owned(),
                external_traffic_policy: setting.to_owned(),
                ..Services::default()
            };
            assert_eq!(
                services.traffic_policy(&existing),
                expected,
                "{kind} {setting} {existing}"
            );
        }
    }
}
