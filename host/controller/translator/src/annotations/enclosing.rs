//! The keys with which a Namespace or an IngressClass asks for access control. Nothing enforces them there.

use serde::Deserialize;

use super::unenforced::UnenforcedKeys;
use crate::{
    ingress::Spec,
    translation::{Collection, Metadata, Result, Translation, settings::INGRESS_CONTROLLER},
};

/// The keys by kind and name. Those of a default class are also under the empty name.
const KEYS: Collection<(String, String), UnenforcedKeys> = Collection::new("_enclosing-access-keys");

const NAMESPACE: &str = "Namespace";
const INGRESS_CLASS: &str = "IngressClass";

#[derive(Deserialize)]
pub(crate) struct Namespace {
    metadata: Metadata,
}

#[derive(Deserialize)]
pub(crate) struct IngressClass {
    metadata: Metadata,
    spec: Option<IngressClassSpec>,
}

#[derive(Deserialize)]
struct IngressClassSpec {
    controller: Option<String>,
}

pub(crate) fn publish_namespace(translation: &mut Translation, Namespace { metadata }: Namespace) -> Result<()> {
    let keys = UnenforcedKeys::find_on_enclosing(translation, NAMESPACE, &metadata)?;
    if !keys.is_empty() {
        KEYS.emit(translation, (NAMESPACE, &metadata.name), &keys);
    }
    Ok(())
}

pub(crate) fn publish_class(
    translation: &mut Translation,
    IngressClass { metadata, spec }: IngressClass,
) -> Result<()> {
    let controller = spec.and_then(|spec| spec.controller);
    let keys = UnenforcedKeys::find_on_enclosing(translation, INGRESS_CLASS, &metadata)?;
    if keys.is_empty() || controller != Some(INGRESS_CONTROLLER.value(translation)?) {
        return Ok(());
    }

    KEYS.emit(translation, (INGRESS_CLASS, &metadata.name), &keys);
    let default_marker = metadata.annotation("ingressclass.kubernetes.io/is-default-class");
    if default_marker.is_some_and(|marker| marker == "true") {
        KEYS.emit(translation, (INGRESS_CLASS, ""), &keys);
    }
    Ok(())
}

pub(crate) fn read_for_namespace(translation: &mut Translation, namespace: &str) -> Result<UnenforcedKeys> {
    Ok(KEYS.first(translation, (NAMESPACE, namespace))?.unwrap_or_default())
}

/// Returns the keys of the Namespace and the class of an Ingress, without the copies of its own annotations.
pub(crate) fn read_for_ingress(
    translation: &mut Translation,
    metadata: &Metadata,
    spec: &Spec,
) -> Result<UnenforcedKeys> {
    let class = spec
        .class_name()
        .or_else(|| metadata.annotation("kubernetes.io/ingress.class")?.as_str());
    let class_keys = KEYS.first(translation, (INGRESS_CLASS, class.unwrap_or_default()))?;

    let mut keys = read_for_namespace(translation, &metadata.namespace)?;
    keys.extend(&class_keys.unwrap_or_default());
    keys.remove_copies_of(metadata);
    Ok(keys)
}
