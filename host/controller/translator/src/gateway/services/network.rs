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
