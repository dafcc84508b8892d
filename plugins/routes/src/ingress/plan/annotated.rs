//! The routes of an Ingress that has options.

use std::collections::BTreeMap;

use route_model::{Target, text};
use serde_json::{Value, json};
use translation::{Metadata, Query, Result, Translation, non_empty};

use super::{Annotated, Context, PathTarget, Plan, PlannedPath};
use crate::{
    annotations::basic,
    ingress::{
        ServiceRef, Spec,
        backend::{self, Balance},
        certificates,
        facts::Hosts,
        guards,
        paths::{self, IngressPath},
        redirects,
        references::{References, Resolved},
        summary::Summary,
        target::{self, Settings},
        wildcard_of,
    },
    options::{HttpsRedirect, OptionMap, Options, View, is_on},
};

/// The options of an Ingress or of one of its Services, with their references.
struct Scope {
    given: OptionMap,
    options: Options,
    /// `None` if the paths are closed.
    resolved: Option<Resolved>,
}

struct Planner<'a> {
    metadata: &'a Metadata,
    spec: &'a Spec,
    hosts: &'a Hosts<'a>,
    settings: &'a Settings,
    balance: Balance<'a>,
    /// The hosts of the rules, and the aliases of the first.
    own_hosts: Vec<String>,
    aliases: Vec<String>,
    /// Whether access to the Ingress is restricted, or must be.
    is_guarded: bool,
    annotated: Annotated,
}

pub(super) fn translate(
    translation: &mut Translation,
    metadata: &Metadata,
    spec: &Spec,
    hosts: &Hosts<'_>,
    context: Context,
) -> Result<Plan> {
    let mut summary = context.summary.unwrap_or_default();
    let overrides = overridden_options(&context.policy, &summary);
    let is_fixed = context.balance != summary.basic.as_ref().map_or(basic::DEFAULT_BALANCE, |basic| &basic.balance);
    let mut main = Scope::new(summary.options.take().unwrap_or(summary.own), &overrides)?;
    let own_hosts = non_empty(spec.served_hosts()).unwrap_or(vec![String::new()]);
    let wanted = main.options.host_aliases.iter().flatten().filter(|alias| !own_hosts.contains(alias)).cloned();
    let aliases =
        if own_hosts.iter().any(|host| !host.is_empty()) { hosts.free(translation, wanted)? } else { Vec::new() };
    let (references, names) = (References { namespace: &metadata.namespace }, [&*own_hosts, &aliases].concat());
    let mut resolve = |scope: &mut Scope, is_closed: bool| -> Result<()> {
        if !is_closed && !context.is_closed {
            scope.resolved = Some(references.resolve(translation, &scope.options, &names)?).filter(|it| !it.is_closed);
        }
        Ok(())
    };
    resolve(&mut main, summary.closed)?;
    let mut services = BTreeMap::new();
    for (name, service) in summary.services {
        let mut scope = Scope::new(service.options, &overrides)?;
        resolve(&mut scope, service.closed)?;
        services.insert(name, scope);
    }
    let mut planner = Planner {
        metadata,
        spec,
        hosts,
        settings: &context.settings,
        balance: if is_fixed { Balance::Fixed(&context.balance) } else { Balance::Default(&context.balance) },
        own_hosts,
        aliases,
        is_guarded: summary.protected || main.resolved.is_none(),
        annotated: Annotated::default(),
    };
    let listed = paths::list(spec, Some(&main.options));
    planner.add_redirects(translation, &main, &listed)?;
    let plan_path = |path: IngressPath<'_>| {
        let scope = ServiceRef::of(path.backend).and_then(|service| services.get(&service.name));
        planner.plan(translation, path, scope.unwrap_or(&main))
    };
    let paths: Vec<_> = listed.into_iter().map(plan_path).collect::<Result<_>>()?;
    let is_closed =
        |path: &PlannedPath| path.problem.is_none() && path.target.as_ref().is_some_and(|it| it.index.is_none());
    if main.resolved.is_none() || paths.iter().any(is_closed) {
        translation.warn(&guards::closed_routes());
    }
    planner.finish(translation, &main)?;
    Ok(Plan { paths, annotated: Some(planner.annotated) })
}

/// Returns the options for what an override of `ingress-policy` has set differently from the annotations.
fn overridden_options(policy: &OptionMap, summary: &Summary) -> OptionMap {
    let is_changed =
        |(field, value): &(&String, &Value)| summary.basic.as_ref().and_then(|it| it.policy.get(*field)) != Some(value);
    let option = |(field, value): (&String, &Value)| {
        let value = if field == "redirect" { json!(value == "true" || value == true) } else { value.clone() };
        Some((basic::option_of(field)?.to_owned(), value))
    };
    policy.iter().filter(is_changed).filter_map(option).collect()
}

/// Adds an item unless it is among the last ones, and returns its position. Paths with equal items are neighbours.
fn intern<T: PartialEq>(items: &mut Vec<T>, item: T) -> usize {
    let known = (0..items.len()).rev().take(8).find(|index| items[*index] == item);
    known.unwrap_or_else(|| {
        items.push(item);
        items.len() - 1
    })
}

fn has_endpoints(translation: &mut Translation, namespace: &str, service: &str) -> bool {
    let kind = translation.value(Query::object("services", &[namespace, service]).field(&["spec", "type"]));
    let slices = translation.value(Query::objects("endpointslices", &[namespace, service]).field(&["endpoints"]));
    let mut endpoints = slices.as_array().into_iter().flatten().filter_map(Value::as_array).flatten();
    kind == "ExternalName" || endpoints.any(|endpoint| endpoint["conditions"]["ready"] != false)
}

// === impl Scope ===

