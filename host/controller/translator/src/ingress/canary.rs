//! Canaries. The main Ingress declares the routes and the canary's backend, so that its policy applies to both.

use std::collections::{BTreeMap, BTreeSet};

use crate::translation::{Detail, Finding, Metadata, Query, Reason, Result, Translation};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    ServiceRef, Spec,
    facts::{HostFact, NamespaceHosts},
    summary::{IngressSummary, SUMMARIES},
};
use crate::annotations::unenforced::{Protection, UnenforcedKeys};
use crate::options::{CertificateMode, Options, Satisfy};

/// The options that a canary's backend does not take from the main Ingress.
pub(super) const BALANCE_OPTIONS: [&str; 2] = ["load-balance", "hash-by"];

/// One path of a canary.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct CanaryPath {
    name: String,
    pub(super) path: String,
    pub(super) service: ServiceRef,
    pub(super) options: Options,
    protection: Options,
}

/// Emits the paths of a canary, so that the main Ingresses of its namespace can read them.
pub(super) fn publish_paths(
    translation: &mut Translation,
    metadata: &Metadata,
    spec: &Spec,
    summary: &IngressSummary,
) -> Result<()> {
    translation.spend_copies(spec.paths().count(), &(&summary.options, &summary.protection))?;

    for (host, path) in spec.host_paths() {
        let Some(service) = ServiceRef::parse(&path.backend) else {
            continue;
        };
        if summary
            .services
            .get(&service.name)
            .is_some_and(|service| service.restricts)
        {
            let message = format!(
                "the canary gets no requests, because Service {} has its own access control",
                service.name
            );
            let hint = "move those annotations to the main Ingress";
            translation.warn(&Finding::warning(Reason::UnsupportedAnnotation, message, hint));
            continue;
        }
        let keys = UnenforcedKeys::find_on_service(translation, "Ingress", &metadata.namespace, &service.name)?;
        if keys.report(translation, Protection::enforced_if(summary.protected))? {
            continue;
        }
        let options = summary.options.clone().unwrap_or_default();
        let protection = summary.protection.clone();
        let canary_path = CanaryPath {
            name: metadata.name.clone(),
            path: path.text(),
            service,
            options,
            protection,
        };
        HostFact::Canary(Box::new(canary_path)).emit(translation, &metadata.namespace, host);
    }
    Ok(())
}

/// Reports the paths of a canary that get no requests, and its options that have no effect.
pub(super) fn report(
    translation: &mut Translation,
    metadata: &Metadata,
    spec: &Spec,
    hosts: &NamespaceHosts<'_>,
    summary: &IngressSummary,
) -> Result<()> {
    let namespace = &metadata.namespace;
    let main = main_paths(translation, &metadata.namespace, spec)?;
    let mut ignored = BTreeSet::new();
    for (host, path) in spec.host_paths() {
        let name = [host, &path.text()].concat();
        let facts = hosts.facts(translation, host)?;
        translation.warn(&match facts.canary(&path.text()) {
            _ if !main.contains_key(&name) => {
                let cause = "no other Ingress of the namespace has that host and path";
                let message = format!("the canary for {name} has no effect, because {cause}");
                Finding::warning(Reason::UnresolvedReference, message, "create the main Ingress")
                    .with_detail(Detail::NoMainIngress)
            }
            None => {
                let message = format!("the canary for {name} gets no requests");
                Finding::warning(
                    Reason::RouteClosed,
                    message,
                    "fix the other findings, and use a Service",
                )
            }
            Some(first) if first.name != metadata.name => {
                let message = format!("{name} already has the canary {namespace}/{}", first.name);
                // An error would deny a renamed canary, because GitOps tools prune the old one after the apply.
                Finding::warning(Reason::RouteConflict, message, "use one canary for each path")
            }
            Some(_) => {
                ignored.extend(ignored_options(summary, &main[&name]));
                continue;
            }
        });
    }
    if !ignored.is_empty() {
        let names = ignored.into_iter().collect::<Vec<_>>().join(", ");
        let message =
            format!("these options have no effect on a canary, which uses those of the main Ingress: {names}");
        let hint = "set them on the main Ingress, or remove them from the canary and its RoutePolicies";
        translation.warn(&Finding::warning(Reason::IgnoredAnnotation, message, hint));
    }
    if spec.has_default_backend() {
        let message = "spec.defaultBackend of a canary has no effect";
        translation.warn(
            &Finding::warning(Reason::IgnoredAnnotation, message, "use a rule")
                .at("spec.defaultBackend")
                .with_detail(Detail::CanaryDefaultBackend),
        );
    }
    Ok(())
}

/// Returns the options of a canary that none of the main Ingresses has. [`CanaryPath::is_protected_by_main`] reports
/// access control.
fn ignored_options(canary: &IngressSummary, main: &[Options]) -> Vec<String> {
    let protection = canary.protection.names();
    let mut names = canary.own.names();
    names.retain(|name| {
        !(name.starts_with("canary") || BALANCE_OPTIONS.contains(&&**name) || protection.contains(name))
    });
    for differences in main.iter().map(|options| canary.own.differences(options)) {
        names.retain(|name| differences.contains(name));
    }
    names.extend(
        canary
            .services
            .keys()
            .map(|name| format!("the annotations of Service {name}")),
    );
    names
}

/// Returns the options of the main Ingresses for each host and path of `canary` that has one.
fn main_paths(translation: &mut Translation, namespace: &str, canary: &Spec) -> Result<BTreeMap<String, Vec<Options>>> {
    let all = Query::objects("ingresses", &[namespace]);
    let names: Vec<String> = translation.get(all.clone().field(&["metadata", "name"]))?;
    let specs: Vec<Value> = translation.get(all.field(&["spec"]))?;
    let mut paths = BTreeMap::<_, Vec<_>>::new();
    let wanted: BTreeSet<_> = canary
        .host_paths()
        .map(|(host, path)| [host, &path.text()].concat())
        .collect();
    for (name, spec) in names
        .iter()
        .zip(specs)
        .filter_map(|(name, spec)| Some((name, Spec::parse(&spec)?)))
    {
        for path in spec
            .host_paths()
            .map(|(host, path)| [host, &path.text()].concat())
            .filter(|key| wanted.contains(key))
        {
            let summary = SUMMARIES.first(translation, (namespace, name))?.unwrap_or_default();
            if !summary.is_canary() {
                paths
                    .entry(path)
                    .or_default()
                    .push(summary.options.unwrap_or(summary.own));
            }
        }
    }
    Ok(paths)
}

impl CanaryPath {
    /// Returns whether the main Ingress has all the access control of the canary, and reports it otherwise.
    pub(super) fn is_protected_by_main(&self, translation: &mut Translation, namespace: &str, main: &Options) -> bool {
        let satisfy = Some(Satisfy::All);
        let client_certificate = Some(CertificateMode::Required);
        let mut effective = Options {
            satisfy,
            client_certificate,
            ..Options::default()
        };
        effective.overlay(main.clone());
        if self.protection.differences(&effective).is_empty() {
            return true;
        }
        let name = &self.name;
        let message =
            format!("the canary {namespace}/{name} gets no requests, because this Ingress lacks its access control");
        let hint = "give both Ingresses the same access control, or remove it from the canary";
        translation.warn(&Finding::warning(Reason::RouteConflict, message, hint));
        false
    }
}
