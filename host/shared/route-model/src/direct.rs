//! Finds the direct hosts, whose ordinary requests HAProxy forwards without the request engine.
//!
//! A host is direct if the engine would only look up a path and apply what the snippet `_direct-rules` applies too. The
//! decision reads the finished route maps, so it covers every source of routes.
//!
//! | Key | Value |
//! |---|---|
//! | The host of Ingresses | `SCHEMES\|BODY\|HSTS\|` |
//! | `HOST\|SOCKET` of a listener, with the socket `http` or `https` for a shared Gateway | `SCHEMES\|BODY\|HSTS\|LISTENER` |
//!
//! `SCHEMES` is `any`, or `https` if a route redirects HTTP. `BODY` is the highest `Content-Length`, or `any` if a body
//! also needs none.

#[cfg(test)]
mod tests;

use std::{fmt, sync::Arc};

use serde::{Deserialize, Serialize};

use crate::{CandidateText, Filters, Target, TargetText, text};

const PLAIN_PATH_MAPS: [&str; 3] = ["path-exact.map", "path-prefix-exact.map", "path-prefix.map"];
const PATTERNS: &str = "path-regex.map";
const ROUTES: &str = "routes.map";
const CLOSED_PATHS: &str = "closed-paths.map";
pub const LISTENERS: &str = "listeners.map";
/// The maps that decide which hosts are direct.
pub const INPUTS: [&str; 13] = [
    PLAIN_PATH_MAPS[0],
    PLAIN_PATH_MAPS[1],
    PLAIN_PATH_MAPS[2],
    PATTERNS,
    ROUTES,
    LISTENERS,
    CLOSED_PATHS,
    "hsts.map",
    "https-redirect.map",
    "retried-backends.map",
    "shared-domains.map",
    "shared-hosts.map",
    "shared-parents.map",
];
/// The start of the names of the backends that respond themselves or pass a request on.
const OWN_BACKEND: &str = "haptic-";
/// The largest length that HAProxy's rules can compare.
const MAX_BODY_BYTES: u64 = 1 << 62;

/// The route maps, by their file names.
pub trait RouteMaps {
    fn get(&mut self, map: &str, key: &str) -> Option<Arc<str>>;

    /// Returns the values whose keys start with `prefix`. They all have its [`subject`] or its [`key_group`].
    fn starting_with(&mut self, map: &str, prefix: &str) -> Vec<Arc<str>>;

    /// Returns the keys of [`LISTENERS`] that have this value.
    fn keys_of_listener(&mut self, listener: &str) -> Vec<Arc<str>>;
}

/// The facts about one bundled frontend.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DirectFrontend {
    /// Whether it has the ports of the Ingresses. Otherwise it has those of the Gateways.
    pub has_ingresses: bool,
    /// Why it lacks the direct rules.
    pub obstacle: Option<Obstacle>,
    pub has_shared_gateways: bool,
    pub redirects_to_https: bool,
    /// The default value of `Strict-Transport-Security`.
    pub hsts: String,
}

/// Why a host is not direct.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Obstacle {
    Rules,
    RawUrls,
    Proxy,
    NoOwnRoutes,
    Pattern,
    Conditions,
    AccessControl,
    Options,
    NoBackend,
    ClosedPaths,
    Retries,
    DifferentHsts,
}

/// What the rules apply to all routes of a direct host.
#[derive(Debug, PartialEq)]
pub struct DirectHost {
    needs_https: bool,
    /// `None` if any body passes.
    max_body_bytes: Option<u64>,
    hsts: String,
}

/// Returns the part of a key that names its host: `HOST` for the Ingresses, or `LISTENER|HOST`.
pub fn subject<'a>(map: &str, key: &'a str) -> Option<&'a str> {
    let end = match map {
        ROUTES => key.match_indices('|').nth(1)?.0,
        _ if map == PATTERNS || PLAIN_PATH_MAPS.contains(&map) => key.find('/')?,
        _ => return None,
    };
    Some(&key[..end])
}

/// Returns the start of a key that a search for it shares with all keys that it can find.
pub fn key_group<'a>(map: &str, key: &'a str) -> &'a str {
    match key.find('/') {
        Some(slash) if map == CLOSED_PATHS => &key[..=slash],
        _ => key,
    }
}

