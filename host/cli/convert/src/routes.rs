//! Groups rules into routes.

mod policies;

use std::{cmp::Reverse, collections::BTreeMap};

use route_options::OptionName;
use serde_json::json;

use self::policies::PolicyBuilder;
use crate::{
    Fidelity, GeneratedObjects, SourceIngress, TargetInstallation,
    api::{Filter, PathMatch, Redirect, RouteMatch, RouteRule, RouteSpec},
    gateways::{GatewayPlan, Schemes},
    metadata::{self, MetadataTarget},
    objects::{NameAllocator, OriginalObjects, manifest},
    rules::ConvertedRule,
};

/// The limits of the schema. Sixteen rules with eight matches each are the most that a route can have.
const MAX_RULES: usize = 16;
const MAX_MATCHES: usize = 8;
const MAX_HOSTS: usize = 16;
const DEFAULTS_ANNOTATION: &str = "haptic.rs/ingress-defaults";

/// A rule whose filters refer to its policies, with the index of its Ingress.
#[derive(Clone, PartialEq)]
struct SourcedRule {
    source: usize,
    rule: ConvertedRule,
}

/// The hosts that have the same rules.
struct HostGroup {
    hosts: Vec<String>,
    rules: Vec<SourcedRule>,
    /// The status with which another route redirects their HTTP requests.
    https_redirect: Option<u64>,
}

struct RouteWriter<'a> {
    sources: &'a [SourceIngress],
    installation: &'a TargetInstallation,
    gateways: &'a GatewayPlan<'a>,
    names: &'a mut NameAllocator,
    output: &'a mut GeneratedObjects,
}

pub(crate) fn add(
    sources: &[SourceIngress],
    installation: &TargetInstallation,
    gateways: &GatewayPlan<'_>,
    names: &mut NameAllocator,
    output: &mut GeneratedObjects,
) {
    let redirects = standard_redirects(sources, installation, gateways);
    // Patterns rank by the age of their route and then by their order, so those that compete share a route.
    let mut pattern_owners = BTreeMap::new();
    let mut by_host: BTreeMap<_, Vec<SourcedRule>> = BTreeMap::new();
    let mut policies = PolicyBuilder::new(sources);
    for (index, source) in sources.iter().enumerate() {
        let https = |rule: &ConvertedRule| {
            let wanted = rule
                .action
                .https_redirect
                .filter(|_| !redirects.contains_key(&rule.host));
            source
                .outline
                .redirect_override(wanted, gateways.has_listener(&rule.host))
        };
        for mut rule in policies.attach(index, https, names) {
            let host = std::mem::take(&mut rule.host);
            let mut owner = index;
            if rule.shares_route {
                owner = *pattern_owners
                    .entry((&source.ingress.name.namespace, host.clone()))
                    .or_insert(index);
            }
            let kind = if rule.fits_grpc_route() {
                "GRPCRoute"
            } else {
                "HTTPRoute"
            };
            by_host
                .entry((owner, kind, host))
                .or_default()
                .push(SourcedRule { source: index, rule });
        }
    }
    policies.write(installation, output);
    let mut groups: BTreeMap<_, Vec<HostGroup>> = BTreeMap::new();
    for ((owner, kind, host), rules) in by_host {
        let rules = merged(rules);
        let https_redirect = redirects.get(&host).copied();
        let attachment = (
            gateways.gateway_for_host(&host),
            gateways.has_listener(&host),
            https_redirect,
        );
        let known = groups.entry((owner, kind, attachment)).or_default();
        match known
            .iter_mut()
            .find(|group| group.rules == rules && group.hosts.len() < MAX_HOSTS)
        {
            Some(group) => group.hosts.push(host),
            None => known.push(HostGroup {
                hosts: vec![host],
                rules,
                https_redirect,
            }),
        }
    }
    let mut writer = RouteWriter {
        sources,
        installation,
        gateways,
        names,
        output,
    };
    for ((owner, kind, _), groups) in groups {
        for group in &groups {
            writer.write(owner, kind, group);
        }
    }
}

/// Returns the hosts whose HTTPS redirect becomes a standard filter, each with its status.
///
/// That filter would loop behind a load balancer that terminates TLS. It matches all paths, so a host with several
/// Ingresses would be unsafe while only some of them are deleted.
fn standard_redirects(
    sources: &[SourceIngress],
    installation: &TargetInstallation,
    gateways: &GatewayPlan<'_>,
) -> BTreeMap<String, u64> {
    let mut redirects = BTreeMap::new();
    if installation.fidelity == Fidelity::Exact || installation.is_behind_proxy() {
        return redirects;
    }
    let mut ingress_counts: BTreeMap<&String, usize> = BTreeMap::new();
    for host in sources.iter().flat_map(|source| &source.ingress.hosts) {
        *ingress_counts.entry(host).or_default() += 1;
    }
    for source in sources {
        for host in source
            .ingress
            .hosts
            .iter()
            .filter(|host| ingress_counts[host] == 1 && gateways.has_listener(host))
        {
            let rules = || source.rules.iter().filter(|rule| rule.host == *host);
            if rules().next().is_some() && rules().all(|rule| rule.action.https_redirect != Some(false)) {
                let status = source
                    .outline
                    .plain
                    .get(OptionName::HttpsRedirectCode)
                    .and_then(serde_json::Value::as_u64);
                redirects.insert(host.clone(), status.unwrap_or(308));
            }
        }
    }
    redirects
}

