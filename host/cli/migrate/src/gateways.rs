//! Finds what haptic would not apply of other implementations' policies and `ExtensionRef` filters.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_command::{
    foreign_policies::{ForeignPolicy, PolicyPurpose, ServedObjects},
    gateway_api::{self, GROUP, finding_about},
};
use haptic_model::{Finding, FindingCode, Severity};
use haptic_store::RawObject;
use haptic_util::json::text;

use super::{
    extensions::{ExtensionFilter, MIDDLEWARE},
    findings::{LESS_PROTECTED, finding},
    ingress::ParsedIngress,
    input::MigrationInput,
};

/// The selected GatewayClasses, Gateways, ListenerSets and routes.
pub(crate) struct GatewaySelection<'a> {
    input: &'a MigrationInput,
    objects: Vec<&'a RawObject>,
    /// The names of the selected classes that have a Gateway.
    pub(crate) classes: BTreeSet<String>,
}

const MIDDLEWARES_ANNOTATION: &str = "traefik.ingress.kubernetes.io/router.middlewares";

// === impl GatewaySelection ===

impl<'a> GatewaySelection<'a> {
    /// Selects the Gateways of the `wanted` classes with their routes, or all if there are none.
    pub(crate) fn select(input: &'a MigrationInput, wanted: &[String]) -> Self {
        let is_wanted = |class: &str| wanted.is_empty() || wanted.iter().any(|name| name == class);
        let own = || input.custom().filter(|object| object.group() == GROUP);
        let mut objects = Vec::new();
        let mut classes = BTreeSet::new();
        for gateway in own().filter(|object| &*object.kind == "Gateway") {
            let class = text(&gateway.value()["spec"]["gatewayClassName"]).to_owned();
            if is_wanted(&class) {
                objects.push(gateway);
                classes.insert(class);
            }
        }
        objects.extend(own().filter(|object| &*object.kind == "GatewayClass" && is_wanted(&object.name)));
        let children = own().filter(|object| gateway_api::has_parents(object));
        let (sets, routes): (Vec<_>, Vec<_>) = children.partition(|object| &*object.kind == "ListenerSet");
        for children in [sets, routes] {
            let selected: BTreeSet<_> = objects.iter().map(|object| object.reference()).collect();
            objects.extend(children.into_iter().filter(|child| {
                let mut parents = gateway_api::parents(child, &child.value()["spec"])
                    .into_iter()
                    .flatten();
                parents.any(|parent| wanted.is_empty() || selected.contains(&parent))
            }));
        }
        Self {
            input,
            objects,
            classes,
        }
    }

    /// Returns whether the input has a Gateway or a route of any class.
    pub(crate) fn exist(&self) -> bool {
        self.input
            .custom()
            .any(|object| gateway_api::has_parents(object) || (object.group() == GROUP && &*object.kind == "Gateway"))
    }

    /// Returns notes about what was not checked.
    pub(crate) fn notes(&self) -> Vec<String> {
        let unread = self.input.custom.unread.join(", ");
        let unread = (!unread.is_empty())
            .then(|| format!("These resources were not read, so policies may be missing from the report: {unread}."));
        let has_routes = self.objects.iter().any(|object| gateway_api::has_parents(object));
        let note = "Gateways and routes were checked only for policies and ExtensionRef filters. Give them haptic's class \
                    and run `haptic validate` for the rest. They need the chart value gateway.enabled.";
        unread.into_iter().chain(has_routes.then(|| note.to_owned())).collect()
    }

    /// Returns the findings about policies and routes, and about each Ingress that a policy names.
    ///
    /// A policy on a Service does not affect the verdicts, because ingress controllers do not apply it either.
    pub(crate) fn findings(&self, ingresses: &[ParsedIngress]) -> Vec<Finding> {
        let by_reference: BTreeMap<_, _> = ingresses
            .iter()
            .map(|ingress| (ingress.object.reference(), ingress))
            .collect();
        let served = self
            .objects
            .iter()
            .copied()
            .chain(by_reference.values().map(|ingress| &*ingress.object));
        let targets = ServedObjects::new(served, self.input.objects_by_kind("Service").map(Arc::as_ref));
        let mut findings = self.extension_findings();
        for policy in ForeignPolicy::find(self.input.custom().filter(|object| object.group() != GROUP), &targets) {
            findings.push(policy.finding());
            let named = policy
                .targets
                .iter()
                .filter_map(|target| by_reference.get(&target.object));
            findings
                .extend(named.map(|target| ignored(target, &policy.object.reference().to_string(), &policy.purpose)));
        }
        findings.extend(self.middleware_findings(ingresses));
        findings
    }

    /// Reports the Middlewares that Ingresses name. One that was not read may restrict access.
    fn middleware_findings(&self, ingresses: &[ParsedIngress]) -> Vec<Finding> {
        let middlewares = self
            .input
            .custom()
            .filter(|object| &*object.kind == MIDDLEWARE && object.group().starts_with("traefik."));
        let known: BTreeMap<_, _> = middlewares
            .map(|middleware| {
                (
                    format!("{}-{}@kubernetescrd", middleware.namespace, middleware.name),
                    middleware,
                )
            })
            .collect();
        let mut findings = Vec::new();
        for ingress in ingresses {
            let names = ingress
                .annotations
                .get(MIDDLEWARES_ANNOTATION)
                .into_iter()
                .flat_map(|names| names.split(','));
            for name in names.map(str::trim).filter(|name| !name.is_empty()) {
                let purpose = known.get(name).map_or_else(PolicyPurpose::unknown, |middleware| {
                    PolicyPurpose::from_spec(&middleware.kind, &middleware.value()["spec"])
                });
                findings.push(ignored(ingress, &format!("Traefik's Middleware {name}"), &purpose));
            }
        }
        findings
    }

    fn extension_findings(&self) -> Vec<Finding> {
        let known: BTreeMap<_, _> = self
            .input
            .custom()
            .map(|object| ((object.group(), object.reference()), object))
            .collect();
        let mut findings = Vec::new();
        for route in &self.objects {
            for ExtensionFilter { field, group, object } in ExtensionFilter::foreign(route) {
                let message = format!(
                    "{field} names {object} of {group}, which haptic does not support, so its requests get 500"
                );
                let extension = known.get(&(group.as_str(), object));
                let hint = extension
                    .map_or_else(PolicyPurpose::unknown, |extension| {
                        PolicyPurpose::from_spec(&extension.kind, &extension.value()["spec"])
                    })
                    .advice();
                let finding = Finding::error(FindingCode::InvalidValue, message).hint(hint);
                findings.push(finding_about(route, "UnsupportedFilter", finding));
            }
        }
        findings
    }
}

fn ignored(ingress: &ParsedIngress, subject: &str, purpose: &PolicyPurpose) -> Finding {
    let (severity, reason) = if purpose.may_restrict {
        (Severity::Error, LESS_PROTECTED)
    } else {
        (Severity::Warning, "IgnoredPolicy")
    };
    finding(ingress, severity, reason, format!("haptic ignores {subject}")).hint(purpose.advice())
}