impl Scope {
    fn new(mut given: OptionMap, overrides: &OptionMap) -> Result<Self> {
        given.extend(overrides.clone());
        Ok(Self { options: Options::read(&given)?, given, resolved: None })
    }
}

// === impl Planner ===

impl Planner<'_> {
    fn plan(&mut self, translation: &mut Translation, path: IngressPath<'_>, scope: &Scope) -> Result<PlannedPath> {
        let mut target = PathTarget::default();
        let mut names: Vec<String> = path.host.iter().cloned().collect();
        if let Some(host) = &path.host {
            if self.first_host() == Some(host) {
                names.extend(self.aliases.iter().cloned());
            }
            if self.is_guarded {
                // Another Ingress's alias for this host would otherwise serve the protected paths by its own routes.
                let others =
                    self.hosts.facts(translation, host)?.aliases().into_iter().filter(|it| !names.contains(it));
                let others = self.hosts.free(translation, others)?;
                names.extend(others);
            }
            if let Some(resolved) = scope.resolved.as_ref().filter(|_| path.problem.is_none()) {
                target = self.target(translation, host, &path, scope, resolved)?;
            }
        }
        target.is_guarded = self.is_guarded || scope.resolved.is_none();
        let mut planned = PlannedPath { target: Some(target), ..PlannedPath::new(translation, path) };
        (planned.route.name, planned.route.hosts) = (self.metadata.id(), names);
        Ok(planned)
    }

    fn target(
        &mut self,
        translation: &mut Translation,
        host: &str,
        path: &IngressPath<'_>,
        scope: &Scope,
        resolved: &Resolved,
    ) -> Result<PathTarget> {
        let (namespace, service, facts) =
            (self.hosts.namespace, ServiceRef::of(path.backend), self.hosts.facts(translation, host)?);
        let offer = facts.canary(&path.text).filter(|offer| offer.is_admitted(translation, namespace, &scope.given));
        let canary = offer.map(|offer| Options::read(&offer.options)).transpose()?;
        let needs_tls = scope.options.https_redirect == Some(HttpsRedirect::WithTls) && !host.is_empty();
        let has_own_tls =
            || self.spec.certificates().any(|(_, hosts)| hosts.contains(&host) || hosts.contains(&&*wildcard_of(host)));
        let (target, findings) = target::of_path(&target::Input {
            options: &scope.options,
            references: resolved,
            text: &path.text,
            matching: &path.matching,
            service: service.as_ref(),
            canary: canary.as_ref(),
            is_protected: self.is_guarded,
            host_has_tls: needs_tls && (has_own_tls() || self.hosts.has_tls(translation, host)?),
            host_has_client_ca: facts.client_ca().is_some(),
            settings: self.settings,
        })?;
        for finding in &findings {
            translation.warn(finding);
        }
        let mut planned =
            PathTarget { variant: self.variant(&scope.options, &scope.given, resolved), ..PathTarget::default() };
        planned.index = Some(intern(&mut self.annotated.targets, target));
        if let Some(offer) = offer {
            let mut given = scope.given.clone();
            given.extend(
                offer.options.clone().into_iter().filter(|(name, _)| name == "load-balance" || name == "hash-by"),
            );
            planned.canary = Some((offer.service.clone(), self.variant(&Options::read(&given)?, &given, resolved)));
        }
        let is_down = |_: &String| {
            !is_on(scope.options.service_upstream)
                && service.is_some_and(|it| !has_endpoints(translation, namespace, &it.name))
        };
        planned.fallback = resolved.fallback.clone().filter(is_down);
        Ok(planned)
    }

    fn variant(&mut self, options: &Options, given: &OptionMap, resolved: &Resolved) -> Option<usize> {
        let variant = backend::variant(options, given, resolved.directives.as_deref(), self.balance)?;
        Some(intern(&mut self.annotated.variants, variant))
    }

    /// Adds the redirects for requests that no path takes.
    fn add_redirects(&mut self, translation: &mut Translation, main: &Scope, paths: &[IngressPath<'_>]) -> Result<()> {
        let (redirects, name) = (redirects::list(&self.own_hosts, &main.options), self.metadata.id());
        let route = |host: &str, kind: &str, target: &Target| json!({ "name": name, "shared": true, "hosts": [host], "match": { "type": kind }, "targets": [target] });
        for (source, host, target) in redirects.hosts {
            if self.hosts.is_free(translation, &source)? {
                self.annotated.redirects.push(route(&source, "default", &target));
                self.annotated.extra_hosts.insert(source, host);
            }
        }
        let Some(target) = redirects.root.filter(|_| main.resolved.is_some()) else { return Ok(()) };
        let has_root = |host: &String| paths.iter().any(|path| path.is_root && path.host.as_ref() == Some(host));
        let hosts = self.own_hosts.iter().filter(|host| text::is_host(host) && !has_root(host));
        self.annotated.redirects.extend(hosts.map(|host| route(host, "root", &target)));
        Ok(())
    }

    /// Adds what the hosts need apart from their paths.
    fn finish(&mut self, translation: &mut Translation, main: &Scope) -> Result<()> {
        if let Some(first) = self.first_host().cloned() {
            self.annotated.extra_hosts.extend(self.aliases.iter().map(|alias| (alias.clone(), first.clone())));
        }
        if main.resolved.is_some() && main.options.client_ca().is_some() {
            self.annotated.borrowed_certificates =
                certificates::borrow(translation, self.hosts.namespace, self.spec, &self.own_hosts)?;
        }
        let hosts = self.own_hosts.iter().chain(&self.aliases).filter(|host| host.is_empty() || text::is_host(host));
        hosts.filter(|_| self.is_guarded).for_each(|host| guards::check_readings(translation, host));
        Ok(())
    }

    fn first_host(&self) -> Option<&String> {
        self.own_hosts.iter().find(|host| !host.is_empty())
    }
}
