//! The per-host parts of a plan: aliases, catch-all routes, redirects and certificates.

use std::borrow::Cow;

use crate::closing::guard_all_spellings;
use crate::translation::{Detail, Finding, Reason, Result, Translation};
use route_model::{PathType, Target, text};
use serde_json::{Value, json};

use super::{Planner, ScopedOptions};
use crate::{
    annotations::defaults::DEFAULT_OPTIONS,
    ingress::{
        certificates, facts::HostFacts, owners, parent_wildcard, paths::IngressPath, plan::implicit, redirects,
        references::ResolvedReferences,
    },
    options::{HttpsRedirect, Options, is_on},
};

impl Planner<'_> {
    /// Returns a host with its aliases.
    pub(super) fn served_names(
        &self,
        translation: &mut Translation,
        host: &String,
        scope: &ScopedOptions,
    ) -> Result<Vec<String>> {
        let mut names = vec![host.clone()];
        if self.first_host() == Some(host) {
            names.extend(self.aliases.iter().cloned());
        }
        // Another Ingress's alias for this host would otherwise serve the protected paths by its own routes.
        if self.is_protected || is_on(scope.options.like_nginx) {
            let others = self
                .hosts
                .facts(translation, host)?
                .aliases()
                .into_iter()
                .filter(|alias| !names.contains(alias));
            let others = self.hosts.filter_available(translation, others)?;
            names.extend(others);
        }
        Ok(names)
    }

    /// Returns the options with what other Ingresses set for the whole host, or `None` if its paths must be closed.
    pub(super) fn options_on_host<'o>(
        &self,
        translation: &mut Translation,
        host: &str,
        facts: &HostFacts,
        own: &'o Options,
        resolved: &ResolvedReferences,
    ) -> Result<Option<Cow<'o, Options>>> {
        let mut options = self
            .marks
            .apply(translation, host, own)?
            .map_or(Cow::Borrowed(own), Cow::Owned);
        if is_on(options.server_block_closes) {
            return Ok(None);
        }

        if let Some(required) = facts.client_requirement().filter(|_| options.client_ca().is_none()) {
            if required.client_ca().is_none() || required.client_ca() != facts.client_ca() {
                let message = format!("another Ingress has auth-tls-secret for host {host}, and cannot enforce it");
                let finding = Finding::warning(Reason::RouteClosed, message, "fix the findings of that Ingress");
                translation.warn(&finding.with_detail(Detail::ClosedByNeighbour));
                return Ok(None);
            }
            options.to_mut().client_certificate = None;
            options.to_mut().overlay(required.clone());
        }

        let checks = resolved.checks.iter().chain(&self.checks.defaults);
        if options.https_redirect.is_none() && options.asks_for_credential(checks) {
            options.to_mut().https_redirect = Some(HttpsRedirect::WithTls);
        }
        Ok(Some(options))
    }

    /// Returns whether a host counts as having a certificate for the HTTPS redirect.
    pub(super) fn has_tls(
        &self,
        translation: &mut Translation,
        host: &str,
        options: &Options,
        resolved: &ResolvedReferences,
    ) -> Result<bool> {
        if options.https_redirect != Some(HttpsRedirect::WithTls) {
            return Ok(false);
        }
        if self.has_own_tls(translation, host, options)? {
            return Ok(true);
        }

        // No client should send a credential in plain text to a host that has a valid certificate.
        let checks = resolved.checks.iter().chain(&self.checks.defaults);
        Ok(options.asks_for_credential(checks) && certificates::default_covers(translation, host)?)
    }

    fn has_own_tls(&self, translation: &mut Translation, host: &str, options: &Options) -> Result<bool> {
        let covers = |(_, hosts): (_, Vec<&str>)| hosts.contains(&host) || hosts.contains(&&*parent_wildcard(host));
        Ok(match options {
            _ if is_on(options.redirect_by_own_tls) => self.spec.has_tls(),
            _ if host.is_empty() => false,
            _ if is_on(options.like_nginx) => self.spec.has_tls() || self.marks.has_tls(host),
            _ => {
                self.spec.certificates().any(covers)
                    || self.hosts.has_tls(translation, host)?
                    || owners::has_certificate(translation, self.hosts.namespace, host)?
            }
        })
    }

    /// Adds the catch-all route that ingress-nginx gives each host.
    pub(super) fn add_roots(
        &mut self,
        translation: &mut Translation,
        main: &ScopedOptions,
        paths: &[IngressPath<'_>],
    ) -> Result<()> {
        let is_covered = |host: &String| {
            let takes_all = |path: &&IngressPath<'_>| path.is_root && path.matching.kind != PathType::Exact;
            paths
                .iter()
                .filter(takes_all)
                .any(|path| path.host.as_ref() == Some(host))
        };
        let mut hosts = self.own_hosts.clone();
        hosts.retain(|host| is_on(main.options.like_nginx) && text::is_host(host) && !is_covered(host));
        for host in hosts {
            let mut target = Target::new(implicit::NO_BACKEND);
            if let Some(resolved) = &main.resolved
                && let Some(index) = self
                    .target(
                        translation,
                        &host,
                        &IngressPath::root("", &host, &Value::Null),
                        main,
                        resolved,
                    )?
                    .index
            {
                let is_default = |_: &String| {
                    DEFAULT_OPTIONS.find_field(translation, (), "fallback-service") == main.options.fallback_service
                };
                let default_fallback = resolved.fallback.clone().filter(is_default);
                let backend = resolved.errors.clone().or(default_fallback).unwrap_or(target.backend);
                target = Target {
                    backend,
                    ..self.annotated.targets[index].clone()
                };
            }
            let names = self.served_names(translation, &host, main)?;
            self.annotated
                .routes
                .push(implicit::root(&self.metadata.id(), &names, &target));
        }
        Ok(())
    }

    /// Adds the redirects for requests that no path matches.
    pub(super) fn add_redirects(
        &mut self,
        translation: &mut Translation,
        main: &ScopedOptions,
        paths: &[IngressPath<'_>],
    ) -> Result<()> {
        let redirects = redirects::list(&self.own_hosts, &main.options);
        let name = self.metadata.id();
        let route = |host: &str, kind: &str, target: &Target| json!({ "name": name, "shared": true, "hosts": [host], "match": { "type": kind }, "targets": [target] });
        for (source, host, target) in redirects.hosts {
            if self.hosts.is_available(translation, &source)? {
                self.annotated.routes.push(route(&source, "default", &target));
                self.annotated.extra_hosts.insert(source, host);
            }
        }
        let Some(target) = redirects.root.filter(|_| main.resolved.is_some()) else {
            return Ok(());
        };
        let has_root = |host: &String| {
            paths
                .iter()
                .any(|path| path.is_root && path.host.as_ref() == Some(host))
        };
        let hosts = self
            .own_hosts
            .iter()
            .filter(|host| text::is_host(host) && !has_root(host));
        self.annotated
            .routes
            .extend(hosts.map(|host| route(host, "root", &target)));
        Ok(())
    }

    /// Adds the certificate names of aliases and the certificates of hosts with a client CA. For a protected Ingress,
    /// it also makes the guards apply to every spelling of a path.
    pub(super) fn finish(&mut self, translation: &mut Translation, main: &ScopedOptions) -> Result<()> {
        if let Some(first) = self.first_host().cloned() {
            self.annotated
                .extra_hosts
                .extend(self.aliases.iter().map(|alias| (alias.clone(), first.clone())));
        }
        if main.resolved.is_some() && main.options.client_ca().is_some() {
            self.annotated.borrowed_certificates =
                certificates::borrow(translation, self.hosts.namespace, self.spec, &self.own_hosts)?;
        }
        let hosts = self
            .own_hosts
            .iter()
            .chain(&self.aliases)
            .filter(|host| host.is_empty() || text::is_host(host));
        hosts
            .filter(|_| self.is_protected)
            .for_each(|host| guard_all_spellings(translation, host));
        Ok(())
    }

    fn first_host(&self) -> Option<&String> {
        self.own_hosts.iter().find(|host| !host.is_empty())
    }
}
