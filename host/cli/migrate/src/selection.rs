//! Selects the Ingresses by class, and derives the chart values that serve them beside their current controller.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;
use haptic_store::RawObject;
use serde_json::{Value, json};

use super::{
    controller::{DEFAULT_CONTROLLER_CLASS, NginxInstallation},
    gateways::GatewaySelection,
    ingress::ParsedIngress,
    input::MigrationInput,
    objects::is_name_character,
};

pub(crate) struct IngressSelection {
    /// Sorted by namespace and name.
    pub(crate) ingresses: Vec<ParsedIngress>,
    /// The Ingresses of other classes that have the controller of a selected one. haptic serves them too.
    pub(crate) also_served: Vec<ParsedIngress>,
    /// The existing IngressClasses by name.
    classes: BTreeMap<String, IngressClass>,
}

struct IngressClass {
    controller: String,
    is_default: bool,
}

pub(crate) const DEFAULT_CLASS_ANNOTATION: &str = "ingressclass.kubernetes.io/is-default-class";

// === impl IngressSelection ===

impl IngressSelection {
    /// Selects the Ingresses of the `wanted` classes, or all if there are none. The selection is empty only if
    /// `gateways` is not.
    pub(crate) fn new(
        input: &MigrationInput,
        wanted: &[String],
        controller: &NginxInstallation,
        gateways: &GatewaySelection<'_>,
    ) -> anyhow::Result<Self> {
        let classes = input
            .objects_by_kind("IngressClass")
            .map(|object| (object.name.to_string(), IngressClass::read(object)));
        let ingresses = input.objects_by_kind("Ingress").map(ParsedIngress::read).collect();
        let mut selection = Self {
            ingresses,
            also_served: Vec::new(),
            classes: classes.collect(),
        };
        ensure!(
            !selection.ingresses.is_empty() || gateways.exist(),
            "found no Ingress or Gateway; check the path or --context"
        );
        let used = selection.class_names();
        for class in wanted {
            ensure!(
                used.contains(class.as_str())
                    || selection.classes.contains_key(class)
                    || gateways.classes.contains(class),
                "nothing has the class `{class}`; set --class to one of {used:?}"
            );
        }
        if !wanted.is_empty() {
            let takes_classless = controller.switch("--watch-ingress-without-class") == Some(true)
                || wanted
                    .iter()
                    .any(|name| selection.classes.get(name).is_some_and(|class| class.is_default));
            let is_wanted = |ingress: &ParsedIngress| {
                ingress
                    .class
                    .as_ref()
                    .map_or(takes_classless, |name| wanted.contains(name))
            };
            let (selected, mut others): (Vec<_>, Vec<_>) = selection.ingresses.drain(..).partition(is_wanted);
            let controllers: Vec<_> = wanted
                .iter()
                .filter_map(|name| selection.class_controller(Some(name)))
                .collect();
            others.retain(|other| {
                selection
                    .class_controller(other.class.as_deref())
                    .is_some_and(|controller| controllers.contains(&controller))
            });
            selection.ingresses = selected;
            selection.also_served = others;
            ensure!(
                !selection.ingresses.is_empty() || !gateways.classes.is_empty(),
                "no Ingress has the class {}; correct --class",
                wanted.join(" or ")
            );
        }
        selection.ingresses.sort_by_key(|ingress| ingress.object.reference());
        Ok(selection)
    }

    pub(crate) fn class_names(&self) -> BTreeSet<&str> {
        self.ingresses
            .iter()
            .filter_map(|ingress| ingress.class.as_deref())
            .collect()
    }

    /// Returns whether a selected class belongs to ingress-nginx, by its controller or else by its name.
    pub(crate) fn has_nginx_class(&self) -> bool {
        self.class_names().into_iter().any(|name| match self.classes.get(name) {
            Some(class) => class.controller == DEFAULT_CONTROLLER_CLASS,
            None => name == "nginx",
        })
    }