/// Orders the rules with patterns by their precedence, and merges adjacent rules that have the same action.
fn merged(mut rules: Vec<SourcedRule>) -> Vec<SourcedRule> {
    rules.sort_by_key(|sourced| {
        (
            sourced.rule.origin,
            Reverse(sourced.rule.has_pattern().then_some(sourced.rule.path.len())),
        )
    });
    rules.dedup_by(|SourcedRule { rule: next, source }, earlier| {
        let SourcedRule {
            rule: previous,
            source: previous_source,
        } = earlier;
        let is_joined = (&next.action, &next.header, &*source)
            == (&previous.action, &previous.header, &*previous_source)
            && previous.matches.len() + next.matches.len() <= MAX_MATCHES
            && !previous.action.filters.iter().any(Filter::replaces_prefix);
        if is_joined {
            previous.matches.append(&mut next.matches);
        }
        is_joined
    });
    rules
}

// === impl RouteWriter ===

impl RouteWriter<'_> {
    fn write(&mut self, owner: usize, kind: &str, group: &HostGroup) {
        let SourceIngress { ingress, outline, .. } = &self.sources[owner];
        let spec = |schemes, rules| RouteSpec {
            parent_refs: self.gateways.parents(&group.hosts, &ingress.name.namespace, schemes),
            hostnames: group.hosts.clone(),
            rules,
        };
        let schemes = if group.https_redirect.is_some() {
            Schemes::Https
        } else {
            Schemes::Both
        };
        for rules in group.rules.chunks(MAX_RULES) {
            let name = self.names.allocate(kind, &ingress.name, "");
            let originals = OriginalObjects::new(
                "Ingress",
                rules.iter().map(|sourced| &self.sources[sourced.source].ingress.name),
            );
            self.output.routes.insert(
                format!("{kind}/{name}"),
                rules.iter().map(|sourced| sourced.source).collect(),
            );
            let rules = rules.iter().map(|sourced| sourced.rule.write(kind)).collect();
            let mut route = manifest(kind, &name, Some(originals), spec(schemes, rules));
            if let Some((table, _)) = outline.inherited() {
                route["metadata"]["annotations"][DEFAULTS_ANNOTATION] = json!(table);
            }
            metadata::copy(ingress, self.installation, MetadataTarget::Route, &mut route);
            self.output.by_source[owner].push(route);
        }
        if let Some(status_code) = group.https_redirect {
            let port = Some(self.installation.https_port()).filter(|port| *port != 443);
            let request_redirect = Redirect {
                scheme: Some("https".to_owned()),
                port,
                status_code,
                ..Redirect::default()
            };
            let rule = RouteRule {
                matches: vec![RouteMatch {
                    path: Some(PathMatch::root()),
                    ..RouteMatch::default()
                }],
                filters: vec![Filter::RequestRedirect { request_redirect }],
                ..RouteRule::default()
            };
            let name = self.names.allocate("HTTPRoute", &ingress.name, "-https-redirect");
            let originals = OriginalObjects::new("Ingress", [&ingress.name]);
            let mut route = manifest("HTTPRoute", &name, Some(originals), spec(Schemes::Http, vec![rule]));
            metadata::copy(ingress, self.installation, MetadataTarget::Route, &mut route);
            self.output.by_source[owner].push(route);
        }
    }
}

// === impl ConvertedRule ===

impl ConvertedRule {
    fn fits_grpc_route(&self) -> bool {
        self.action.is_grpc
            && self.action.timeouts.is_none()
            && self.matches.iter().all(|path| path.for_grpc().is_some())
            && self.action.filters.iter().all(Filter::fits_grpc_route)
    }

    fn write(&self, kind: &str) -> RouteRule {
        let write = |path: &PathMatch| {
            let for_http = || RouteMatch {
                path: Some(path.clone()),
                ..RouteMatch::default()
            };
            let matching = path.for_grpc().filter(|_| kind == "GRPCRoute").unwrap_or_else(for_http);
            RouteMatch {
                headers: Vec::from_iter(self.header.clone()),
                ..matching
            }
        };
        let takes_all = kind == "GRPCRoute" && self.matches == [PathMatch::root()] && self.header.is_none();
        RouteRule {
            matches: self.matches.iter().filter(|_| !takes_all).map(write).collect(),
            filters: self.action.filters.clone(),
            backend_refs: self.action.backends.clone(),
            timeouts: self.action.timeouts.clone(),
        }
    }
}