/// Returns the entries for a [`subject`].
pub fn entries(frontends: &[DirectFrontend], subject: &str, maps: &mut dyn RouteMaps) -> Vec<(String, String)> {
    let with_rules = |has_ingresses: bool| {
        let mut usable = frontends.iter().filter(|frontend| frontend.obstacle.is_none());
        usable.find(|frontend| frontend.has_ingresses == has_ingresses)
    };

    let Some((listener, host)) = subject.split_once('|') else {
        let frontend = with_rules(true).filter(|frontend| frontend.shared_gateway(subject, maps).is_none());
        let direct = frontend.and_then(|frontend| frontend.direct_host(None, subject, maps).ok());
        return Vec::from_iter(direct.map(|direct| (subject.to_owned(), direct.encode(""))));
    };

    let Some(any) = with_rules(false).or(with_rules(true)) else {
        return Vec::new();
    };
    let Ok(direct) = any.direct_host(Some(listener), host, maps) else {
        return Vec::new();
    };

    let mut entries = Vec::new();
    for key in maps.keys_of_listener(listener) {
        let socket = key.split_once('|').unwrap_or_default().0;
        let name = match socket.strip_prefix("routes:").and_then(|rest| rest.rsplit_once(':')) {
            Some((gateway, scheme @ ("http" | "https"))) => with_rules(true)
                .filter(|frontend| frontend.shared_gateway(host, maps).as_deref() == Some(gateway))
                .map(|_| scheme),
            _ if socket.ends_with("/sni") || socket.ends_with("/tls") => None,
            _ => with_rules(false).map(|_| socket),
        };
        if let Some(name) = name.filter(|name| is_token(name))
            && find_listener(socket, host, maps).as_deref() == Some(listener)
        {
            entries.push((format!("{host}|{name}"), direct.encode(listener)));
        }
    }
    entries
}

/// Returns the listener with the most specific name for a host.
fn find_listener(socket: &str, host: &str, maps: &mut dyn RouteMaps) -> Option<Arc<str>> {
    let wildcards = parent_domains(host).map(|domain| format!("*.{domain}"));
    let mut names = [host.to_owned()].into_iter().chain(wildcards).chain([String::new()]);
    names.find_map(|name| {
        maps.get(LISTENERS, &format!("{socket}|{name}"))
            .filter(|found| &**found != "?")
    })
}

/// Returns whether a namespace of the target has closed a path of the host, or all of the listener.
fn has_closed_paths(target: TargetText<'_>, listener: Option<&str>, host: &str, maps: &mut dyn RouteMaps) -> bool {
    let backend_namespace = target.backend.split('_').next().unwrap_or_default();
    let mut is_closed = |namespace: &str, scope: &str| {
        let prefix = format!("{namespace}|{scope}").to_ascii_lowercase();
        !maps.starting_with(CLOSED_PATHS, &prefix).is_empty()
    };

    let own = format!("{host}/");
    let Some(listener) = listener else {
        return is_closed(backend_namespace, &own);
    };
    let wildcard = format!("*.{}/", parent_domains(host).next().unwrap_or_default());
    let scopes = [own, wildcard, format!("{listener}|")];
    let route_namespace = target.route.rsplit('/').nth(1).unwrap_or_default();
    [backend_namespace, route_namespace]
        .into_iter()
        .any(|namespace| scopes.iter().any(|scope| is_closed(namespace, scope)))
}

fn parent_domains(host: &str) -> impl Iterator<Item = &str> {
    host.match_indices('.').map(|(dot, _)| &host[dot + 1..])
}

/// Returns whether a name can be a part of an entry that one command changes.
fn is_token(name: &str) -> bool {
    text::is_word(name, 1..=1024, "-_./:*~%")
}

/// Returns the target and the filters of a line, if the rules can apply them.
fn plain_route(line: &str) -> Result<(TargetText<'_>, Filters), Obstacle> {
    if !CandidateText::is_target(line) {
        return Err(Obstacle::Conditions);
    }
    let text = TargetText::split(CandidateText::first(line));
    if text.is_guarded() {
        return Err(Obstacle::AccessControl);
    }
    if text.backend.is_empty() || text.backend.starts_with(OWN_BACKEND) {
        return Err(Obstacle::NoBackend);
    }
    if text.parameters.is_empty() {
        return Ok((text, Filters::default()));
    }

    let mut target = Target::decode_parameters(text.parameters).ok_or(Obstacle::Options)?;
    let filters = std::mem::take(&mut target.filters);
    if target == Target::default() && filters.shortcut().is_some() {
        Ok((text, filters))
    } else {
        Err(Obstacle::Options)
    }
}

// === impl DirectFrontend ===

