//! Parses the arguments and lists the scenarios.

use std::{env, fmt, fs, path::PathBuf};

use anyhow::{Context as _, Result, bail, ensure};

pub(super) const USAGE: &str = "usage: haptic-bench kubernetes [SCENARIO...] [OPTION...]

scenarios (default: all that can run):
  tls          Ingresses with a certificate each
  traefik      the same with Traefik; TRAEFIK must name its binary
  httproute    HTTPRoutes on one Gateway
  single       a few Ingresses on one HAProxy pod
  fleet        the same on many HAProxy pods
  plain        Ingresses without TLS
  large        many Ingresses without TLS
  baseline     the same with commit 64ddbf7; HAPTIC_BASELINE_BIN must name its binary

options:
  --routes=N          routes of tls, traefik, httproute and plain [default: 2000]
  --large-routes=N    routes of large and baseline [default: 20000]
  --fleet-routes=N    routes of single and fleet [default: 200]
  --pods=N            HAProxy pods of fleet [default: 20]
  --changes=N         changes of each kind [default: 50; at most 5 for traefik and baseline]
  --burst=N           endpoint changes in the burst; 0 skips it [default: 500]
  --webhook           enable the admission webhook, which runs before the measured time
  --no-render-gate    skip the background `haproxy -c`, to see how much it competes for the CPU
  --no-annotations    annotate no Ingress, instead of every third";

/// In the order in which they run, so that each can extend the routes of the previous one.
const SCENARIOS: [&str; 8] = ["tls", "traefik", "httproute", "single", "fleet", "plain", "large", "baseline"];
/// The limit for the products that take up to seconds per change.
const FEW_CHANGES: usize = 5;
/// The load needs this many routes.
const MIN_ROUTES: usize = 4;

pub(super) struct Options {
    selected: Vec<String>,
    routes: usize,
    large_routes: usize,
    fleet_routes: usize,
    pods: usize,
    changes: usize,
    burst: usize,
    pub(super) webhook: bool,
    pub(super) render_gate: bool,
    pub(super) annotations: bool,
    pub(super) traefik: Option<PathBuf>,
    pub(super) baseline: Option<PathBuf>,
}

pub(super) struct Scenario {
    pub(super) name: &'static str,
    pub(super) product: Product,
    pub(super) form: RouteForm,
    pub(super) routes: usize,
    pub(super) pods: usize,
    /// The number of isolated changes of each kind.
    pub(super) changes: usize,
    /// The number of endpoint changes in the burst.
    pub(super) burst: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Product {
    Haptic,
    /// haptic at commit 64ddbf7.
    Baseline,
    Traefik,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RouteForm {
    PlainIngress,
    TlsIngress,
    HttpRoute,
}

// === impl Options ===

impl Options {
    pub(super) fn parse(arguments: &[&str]) -> Result<Self> {
        let mut options = Self {
            selected: Vec::new(),
            routes: 2_000,
            large_routes: 20_000,
            fleet_routes: 200,
            pods: 20,
            changes: 50,
            burst: 500,
            webhook: false,
            render_gate: true,
            annotations: true,
            traefik: binary("TRAEFIK")?,
            baseline: binary("HAPTIC_BASELINE_BIN")?,
        };
        for &argument in arguments {
            let (name, value) = argument.split_once('=').unwrap_or((argument, ""));
            let number = |minimum: usize| {
                let number = value.parse::<usize>().ok().filter(|number| *number >= minimum);
                number.with_context(|| format!("`{argument}`: write {name}=N, with a number of at least {minimum}"))
            };
            match name {
                "--routes" => options.routes = number(MIN_ROUTES)?,
                "--large-routes" => options.large_routes = number(MIN_ROUTES)?,
                "--fleet-routes" => options.fleet_routes = number(MIN_ROUTES)?,
                "--pods" => options.pods = number(1)?,
                "--changes" => options.changes = number(1)?,
                "--burst" => options.burst = number(0)?,
                _ if argument == "--webhook" => options.webhook = true,
                _ if argument == "--no-render-gate" => options.render_gate = false,
                _ if argument == "--no-annotations" => options.annotations = false,
                _ if SCENARIOS.contains(&argument) => {
                    ensure!(options.can_run(argument), "`{argument}` needs the path of its binary\n\n{USAGE}");
                    options.selected.push(argument.to_owned());
                }
                _ => bail!("unknown argument `{argument}`\n\n{USAGE}"),
            }
        }
        Ok(options)
    }

    pub(super) fn scenarios(&self) -> Vec<Scenario> {
        let is_selected = |name: &str| self.selected.is_empty() || self.selected.iter().any(|given| given == name);
        let names = SCENARIOS.into_iter().filter(|name| is_selected(name) && self.can_run(name));
        names.map(|name| self.scenario(name)).collect()
    }

    fn can_run(&self, name: &str) -> bool {
        match name {
            "traefik" => self.traefik.is_some(),
            "baseline" => self.baseline.is_some(),
            _ => true,
        }
    }

    fn scenario(&self, name: &'static str) -> Scenario {
        let plain = Scenario {
            name,
            product: Product::Haptic,
            form: RouteForm::PlainIngress,
            routes: self.routes,
            pods: 1,
            changes: self.changes,
            burst: self.burst,
        };
        let brief = Scenario { changes: self.changes.min(FEW_CHANGES), burst: 0, ..plain };
        match name {
            "tls" => Scenario { form: RouteForm::TlsIngress, ..plain },
            "traefik" => Scenario { product: Product::Traefik, form: RouteForm::TlsIngress, ..brief },
            "httproute" => Scenario { form: RouteForm::HttpRoute, ..plain },
            "single" => Scenario { routes: self.fleet_routes, burst: 0, ..plain },
            "fleet" => Scenario { routes: self.fleet_routes, burst: 0, pods: self.pods, ..plain },
            "large" => Scenario { routes: self.large_routes, ..plain },
            "baseline" => Scenario { product: Product::Baseline, routes: self.large_routes, ..brief },
            _ => plain,
        }
    }
}

// === impl Scenario ===

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let form = match self.form {
            RouteForm::PlainIngress => "Ingresses",
            RouteForm::TlsIngress => "Ingresses with TLS",
            RouteForm::HttpRoute => "HTTPRoutes",
        };
        write!(f, "{}: {} {form}, {} proxy pod(s)", self.name, self.routes, self.pods)
    }
}

/// Returns the absolute path in an environment variable, if it is set.
fn binary(variable: &str) -> Result<Option<PathBuf>> {
    let path = env::var_os(variable).filter(|path| !path.is_empty());
    path.map(fs::canonicalize).transpose().with_context(|| format!("{variable} must be the path of a binary"))
}