    /// Returns the chart values that serve the most used class while its controller still runs. Adds a note about the
    /// selected Ingresses that they do not cover.
    pub(crate) fn chart_values(
        &self,
        input: &MigrationInput,
        controller: &NginxInstallation,
        notes: &mut Vec<String>,
    ) -> Value {
        let count = |name: Option<&str>| {
            self.ingresses
                .iter()
                .filter(|ingress| ingress.class.as_deref() == name)
                .count()
        };
        let find_controller = |name: &str| {
            self.classes
                .get(name)
                .map_or(controller.controller_class(), |class| class.controller.as_str())
        };
        let default = self
            .classes
            .iter()
            .find(|(_, class)| class.is_default)
            .map(|(name, _)| name.as_str());
        let used = self.class_names();
        let rank = |name: &&str| {
            (
                find_controller(name) == controller.controller_class(),
                count(Some(*name)),
            )
        };
        // The class annotation may hold text that no IngressClass can have as its name.
        let names = used.iter().copied().filter(|name| name.chars().all(is_name_character));
        let main = names.max_by_key(rank).or(default).unwrap_or(controller.class_name());
        let is_served = |name: &str| self.classes.contains_key(name) && find_controller(name) == find_controller(main);

        let are_classes_known = !input.is_unread("IngressClass");
        let create = are_classes_known && !self.classes.contains_key(main);
        let class = json!({ "create": create, "name": main, "controller": find_controller(main) });
        let (mut extra, others): (Vec<&str>, Vec<&str>) = used
            .iter()
            .copied()
            .filter(|name| *name != main)
            .partition(|name| is_served(name));
        if !are_classes_known {
            notes.push(format!(
                "IngressClasses were not read. The values assume that the IngressClass {main} exists, with the controller {}.",
                find_controller(main)
            ));
        }
        if !others.is_empty() {
            notes.push(format!(
                "The classes {} were checked together with {main}, but the values do not serve them. Check each with --class.",
                others.join(", ")
            ));
        }
        notes.extend(self.class_notes(input, controller, default.is_some_and(is_served)));
        if default.is_some_and(is_served) {
            extra.push("");
        } else if count(None) > 0 {
            notes.push(format!(
                "haptic serves Ingresses without a class ({} here) only if {main} is the default IngressClass. Give them a \
                 class, or annotate the IngressClass with {DEFAULT_CLASS_ANNOTATION}=true.",
                count(None)
            ));
        }
        // Until the traffic is switched over, the old controller handles the status and admission of the Ingresses.
        let mut webhook = json!({ "enabled": false });
        if !extra.is_empty() {
            webhook["extraIngressClasses"] = json!(extra);
        }
        json!({ "ingressClass": class, "ingressStatus": { "fromService": false }, "webhook": webhook })
    }

    /// Reports the Ingresses that only one of ingress-nginx and haptic serves, as far as the flags show that.
    fn class_notes(&self, input: &MigrationInput, controller: &NginxInstallation, serves_default: bool) -> Vec<String> {
        if controller.workload.is_none() {
            return Vec::new();
        }
        let takes_classless = controller.switch("--watch-ingress-without-class") == Some(true);
        let annotated_class = |object: &RawObject| {
            let value = object.value();
            let class = value["metadata"]["annotations"]["kubernetes.io/ingress.class"].as_str();
            class
                .filter(|_| value["spec"]["ingressClassName"].is_null())
                .map(str::to_owned)
        };
        let is_newly_served = |ingress: &&ParsedIngress| match annotated_class(&ingress.object) {
            Some(class) => {
                class != controller.class_name()
                    && self.class_controller(Some(&class)) == Some(controller.controller_class())
            }
            None => ingress.class.is_none() && serves_default && !takes_classless,
        };
        let added = self.ingresses.iter().filter(is_newly_served).count();
        let is_selected = self.class_names().contains(controller.class_name());
        let has_own_class = |object: &RawObject| annotated_class(object).as_deref() == Some(controller.class_name());
        let lost = if is_selected {
            0
        } else {
            input
                .objects_by_kind("Ingress")
                .filter(|object| has_own_class(object))
                .count()
        };

        let mut notes = Vec::new();
        if added > 0 {
            notes.push(format!(
                "haptic serves Ingresses that ingress-nginx ignores ({added} here): those without a class, or with a class \
                 annotation other than --ingress-class. Delete the ones that must stay unreachable."
            ));
        }
        if lost > 0 {
            notes.push(format!(
                "ingress-nginx also serves the Ingresses with the class annotation {} ({lost} here), which were not checked. \
                 Give them a selected class.",
                controller.class_name().escape_debug()
            ));
        }
        notes
    }

    /// Returns the controller of the IngressClass with this name, or of the default one.
    pub(crate) fn class_controller(&self, name: Option<&str>) -> Option<&str> {
        let class = name.map_or_else(
            || self.classes.values().find(|class| class.is_default),
            |name| self.classes.get(name),
        );
        class.map(|class| class.controller.as_str())
    }
}

// === impl IngressClass ===

impl IngressClass {
    fn read(object: &RawObject) -> Self {
        let value = object.value();
        Self {
            controller: value["spec"]["controller"].as_str().unwrap_or_default().to_owned(),
            is_default: value["metadata"]["annotations"][DEFAULT_CLASS_ANNOTATION] == "true",
        }
    }
}