impl DirectFrontend {
    /// Decides on a host of the Ingresses, or on one of a listener.
    pub fn direct_host(
        &self,
        listener: Option<&str>,
        host: &str,
        maps: &mut dyn RouteMaps,
    ) -> Result<DirectHost, Obstacle> {
        if let Some(obstacle) = self.obstacle {
            return Err(obstacle);
        }
        if !text::is_host(host) || host.starts_with('*') || !listener.is_none_or(is_token) {
            return Err(Obstacle::NoOwnRoutes);
        }

        let lines = if let Some(listener) = listener {
            maps.starting_with(ROUTES, &format!("{listener}|{host}|"))
        } else {
            let prefix = format!("{host}/");
            if !maps.starting_with(PATTERNS, &prefix).is_empty() {
                return Err(Obstacle::Pattern);
            }
            PLAIN_PATH_MAPS.map(|map| maps.starting_with(map, &prefix)).concat()
        };

        let mut direct: Option<DirectHost> = None;
        for line in &lines {
            let (target, filters) = plain_route(line)?;
            if has_closed_paths(target, listener, host, maps) {
                return Err(Obstacle::ClosedPaths);
            }

            let route = self.settings_of_route(target.backend, filters, listener.is_some(), maps)?;
            direct = Some(match direct {
                Some(others) => others.combined(&route)?,
                None => route,
            });
        }
        direct.ok_or(Obstacle::NoOwnRoutes)
    }

    fn settings_of_route(
        &self,
        backend: &str,
        filters: Filters,
        has_listener: bool,
        maps: &mut dyn RouteMaps,
    ) -> Result<DirectHost, Obstacle> {
        if maps.get("retried-backends.map", backend).is_some() {
            return Err(Obstacle::Retries);
        }

        let has_own_redirect = has_listener || filters.https.is_some();
        let backend_redirects = match maps.get("https-redirect.map", backend) {
            _ if self.redirects_to_https && has_own_redirect => false,
            Some(wanted) => &*wanted == "true",
            None => self.redirects_to_https,
        };
        let backend_hsts = maps.get("hsts.map", backend);
        // The engine decides on a body without a length: it counts it, buffers it, or extends the client's timeout.
        let needs_length = filters.body.is_some() || filters.nginx.is_some() || filters.timeout.is_some();

        Ok(DirectHost {
            needs_https: backend_redirects || filters.https.is_some_and(|status| status != 0),
            max_body_bytes: needs_length.then(|| filters.body.unwrap_or(u64::MAX).min(MAX_BODY_BYTES)),
            hsts: filters
                .hsts
                .unwrap_or_else(|| backend_hsts.as_deref().unwrap_or(&self.hsts).to_owned()),
        })
    }

    /// Returns the shared Gateway that holds a host. The value for the Ingresses is `-`.
    fn shared_gateway(&self, host: &str, maps: &mut dyn RouteMaps) -> Option<Arc<str>> {
        if !self.has_shared_gateways {
            return None;
        }

        maps.get("shared-hosts.map", host)
            .or_else(|| maps.get("shared-parents.map", parent_domains(host).next()?))
            .or_else(|| parent_domains(host).find_map(|domain| maps.get("shared-domains.map", domain)))
            .filter(|owner| owner.contains('/'))
    }
}

// === impl DirectHost ===

impl DirectHost {
    fn combined(self, other: &Self) -> Result<Self, Obstacle> {
        if self.hsts != other.hsts {
            return Err(Obstacle::DifferentHsts);
        }

        Ok(Self {
            needs_https: self.needs_https || other.needs_https,
            max_body_bytes: self.max_body_bytes.into_iter().chain(other.max_body_bytes).min(),
            hsts: self.hsts,
        })
    }

    fn encode(&self, listener: &str) -> String {
        let schemes = if self.needs_https { "https" } else { "any" };
        let body = self.max_body_bytes.map_or("any".to_owned(), |bytes| bytes.to_string());
        format!("{schemes}|{body}|{}|{listener}", text::encode(&self.hsts, ""))
    }
}

// === impl Obstacle ===

impl fmt::Display for Obstacle {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Rules => "a frontend has further request rules, from your hooks, tracing or client certificates",
            Self::RawUrls => "the setting raw_urls is on",
            Self::Proxy => "client_address_header or trusted_proxy_headers changes the headers of trusted proxies",
            Self::NoOwnRoutes => "no route has exactly this host name and a plain path",
            Self::Pattern => "a path of the host is a regular expression",
            Self::Conditions => "a route of the host has several backends, or matches on more than the path",
            Self::AccessControl => "a route of the host has access control, or is closed",
            Self::Options => "a route of the host has an option that only the engine applies",
            Self::NoBackend => "a route of the host has no backend of its own",
            Self::ClosedPaths => "a path of the host is closed",
            Self::Retries => "a backend of the host retries POST requests",
            Self::DifferentHsts => "the routes of the host differ in HSTS",
        })
    }
}
