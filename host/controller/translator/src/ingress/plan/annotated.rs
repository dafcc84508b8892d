//! The routes of an Ingress that has options.

mod hosts;

use std::collections::{BTreeMap, BTreeSet};

use crate::listed::{self, OptionSource};
use route_model::ListedFacts;

use crate::translation::{Metadata, Result, Translation, non_empty};

use super::{AnnotatedPlan, PathTarget, Plan, PlanContext, PlannedPath, implicit};
use crate::{
    address_lists::{
        self,
        config_maps::{self, Loader},
    },
    checks::{self, CheckFamily, ingress::IngressChecks},
    dependencies::{self, Dependent},
    fixed_responses,
    ingress::{
        ServiceRef, Spec, backend,
        canary::{BALANCE_OPTIONS, CanaryPath},
        certificates::TlsIndex,
        facts::NamespaceHosts,
        guards,
        marks::HostMarks,
        paths::{self, IngressPath},
        references::{References, ResolvedReferences, has_endpoints},
        spec::PathKind,
        target::{self, TargetSettings},
        variables::PolicyTexts,
    },
    options::{Options, is_on},
    platform::{self, Selection},
};

/// The options of an Ingress or of one of its Services, with their references.
struct ScopedOptions {
    /// The options, with references in the place of stored address lists.
    options: Options,
    /// The options that those references have replaced.
    written_lists: Options,
    /// `None` if the paths are closed.
    resolved: Option<ResolvedReferences>,
    /// The price of building one target from these options.
    copy_steps: usize,
}

struct Planner<'a> {
    metadata: &'a Metadata,
    spec: &'a Spec,
    tls: TlsIndex<'a>,
    hosts: &'a NamespaceHosts<'a>,
    marks: &'a HostMarks,
    settings: &'a TargetSettings,
    balance: &'a str,
    /// The hosts of the rules, and the aliases of the first.
    own_hosts: Vec<String>,
    aliases: Vec<String>,
    /// Whether access to the Ingress is restricted, or must be.
    is_protected: bool,
    checks: &'a IngressChecks,
    selection: &'a Selection,
    sources: &'a [OptionSource],
    keeps_options: bool,
    annotated: AnnotatedPlan,
}

pub(super) fn translate(
    translation: &mut Translation,
    metadata: &Metadata,
    spec: &Spec,
    hosts: &NamespaceHosts<'_>,
    context: PlanContext,
    may_serve_unknown_hosts: bool,
) -> Result<Plan> {
    let mut summary = context.summary;
    let mut main = ScopedOptions::new(summary.options.take().unwrap_or(std::mem::take(&mut summary.own)));
    main.options
        .default_backend_for_all
        .take_if(|_| !may_serve_unknown_hosts);
    let own_hosts = non_empty(spec.served_hosts()).unwrap_or(vec![String::new()]);
    let distinct_hosts: BTreeSet<_> = own_hosts.iter().collect();
    let given_aliases = main.options.host_aliases.iter().flatten();
    let wanted = given_aliases.filter(|alias| !distinct_hosts.contains(alias)).cloned();
    let aliases = if own_hosts.iter().any(|host| !host.is_empty()) {
        hosts.filter_available(translation, wanted)?
    } else {
        Vec::new()
    };

    let references = References {
        namespace: &metadata.namespace,
    };
    let names = [&*own_hosts, &aliases].concat();
    let is_closed = summary.closed || context.is_closed;
    let checks = if is_closed {
        None
    } else {
        IngressChecks::declare(translation, metadata, &summary, &main.options)?
    };
    let mut resolve = |scope: &mut ScopedOptions, is_closed: bool| -> Result<()> {
        let Some(checks) = checks.as_ref().filter(|_| !is_closed) else {
            return Ok(());
        };
        checks.protect_headers(translation, &mut scope.options);
        let resolved = references.resolve(translation, &scope.options, &names)?;
        if !resolved.is_closed && scope.store_lists(translation, references)? {
            scope.resolved = Some(ResolvedReferences {
                checks: checks.own.clone(),
                ..resolved
            });
            scope.copy_steps = crate::translation::copy_steps(spec.paths().count() + own_hosts.len(), &scope.options);
        }
        Ok(())
    };
    resolve(&mut main, summary.closed)?;
    let mut services = BTreeMap::new();
    for (name, service) in summary.services {
        let mut scope = ScopedOptions::new(service.options);
        resolve(&mut scope, service.closed)?;
        services.insert(name, scope);
    }

    let checks = checks.unwrap_or_default();
    publish_dependencies(
        translation,
        metadata,
        &checks,
        [&main].into_iter().chain(services.values()),
    );

    let mut planner = Planner {
        metadata,
        spec,
        tls: TlsIndex::new(translation, spec)?,
        hosts,
        marks: &context.marks,
        settings: &context.settings,
        balance: &context.balance,
        own_hosts,
        aliases,
        is_protected: summary.protected || main.resolved.is_none() || hosts.any_requires_clients(),
        checks: &checks,
        selection: &summary.platform,
        sources: &summary.sources,
        keeps_options: context.keeps_options,
        annotated: AnnotatedPlan::default(),
    };

    let listed = paths::list(spec, Some(&main.options), &context.marks);
    let matches: Vec<_> = listed
        .iter()
        .filter_map(|path| Some((path.host.as_deref()?, &path.matching)))
        .collect();
    if checks
        .own
        .iter()
        .chain(checks.enclosure.checks())
        .any(|check| check.callback.is_some())
    {
        translation.spend_patterns(matches.iter().map(|(_, matching)| *matching))?;
    }
    checks.report_callbacks(translation, metadata, &matches);

    planner.add_roots(translation, &main, &listed)?;
    planner.add_redirects(translation, &main, &listed)?;
    let plan_path = |path: IngressPath<'_>| {
        let scope = path.backend.service().and_then(|service| services.get(&service.name));
        planner.plan(translation, path, scope.unwrap_or(&main))
    };
    let paths: Vec<_> = listed.into_iter().map(plan_path).collect::<Result<_>>()?;

    let is_closed = |path: &PlannedPath| {
        path.problem.is_none() && path.target.as_ref().is_some_and(|target| target.index.is_none())
    };
    if main.resolved.is_none() || paths.iter().any(is_closed) {
        translation.warn(&guards::closed_routes());
    }
    planner.finish(translation, &main)?;
    Ok(Plan {
        paths,
        annotated: Some(planner.annotated),
    })
}

