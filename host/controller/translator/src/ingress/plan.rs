//! The second stage: the routes of an Ingress. They lack the names of their backends.

mod annotated;
mod implicit;

use std::collections::BTreeMap;

use crate::translation::{Finding, Metadata, Result, Translation};
use route_model::{Match, Route, Target};
use serde::Serialize;

pub(super) use self::implicit::ImplicitRoute;
use super::{
    ServiceRef, Spec,
    backend::BackendVariant,
    canary,
    certificates::BorrowedCertificate,
    facts::NamespaceHosts,
    marks::HostMarks,
    paths::{self, IngressPath},
    spec::IngressBackend,
    summary::IngressSummary,
    target::TargetSettings,
};
use crate::options::Options;

pub(super) struct PlanContext {
    pub(super) summary: IngressSummary,
    pub(super) is_closed: bool,
    pub(super) is_passthrough: bool,
    /// The algorithm that the plain options select.
    pub(super) balance: String,
    pub(super) settings: TargetSettings,
    pub(super) marks: HostMarks,
    /// Whether each [`PathTarget`] gets its options.
    pub(super) keeps_options: bool,
}

#[derive(Serialize)]
pub(super) struct Plan {
    pub(super) paths: Vec<PlannedPath>,
    /// `None` for a plain Ingress.
    pub(super) annotated: Option<AnnotatedPlan>,
}

/// The part of a plan that only an Ingress with options has: the targets and backend variants that its paths refer to,
/// and its additional routes.
#[derive(Default, Serialize)]
pub(super) struct AnnotatedPlan {
    pub(super) targets: Vec<Target>,
    pub(super) variants: Vec<BackendVariant>,
    pub(super) routes: Vec<ImplicitRoute>,
    /// The aliases and redirecting names, each with the host whose certificate it needs.
    pub(super) extra_hosts: BTreeMap<String, String>,
    pub(super) borrowed_certificates: Vec<BorrowedCertificate>,
}

/// A path as the Ingress has it, with its route.
#[derive(Serialize)]
pub(super) struct PlannedPath {
    pub(super) field: String,
    pub(super) path: String,
    pub(super) backend: IngressBackend,
    pub(super) route: PartialRoute,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) problem: Option<Finding>,
    /// `None` for a plain Ingress.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) target: Option<PathTarget>,
}

/// A route without its targets.
#[derive(Clone, Serialize)]
pub(super) struct PartialRoute {
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) name: String,
    pub(super) hosts: Vec<String>,
    #[serde(rename = "match")]
    pub(super) matching: Match,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) claimed: Vec<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) yields: bool,
}

#[derive(Default, Serialize)]
pub(super) struct PathTarget {
    /// The position in [`AnnotatedPlan::targets`], or `None` if the path is closed.
    pub(super) index: Option<usize>,
    /// The position in [`AnnotatedPlan::variants`], or `None` for a plain backend.
    pub(super) variant: Option<usize>,
    /// The Service and the variant of the canary.
    pub(super) canary: Option<(ServiceRef, Option<usize>)>,
    /// The backend that replaces one without endpoints.
    pub(super) fallback: Option<String>,
    /// Whether the path must be closed if it fails, so that its requests do not fall through to another route.
    pub(super) is_guarded: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) options: Option<Options>,
}

pub(super) fn build(
    translation: &mut Translation,
    metadata: &Metadata,
    spec: &Spec,
    hosts: &NamespaceHosts<'_>,
    context: Option<PlanContext>,
    may_serve_unknown_hosts: bool,
) -> Result<Plan> {
    Ok(match context.filter(|context| context.has_options(hosts)) {
        Some(PlanContext { summary, .. }) if summary.is_canary() => {
            canary::report(translation, metadata, spec, &summary)?;
            Plan {
                paths: Vec::new(),
                annotated: Some(AnnotatedPlan::default()),
            }
        }
        Some(context) => annotated::translate(translation, metadata, spec, hosts, context, may_serve_unknown_hosts)?,
        None => {
            let paths = paths::list(spec, None, &HostMarks::default());
            let paths = paths.into_iter().map(|path| PlannedPath::new(translation, path));
            Plan {
                paths: paths.collect(),
                annotated: None,
            }
        }
    })
}

impl PlanContext {
    /// Makes the plan keep the options of each path, and returns those of the Ingress.
    pub(super) fn keep_options(&mut self) -> Options {
        self.keeps_options = true;
        self.summary.options.as_ref().unwrap_or(&self.summary.own).clone()
    }

    fn has_options(&self, hosts: &NamespaceHosts<'_>) -> bool {
        !self.is_passthrough && (self.summary.options.is_some() || self.summary.closed || hosts.any_needs_policy())
    }
}

impl PartialRoute {
    pub(super) fn with_target(self, target: Target) -> Route {
        Route {
            name: self.name,
            hosts: self.hosts,
            listener: None,
            matching: self.matching,
            targets: vec![target],
            checks: Vec::new(),
            shared: false,
            claimed: self.claimed,
            yields: self.yields,
        }
    }
}

impl PlannedPath {
    /// Plans a path without options, and reports its warning.
    fn new(translation: &mut Translation, path: IngressPath<'_>) -> Self {
        let IngressPath {
            field,
            host,
            text,
            backend,
            matching,
            claimed,
            yields,
            problem,
            warning,
            ..
        } = path;
        if let Some(finding) = &warning {
            translation.warn(finding);
        }
        let route = PartialRoute {
            name: String::new(),
            hosts: host.into_iter().collect(),
            matching,
            claimed,
            yields,
        };
        Self {
            field,
            path: text,
            backend: backend.clone(),
            route,
            problem,
            target: None,
        }
    }
}
