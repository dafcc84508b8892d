//! Selects the Ingresses by class, and derives the chart values that serve them beside their current controller.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;
use haptic_model::{Finding, Severity};
use haptic_store::RawObject;
use serde_json::{Value, json};

use super::{
    controller::{DEFAULT_CONTROLLER_CLASS, NginxInstallation},
    findings::{NEWLY_SERVED, NOT_SERVED, finding},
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
const KEEP_UNSERVED: &str = "delete it if it must stay unreachable, or set spec.ingressClassName";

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

    /// Removes the Ingresses of all other namespaces, and returns a note if there were any.
    pub(crate) fn keep_namespace(&mut self, namespace: &str) -> Option<String> {
        let before = self.ingresses.len();
        for list in [&mut self.ingresses, &mut self.also_served] {
            list.retain(|ingress| *ingress.object.namespace == *namespace);
        }

        let removed = before - self.ingresses.len();
        (removed > 0).then(|| {
            format!("Neither controller serves the Ingresses outside the namespace {namespace} ({removed} here).")
        })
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

    /// Returns the chart values that serve the most used class while its controller still runs. Reports the
    /// Ingresses that only one of them serves.
    pub(crate) fn chart_values(
        &self,
        input: &MigrationInput,
        controller: &NginxInstallation,
        notes: &mut Vec<String>,
        findings: &mut Vec<Finding>,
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
        if controller.workload.is_some() {
            notes.extend(self.unchecked_class(input, controller));
            if are_classes_known {
                findings.extend(self.class_findings(controller, default.is_some_and(is_served)));
            }
        }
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
    fn class_findings(&self, controller: &NginxInstallation, serves_default: bool) -> Vec<Finding> {
        let takes_classless = controller.switch("--watch-ingress-without-class") == Some(true);
        let mut findings = Vec::new();
        for ingress in &self.ingresses {
            let has_ignored_annotation = annotated_class(&ingress.object).is_some_and(|class| {
                class != controller.class_name()
                    && self.class_controller(Some(&class)) == Some(controller.controller_class())
            });
            let (reason, message, hint) = match (&ingress.class, takes_classless, serves_default) {
                (None, true, false) => (
                    NOT_SERVED,
                    "it has no class, and the IngressClass is not the default one",
                    "set spec.ingressClassName, or make the IngressClass the default one",
                ),
                (None, false, true) => (
                    NEWLY_SERVED,
                    "it has no class, and the IngressClass is the default one",
                    KEEP_UNSERVED,
                ),
                _ if has_ignored_annotation => (
                    NEWLY_SERVED,
                    "its class annotation names the IngressClass",
                    KEEP_UNSERVED,
                ),
                _ => continue,
            };
            findings.push(finding(ingress, Severity::Error, reason, message.to_owned()).hint(hint));
        }
        findings
    }

    /// Returns a note if ingress-nginx also serves Ingresses that are not selected.
    fn unchecked_class(&self, input: &MigrationInput, controller: &NginxInstallation) -> Option<String> {
        let class = controller.class_name();
        let ingresses = input.objects_by_kind("Ingress");
        let count = ingresses
            .filter(|object| annotated_class(object).as_deref() == Some(class))
            .count();
        if count == 0 || self.class_names().contains(class) {
            return None;
        }
        Some(format!(
            "ingress-nginx also serves the Ingresses with the class annotation {} ({count} here), which were not checked. \
             Give them a selected class.",
            class.escape_debug()
        ))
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

/// Returns the class annotation, unless the field replaces it.
fn annotated_class(ingress: &RawObject) -> Option<String> {
    let value = ingress.value();
    let class = value["metadata"]["annotations"]["kubernetes.io/ingress.class"].as_str()?;
    value["spec"]["ingressClassName"].is_null().then(|| class.to_owned())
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