fn publish_dependencies<'a>(
    translation: &mut Translation,
    metadata: &Metadata,
    checks: &IngressChecks,
    scopes: impl Iterator<Item = &'a ScopedOptions>,
) {
    let references = scopes.filter_map(|scope| scope.resolved.as_ref());
    let own = references.flat_map(ResolvedReferences::dependencies);
    let enforced = checks.enclosure.policies.iter();
    let enforced = enforced.flat_map(|policy| policy.resolved.dependencies());
    let dependent = Dependent::object("Ingress", &metadata.namespace, &metadata.name);
    dependencies::publish(
        translation,
        &dependent,
        own.chain(checks::dependencies(&checks.defaults)).chain(enforced),
    );
}

/// Returns whether the backend of a Service has no server for requests.
fn is_down(translation: &mut Translation, namespace: &str, service: &ServiceRef, options: &Options) -> Result<bool> {
    Ok(!is_on(options.service_upstream) && !has_endpoints(translation, namespace, &service.name)?)
}

/// Returns the position of an item, and appends it unless it is among the last eight. That is enough, because paths
/// with equal items are adjacent.
fn intern<T: PartialEq>(items: &mut Vec<T>, item: T) -> usize {
    let known = (0..items.len()).rev().take(8).find(|index| items[*index] == item);
    known.unwrap_or_else(|| {
        items.push(item);
        items.len() - 1
    })
}

// === impl ScopedOptions ===

impl ScopedOptions {
    fn new(options: Options) -> Self {
        Self {
            options,
            written_lists: Options::default(),
            resolved: None,
            copy_steps: 0,
        }
    }

    /// Replaces address lists and a long body with references, once for all paths. Returns false after a finding if one is unusable.
    fn store_lists(&mut self, translation: &mut Translation, references: References<'_>) -> Result<bool> {
        let Some(replaced) = address_lists::store_long(translation, &mut self.options)? else {
            return Ok(false);
        };
        self.written_lists = replaced;
        self.written_lists.fixed_response_body = fixed_responses::store_long(translation, &mut self.options);
        self.written_lists
            .allow_list_config_map
            .clone_from(&self.options.allow_list_config_map);
        self.written_lists
            .deny_list_config_map
            .clone_from(&self.options.deny_list_config_map);
        config_maps::resolve(translation, references, &mut self.options, Loader::SharedUnit)
    }

    /// Returns options of this scope with the address lists as the user has written them.
    fn as_written(&self, options: &Options) -> Options {
        let mut written = options.clone();
        written.overlay(self.written_lists.clone());
        written
    }
}

// === impl Planner ===

