//! The long address lists of a policy. Every route reads the emitted policy, so that value has only references to them.

use route_model::ListReference;
use serde_json::json;
use translation::{Query, Result, Translation, to_text};

use super::ParsedPolicy;
use crate::{address_lists, annotations::fields::PREFIX, options::OptionMap};

/// The collection of the networks, by namespace and reference.
const COLLECTION: &str = "_route-policy-lists";
const OPTIONS: [&str; 2] = ["allow-list", "deny-list"];

/// Stores the long lists, and puts their references into the options and the annotations.
pub(super) fn store(translation: &mut Translation, namespace: &str, parsed: &mut ParsedPolicy) -> Result<()> {
    let Some(replaced) = address_lists::store_long(translation, &mut parsed.options)? else {
        parsed.is_closed = true;
        return Ok(());
    };
    let lists = [(replaced.allow_list, &parsed.options.allow_list), (replaced.deny_list, &parsed.options.deny_list)];
    for (option, (networks, stored)) in OPTIONS.into_iter().zip(lists) {
        if let (Some(networks), Some([reference])) = (networks, stored.as_deref()) {
            translation.emit_typed(COLLECTION, [namespace, reference.as_str()], networks.join(","));
            parsed.annotations.insert(format!("{PREFIX}{option}"), json!(reference));
        }
    }
    Ok(())
}

/// Replaces the references in the annotations of policies with their networks, which an Ingress combines with its own.
pub(super) fn expand(translation: &mut Translation, namespace: &str, annotations: &mut OptionMap) {
    let mut expand_item = |item: &str| match ListReference::parse(item) {
        // A reference that remains is invalid in an annotation, which closes the routes.
        Some(_) => {
            let networks = translation.value(Query::first(COLLECTION, json!([namespace, item])));
            networks.as_str().unwrap_or(item).to_owned()
        }
        None => item.to_owned(),
    };
    for option in OPTIONS {
        if let Some(list) = annotations.get_mut(&format!("{PREFIX}{option}")) {
            let items: Vec<_> = to_text(list).split(',').map(&mut expand_item).collect();
            *list = items.join(",").into();
        }
    }
}
