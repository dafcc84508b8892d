//! The long address lists of a policy. Every route reads the emitted policy, so that value has only references to them.

use crate::translation::{Collection, Result, Translation};
use route_model::ListReference;
use route_options::OptionName;

use super::ParsedPolicy;
use crate::{address_lists, annotations::fields::annotation_key};

/// The networks of each long list, by namespace and reference.
const LISTS: Collection<(String, String), Vec<String>> = Collection::new("_route-policy-lists");

const OPTIONS: [OptionName; 2] = [OptionName::AllowList, OptionName::DenyList];

/// Stores the long lists, and puts their references into the options.
pub(super) fn store(translation: &mut Translation, namespace: &str, parsed: &mut ParsedPolicy) -> Result<()> {
    let Some(replaced) = address_lists::store_long(translation, &mut parsed.options)? else {
        parsed.is_closed = true;
        return Ok(());
    };
    let lists = [
        (replaced.allow_list, &parsed.options.allow_list),
        (replaced.deny_list, &parsed.options.deny_list),
    ];
    for (option, (networks, stored)) in OPTIONS.into_iter().zip(lists) {
        if let (Some(networks), Some([reference])) = (networks, stored.as_deref()) {
            LISTS.emit(translation, (namespace, reference), &networks);
            parsed.annotations.remove(&annotation_key(option));
        }
    }
    Ok(())
}

/// Gives the fields for an Ingress the complete address lists of the merged options.
pub(super) fn expand(translation: &mut Translation, namespace: &str, parsed: &mut ParsedPolicy) -> Result<()> {
    let lists = [&parsed.options.allow_list, &parsed.options.deny_list];
    for (option, list) in OPTIONS.into_iter().zip(lists) {
        let Some(list) = list else { continue };
        let mut networks = Vec::new();
        for item in list {
            networks.extend(expand_item(translation, namespace, item)?);
        }
        parsed.annotations.insert(annotation_key(option), networks.into());
    }
    Ok(())
}

fn expand_item(translation: &mut Translation, namespace: &str, item: &str) -> Result<Vec<String>> {
    if ListReference::parse(item).is_none() {
        return Ok(vec![item.to_owned()]);
    }

    // A reference that remains is an invalid network, which closes the routes.
    Ok(LISTS
        .first(translation, (namespace, item))?
        .unwrap_or_else(|| vec![item.to_owned()]))
}
