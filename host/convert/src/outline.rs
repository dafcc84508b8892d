//! The outline of an Ingress, as `plugins/routing/routes/src/ingress/declarations/outline.rs` writes it.

use std::collections::BTreeMap;

use route_model::{Match, Target};
use serde::Deserialize;
use serde_json::{Map, Value};

/// The values of options, by names such as `allow-list`.
pub(crate) type Options = Map<String, Value>;

#[derive(Default, Deserialize)]
pub(crate) struct Outline {
    pub(crate) plan: Plan,
    /// The options of the Ingress itself.
    pub(crate) plain: Options,
    /// The options of the setting `default_annotations`.
    pub(crate) defaults: Options,
    pub(crate) roles: BTreeMap<String, Role>,
    pub(crate) certificates: Vec<Certificate>,
    pub(crate) is_closed: bool,
    pub(crate) is_canary: bool,
    pub(crate) is_passthrough: bool,
}

/// The part that an option has in access control.
#[derive(Clone, Copy, PartialEq, Deserialize)]
pub(crate) enum Role {
    Restriction,
    Switch,
    Parameter,
    Limit,
}

#[derive(Default, Deserialize)]
pub(crate) struct Plan {
    pub(crate) paths: Vec<Path>,
    pub(crate) annotated: Option<Annotated>,
}

#[derive(Deserialize)]
pub(crate) struct Annotated {
    pub(crate) targets: Vec<Target>,
    /// The routes that no path asks for, such as redirects.
    pub(crate) routes: Vec<ImplicitRoute>,
    /// The aliases and redirecting names, each with the host whose certificate it needs.
    pub(crate) extra_hosts: BTreeMap<String, String>,
}

#[derive(Deserialize)]
pub(crate) struct Path {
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
    /// The position in [`Annotated::targets`], or `None` if the path is closed.
    pub(crate) index: Option<usize>,
    /// The settings of the backend. Equal numbers stand for equal settings.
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
    pub(crate) secret: [String; 2],
    pub(crate) hosts: Vec<String>,
}

impl Outline {
    pub(crate) fn implicit_routes(&self) -> &[ImplicitRoute] {
        self.plan.annotated.as_ref().map_or(&[], |annotated| &annotated.routes)
    }

    pub(crate) fn target_of(&self, path: &Path) -> Option<&Target> {
        self.plan.annotated.as_ref()?.targets.get(path.target.as_ref()?.index?)
    }

    pub(crate) fn options_of<'a>(&'a self, path: &'a Path) -> &'a Options {
        path.target.as_ref().and_then(|target| target.options.as_ref()).unwrap_or(&self.plain)
    }
}
