//! Reports the Services that routes need besides their backends, while those are missing or have no ready endpoint.
//!
//! The units of routes do not read these endpoints, so an endpoint change neither translates a route again nor closes it:
//!
//! 1. The unit of a route or a policy calls [`publish`].
//! 2. [`check_service`] runs for each Service. It is the only unit that runs for each change of its endpoints.
//! 3. [`notify_dependents`] runs for each Service that is down, and [`report`] for each object that needs one.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{
    ingress::url::{self, NameKind},
    services::{EndpointSlice, ServiceSpec},
    translation::{
        Collection, Detail, Finding, Metadata, Reason, Resource, Result, Translation, settings::EXTERNAL_NAMES,
    },
};

/// The uses of each Service, by its namespace and name.
pub(crate) const USES: Collection<(String, String), ServiceUse> = Collection::new("_dependency-uses");

/// The Services of [`USES`] that are down.
pub(crate) const OUTAGES: Collection<(String, String), ServiceOutage> = Collection::new("_dependency-outages");

/// The dependencies that are down, by the kind, the namespace and the name of the object that needs them.
pub(crate) const FAILING: Collection<(String, String, String), FailingDependency> =
    Collection::new("_failing-dependencies");

/// A Service that a route needs besides its backends.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Dependency {
    namespace: String,
    service: String,
    purpose: Purpose,
    /// The option that names the Service. A filter of Gateway API has none.
    option: Option<String>,
    /// The path of the field in the dependent object.
    field: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Purpose {
    Authentication,
    Fallback,
    Firewall,
    IdentityProvider,
    Mirror,
}

