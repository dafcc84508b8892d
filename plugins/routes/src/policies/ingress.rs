//! Applies policies to an Ingress, as annotations.

use serde::{Deserialize, Serialize};
use translation::{
    Finding, Query, Reason, Result, Translation,
    policies::{self, Level},
};

use super::merge::{CUMULATIVE, Merged};
use crate::{annotations::fields::path_of, options::OptionMap};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Input {
    namespace: String,
    name: String,
    annotations: OptionMap,
    /// Whether this unit reports the findings. Two units read each Ingress.
    reports: bool,
}

#[derive(Serialize)]
pub(crate) struct Applied {
    annotations: OptionMap,
    closed: bool,
}

pub(crate) fn apply(translation: &mut Translation, input: Input) -> Result<Applied> {
    let Input { namespace, name, mut annotations, reports } = input;
    let names = policies::attached(translation, &namespace, "Ingress", &name)?.into_iter().map(|policy| policy.name);
    let level = Level { namespace, scopes: vec![names.collect()] };
    let Merged { reading, mut invalid, .. } = Merged::of(translation, &level)?;
    let (claimed, mut findings) = (translation.get::<Vec<String>>(Query::hook("handled-annotations"))?, Vec::new());
    for (key, mut text) in reading.annotations {
        if claimed.contains(&key) {
            invalid = Some(format!("another library implements {key}, so a RoutePolicy cannot set it"));
        }
        match annotations.get(&key).filter(|own| **own != text) {
            Some(own) if key.ends_with(CUMULATIVE) => {
                text = [own, &text].map(translation::text_of).join(",").into();
            }
            Some(_) => {
                let message = format!("annotation {key} has no effect, because a RoutePolicy sets {}", path_of(&key));
                findings.push(Finding::warning(Reason::IgnoredAnnotation, message, "remove one of the two"));
            }
            None => {}
        }
        annotations.insert(key, text);
    }
    let closed = |problem| Finding::warning(Reason::RouteClosed, format!("routes are closed with 403: {problem}"), "");
    if reports {
        findings.into_iter().chain(invalid.as_ref().map(closed)).for_each(|finding| translation.warn(&finding));
        for policy in &level.scopes[0] {
            policies::report_use(translation, policy, [&level.namespace, "Ingress", &name], &[]);
        }
    }
    Ok(Applied { annotations, closed: invalid.is_some() })
}
