//! Runs the steps of a stage, and their units.

use haptic_model::translation::{Action, Items, TranslationError, TranslationHost};
use serde_json::{Value, json};

use super::STAGES;
use crate::{
    gateway::{
        claims::claimed_ports, class::CLASSES, objects::GatewayInput, route::backends::suspect_backends, tenants,
    },
    ingress::Ingress,
    isolation::Isolation,
    policies::TARGETED_KINDS,
    translation::{Query, Result, Translation, decode, run_with},
};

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

/// The function of a unit, by the type of its item.
#[derive(Clone, Copy)]
pub(super) enum Run {
    Item(fn(&mut Translation, Value) -> Result<()>),
    Ingress(fn(&mut Translation, Ingress) -> Result<()>),
    Gateway(fn(&mut Translation, GatewayInput) -> Result<()>),
    /// The library has a snippet of its own.
    Template,
}

/// The items of a step.
#[derive(Clone, Copy)]
pub(super) enum Source {
    /// The objects of those resources that are watched.
    Objects(&'static [&'static str]),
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
            Self::Item(function) => function(translation, decode(item)?),
            Self::Ingress(function) => function(translation, decode(item)?),
            Self::Gateway(function) => {
                let input = GatewayInput::read(translation, decode(item)?)?;
                function(translation, input)
            }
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
                    translation.perform(Action::RenderEach {
                        snippet,
                        items: Items::Objects { resource },
                    })?;
                }
                return Ok(());
            }
            Self::Ingresses => return render_ingresses(translation, snippet, None),
            Self::AnnotatedIngresses => {
                let concerns_all =
                    translation.has_options_for_all()? || TARGETED_KINDS.count_keys(translation, ())? > 0;
                return render_ingresses(translation, snippet, (!concerns_all).then_some("metadata.annotations"));
            }
            Self::Keys(collection) => Items::Keys { collection },

            Self::IngressesIn(collection) => {
                let keys: Vec<(String, String)> = translation.get(Query::new("keys", collection, json!([])))?;
                Items::Named(
                    keys.into_iter()
                        .map(|(namespace, name)| ("ingresses".to_owned(), namespace, name))
                        .collect(),
                )
            }
            Self::ObjectsIn(collection) => {
                let mut keys: Vec<(String, String, String)> =
                    translation.get(Query::new("keys", collection, json!([])))?;
                for (kind, ..) in &mut keys {
                    *kind = resource_name(kind);
                }
                Items::Named(keys)
            }
            Self::Values(values) => Items::Values(values.iter().map(|value| json!(value)).collect()),
            Self::Classes => {
                let values = vec![translation.setting("gateway_controller")?];
                Items::Selected {
                    resource: "gatewayclasses",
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
                    resource: "gateways",
                    field: "spec.gatewayClassName",
                    values,
                }
            }
            Self::OwnServices => {
                let values = vec![translation.own_namespace()?];
                Items::Selected {
                    resource: "services",
                    field: "metadata.namespace",
                    values,
                }
            }
            Self::ClaimedPorts => Items::Values(claimed_ports(translation)?),
            Self::SuspectBackends => Items::Keys {
                collection: suspect_backends(translation)?,
            },
        };
        translation.perform(Action::RenderEach { snippet, items })
    }
}

/// Returns the name under which the libraries watch a kind. The name of a resource of routes is returned as it is.
fn resource_name(kind: &str) -> String {
    match kind {
        "Ingress" => "ingresses".to_owned(),
        "RoutePolicy" => "haptic_routepolicies".to_owned(),
        _ => format!("{}s", kind.trim_end_matches('s').to_lowercase()),
    }
}

/// Calls the macro `each_ingress`, which an operator may replace.
fn render_ingresses(translation: &mut Translation, snippet: &str, field: Option<&str>) -> Result<()> {
    translation.include("_each-ingress", json!({ "snippet": snippet, "field": field }))
}

// === impl Condition ===

impl Condition {
    fn holds(self, translation: &mut Translation) -> Result<bool> {
        let has_services = Query::setting("gateway_services").field(&["enabled"]);
        match self {
            Self::Isolated => Ok(Isolation::read(translation)? != Isolation::Off),
            Self::UntrustedTenants => translation.setting("untrusted_tenants"),
            Self::DefaultAnnotations => Ok(!translation.default_annotations().is_empty()),
            Self::SharedGateways => Ok(!translation.setting::<Vec<String>>("shared_gateways")?.is_empty()),
            Self::GatewaysWatched => translation.get(Query::is_watched("gateways")),
            Self::GatewayClasses => Ok(CLASSES.count_keys(translation, ())? > 0),
            Self::GatewayServices => translation.get(has_services),
            Self::OwnPorts => Ok(!translation.get::<bool>(has_services)?),
            Self::EarlyClaims => Ok(tenants::sets::GATEWAYS.count(translation, ())? > 0),
        }
    }
}