/// What gets the finding.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Dependent {
    /// A kind, a namespace and a name.
    Object(String, String, String),
    /// A platform policy or `default_annotations`, which also apply to the routes of `declare_route`.
    Platform(String),
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ServiceUse {
    dependent: Dependent,
    dependency: Dependency,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum ServiceOutage {
    NotFound,
    NoReadyEndpoints,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct FailingDependency {
    dependency: Dependency,
    outage: ServiceOutage,
}

/// An object of any kind.
#[derive(Deserialize)]
pub(crate) struct DependentObject {
    kind: String,
    metadata: Metadata,
}

/// Emits the dependencies of an object. Of several with one Service and purpose, the first counts.
pub(crate) fn publish(
    translation: &mut Translation,
    dependent: &Dependent,
    dependencies: impl IntoIterator<Item = Dependency>,
) {
    let mut seen = BTreeSet::new();
    for mut dependency in dependencies {
        let key = (dependency.namespace.clone(), dependency.service.clone());
        if !seen.insert((key.clone(), dependency.purpose)) {
            continue;
        }

        if let Some(option) = &dependency.option
            && let Some(field) = translation.option_fields.get(option)
        {
            dependency.field = Some(field.clone());
        }
        let dependent = dependent.clone();
        USES.emit(translation, key, &ServiceUse { dependent, dependency });
    }
}

/// Emits the outage of the Service with this key, if it has one.
pub(crate) fn check_service(translation: &mut Translation, (namespace, name): (String, String)) -> Result<()> {
    if let Some(outage) = find_outage(translation, &namespace, &name)? {
        OUTAGES.emit(translation, (&namespace, &name), &outage);
    }
    Ok(())
}

/// Passes the outage of the Service with this key to the objects that need it.
pub(crate) fn notify_dependents(translation: &mut Translation, key: (String, String)) -> Result<()> {
    let Some(outage) = OUTAGES.first(translation, &key)? else {
        return Ok(());
    };

    for ServiceUse { dependent, dependency } in USES.all(translation, &key)? {
        let failing = FailingDependency { dependency, outage };
        match dependent {
            Dependent::Object(kind, namespace, name) => FAILING.emit(translation, (kind, namespace, name), &failing),
            Dependent::Platform(name) => {
                let mut finding = failing.to_finding();
                finding
                    .message
                    .insert_str(0, &format!("{}: ", crate::platform::label(&name)));
                translation.warn(&finding);
            }
        }
    }
    Ok(())
}

/// Reports the failing dependencies of an object.
pub(crate) fn report(translation: &mut Translation, object: DependentObject) -> Result<()> {
    let Metadata { namespace, name, .. } = object.metadata;
    for failing in FAILING.all(translation, (object.kind, namespace, name))? {
        translation.warn(&failing.to_finding());
    }
    Ok(())
}

fn find_outage(translation: &mut Translation, namespace: &str, name: &str) -> Result<Option<ServiceOutage>> {
    let Some(service) = ServiceSpec::read(translation, namespace, name)? else {
        // Every cluster has this Service. Without it, the objects are files or those of some namespaces, and the name may
        // resolve although the controller has no such Service.
        let sees_cluster = translation.exists(Resource::Services, &["default", "kubernetes"])?;
        return Ok(sees_cluster.then_some(ServiceOutage::NotFound));
    };
    let slices = EndpointSlice::read_all(translation, namespace, name)?;
    if service.is_external() || slices.iter().any(EndpointSlice::has_ready_endpoint) {
        return Ok(None);
    }

    // Kubernetes gives a Service with a selector at least an empty slice. Manifests that are not applied yet have none.
    let awaits_slices = !service.selector.is_empty() && slices.is_empty();
    Ok((!awaits_slices).then_some(ServiceOutage::NoReadyEndpoints))
}

// === impl Dependency ===

impl Dependency {
    /// Creates the dependency on `NAMESPACE/NAME`.
    pub(crate) fn new(purpose: Purpose, service: &str) -> Self {
        let (namespace, name) = service.split_once('/').unwrap_or_default();
        Self {
            namespace: namespace.to_owned(),
            service: name.to_owned(),
            purpose,
            option: None,
            field: None,
        }
    }

    /// Returns the dependency for a URL that an HAProxy pod resolves by DNS, if that URL names a Service.
    pub(crate) fn from_url(translation: &mut Translation, purpose: Purpose, url: &str) -> Result<Option<Self>> {
        let domain = &EXTERNAL_NAMES.get(translation)?.cluster_domain;
        let Ok(url) = url::read("", url, &translation.own_namespace()?, &[], domain) else {
            return Ok(None);
        };
        let Some(service) = &url.service else {
            return Ok(None);
        };

        let dependency = Self::new(purpose, service);
        let is_service = match url.name_kind {
            NameKind::Service | NameKind::PodOfService => true,
            NameKind::Other => translation.exists(Resource::Services, &[&dependency.namespace, &dependency.service])?,
            NameKind::PodAddress => false,
        };
        Ok(is_service.then_some(dependency))
    }

    #[must_use]
    pub(crate) fn named_by(self, option: &str) -> Self {
        Self {
            option: Some(option.to_owned()),
            ..self
        }
    }

    #[must_use]
    pub(crate) fn at(self, field: &str) -> Self {
        Self {
            field: Some(field.to_owned()),
            ..self
        }
    }
}

// === impl Dependent ===

impl Dependent {
    pub(crate) fn platform(name: &str) -> Self {
        Self::Platform(name.to_owned())
    }

    pub(crate) fn object(kind: &str, namespace: &str, name: &str) -> Self {
        Self::Object(kind.to_owned(), namespace.to_owned(), name.to_owned())
    }
}

// === impl FailingDependency ===

impl FailingDependency {
    fn to_finding(&self) -> Finding {
        let (problem, hint, detail) = match self.outage {
            ServiceOutage::NotFound => (
                "does not exist in the watched namespaces",
                "create the Service or fix the reference",
                Detail::NotFound,
            ),
            ServiceOutage::NoReadyEndpoints => (
                "has no ready endpoint",
                "check the Service's selector and its pods",
                Detail::NoReadyEndpoints,
            ),
        };
        let consequence = match self.dependency.purpose {
            Purpose::Authentication => "requests cannot be authenticated",
            Purpose::Fallback => "it cannot serve error pages or replace a backend",
            Purpose::Firewall => "the firewall cannot inspect requests",
            Purpose::IdentityProvider => "the identity provider is unreachable",
            Purpose::Mirror => "requests are not mirrored",
        };

        let service = format!("{}/{}", self.dependency.namespace, self.dependency.service);
        let message = format!("Service {service} {problem}, so {consequence}");
        Finding::warning(Reason::UnresolvedReference, message, hint)
            .at_optional(self.dependency.field.clone())
            .referring_to("Service", &service)
            .with_detail(detail)
    }
}
