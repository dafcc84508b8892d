//! The access control of the connections of an Ingress with TLS passthrough.

use route_model::{Policy, Target};

use crate::{
    address_lists::{
        self,
        config_maps::{self, Loader},
    },
    connections,
    ingress::{guards::closed_routes, references::References, summary::IngressSummary},
    listed,
    platform::enclosure::Enclosure,
    translation::{Finding, Reason, Result, Translation},
};

/// Returns a target without a backend. It rejects every client if a list or an enforced policy is unusable.
pub(super) fn build_target(translation: &mut Translation, namespace: &str, summary: &IngressSummary) -> Result<Target> {
    let enclosure = match Enclosure::read(translation, &summary.platform)? {
        Ok(enclosure) => enclosure,
        Err(problem) => {
            translation.warn(&Finding::warning(Reason::UnresolvedReference, problem, ""));
            return Ok(closed(translation));
        }
    };

    let mut options = summary.passthrough_access.clone();
    let has_lists = address_lists::store_long(translation, &mut options)?.is_some()
        && config_maps::resolve(translation, References { namespace }, &mut options, Loader::SharedUnit)?;
    if !has_lists {
        return Ok(closed(translation));
    }

    let levels = enclosure.options().chain([&options]).map(connections::access_control);
    let mut target = Target {
        policy: connections::policy(levels.collect()),
        ..Target::default()
    };
    if listed::is_requested(translation)? && !target.policy.is_empty() {
        let outer = enclosure.options().map(|outer| outer.only(connections::has_effect));
        let levels: Vec<_> = outer.chain([summary.passthrough_access.clone()]).collect();
        target.listed = Some(listed::from_connection(&levels));
    }
    Ok(target)
}

fn closed(translation: &mut Translation) -> Target {
    translation.warn(&closed_routes());
    Target {
        policy: Policy::deny_all(),
        ..Target::default()
    }
}
