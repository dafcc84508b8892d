//! Stores long address lists and those of ConfigMaps in the route tables, and puts references to them into options.
//!
//! The unit of a policy or an Ingress stores its own lists, and the unit `_address-list` stores each ConfigMap's list
//! once for all Ingresses.

pub(crate) mod config_maps;
#[cfg(test)]
mod tests;

use crate::translation::{Finding, Reason, Result, Translation};
use route_model::{AddressAction, Fragments, ListReference, MAX_NETWORKS, store_networks};

use crate::options::Options;

/// Up to this many networks, a list stays in its policy.
const MAX_INLINE_NETWORKS: usize = 64;

/// Replaces each long list with its reference, and returns the lists that it has replaced.
///
/// Returns `None` after a finding if a list is too long.
pub(crate) fn store_long(translation: &mut Translation, options: &mut Options) -> Result<Option<Options>> {
    let mut replaced = Options::default();
    let lists = [
        ("allow", &mut options.allow_list, &mut replaced.allow_list),
        ("deny", &mut options.deny_list, &mut replaced.deny_list),
    ];
    for (kind, list, original) in lists {
        let Some(networks) = list.as_ref().filter(|networks| networks.len() > MAX_INLINE_NETWORKS) else {
            continue;
        };
        if networks.len() > MAX_NETWORKS {
            let message = format!(
                "the {kind} lists have {} networks together, and the limit is {MAX_NETWORKS}",
                networks.len()
            );
            translation.warn(&Finding::error(
                Reason::LimitExceeded,
                message,
                "merge or remove some networks",
            ));
            return Ok(None);
        }

        // Storing is costly, and an attempt with missing lookups is repeated.
        let reference = store(translation, networks.iter().map(String::as_str))?;
        *original = list.replace(vec![reference]);
    }
    Ok(Some(replaced))
}

/// Returns the `addresses` of a policy. A client must pass each list, so that no option can widen another.
pub(crate) fn rules(options: &Options) -> Vec<(AddressAction, String)> {
    let mut denied = list_texts(options.deny_list.as_deref().unwrap_or_default());
    denied.extend(options.deny_list_config_map.iter().flatten().cloned());
    let mut allowed = list_texts(options.allow_list.as_deref().unwrap_or_default());
    match &options.allow_list_config_map {
        Some(list) if allowed.is_empty() => allowed.push(list.clone()),
        // The name of a ConfigMap that is not loaded makes the policy invalid, which closes its routes.
        Some(list) => denied.push(match ListReference::parse(list) {
            Some(reference) => ListReference {
                is_inverted: true,
                ..reference
            }
            .to_string(),
            None => list.clone(),
        }),
        None => {}
    }
    let others = (!allowed.is_empty()).then(|| (AddressAction::Deny, "all".to_owned()));
    let denied = denied.into_iter().map(|list| (AddressAction::Deny, list));
    denied
        .chain(allowed.into_iter().map(|list| (AddressAction::Allow, list)))
        .chain(others)
        .collect()
}

/// Returns one text for all inline networks of a list, and one for each reference. A list has both after several
/// policies are merged.
fn list_texts(list: &[String]) -> Vec<String> {
    let (references, networks): (Vec<&str>, Vec<&str>) = list
        .iter()
        .map(String::as_str)
        .partition(|item| ListReference::parse(item).is_some());
    let networks = (!networks.is_empty()).then(|| networks.join(","));
    networks
        .into_iter()
        .chain(references.into_iter().map(str::to_owned))
        .collect()
}

/// Declares the pages of a list, and returns its reference.
fn store<'a>(translation: &mut Translation, networks: impl IntoIterator<Item = &'a str>) -> Result<String> {
    let mut pages = Fragments::default();
    let reference = store_networks(networks, &mut pages)
        .ok_or_else(|| "an address list has an item that is not an IP address or network".to_owned())?;
    for (key, page) in pages {
        translation.map_entry("routes.map", &key, &page);
    }
    Ok(reference)
}
