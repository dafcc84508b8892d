//! The per-host parts of a plan: aliases, catch-all routes, redirects and certificates.

use std::{borrow::Cow, collections::BTreeSet};

use crate::closing::guard_all_spellings;
use crate::translation::{Detail, Finding, Reason, Result, Translation};
use route_model::{PathType, Target, text};

use super::{Planner, ScopedOptions};
use crate::{
    ingress::{
        certificates, facts::HostFacts, owners, paths::IngressPath, plan::implicit, redirects,
        references::ResolvedReferences, spec::IngressBackend,
    },
    options::{HttpsRedirect, Options, is_on},
    platform,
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
        let is_undecided = options.https_redirect.is_none() && options.asks_for_credential(checks);
        let is_overruled = self.checks.enclosure.needs_https() && options.https_redirect != Some(HttpsRedirect::Always);
        if is_undecided || is_overruled {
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
        let has_login = options.asks_for_credential(checks) || self.checks.enclosure.needs_https();
        Ok(has_login && certificates::default_covers(translation, host)?)
    }

    fn has_own_tls(&self, translation: &mut Translation, host: &str, options: &Options) -> Result<bool> {
        Ok(match options {
            _ if is_on(options.redirect_by_own_tls) => self.spec.has_tls(),
            _ if host.is_empty() => false,
            _ if is_on(options.like_nginx) => self.spec.has_tls() || self.marks.has_tls(host),
            _ => {
                self.tls.covers(host)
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
        if !is_on(main.options.like_nginx) {
            return Ok(());
        }

        let catch_alls = paths
            .iter()
            .filter(|path| path.is_root && path.matching.kind != PathType::Exact);
        let covered: BTreeSet<_> = catch_alls.filter_map(|path| path.host.as_ref()).collect();
        let mut hosts = self.own_hosts.clone();
        hosts.retain(|host| text::is_host(host) && !covered.contains(host));

        for host in hosts {
            let target = self.root_target(translation, &host, main)?;
            let names = self.served_names(translation, &host, main)?;
            self.annotated
                .routes
                .push(implicit::root(&self.metadata.id(), names, target));
        }
        Ok(())
    }

    /// Returns the target for the requests that no path of a host matches.
    fn root_target(&mut self, translation: &mut Translation, host: &str, main: &ScopedOptions) -> Result<Target> {
        let Some(resolved) = &main.resolved else {
            return Ok(Target::new(implicit::NO_BACKEND));
        };
        let path = IngressPath::root("", host, &IngressBackend::Empty);
        let Some(index) = self.target(translation, host, &path, main, resolved)?.index else {
            return Ok(Target::new(implicit::NO_BACKEND));
        };

        let mut backend = resolved.errors.as_deref();
        if let Some(service) = main.options.fallback_service.as_ref().filter(|_| backend.is_none())
            && platform::has_value(translation, self.hosts.namespace, "fallback-service", service)?
        {
            backend = resolved.fallback.as_deref();
        }

        Ok(Target {
            backend: backend.unwrap_or(implicit::NO_BACKEND).to_owned(),
            ..self.annotated.targets[index].clone()
        })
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
        for (source, host, target) in redirects.hosts {
            if self.hosts.is_available(translation, &source)? {
                let route = implicit::shared_redirect(&name, &source, PathType::Default, target);
                self.annotated.routes.push(route);
                self.annotated.extra_hosts.insert(source, host);
            }
        }

        let Some(target) = redirects.root.filter(|_| main.resolved.is_some()) else {
            return Ok(());
        };
        let roots = paths.iter().filter(|path| path.is_root);
        let with_root: BTreeSet<_> = roots.filter_map(|path| path.host.as_ref()).collect();
        for host in &self.own_hosts {
            if text::is_host(host) && !with_root.contains(host) {
                let route = implicit::shared_redirect(&name, host, PathType::Root, target.clone());
                self.annotated.routes.push(route);
            }
        }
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
                certificates::borrow(translation, self.hosts.namespace, &self.tls, &self.own_hosts)?;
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
