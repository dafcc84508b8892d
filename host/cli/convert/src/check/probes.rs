//! Derives the requests with which an Ingress and its routes are compared.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use haptic_util::json::{items, text};
use route_model::{Block, Canary, LocationMatch, Match, PathType, Target};
use route_options::OptionName;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::hosts::{HostIndex, covering};
use crate::{ExistingObject, SourceIngress, TargetInstallation, api::PathMatch, options::Options};

/// The order of the random numbers that select a backend.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum RandomOrder {
    Original,
    /// The low numbers select the canary of an Ingress, but the first backend of a rule.
    Reversed,
}

/// A path of an Ingress or of an existing route.
struct ProbedPath<'a> {
    hosts: Vec<String>,
    /// Request paths. The first one matches, and the others are at the boundary of the match.
    samples: Vec<String>,
    options: Option<&'a Options>,
    canary: Option<&'a Canary>,
}

/// A test request, with the assumed client certificate, authentication response and random number.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Probe {
    pub(super) host: String,
    path: String,
    pub(super) is_https: bool,
    method: &'static str,
    headers: Vec<(String, String)>,
    client: String,
    has_certificate: bool,
    auth_status: u16,
    /// The position of the random number that selects a backend, from 0 to 999.
    draw: u64,
}

const UNLISTED_CLIENT: &str = "203.0.113.1";
const SAMPLE: &str = "haptic-convert";
const QUERY: &str = "?a=1";
/// `user:password`.
const PASSWORD: &str = "Basic dXNlcjpwYXNzd29yZA==";
/// The number of networks that are tried for each address list.
const MAX_NETWORKS: usize = 4;
const MEDIAN: u64 = 500;

/// Returns the requests for the hosts of the selected Ingresses, with the paths of every object that has such a host.
pub(super) fn all(sources: &[SourceIngress], installation: &TargetInstallation, hosts: &HostIndex) -> Vec<Probe> {
    let routes = installation
        .objects_by_kind("HTTPRoute")
        .chain(installation.objects_by_kind("GRPCRoute"));
    let probed_paths: Vec<_> = sources
        .iter()
        .flat_map(ingress_paths)
        .chain(routes.flat_map(route_paths))
        .collect();
    let mut by_name: BTreeMap<&str, Vec<&ProbedPath<'_>>> = BTreeMap::new();
    for probed in &probed_paths {
        for host in &probed.hosts {
            by_name.entry(host).or_default().push(probed);
        }
    }
    let mut probes = BTreeSet::new();
    for host in by_name.keys().flat_map(|name| request_hosts(name)) {
        if hosts.converted(sources, &host).is_empty() {
            continue;
        }
        let own: Vec<_> = covering(&host)
            .filter_map(|name| by_name.get(&*name))
            .flatten()
            .collect();
        let canaries: Vec<_> = own.iter().filter_map(|probed| probed.canary).collect();
        for probed in own {
            probed.add_probes(&host, &canaries, &mut probes);
        }
    }
    probes.into_iter().collect()
}

fn ingress_paths(SourceIngress { outline, .. }: &SourceIngress) -> Vec<ProbedPath<'_>> {
    let paths = outline
        .plan
        .paths
        .iter()
        .map(|path| (&path.route, outline.path_options(path), outline.path_target(path)));
    let implicit = outline
        .implicit_routes()
        .iter()
        .map(|route| (&route.selector, &outline.plain, Some(&route.targets[0])));
    let mut probed_paths = Vec::new();
    for (selector, options, target) in paths.chain(implicit) {
        let mut samples = samples(&selector.matching);
        if let Some(Target { policy, .. }) = target {
            samples.extend(
                [&policy.server, &policy.location]
                    .into_iter()
                    .flat_map(location_samples),
            );
        }
        let canary = target.and_then(|target| target.policy.canary.as_ref());
        probed_paths.push(ProbedPath {
            hosts: selector.hosts.clone(),
            samples,
            options: Some(options),
            canary,
        });
    }
    probed_paths
}

