//! Runs the steps of a stage, and their units.

use haptic_model::translation::{Items, TranslationError, TranslationHost};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::json;

use super::STAGES;
use crate::{
    annotations,
    gateway::{claims::claimed_ports, class::CLASSES, route::backends::suspect_backends, tenants},
    ingress::neighbours,
    isolation::Isolation,
    platform,
    policies::TARGETED_KINDS,
    translation::{
        Collection, Resource, Result, Setting, Translation, decode, run_with,
        settings::{DEFAULT_ANNOTATIONS, GATEWAY_CONTROLLER, SHARED_GATEWAYS},
    },
};

const GATEWAY_SERVICES: Setting<Feature> = Setting::new("gateway_services");

/// The start of the function behind a generated snippet. No plugin's filter can have it.
pub(crate) const PREFIX: &str = "haptic:";

pub(super) type Function = fn(&mut Translation) -> Result<()>;

#[derive(Clone, Copy)]
pub(super) struct Step {
    conditions: &'static [Condition],
    pub(super) work: Work,
}

#[derive(Clone, Copy)]
pub(super) enum Work {
    /// Runs outside of units, so its error fails the render.
    Once(Function),
    Each(Units),
}

#[derive(Clone, Copy)]
pub(super) struct Units {
    /// The name of the snippet. It is part of each unit's key, which owned objects and the retained state store.
    pub(super) snippet: &'static str,
    source: Source,
    pub(super) run: Run,
    /// The snippet and the function that run after a unit has failed.
    pub(super) on_failure: Option<(&'static str, Function)>,
}

/// The argument of a unit's function.
pub(crate) trait UnitItem: Sized {
    /// Parses the JSON of the item.
    fn read(translation: &mut Translation, item: &str) -> Result<Self>;
}

impl<T: DeserializeOwned> UnitItem for T {
    fn read(_: &mut Translation, item: &str) -> Result<Self> {
        Ok(decode(item)?)
    }
}

/// Returns the [`Run`] for a function that takes a [`UnitItem`].
macro_rules! unit {
    ($function:path) => {
        step::Run::Function(|translation, text| {
            let item = UnitItem::read(translation, text)?;
            $function(translation, item)
        })
    };
}
pub(super) use unit;

/// A setting that enables a feature.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Feature {
    enabled: bool,
}

#[derive(Clone, Copy)]
pub(super) enum Run {
    Function(fn(&mut Translation, &str) -> Result<()>),
    /// The library has a snippet of its own.
    Template,
}

