//! Decides which Ingresses haptic serves, and which of them are converted.
//!
//! A route on the shared Gateway is as public as haptic's own address, so the Ingress of another class must not become one
//! unless `--class` names it.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;
use haptic_convert::ObjectName;
use haptic_util::json::{items, text};

use super::document::ConversionDocument;
use crate::{ingress::ParsedIngress, migration::Migration, objects::object_name, render::INGRESS_CONTROLLER};

/// The chart's default class.
const OWN_CLASS: &str = "haptic";

/// Reduces or extends the selection to the Ingresses that haptic serves. Returns those to convert.
pub(super) fn select(
    migration: &mut Migration<'_>,
    wanted: &[String],
    document: &mut ConversionDocument,
) -> anyhow::Result<BTreeSet<ObjectName>> {
    let controller = own_controller(migration);
    if wanted.is_empty() {
        skip_other_classes(migration, &controller, document)?;
    }
    let mut selected = BTreeSet::new();
    for ingress in &migration.selection.ingresses {
        match ingress_owner(ingress) {
            Some(owner) => document.notes.push(format!(
                "Ingress {} is skipped, because {owner} owns it and would create it again.",
                object_name(&ingress.object)
            )),
            None => drop(selected.insert(object_name(&ingress.object))),
        }
    }
    let selection = &mut migration.selection;
    let present: BTreeSet<_> = selection
        .ingresses
        .iter()
        .map(|ingress| object_name(&ingress.object))
        .collect();
    let related: BTreeSet<_> = selection
        .also_served
        .drain(..)
        .map(|ingress| object_name(&ingress.object))
        .collect();
    for ingress in migration.input.objects_by_kind("Ingress").map(ParsedIngress::read) {
        let name = object_name(&ingress.object);
        let is_served =
            related.contains(&name) || selection.class_controller(ingress.class.as_deref()) == Some(&controller);
        if is_served && !present.contains(&name) {
            selection.ingresses.push(ingress);
        }
    }
    Ok(selected)
}

/// Returns the `spec.controller` of the classes that haptic serves, or will serve with the values of `haptic migrate`.
fn own_controller(migration: &Migration<'_>) -> String {
    if let Some(config) = migration.input.configuration.configs.first() {
        let setting = config.value()["spec"]["extraContext"]["ingress_controller"].take();
        return setting.as_str().unwrap_or(INGRESS_CONTROLLER).to_owned();
    }
    let selection = &migration.selection;
    let controllers: BTreeSet<_> = selection
        .ingresses
        .iter()
        .filter_map(|ingress| selection.class_controller(ingress.class.as_deref()))
        .collect();
    let only = controllers
        .first()
        .filter(|_| controllers.len() == 1 && selection.class_names().len() <= 1);
    let own = controllers.get(INGRESS_CONTROLLER).or(only);
    own.copied()
        .unwrap_or(migration.controller.controller_class())
        .to_owned()
}

fn skip_other_classes(
    migration: &mut Migration<'_>,
    controller: &str,
    document: &mut ConversionDocument,
) -> anyhow::Result<()> {
    let selection = &migration.selection;
    let used = selection.class_names();
    let is_own = |class: Option<&str>| selection.class_controller(class) == Some(controller);
    let has_known_class = used.iter().any(|class| is_own(Some(class)));
    // Without its IngressClass, a class is assumed to be haptic's if it has the usual name or is the only one.
    let usual = [OWN_CLASS, migration.controller.class_name()]
        .into_iter()
        .find(|class| used.contains(class));
    let assumed = usual.or(used.first().copied().filter(|_| used.len() == 1));
    let assumed = assumed.filter(|class| !has_known_class && selection.class_controller(Some(class)).is_none());
    let takes_classless = migration.controller.switch("--watch-ingress-without-class") == Some(true)
        || (!has_known_class && selection.class_controller(None).is_none());
    let is_served = |ingress: &ParsedIngress| match ingress.class.as_deref() {
        None => is_own(None) || takes_classless,
        class => is_own(class) || class == assumed,
    };
    let is_guessed = |ingress: &&ParsedIngress| is_served(ingress) && !is_own(ingress.class.as_deref());
    let guessed: BTreeSet<_> = selection
        .ingresses
        .iter()
        .filter(is_guessed)
        .map(describe_class)
        .collect();
    if !guessed.is_empty() {
        let classes = Vec::from_iter(guessed).join(" and ");
        document.unchecked.push(format!(
            "whether haptic serves the Ingresses {classes}; their IngressClass was not read"
        ));
    }
    let mut skipped: BTreeMap<String, usize> = BTreeMap::new();
    for ingress in selection.ingresses.iter().filter(|ingress| !is_served(ingress)) {
        *skipped.entry(describe_class(ingress)).or_default() += 1;
    }
    let served: BTreeSet<_> = selection
        .ingresses
        .iter()
        .filter(|ingress| is_served(ingress))
        .map(|ingress| object_name(&ingress.object))
        .collect();
    ensure!(
        !served.is_empty(),
        "the input does not show that haptic serves the Ingresses {}; name the class to convert with --class",
        skipped.into_keys().collect::<Vec<_>>().join(" or ").escape_debug()
    );
    document.notes.extend(skipped.iter().map(|(class, count)| {
        format!("The Ingresses {class} ({count} here) are skipped, because haptic does not serve them. --class converts a class.")
    }));
    migration
        .selection
        .ingresses
        .retain(|ingress| served.contains(&object_name(&ingress.object)));
    Ok(())
}

fn describe_class(ingress: &ParsedIngress) -> String {
    ingress
        .class
        .as_ref()
        .map_or("without a class".to_owned(), |class| format!("of the class {class}"))
}

/// Returns the controller that manages an Ingress, such as cert-manager for a challenge.
fn ingress_owner(ingress: &ParsedIngress) -> Option<String> {
    let value = ingress.object.value();
    let owner = items(&value["metadata"]["ownerReferences"])
        .iter()
        .find(|owner| owner["controller"] == true)?;
    Some(format!("{} {}", text(&owner["kind"]), text(&owner["name"])))
}