fn route_paths(route: &ExistingObject) -> Vec<ProbedPath<'_>> {
    let mut hosts: Vec<_> = items(&route.spec()["hostnames"])
        .iter()
        .map(|host| text(host).to_owned())
        .collect();
    if hosts.is_empty() {
        hosts.push(String::new());
    }
    let matches = items(&route.spec()["rules"])
        .iter()
        .flat_map(|rule| items(&rule["matches"]));
    let probed = |matching: &Value| {
        let method_path = || {
            format!(
                "/{}/{}",
                text(&matching["method"]["service"]),
                text(&matching["method"]["method"])
            )
        };
        let (kind, path) = match PathMatch::deserialize(&matching["path"]) {
            Ok(PathMatch::RegularExpression(pattern)) => (PathType::Regex, pattern),
            _ if matching["method"].is_object() => (PathType::Prefix, method_path()),
            _ => (PathType::Prefix, text(&matching["path"]["value"]).to_owned()),
        };
        let samples = samples(&Match {
            kind,
            path,
            ..Match::default()
        });
        ProbedPath {
            hosts: hosts.clone(),
            samples,
            options: None,
            canary: None,
        }
    };
    matches.chain([&Value::Null]).map(probed).collect()
}

/// Returns paths for the locations of an nginx snippet.
fn location_samples(block: &Block) -> Vec<String> {
    let mut paths = Vec::new();
    for location in &block.locations {
        let is_pattern = matches!(location.matching, LocationMatch::Regex | LocationMatch::Iregex);
        paths.extend(haptic_compare::sample_paths(&location.path, is_pattern));
        paths.extend(location_samples(&location.block));
    }
    paths.retain(|path| path.starts_with('/'));
    paths
}

/// Returns paths that match, and then paths at the boundary of the match.
fn samples(matching: &Match) -> Vec<String> {
    let mut paths = haptic_compare::sample_paths(&matching.path, matching.kind == PathType::Regex);
    paths.extend(
        paths
            .first()
            .map(|first| first.to_ascii_uppercase())
            .filter(|upper| !upper.contains('%')),
    );
    paths.push("/".to_owned());
    paths
}

fn request_hosts(host: &str) -> Vec<String> {
    match host.strip_prefix('*') {
        Some(domain) => vec![format!("{SAMPLE}{domain}"), format!("a.{SAMPLE}{domain}")],
        None if host.is_empty() => vec![format!("{SAMPLE}.invalid")],
        None => vec![host.to_owned()],
    }
}

fn networks(options: &Options, list: OptionName) -> impl Iterator<Item = String> {
    let networks = options.get(list).map_or(&[][..], items).iter().take(MAX_NETWORKS);
    networks.filter_map(|network| text(network).split('/').next().map(str::to_owned))
}

// === impl ProbedPath ===

impl ProbedPath<'_> {
    /// Adds the requests for this path. `canaries` has the canaries of the whole host, because a header match takes
    /// precedence over the pattern of another path.
    fn add_probes(&self, host: &str, canaries: &[&Canary], probes: &mut BTreeSet<Probe>) {
        let no_options = Options::default();
        let options = self.options.unwrap_or(&no_options);
        for (index, path) in self.samples.iter().enumerate() {
            let plain = Probe::new(host, path);
            let admitted = plain.admitted(options);
            probes.extend(networks(options, OptionName::DenyList).map(|client| Probe {
                client,
                ..admitted.clone()
            }));
            if index == 0 {
                probes.extend(admitted.variants(options));
                probes.extend(self.canary.into_iter().flat_map(|canary| admitted.for_canary(canary)));
            }
            for canary in canaries {
                probes.extend(plain.selecting(canary));
            }
            probes.extend([
                Probe {
                    is_https: false,
                    ..plain.clone()
                },
                plain,
                admitted,
            ]);
        }
    }
}

// === impl Probe ===

impl Probe {
    /// Creates the request of a client without any credentials.
    fn new(host: &str, path: &str) -> Self {
        let host = host.to_owned();
        let path = path.to_owned();
        let client = UNLISTED_CLIENT.to_owned();
        Self {
            host,
            path,
            is_https: true,
            method: "GET",
            headers: Vec::new(),
            client,
            has_certificate: false,
            auth_status: 401,
            draw: MEDIAN,
        }
    }

    /// Returns the same request from a client that meets every requirement.
    fn admitted(&self, options: &Options) -> Self {
        let mut probe = Self {
            has_certificate: options.has(OptionName::ClientCaSecret),
            ..self.clone()
        };
        if options.has(OptionName::AuthUrl) {
            probe.auth_status = 200;
        }
        probe.client = networks(options, OptionName::AllowList).next().unwrap_or(probe.client);
        if options.has(OptionName::BasicAuthSecret) {
            probe = probe.with("authorization", PASSWORD);
        }
        if options.has(OptionName::ApiKeySecret) {
            probe = probe.with(options.get(OptionName::ApiKeyHeader).map_or("x-api-key", text), SAMPLE);
        }
        probe
    }

