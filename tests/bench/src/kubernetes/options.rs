//! Parses the arguments and lists the scenarios.

use std::{path::PathBuf, time::Duration};

use anyhow::Result;

use super::listener_sets::ROUTES_PER_SET;
use crate::{
    arguments::{Arguments, path_in},
    report::thousands,
};

pub(crate) const USAGE: &str = "usage: haptic-bench kubernetes [SCENARIO...] [OPTION...]

scenarios:
  create-no-webhook  create Ingresses with a certificate each, without the webhook
  create             the same with the webhook
  tls                changes among Ingresses with a certificate each
  tls-baseline       the same with the previous release; HAPTIC_BASELINE must name its directory
  traefik            the same with Traefik; TRAEFIK must name its binary
  httproute          changes among HTTPRoutes on one Gateway
  plain              changes among Ingresses without TLS
  validator          the same with five route rules and one rejected route
  plain-baseline     plain with the previous release
  large              the same among many
  large-validator    the same with those rules
  large-baseline     the same with the previous release
  listenersets       changes among ListenerSets with a certificate and 16 HTTPRoutes each
  targets            all except traefik and httproute; the default

options:
  --routes=N         [default: 2000]
  --large-routes=N   routes of large and large-baseline [default: 20000]
  --listener-sets=N  ListenerSets of listenersets [default: 2500]
  --changes=N        changes of each kind [default: 40; at most 5 for traefik]
  --aftermath=N      seconds after the last change in which tls and tls-baseline still count CPU time [default: 32]
  --page=FILE        replace the tables in FILE";

/// The limit for Traefik, which takes seconds per change.
const FEW_CHANGES: usize = 5;
/// The load needs this many routes.
const MIN_ROUTES: usize = 4;
/// The controller defers work by up to 30 s from the end of its previous run.
const AFTERMATH_SECONDS: usize = 32;

pub(super) struct Options {
    /// In the order in which they run, so that each can extend the routes of the previous one.
    pub(super) scenarios: Vec<Scenario>,
    pub(super) aftermath: Duration,
    pub(super) page: Option<PathBuf>,
    pub(super) traefik: Option<PathBuf>,
    /// The directory with the binary and the charts of the previous release.
    pub(super) baseline: Option<PathBuf>,
}