/// The items of a step.
#[derive(Clone, Copy)]
pub(super) enum Source {
    /// The objects of those resources that are watched.
    Objects(&'static [Resource]),
    /// The keys of a collection.
    Keys(&'static str),

    /// The Ingresses whose namespace and name are a key of a collection.
    IngressesIn(&'static str),
    /// The routes and policies whose kind or resource, namespace and name are a key of a collection.
    ObjectsIn(&'static str),
    Values(&'static [&'static str]),
    /// Those of haptic's classes.
    Ingresses,
    /// Those of them that may have options.
    AnnotatedIngresses,
    /// The GatewayClasses of this controller.
    Classes,
    /// The Gateways of those classes.
    Gateways,
    /// The Services in haptic's namespace.
    OwnServices,
    ClaimedPorts,
    SuspectBackends,
}

#[derive(Clone, Copy)]
pub(super) enum Condition {
    /// The setting `untrusted_tenants` is not false.
    Isolated,
    /// It is true.
    UntrustedTenants,
    DefaultAnnotations,
    PlatformPolicies,
    /// A platform policy selects by the labels of Namespaces.
    NamespaceSelectors,
    /// The library `haproxy-ingress` is loaded.
    HaproxyIngressKeys,
    /// An Ingress needs the paths or the certificates of others.
    IndexedNeighbours,
    /// An Ingress looks for the path of oauth2-proxy.
    OauthPaths,
    SharedGateways,
    GatewaysWatched,
    /// A GatewayClass belongs to this installation.
    GatewayClasses,
    /// Each Gateway gets a Service.
    GatewayServices,
    /// No Gateway does.
    OwnPorts,
    /// A Gateway admits the ListenerSets of tenants.
    EarlyClaims,
}

pub(super) const fn each(snippet: &'static str, source: Source, run: Run) -> Step {
    Step {
        conditions: &[],
        work: Work::Each(Units {
            snippet,
            source,
            run,
            on_failure: None,
        }),
    }
}

pub(super) const fn once(function: Function) -> Step {
    Step {
        conditions: &[],
        work: Work::Once(function),
    }
}

/// Runs the function behind a generated snippet.
pub(crate) fn run(
    function: &str,
    item: &str,
    host: &mut dyn TranslationHost,
) -> std::result::Result<String, TranslationError> {
    let snippet = function.strip_prefix(PREFIX).unwrap_or_default();
    for stage in STAGES {
        if stage.snippet == snippet {
            return run_with(host, |translation| {
                stage.steps.iter().try_for_each(|step| step.run(translation))
            });
        }

        for step in stage.steps {
            let Work::Each(units) = step.work else { continue };
            if units.snippet == snippet {
                return run_with(host, |translation| units.run.call(translation, item));
            }
            if let Some((_, close)) = units.on_failure.filter(|(name, _)| *name == snippet) {
                return run_with(host, close);
            }
        }
    }
    Err(TranslationError::InvalidInput(
        "this release has no such stage; use its own libraries".to_owned(),
    ))
}

// === impl Step ===

impl Step {
    pub(super) const fn when(self, conditions: &'static [Condition]) -> Self {
        Self { conditions, ..self }
    }

    pub(super) const fn on_failure(mut self, snippet: &'static str, function: Function) -> Self {
        if let Work::Each(units) = &mut self.work {
            units.on_failure = Some((snippet, function));
        }
        self
    }

    fn run(&self, translation: &mut Translation) -> Result<()> {
        for condition in self.conditions {
            if !condition.holds(translation)? {
                return Ok(());
            }
        }

        match self.work {
            Work::Once(function) => function(translation),
            Work::Each(units) => units.source.render(translation, units.snippet),
        }
    }
}

// === impl Run ===

impl Run {
    fn call(self, translation: &mut Translation, item: &str) -> Result<()> {
        match self {
            Self::Function(function) => function(translation, item),
            Self::Template => Ok(()),
        }
    }
}

// === impl Source ===

impl Source {
    fn render(self, translation: &mut Translation, snippet: &str) -> Result<()> {
        let items = match self {
            Self::Objects(resources) => {
                for resource in resources {
                    let resource = resource.name();
                    translation.render_each(snippet, Items::Objects { resource })?;
                }
                return Ok(());
            }
            Self::Ingresses => return render_ingresses(translation, snippet, None),
            Self::AnnotatedIngresses => {
                let concerns_all =
                    annotations::has_options_for_all(translation)? || TARGETED_KINDS.count_keys(translation, ())? > 0;
                return render_ingresses(translation, snippet, (!concerns_all).then_some("metadata.annotations"));
            }
            Self::Keys(collection) => Items::Keys { collection },

            Self::IngressesIn(collection) => {
                let keys = Collection::<(String, String), ()>::new(collection).keys(translation, ())?;
                let resource = Resource::Ingresses.name();
                Items::Named(
                    keys.into_iter()
                        .map(|(namespace, name)| (resource, namespace, name))
                        .collect(),
                )
            }
            Self::ObjectsIn(collection) => {
                let keys = Collection::<(Resource, String, String), ()>::new(collection).keys(translation, ())?;
                Items::Named(
                    keys.into_iter()
                        .map(|(resource, namespace, name)| (resource.name(), namespace, name))
                        .collect(),
                )
            }
            Self::Values(values) => Items::Values(values.iter().map(|value| json!(value)).collect()),
            Self::Classes => {
                let values = vec![GATEWAY_CONTROLLER.value(translation)?];
                Items::Selected {
                    resource: Resource::GatewayClasses.name(),
                    field: "spec.controllerName",
                    values,
                }
            }
            Self::Gateways => {
                let values: Vec<_> = CLASSES.keys(translation, ())?.into_iter().map(|(name,)| name).collect();
                if values.is_empty() {
                    return Ok(());
                }
                Items::Selected {
                    resource: Resource::Gateways.name(),
                    field: "spec.gatewayClassName",
                    values,
                }
            }
            Self::OwnServices => {
                let values = vec![translation.own_namespace()?];
                Items::Selected {
                    resource: Resource::Services.name(),
                    field: "metadata.namespace",
                    values,
                }
            }
            Self::ClaimedPorts => Items::Values(claimed_ports(translation)?),
            Self::SuspectBackends => Items::Keys {
                collection: suspect_backends(translation)?,
            },
        };
        translation.render_each(snippet, items)
    }
}

/// Calls the macro `each_ingress`, which an operator may replace.
fn render_ingresses(translation: &mut Translation, snippet: &str, field: Option<&str>) -> Result<()> {
    translation.include("_each-ingress", json!({ "snippet": snippet, "field": field }))
}

// === impl Condition ===

impl Condition {
    fn holds(self, translation: &mut Translation) -> Result<bool> {
        match self {
            Self::Isolated => Ok(Isolation::read(translation)? != Isolation::Off),
            Self::UntrustedTenants => Ok(Isolation::read(translation)? == Isolation::Strict),
            Self::DefaultAnnotations => Ok(!DEFAULT_ANNOTATIONS.get(translation)?.is_empty()),
            Self::PlatformPolicies => platform::has_policies(translation),
            Self::NamespaceSelectors => platform::selects_by_namespace_labels(translation),
            Self::HaproxyIngressKeys => Ok(annotations::vocabularies(translation)?.contains_key("haproxy-ingress")),
            Self::IndexedNeighbours => Ok(neighbours::REQUESTS.count_keys(translation, ())? > 0),
            Self::OauthPaths => Ok(annotations::oauth::NAMESPACES.contains(translation, ())),
            Self::SharedGateways => Ok(!SHARED_GATEWAYS.get(translation)?.is_empty()),
            Self::GatewaysWatched => translation.is_watched(Resource::Gateways),
            Self::GatewayClasses => Ok(CLASSES.count_keys(translation, ())? > 0),
            Self::GatewayServices => Ok(GATEWAY_SERVICES.get(translation)?.enabled),
            Self::OwnPorts => Ok(!GATEWAY_SERVICES.get(translation)?.enabled),
            Self::EarlyClaims => Ok(tenants::sets::GATEWAYS.count(translation, ())? > 0),
        }
    }
}