impl Planner<'_> {
    fn plan(
        &mut self,
        translation: &mut Translation,
        mut path: IngressPath<'_>,
        scope: &ScopedOptions,
    ) -> Result<PlannedPath> {
        translation.spend_names(self.aliases.len())?;
        let mut target = PathTarget::default();
        let mut names = Vec::new();
        if let Some(host) = path.host.clone() {
            names = self.served_names(translation, &host, scope)?;
            if let Some(resolved) = scope.resolved.as_ref().filter(|_| path.problem.is_none()) {
                target = self.target(translation, &host, &path, scope, resolved)?;
            }
        }
        let is_regex = path.host.as_ref().is_some_and(|host| self.marks.is_regex(host));
        if let Some(index) = target.index.filter(|_| is_on(scope.options.like_nginx) && !is_regex)
            && let Some(stem) = implicit::take_stem(&mut path)
        {
            let route = implicit::slash_redirect(&self.metadata.id(), &names, &stem, &self.annotated.targets[index]);
            self.annotated.routes.push(route);
        }
        target.is_guarded =
            self.is_protected || scope.resolved.is_none() || self.marks.has_snippet(path.host.as_deref());
        let mut planned = PlannedPath {
            target: Some(target),
            ..PlannedPath::new(translation, path)
        };
        planned.route.name = self.metadata.id();
        planned.route.hosts = names;
        Ok(planned)
    }

    fn target(
        &mut self,
        translation: &mut Translation,
        host: &str,
        path: &IngressPath<'_>,
        scope: &ScopedOptions,
        resolved: &ResolvedReferences,
    ) -> Result<PathTarget> {
        let namespace = self.hosts.namespace;
        let service = path.backend.service();
        let facts = self.hosts.facts(translation, host)?;
        translation.spend(scope.copy_steps)?;

        let mut canary_path = None;
        if facts.has_canary() && service.is_some() {
            canary_path = CanaryPath::oldest(translation, namespace, host, &path.text)?;
        }
        if self.keeps_options || canary_path.is_some() {
            let lists = [&scope.written_lists.allow_list, &scope.written_lists.deny_list];
            translation.spend(lists.into_iter().flatten().map(Vec::len).sum())?;
        }

        let Some(options) = self.options_on_host(translation, host, &facts, &scope.options, resolved)? else {
            return Ok(PathTarget::default());
        };
        let options = &*options;
        let canary_path = canary_path.as_ref().filter(|canary_path| {
            canary_path.is_protected_by_main(translation, namespace, &scope.as_written(&scope.options))
        });

        let mut canary = canary_path.map(|canary_path| canary_path.options.clone());
        if let Some(canary_path) = canary_path
            && is_on(options.like_nginx)
            && is_down(translation, namespace, &canary_path.service, options)?
        {
            // The canary keeps its backend, so that its first pod needs no reload.
            canary = Some(Options {
                canary_affinity: Some(false),
                ..Options::default()
            });
        }

        let mut fallback = None;
        if let Some(service) = service
            && resolved.fallback.is_some()
            && is_down(translation, namespace, service, options)?
        {
            fallback.clone_from(&resolved.fallback);
        }

        let (mut target, findings) = target::build_for_path(&target::TargetInput {
            options,
            references: resolved,
            path: target::Path {
                text: &path.text,
                matching: &path.matching,
                is_prefix: path.kind == PathKind::Prefix,
            },
            service,
            canary: canary.as_ref(),
            is_protected: self.is_protected,
            uses_fallback: fallback.is_some(),
            host: target::Host {
                has_tls: self.has_tls(translation, host, options, resolved)?,
                has_client_ca: facts.client_ca().is_some(),
            },
            settings: self.settings,
        })?;
        self.checks.complete(translation, &mut target, &path.matching);

        // On an alias, nginx's `$server_name` is still the host of the rule.
        let policy = &mut target.policy;
        if is_on(options.like_nginx)
            && route_model::text::is_host(host)
            && !host.starts_with('*')
            && !policy.is_empty()
            && PolicyTexts::from_policy(&*policy).may_use_variable("server_name")
        {
            policy.variables.push(crate::translation::pair("server_name", host));
        }
        for finding in &findings {
            translation.warn(finding);
        }
        if listed::is_requested(translation)? {
            target.listed = Some(self.list_options(translation, &scope.as_written(options), resolved)?);
        }

        let variant = service.and_then(|_| self.variant(options, resolved));
        let index = Some(intern(&mut self.annotated.targets, target));
        let options = self.keeps_options.then(|| scope.as_written(options));
        let mut planned = PathTarget {
            index,
            variant,
            fallback,
            options,
            ..PathTarget::default()
        };
        if let Some(canary_path) = canary_path {
            let mut options = scope.options.clone();
            options.overlay(canary_path.options.only(|name| BALANCE_OPTIONS.contains(&name)));
            planned.canary = Some((canary_path.service.clone(), self.variant(&options, resolved)));
        }
        Ok(planned)
    }

    fn list_options(
        &self,
        translation: &mut Translation,
        options: &Options,
        resolved: &ResolvedReferences,
    ) -> Result<Box<ListedFacts>> {
        let enclosure = &self.checks.enclosure;
        let mut checks = listed::default_checks(translation, self.selection, options)?;
        checks.overlay(options.clone());
        let options = checks;

        let all = enclosure.options().chain([&options]);
        let mut facts = listed::from_options(translation, all, resolved.fallback.clone())?;
        if let Some(default_source) = self.sources.get(..1) {
            let default_annotations = platform::default_annotations(translation)?;
            let checks = default_annotations.only(|name| CheckFamily::for_option(name).is_some());
            listed::add_origins(&mut facts, &checks, default_source);
        }
        enclosure.add_origins(&mut facts);
        listed::add_origins(&mut facts, &options, self.sources);
        Ok(facts)
    }

    fn variant(&mut self, options: &Options, resolved: &ResolvedReferences) -> Option<usize> {
        let variant = backend::variant(options, resolved.directives.as_deref(), self.balance)?;
        Some(intern(&mut self.annotated.variants, variant))
    }
}
