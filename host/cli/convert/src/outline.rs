//! The outline of an Ingress, as `host/controller/translator/src/ingress/declarations/outline.rs` writes it.

use std::collections::BTreeMap;

use route_model::{Block, Match, Target};
use route_options::{OptionName, Role};
use serde::Deserialize;
use serde_json::Value;

use crate::{ObjectName, options::Options};

const NATIVE_TABLE: &str = "haptic";

#[derive(Default, Deserialize)]
pub(crate) struct Outline {
    pub(crate) plan: IngressPlan,
    /// The options of the Ingress itself.
    pub(crate) plain: Options,
    /// The options of the setting `default_annotations`.
    pub(crate) defaults: Options,
    /// The options that a route gets from `haptic.rs/ingress-defaults`, for each value of that annotation.
    route_defaults: BTreeMap<String, Options>,
    pub(crate) roles: BTreeMap<String, Role>,
    pub(crate) certificates: Vec<Certificate>,
    pub(crate) is_closed: bool,
    pub(crate) is_canary: bool,
    pub(crate) is_passthrough: bool,
}

#[derive(Default, Deserialize)]
pub(crate) struct IngressPlan {
    pub(crate) paths: Vec<PlannedPath>,
    pub(crate) annotated: Option<AnnotatedPlan>,
}

#[derive(Deserialize)]
pub(crate) struct AnnotatedPlan {
    pub(crate) targets: Vec<Target>,
    /// The routes that options add besides those of the paths, such as redirects.
    pub(crate) routes: Vec<ImplicitRoute>,
    /// The aliases and redirecting names, each with the host whose certificate it needs.
    pub(crate) extra_hosts: BTreeMap<String, String>,
}

#[derive(Deserialize)]
pub(crate) struct PlannedPath {
    pub(crate) field: String,
    pub(crate) backend: Value,
    pub(crate) route: Selector,
    pub(crate) problem: Option<Value>,
    /// `None` for an Ingress without options.
    pub(crate) target: Option<PathTarget>,
}

#[derive(Deserialize)]
pub(crate) struct Selector {
    pub(crate) hosts: Vec<String>,
    #[serde(rename = "match")]
    pub(crate) matching: Match,
    /// Whether any other route for the same requests wins.
    #[serde(default)]
    pub(crate) yields: bool,
}

#[derive(Deserialize)]
pub(crate) struct PathTarget {
    /// The position in [`AnnotatedPlan::targets`], or `None` if the path is closed.
    pub(crate) index: Option<usize>,
    /// An identifier of the backend's settings. Equal numbers mean equal settings.
    pub(crate) variant: Option<usize>,
    /// The canary's Service, and its variant.
    pub(crate) canary: Option<(Value, Option<usize>)>,
    #[serde(rename = "is_guarded")]
    pub(crate) restricts_access: bool,
    pub(crate) options: Option<Options>,
}

#[derive(Deserialize)]
pub(crate) struct ImplicitRoute {
    #[serde(flatten)]
    pub(crate) selector: Selector,
    pub(crate) targets: [Target; 1],
}

#[derive(Deserialize)]
pub(crate) struct Certificate {
    /// The namespace and the name.
    secret: [String; 2],
    pub(crate) hosts: Vec<String>,
}

// === impl Certificate ===

impl Certificate {
    pub(crate) fn secret(&self) -> ObjectName {
        ObjectName::new(&self.secret[0], &self.secret[1])
    }
}

// === impl Outline ===

impl Outline {
    /// Returns the defaults that the Ingress has, and the name by which its routes select them.
    ///
    /// The options of an Ingress include the defaults of its controller, so this selects the table that leaves the
    /// fewest options to write.
    pub(crate) fn inherited(&self) -> Option<(&String, &Options)> {
        // The settings apply to an Ingress without options too.
        let has_all = |(table, options): &(&String, &Options)| {
            let is_set =
                |name: &str| name == OptionName::HttpsRedirectPort.as_str() || self.plain.by_name(name).is_some();
            *table == NATIVE_TABLE || options.iter().all(|(name, _)| is_set(name))
        };
        let rank = |(table, options): &(&String, &Options)| {
            let equal = options
                .iter()
                .filter(|(name, value)| self.plain.by_name(name) == Some(*value))
                .count();
            (options.has(OptionName::LikeNginx), equal, *table == NATIVE_TABLE)
        };
        self.route_defaults
            .iter()
            .filter(has_all)
            .max_by_key(rank)
            .filter(|(_, options)| !options.is_empty())
    }

    /// Returns the value that `httpsRedirect` needs in a policy, unless the route's defaults have the same effect.
    pub(crate) fn redirect_override(&self, wanted: Option<bool>, has_certificate: bool) -> Option<bool> {
        let by_default = match self
            .inherited()
            .and_then(|(_, options)| options.get(OptionName::HttpsRedirect))
        {
            Some(Value::Bool(redirects)) => *redirects,
            Some(_) => has_certificate,
            None => false,
        };
        wanted.filter(|wanted| *wanted != by_default)
    }

    /// Returns whether an option of the Ingress can deny some client.
    pub(crate) fn may_deny(&self) -> bool {
        self.plain.iter().any(|(option, value)| match OptionName::find(option) {
            Some(OptionName::ServerBlock | OptionName::LocationBlock) => {
                Block::deserialize(value).map_or(true, |block| block.may_deny())
            }
            _ => self.roles.get(option) == Some(&Role::Restriction),
        })
    }

    /// Returns whether another Ingress has every option with which this one controls access.
    pub(crate) fn is_protected_equally_by(&self, other: &Self) -> bool {
        let mut own = self
            .plain
            .iter()
            .filter(|(option, _)| self.roles.get(*option).is_some_and(|role| *role != Role::Limit));
        own.all(|(option, value)| other.plain.by_name(option) == Some(value))
    }

    pub(crate) fn selectors(&self) -> impl Iterator<Item = &Selector> {
        let implicit = self.implicit_routes().iter().map(|route| &route.selector);
        self.plan.paths.iter().map(|path| &path.route).chain(implicit)
    }

    pub(crate) fn implicit_routes(&self) -> &[ImplicitRoute] {
        self.plan.annotated.as_ref().map_or(&[], |annotated| &annotated.routes)
    }

    pub(crate) fn path_target(&self, path: &PlannedPath) -> Option<&Target> {
        self.plan.annotated.as_ref()?.targets.get(path.target.as_ref()?.index?)
    }

    pub(crate) fn path_options<'a>(&'a self, path: &'a PlannedPath) -> &'a Options {
        path.target
            .as_ref()
            .and_then(|target| target.options.as_ref())
            .unwrap_or(&self.plain)
    }
}
