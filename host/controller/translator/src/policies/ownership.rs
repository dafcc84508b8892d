//! Whether an object that a policy targets belongs to this installation, even if it is not served.

use serde::Deserialize;

use crate::{
    ingress::summary::SUMMARIES,
    translation::{Parsed, Resource, Result, Translation, settings::GATEWAY_CONTROLLER},
};

/// The number of parents that are looked up for one route.
const MAX_PARENTS: usize = 32;

#[derive(Deserialize)]
struct Parent {
    kind: Option<String>,
    namespace: Option<String>,
    name: String,
}

pub(super) fn is_own(translation: &mut Translation, resource: Resource, namespace: &str, name: &str) -> Result<bool> {
    let key = [namespace, name];
    let (parents, known): (Vec<Parsed<Parent>>, &[Resource]) = match resource {
        Resource::Ingresses => return Ok(SUMMARIES.contains(translation, (namespace, name))),
        Resource::Gateways => return is_own_gateway(translation, &key),
        Resource::ListenerSets => {
            let parent = translation.object_field(resource, &key, &["spec", "parentRef"])?;
            (parent.into_iter().collect(), &[Resource::Gateways])
        }
        _ => {
            let parents = translation.object_field(resource, &key, &["spec", "parentRefs"])?;
            (
                parents.unwrap_or_default(),
                &[Resource::Gateways, Resource::ListenerSets],
            )
        }
    };

    // The target's own unit reports an invalid reference.
    for parent in parents.iter().take(MAX_PARENTS).filter_map(|parent| parent.get().ok()) {
        let kind = parent.kind.as_deref().unwrap_or("Gateway");
        let namespace = parent.namespace.as_deref().unwrap_or(namespace);
        if let Some(resource) = known.iter().find(|resource| resource.kind() == kind)
            && is_own(translation, *resource, namespace, &parent.name)?
        {
            return Ok(true);
        }
    }
    Ok(false)
}

fn is_own_gateway(translation: &mut Translation, key: &[&str]) -> Result<bool> {
    let class: Option<String> = translation.object_field(Resource::Gateways, key, &["spec", "gatewayClassName"])?;
    let Some(class) = class else { return Ok(false) };

    let owner = translation.object_field(Resource::GatewayClasses, &[&class], &["spec", "controllerName"])?;
    Ok(owner == Some(GATEWAY_CONTROLLER.value(translation)?))
}
