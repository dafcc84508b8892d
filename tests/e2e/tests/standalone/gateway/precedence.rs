//! Compares random routes and requests with a direct implementation of the specification's precedence, and of
//! haptic's for path patterns.

use std::{cmp::Reverse, fmt::Write as _};

use anyhow::Result;
use fastrand::Rng;
use haptic_e2e::{Connection, HaproxyBuild, Haptic, is_long_run, on_haproxy};
use serde_json::{Value, json};

use super::{PORT, address, apply, backends, label, object, open};

const LISTENERS: [&str; 4] = ["", "*.example.com", "a.example.com", "*.b.example.com"];
const ROUTE_HOSTS: [&str; 7] = [
    "a.example.com",
    "c.example.com",
    "x.b.example.com",
    "*.example.com",
    "*.b.example.com",
    "*.com",
    "*.org",
];
const HOSTS: [&str; 8] = [
    "a.example.com",
    "c.example.com",
    "x.b.example.com",
    "y.x.b.example.com",
    "y.c.example.com",
    "example.com",
    "www.example.org",
    "other.net",
];
const PATHS: [&str; 8] = ["/", "/a", "/a/", "/ab", "/a/b", "/a/b/", "/a/b/c", "/b"];
/// Each pattern with the prefixes that it names, and the paths that it matches.
const PATTERNS: [(&str, &[&str], &[&str]); 4] = [
    ("/[^/]+/b.*", &[], &["/a/b", "/a/b/", "/a/b/c"]),
    ("/a/.*", &["/a"], &["/a/", "/a/b", "/a/b/", "/a/b/c"]),
    ("/a/b/[a-z]*", &["/a", "/a/b"], &["/a/b/", "/a/b/c"]),
    ("/(ab|b)", &["/ab", "/b"], &["/ab", "/b"]),
];
const NAMES: [&str; 2] = ["one", "two"];
const VALUES: [&str; 2] = ["x", "y:^!*>"];

struct Route {
    name: String,
    created: u8,
    guarded: bool,
    listener: Option<usize>,
    hosts: Vec<&'static str>,
    rules: Vec<Vec<Match>>,
}

struct Match {
    path: &'static str,
    exact: bool,
    /// An index of `PATTERNS`, which replaces the path.
    pattern: Option<usize>,
    method: Option<&'static str>,
    headers: Vec<(&'static str, &'static str)>,
    query: Vec<(&'static str, &'static str)>,
}

async fn agrees_with_the_specification(haproxy: HaproxyBuild) -> Result<()> {
    let listener = |(index, host): (usize, &&str)| {
        let hostname = Some(host).filter(|host| !host.is_empty());
        json!({ "name": format!("l{index}"), "protocol": "HTTP", "port": PORT, "hostname": hostname })
    };
    let shop = open(LISTENERS.iter().enumerate().map(listener).collect()).await?;
    shop.add_libraries(&["annotations"])?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    let mut served = 0;
    let mut missed = 0;
    for seed in 0..if is_long_run() { 100 } else { 8 } {
        let rng = &mut Rng::with_seed(seed);
        let routes: Vec<_> = (0..rng.usize(3..14)).map(|number| Route::random(rng, number)).collect();
        let objects = routes
            .iter()
            .map(Route::manifest)
            .chain(routes.iter().filter_map(Route::policy));
        apply(&shop, "random", &objects.collect::<Vec<_>>()).await?;
        let mut connection = Connection::open(address(&shop, PORT)).await?;
        for _ in 0..300 {
            let host = pick(rng, &HOSTS);
            let request = Match::random(rng, 3);
            let text = request.text(host);
            let response = connection.request(&text).await?;
            let expected = expected_rule(&routes, host, &request);
            assert_eq!(response.header("x-rule"), expected.as_deref(), "seed {seed}: {text}");
            assert_eq!(
                response.status,
                if expected.is_some() { 200 } else { 404 },
                "seed {seed}: {text}"
            );
            *(if expected.is_some() { &mut served } else { &mut missed }) += 1;
        }
    }
    assert!(
        served > 500 && missed > 100,
        "the requests are one-sided: {served} served, {missed} missed"
    );
    Ok(())
}

fn expected_rule(routes: &[Route], host: &str, request: &Match) -> Option<String> {
    let listener = (0..LISTENERS.len()).max_by_key(|index| specificity(LISTENERS[*index], host))?;
    let mut candidates = Vec::new();
    for route in routes
        .iter()
        .filter(|route| route.listener.is_none_or(|wanted| wanted == listener))
    {
        let hosts = if route.hosts.is_empty() {
            &[""][..]
        } else {
            &route.hosts
        };
        let Some(host_rank) = hosts.iter().filter_map(|name| specificity(name, host)).max() else {
            continue;
        };
        for (index, rule) in route.rules.iter().enumerate() {
            for found in rule.iter().filter(|found| found.accepts(request)) {
                let stem = if found.pattern.is_some() {
                    ""
                } else {
                    found.path.trim_end_matches('/')
                };
                let path = (found.pattern.is_none() && found.exact, stem, found.pattern.is_some());
                let tests = (found.method.is_some(), found.headers.len(), found.query.len());
                let rank = (Reverse((host_rank, path, tests)), route.created, &route.name, index);
                candidates.push((rank, route.guarded, found.pattern));
            }
        }
    }
    candidates.sort_unstable();
    let best @ ((Reverse((host_rank, (exact, stem, _), _)), ..), guarded, _) = candidates.first()?;
    let mut patterns = candidates
        .iter()
        .filter(|(rank, _, pattern)| pattern.is_some() && rank.0.0.0 == *host_rank);
    let is_named = !exact
        && patterns
            .clone()
            .filter_map(|pattern| pattern.2)
            .any(|index| PATTERNS[index].1.contains(stem));
    let ((_, _, name, index), ..) = patterns
        .next()
        .filter(|first| is_named && (first.1 || !guarded))
        .unwrap_or(best);
    Some(format!("{name}/{index}"))
}