#[derive(Clone, Copy)]
pub(super) struct Scenario {
    pub(super) name: &'static str,
    pub(super) task: Task,
    pub(super) product: Product,
    pub(super) webhook: bool,
    /// Whether the plugin `route-rules` checks five rules, and rejects one route.
    pub(super) validator: bool,
    pub(super) form: RouteForm,
    pub(super) routes: usize,
    /// The number of changes of each kind.
    pub(super) changes: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Task {
    /// Creates all routes while the controller runs.
    Creation,
    /// Starts the controller among existing routes, and changes them.
    Changes,
    /// The same, and then waits for the deferred work to count its CPU time.
    ChangesAndCpu,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Product {
    Haptic,
    /// The previous release of haptic.
    Baseline,
    Traefik,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RouteForm {
    PlainIngress,
    TlsIngress,
    HttpRoute,
    /// HTTPRoutes on the HTTPS listeners of ListenerSets.
    ListenerSet,
}

/// Returns the number of routes that `--listener-sets` selects.
pub(super) fn listener_set_routes(arguments: &mut Arguments) -> Result<usize> {
    Ok(arguments.number("--listener-sets", 2_500, 1)? * ROUTES_PER_SET)
}

fn scenarios(routes: usize, large_routes: usize, set_routes: usize, changes: usize) -> [Scenario; 13] {
    let task = Task::Changes;
    let product = Product::Haptic;
    let form = RouteForm::PlainIngress;
    let plain = Scenario {
        name: "plain",
        task,
        product,
        webhook: true,
        validator: false,
        form,
        routes,
        changes,
    };
    let large = Scenario {
        name: "large",
        routes: large_routes,
        ..plain
    };
    let tls = Scenario {
        name: "tls",
        task: Task::ChangesAndCpu,
        form: RouteForm::TlsIngress,
        ..plain
    };
    let create = Scenario {
        name: "create",
        task: Task::Creation,
        changes: 0,
        ..tls
    };
    let few = changes.min(FEW_CHANGES);
    [
        Scenario {
            name: "create-no-webhook",
            webhook: false,
            ..create
        },
        create,
        tls,
        Scenario {
            name: "tls-baseline",
            product: Product::Baseline,
            ..tls
        },
        Scenario {
            name: "traefik",
            task,
            product: Product::Traefik,
            webhook: false,
            changes: few,
            ..tls
        },
        Scenario {
            name: "httproute",
            form: RouteForm::HttpRoute,
            ..plain
        },
        plain,
        Scenario {
            name: "validator",
            validator: true,
            ..plain
        },
        Scenario {
            name: "plain-baseline",
            product: Product::Baseline,
            ..plain
        },
        large,
        Scenario {
            name: "large-validator",
            validator: true,
            ..large
        },
        Scenario {
            name: "large-baseline",
            product: Product::Baseline,
            ..large
        },
        Scenario {
            name: "listenersets",
            form: RouteForm::ListenerSet,
            routes: set_routes,
            ..plain
        },
    ]
}

// === impl Options ===

impl Options {
    pub(super) fn parse(arguments: &[&str]) -> Result<Self> {
        let mut arguments = Arguments::new(arguments);
        let mut scenarios = Vec::from(scenarios(
            arguments.number("--routes", 2_000, MIN_ROUTES)?,
            arguments.number("--large-routes", 20_000, MIN_ROUTES)?,
            listener_set_routes(&mut arguments)?,
            arguments.number("--changes", 40, 1)?,
        ));
        let named = arguments
            .select(&scenarios, |scenario| scenario.name)
            .unwrap_or_default();
        let has_targets = arguments.select(&["targets"], |name| name).is_some() || named.is_empty();
        scenarios.retain(|scenario| {
            let is_target = !matches!(scenario.name, "traefik" | "httproute");
            (has_targets && is_target) || named.iter().any(|named| named.name == scenario.name)
        });
        let aftermath = Duration::from_secs(arguments.number("--aftermath", AFTERMATH_SECONDS, 0)?.try_into()?);
        let page = arguments.text("--page").map(PathBuf::from);
        arguments.finish(USAGE)?;
        let path_for = |product, variable| {
            scenarios
                .iter()
                .any(|scenario| scenario.product == product)
                .then(|| path_in(variable))
                .transpose()
        };
        let traefik = path_for(Product::Traefik, "TRAEFIK")?;
        let baseline = path_for(Product::Baseline, "HAPTIC_BASELINE")?;
        Ok(Self {
            scenarios,
            aftermath,
            page,
            traefik,
            baseline,
        })
    }
}

// === impl RouteForm ===

impl RouteForm {
    pub(super) fn uses_gateway(self) -> bool {
        matches!(self, Self::HttpRoute | Self::ListenerSet)
    }

    pub(super) fn has_certificates(self) -> bool {
        matches!(self, Self::TlsIngress | Self::ListenerSet)
    }
}

// === impl Scenario ===

impl Scenario {
    pub(super) fn label(&self) -> String {
        let form = match self.form {
            RouteForm::PlainIngress => "Ingresses".to_owned(),
            RouteForm::TlsIngress => "Ingresses with a certificate each".to_owned(),
            RouteForm::HttpRoute => "HTTPRoutes".to_owned(),
            RouteForm::ListenerSet => {
                let sets = thousands((self.routes / ROUTES_PER_SET) as u128);
                format!("HTTPRoutes on {sets} ListenerSets with a certificate each")
            }
        };
        let variant = match self.product {
            Product::Haptic if self.validator => ", with five route rules",
            Product::Haptic if self.webhook => "",
            Product::Haptic => ", without the webhook",
            Product::Baseline => ", in the previous release",
            Product::Traefik => ", in Traefik",
        };
        format!("{} {form}{variant}", thousands(self.routes as u128))
    }
}