    /// Returns requests that each miss one requirement, or that use one feature.
    fn variants(&self, options: &Options) -> Vec<Self> {
        let origins = options
            .get(OptionName::CorsOrigins)
            .map_or(&[][..], items)
            .iter()
            .map(|origin| text(origin).replace('*', SAMPLE));
        let origins = origins
            .filter(|origin| origin.contains("://"))
            .take(1)
            .chain([format!("https://{SAMPLE}.invalid")]);
        let mut all = vec![
            Self {
                is_https: false,
                ..self.clone()
            },
            Self {
                client: UNLISTED_CLIENT.to_owned(),
                ..self.clone()
            },
            Self {
                has_certificate: false,
                ..self.clone()
            },
            Self {
                headers: Vec::new(),
                ..self.clone()
            },
            Self {
                method: "POST",
                ..self.with("content-length", &u32::MAX.to_string())
            },
        ];
        all.extend(networks(options, OptionName::AllowList).map(|client| Self { client, ..self.clone() }));
        if options.has(OptionName::AuthUrl) {
            all.extend([302, 401, 403, 500].map(|auth_status| Self {
                auth_status,
                ..self.clone()
            }));
        }
        for request in origins
            .filter(|_| options.has(OptionName::Cors))
            .map(|origin| self.with("origin", &origin))
        {
            all.push(Self {
                method: "OPTIONS",
                ..request.with("access-control-request-method", "PUT")
            });
            all.extend([
                Self {
                    method: "OPTIONS",
                    ..request.clone()
                },
                request,
            ]);
        }
        all
    }

    fn for_canary(&self, canary: &Canary) -> Vec<Self> {
        let share = canary.weight.min(canary.total) * 1000 / canary.total.max(1);
        let mut all: Vec<_> = [share.saturating_sub(10), (share + 10).min(999)]
            .map(|draw| Self { draw, ..self.clone() })
            .into();
        all.extend(self.selecting(canary));
        all
    }

    /// Returns the same request with each header and cookie that a canary reads.
    fn selecting(&self, canary: &Canary) -> Vec<Self> {
        let mut all = Vec::new();
        for value in ["always", "never"].into_iter().chain(canary.value.as_deref()) {
            all.extend(canary.header.as_ref().map(|name| self.with(name, value)));
            all.extend(
                canary
                    .cookie
                    .as_ref()
                    .map(|name| self.with("cookie", &format!("a=1; {name}={value}"))),
            );
        }
        all
    }

    fn with(&self, name: &str, value: &str) -> Self {
        let mut probe = self.clone();
        probe.headers.push((name.to_ascii_lowercase(), value.to_owned()));
        probe
    }

    /// Returns it as an `EffectsRequest` of the crate `explain`.
    pub(super) fn input(&self, order: RandomOrder, socket: Option<&str>) -> Value {
        let draw = if order == RandomOrder::Original {
            self.draw
        } else {
            999 - self.draw
        };
        json!({
            "request": {
                "method": self.method, "isHttps": self.is_https, "authority": self.host, "host": self.host,
                "path": self.path, "query": QUERY, "headers": self.headers, "client": self.client,
            },
            "scenario": { "draw": draw, "auth_status": self.auth_status, "has_certificate": self.has_certificate },
            "socket": socket,
        })
    }
}

impl fmt::Display for Probe {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_https { "https" } else { "http" };
        write!(
            formatter,
            "{} {scheme}://{}{}{QUERY}",
            self.method, self.host, self.path
        )?;
        let mut circumstances: Vec<_> = self
            .headers
            .iter()
            .map(|(name, value)| format!("{name}: {value}"))
            .collect();
        circumstances.extend((self.client != UNLISTED_CLIENT).then(|| format!("from {}", self.client)));
        circumstances.extend(self.has_certificate.then(|| "with a client certificate".to_owned()));
        circumstances
            .extend((self.auth_status != 401).then(|| format!("authentication responds with {}", self.auth_status)));
        circumstances.extend((self.draw != MEDIAN).then(|| format!("random number {} of 1000", self.draw)));
        if circumstances.is_empty() {
            Ok(())
        } else {
            write!(formatter, " ({})", circumstances.join(", "))
        }
    }
}
