//! Canaries. The main Ingress declares the routes and the canary's backend, so that its policy applies to both.

use std::collections::BTreeSet;

use crate::translation::{Collection, Detail, Finding, Metadata, Reason, Result, Translation};
use serde::{Deserialize, Serialize};

use super::{
    ServiceRef, Spec,
    facts::HostFact,
    neighbours::{self, NeighbourIndex},
    summary::{IngressSummary, SUMMARIES},
};
use crate::annotations::unenforced::{Protection, UnenforcedKeys};
use crate::options::{CertificateMode, Options, Satisfy};

/// The options that a canary's backend does not take from the main Ingress.
pub(super) const BALANCE_OPTIONS: [&str; 2] = ["load-balance", "hash-by"];

/// The set of the hosts that have a canary, by namespace and host.
pub(crate) const CANARY_HOSTS: Collection<(String, String), bool> = Collection::new("_ingress-canary-hosts");

/// The paths of the canaries, by namespace, host and path.
const CANARY_PATHS: Collection<(String, String, String), CanaryPath> = Collection::new("_ingress-canary-paths");

/// One path of a canary.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct CanaryPath {
    name: String,
    pub(super) service: ServiceRef,
    pub(super) options: Options,
    protection: Options,
}

/// Requests the index in which [`report`] finds the main Ingresses. A closed canary needs it too.
pub(super) fn request_main_paths(translation: &mut Translation, namespace: &str) {
    NeighbourIndex::MainPaths.request(translation, namespace);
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
        let Some(service) = path.backend.service() else {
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

        let canary_path = CanaryPath {
            name: metadata.name.clone(),
            service: service.clone(),
            options: summary.options.clone().unwrap_or_default(),
            protection: summary.protection.clone(),
        };
        CANARY_PATHS.emit(translation, (&metadata.namespace, host, path.text()), &canary_path);
        CANARY_HOSTS.insert(translation, (&metadata.namespace, host));
    }
    Ok(())
}

/// Emits one fact for all canaries of a host, so that their number costs its other Ingresses nothing.
#[expect(clippy::unnecessary_wraps, reason = "the signature of a unit")]
pub(crate) fn mark_host(translation: &mut Translation, (namespace, host): (String, String)) -> Result<()> {
    HostFact::Canary.emit(translation, &namespace, &host);
    Ok(())
}

/// Reports the paths of a canary that get no requests, and its options that have no effect.
pub(super) fn report(
    translation: &mut Translation,
    metadata: &Metadata,
    spec: &Spec,
    summary: &IngressSummary,
) -> Result<()> {
    let namespace = &metadata.namespace;
    let mut ignored = BTreeSet::new();
    for (host, path) in spec.host_paths() {
        let location = [host, path.text()].concat();
        let main = main_options(translation, namespace, &location)?;
        if main.is_empty() {
            translation.warn(&without_main(&location));
            continue;
        }

        match CanaryPath::oldest(translation, namespace, host, path.text())? {
            None => {
                let message = format!("the canary for {location} gets no requests");
                let hint = "fix the other findings, and use a Service";
                translation.warn(&Finding::warning(Reason::RouteClosed, message, hint));
            }
            Some(oldest) if oldest.name != metadata.name => {
                let message = format!("{location} already has the canary {namespace}/{}", oldest.name);
                // An error would deny a renamed canary, because GitOps tools prune the old one after the apply.
                let finding = Finding::warning(Reason::RouteConflict, message, "use one canary for each path");
                translation.warn(&finding);
            }
            Some(_) => ignored.extend(ignored_options(summary, &main)),
        }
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

fn without_main(location: &str) -> Finding {
    let cause = "no other Ingress of the namespace has that host and path";
    let message = format!("the canary for {location} has no effect, because {cause}");
    Finding::warning(Reason::UnresolvedReference, message, "create the main Ingress").with_detail(Detail::NoMainIngress)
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

/// Returns the options of each main Ingress for a host and path.
fn main_options(translation: &mut Translation, namespace: &str, location: &str) -> Result<Vec<Options>> {
    let mut options = Vec::new();
    for name in neighbours::main_ingresses(translation, namespace, location)? {
        let summary = SUMMARIES.first(translation, (namespace, name))?.unwrap_or_default();
        options.push(summary.options.unwrap_or(summary.own));
    }
    Ok(options)
}

impl CanaryPath {
    /// Returns the canary that gets requests for a path.
    pub(super) fn oldest(
        translation: &mut Translation,
        namespace: &str,
        host: &str,
        path: &str,
    ) -> Result<Option<Self>> {
        CANARY_PATHS.first(translation, (namespace, host, path))
    }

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
