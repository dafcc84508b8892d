//! Whether an object that a policy targets belongs to this installation, even if it is not served.

use crate::ingress::summary::SUMMARIES;
use crate::translation::{Query, Translation, to_text};
use serde_json::Value;

/// The number of parents that are looked up for one route.
const MAX_PARENTS: usize = 32;

pub(super) fn is_own(translation: &mut Translation, resource: &str, namespace: &str, name: &str) -> bool {
    let mut spec = |field| translation.value(Query::object(resource, &[namespace, name]).field(&["spec", field]));
    let (parents, known): (Vec<Value>, &[&str]) = match resource {
        "ingresses" => {
            return SUMMARIES
                .find_field::<bool>(translation, (namespace, name), "closed")
                .is_some();
        }
        "gateways" => {
            let class = to_text(&spec("gatewayClassName"));
            let owner =
                translation.value(Query::object("gatewayclasses", &[&class]).field(&["spec", "controllerName"]));
            return !owner.is_null() && owner == translation.value(Query::setting("gateway_controller"));
        }
        "listenersets" => (vec![spec("parentRef")], &["Gateway"]),
        _ => (
            spec("parentRefs").as_array().cloned().unwrap_or_default(),
            &["Gateway", "ListenerSet"],
        ),
    };
    parents.iter().take(MAX_PARENTS).any(|parent| {
        let kind = parent["kind"].as_str().unwrap_or("Gateway");
        let namespace = parent["namespace"].as_str().unwrap_or(namespace);
        let name = parent["name"].as_str().filter(|_| known.contains(&kind));
        name.is_some_and(|name| is_own(translation, &format!("{}s", kind.to_ascii_lowercase()), namespace, name))
    })
}
