//! Applies policies to an Ingress, as annotations.

use serde::{Deserialize, Serialize};
use translation::{
    Finding, Query, Reason, Result, Translation,
    policies::{self, Level},
};

use super::merge::{CUMULATIVE, Merged};
use crate::{
    annotations::fields::{PREFIX, path_of},
    checks::{Declared, Family},
    options::OptionMap,
};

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
    let level = level_of(translation, namespace, &name)?;
    let Merged { reading, mut invalid, .. } = Merged::of(translation, &level)?;
    let (claimed, mut findings) = (translation.get::<Vec<String>>(Query::hook("handled-annotations"))?, Vec::new());
    let replaced = Family::all_of(&reading.annotations);
    annotations.retain(|key, _| {
        let is_lost =
            key.starts_with(PREFIX) && Family::includes(&replaced, key) && !reading.annotations.contains_key(key);
        if is_lost {
            let message = format!("annotation {key} has no effect, because a RoutePolicy configures that check");
            findings.push(Finding::warning(Reason::IgnoredAnnotation, message, "move it to the policy"));
        }
        !is_lost
    });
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

/// Returns the checks that the policies of an Ingress have declared, or why they close its routes.
pub(crate) fn checks(
    translation: &mut Translation,
    namespace: &str,
    name: &str,
) -> Result<std::result::Result<Vec<Declared>, String>> {
    let level = level_of(translation, namespace.to_owned(), name)?;
    let Merged { reading, invalid, unresolved } = Merged::of(translation, &level)?;
    Ok(invalid.or(unresolved).map_or(Ok(reading.resolved.checks), Err))
}

fn level_of(translation: &mut Translation, namespace: String, name: &str) -> Result<Level> {
    let names = policies::attached(translation, &namespace, "Ingress", name)?.into_iter().map(|policy| policy.name);
    Ok(Level { namespace, scopes: vec![names.collect()] })
}