/// Ranks a host name for a host, or returns `None` if it does not match.
fn specificity(name: &str, host: &str) -> Option<(bool, usize)> {
    let matches = name.is_empty() || name == host || name.strip_prefix('*').is_some_and(|end| host.ends_with(end));
    matches.then_some((name == host, name.len()))
}

fn pick(rng: &mut Rng, choices: &[&'static str]) -> &'static str {
    choices[rng.usize(..choices.len())]
}

// === impl Route ===

impl Route {
    fn random(rng: &mut Rng, number: usize) -> Self {
        Self {
            name: format!("route-{number}"),
            created: rng.u8(1..4),
            guarded: rng.u8(..3) == 0,
            listener: rng.bool().then(|| rng.usize(..LISTENERS.len())),
            hosts: (0..rng.usize(..3)).map(|_| pick(rng, &ROUTE_HOSTS)).collect(),
            rules: (0..rng.usize(1..4))
                .map(|_| {
                    (0..rng.usize(1..3))
                        .map(|_| Match {
                            pattern: (rng.u8(..3) == 0).then(|| rng.usize(..PATTERNS.len())),
                            ..Match::random(rng, 1)
                        })
                        .collect()
                })
                .collect(),
        }
    }

    fn manifest(&self) -> Value {
        let rule = |(index, matches): (usize, &Vec<Match>)| {
            let matches: Vec<_> = matches.iter().map(Match::manifest).collect();
            let filters = [label(&format!("{}/{index}", self.name))];
            json!({ "matches": matches, "filters": filters, "backendRefs": backends("web-1") })
        };
        let parent = json!({ "name": "edge", "sectionName": self.listener.map(|index| format!("l{index}")) });
        let rules: Vec<_> = self.rules.iter().enumerate().map(rule).collect();
        let spec = json!({ "parentRefs": [parent], "hostnames": self.hosts, "rules": rules });
        let mut route = object("HTTPRoute", &self.name, spec);
        route["metadata"]["creationTimestamp"] = format!("2026-02-0{}T00:00:00Z", self.created).into();
        route
    }

    /// Returns the access control of a guarded route, which admits the test's requests.
    fn policy(&self) -> Option<Value> {
        let target = json!({ "group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": self.name });
        let mut policy = object(
            "RoutePolicy",
            &self.name,
            json!({ "targetRefs": [target], "denyList": ["192.0.2.1"] }),
        );
        policy["apiVersion"] = "haptic.rs/v1alpha1".into();
        self.guarded.then_some(policy)
    }
}

// === impl Match ===

impl Match {
    /// Returns a match or a request. Each optional part is present in `odds` of 4 cases.
    fn random(rng: &mut Rng, odds: u8) -> Self {
        let pairs = |rng: &mut Rng| {
            let all = NAMES.map(|name| (name, pick(rng, &VALUES)));
            all.into_iter().filter(|_| rng.u8(..4) < odds).collect()
        };
        Self {
            path: pick(rng, &PATHS),
            exact: rng.u8(..4) == 0,
            pattern: None,
            method: (rng.u8(..4) < odds).then(|| pick(rng, &["GET", "DELETE"])),
            headers: pairs(rng),
            query: pairs(rng),
        }
    }

    fn accepts(&self, request: &Self) -> bool {
        let rest = request.path.strip_prefix(self.path.trim_end_matches('/'));
        let is_below = rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
        let is_literal = if self.exact {
            self.path == request.path
        } else {
            is_below
        };
        self.pattern
            .map_or(is_literal, |index| PATTERNS[index].2.contains(&request.path))
            && self
                .method
                .is_none_or(|method| method == request.method.unwrap_or("GET"))
            && self.headers.iter().all(|header| request.headers.contains(header))
            && self.query.iter().all(|parameter| request.query.contains(parameter))
    }

    fn manifest(&self) -> Value {
        let pairs = |pairs: &[(&str, &str)]| -> Vec<Value> {
            pairs
                .iter()
                .map(|(name, value)| json!({ "name": name, "value": value }))
                .collect()
        };
        let literal = (if self.exact { "Exact" } else { "PathPrefix" }, self.path);
        let (kind, value) = self
            .pattern
            .map_or(literal, |index| ("RegularExpression", PATTERNS[index].0));
        json!({
            "path": { "type": kind, "value": value },
            "method": self.method, "headers": pairs(&self.headers), "queryParams": pairs(&self.query),
        })
    }

    fn text(&self, host: &str) -> String {
        let mut text = format!("{} {}?z=1", self.method.unwrap_or("GET"), self.path);
        for (name, value) in &self.query {
            let _ = write!(text, "&{name}={}", value.replace('^', "%5E").replace('>', "%3e"));
        }
        let _ = write!(text, " HTTP/1.1\r\nHost: {host}\r\n");
        for (name, value) in &self.headers {
            let _ = write!(text, "{name}: {value}\r\n");
        }
        text + "\r\n"
    }
}

on_haproxy!(agrees_with_the_specification:
    #[ignore = "make test-proxy, long"]
    matches_as_specified_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    matches_as_specified_on_3_4 = "3.4",
);
