//! A route, and its entries in the maps.
//!
//! One map value determines a route's whole decision, so a route and its policy change in one runtime command. The
//! routes of a listener are in `routes.map`, and their key is `LISTENER|HOST|PREFIX/`, or `LISTENER|HOST|PATH/?` for an
//! exact path. `HOST` is a name, a wildcard or empty. Text from objects is percent-encoded. `line.rs` decodes
//! the values.
//!
//! ```text
//! value      candidate^candidate^…
//! candidate  target, or ?KEY_LENGTH&test&test>WEIGHT*target!WEIGHT*target
//! pointer    ?KEY_LENGTH&test&test>|ROUTE
//! test       SUBJECT:NAME:OPERATOR:TEXT     method, path, header or query; equals or matches
//! target     BACKEND|ROUTE|name=value&name=value
//! ```
//!
//! Every path pattern of a listener is a candidate of its host's line `/`, where it precedes the candidates without
//! one. That line alone orders the patterns. Each prefix that a pattern names gets a pointer, which is a candidate with
//! the pattern's tests and no targets.
//!
//! Routes without a listener have targets of the same form in the maps of plain paths. Their patterns take two maps, so
//! that one Ingress cannot fill a line that it shares with others:
//!
//! | Map | Key | Value |
//! |---|---|---|
//! | `path-regex.map` | Host and a pattern's literal start, in lower case | The objects with it, oldest first |
//! | `path-regex-targets.map` | That key and an object | Its patterns |
//! | `path-regex-targets.map` | Host and pattern | A target |

use std::borrow::Cow;

use serde::Deserialize;

use crate::{CLOSED_BACKEND, Check, Fragments, Lookup, Match, PathType, Target, Test, prefixes, text};

/// The sizes above which the long texts in the targets or the tests of a candidate become fragments.
const INLINE_TARGET_BYTES: usize = 1024;
const INLINE_TEST_BYTES: usize = 2048;
/// Pointers precede all other candidates of their line.
const POINTER_ORDER: [i64; 1] = [-1_000_000];

#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Route {
    /// `NAMESPACE/NAME`, or on a listener `KIND/NAMESPACE/NAME`. Without one, the value is only the backend's name.
    #[serde(default)]
    pub name: String,
    /// The empty name stands for every host.
    pub hosts: Vec<String>,
    /// The listener in the route tables. Without one, the route is on the HTTP and HTTPS ports.
    pub listener: Option<String>,
    #[serde(rename = "match", default)]
    pub matching: Match,
    pub targets: Vec<Target>,
    /// The checks for all targets, or why they are not declared. [`Self::apply_checks`] moves them there.
    #[serde(default)]
    pub checks: Vec<Result<Check, String>>,
    /// Whether other objects of the namespace may declare the same route. Its targets then name only the namespace.
    #[serde(default)]
    pub shared: bool,
    /// The [`Lookup::claims`] of the same object's earlier routes. This route does not declare those entries again.
    #[serde(default)]
    pub claimed: Vec<String>,
    /// Whether any other route with the same host and path wins, without a finding. On a listener, the route
    /// gets the requests that the others do not match.
    #[serde(default)]
    pub yields: bool,
}

#[derive(Debug, Default)]
pub struct RouteEntries {
    /// The value of every entry that has none of its own.
    pub value: String,
    /// The backends that the value names.
    pub backends: Vec<String>,
    pub guard: bool,
    pub order: Vec<i64>,
    pub entries: Vec<MapEntry>,
    /// The route's parts of the lines of `routes.map`.
    pub candidates: Vec<Candidate>,
    pub fragments: Fragments,
}

#[derive(Debug)]
pub struct Candidate {
    pub keys: Vec<String>,
    pub value: String,
    /// The order of a pointer to a path pattern, which replaces that of the route.
    pub order: Option<[i64; 1]>,
    pub shadowed_by_guards: bool,
    /// An identifier that is equal for candidates with the same tests. `None` if this candidate is meant to lose to
    /// such a candidate, which is then not a conflict.
    pub condition: Option<String>,
}

#[derive(Debug)]
pub struct MapEntry {
    pub map: &'static str,
    pub key: String,
    pub value: Option<String>,
    pub join: Option<char>,
}

// === impl Route ===

impl Route {
    /// Adds the route's checks to each target.
    pub fn apply_checks(&mut self) -> Result<(), String> {
        let checks = std::mem::take(&mut self.checks)
            .into_iter()
            .collect::<Result<Vec<_>, _>>();
        let checks = checks.map_err(|problem| format!("a check cannot be enforced: {problem}"))?;
        self.targets
            .iter_mut()
            .for_each(|target| target.checks.extend(checks.iter().cloned()));
        Ok(())
    }

    /// Returns whether a part of the route has no effect unless the library `route-policies` is loaded.
    pub fn needs_policy_rules(&self) -> bool {
        self.targets.iter().any(Target::needs_policy_rules)
    }

    /// Returns whether the route is only a host, a plain path and a backend, so that its map value can be the backend's
    /// name.
    pub fn is_plain(&self) -> bool {
        let is_bare = |target: &Target| {
            *target
                == Target {
                    weight: target.weight,
                    ..Target::new(&target.backend)
                }
        };
        self.listener.is_none()
            && matches!(&self.targets[..], [target] if is_bare(target))
            && self.matching.tests.is_empty()
            && !self.matching.has_pattern()
    }

    /// Validates the route and returns its entries. `lookup` is that of its match, which may have been normalized.
    pub fn entries(&self, lookup: &Lookup) -> Result<RouteEntries, String> {
        self.validate(lookup)?;
        if self.name.is_empty() {
            return Ok(self.plain_entries(lookup));
        }
        let mut entries = RouteEntries {
            backends: self
                .targets
                .iter()
                .flat_map(Target::backends)
                .map(str::to_owned)
                .collect(),
            guard: self
                .targets
                .iter()
                .any(|target| target.restricts_access() || target.backend == CLOSED_BACKEND),
            ..RouteEntries::default()
        };
        let Some(listener) = &self.listener else {
            entries.value = self.inline_value(lookup)?;
            self.hosts
                .iter()
                .for_each(|host| self.add_host(host, lookup, &mut entries));
            return Ok(entries);
        };
        // The ranks of a match are never positive.
        entries.order = self
            .yields
            .then_some(1)
            .into_iter()
            .chain(self.matching.order())
            .collect();
        let covers_all_spellings = self.guard_all_spellings(format!("{listener}|"), &mut entries);
        let decoded = decoded_path(&lookup.path).filter(|_| covers_all_spellings);
        for spelling in decoded
            .map(|path| Lookup { path, ..lookup.clone() })
            .iter()
            .chain([lookup])
        {
            self.add_candidates(listener, spelling, &mut entries)?;
        }
        Ok(entries)
    }

    /// Makes HAProxy apply access control and limits to every spelling of the path. Returns whether there are any.
    fn guard_all_spellings(&self, scope: String, entries: &mut RouteEntries) -> bool {
        // The library `ingress-nginx` has one entry for all hosts.
        let needs_entry = |target: &Target| target.has_limits() && target.filters.nginx.is_none();
        let is_guarded = entries.guard || self.targets.iter().any(needs_entry);
        if is_guarded {
            entries.add("decoded-hosts.map", scope, Some("true".to_owned()));
        }
        is_guarded
    }

    fn add_candidates(&self, listener: &str, lookup: &Lookup, entries: &mut RouteEntries) -> Result<(), String> {
        let key = match lookup.kind {
            PathType::Exact => format!("{}/?", lookup.path),
            _ => format!("{}/", lookup.path.trim_end_matches('/')),
        };
        let keys = |path: &str| {
            self.hosts
                .iter()
                .map(|host| format!("{listener}|{host}|{path}"))
                .collect::<Vec<_>>()
        };
        let (tests, targets) = self.stored_texts(lookup, &mut entries.fragments)?;
        let value = self.value(key.len(), &tests, &targets);
        let condition = (!self.yields).then(|| digest_tests(&tests));
        let candidate = Candidate {
            keys: keys(&key),
            value,
            order: None,
            shadowed_by_guards: false,
            condition,
        };
        entries.candidates.push(candidate);
        let pattern = self.matching.path_pattern().filter(|_| key == "/" && !self.yields);
        // A pointer has the tests of its pattern and no targets.
        let pointer = format!("|{}", text::encode(&self.name, "/"));
        for path in pattern.into_iter().flat_map(prefixes::from_pattern) {
            entries.candidates.push(Candidate {
                keys: keys(&path),
                value: self.value(path.len(), &tests, &pointer),
                order: Some(POINTER_ORDER),
                shadowed_by_guards: !entries.guard,
                condition: None,
            });
        }
        Ok(())
    }

    fn plain_entries(&self, lookup: &Lookup) -> RouteEntries {
        let value = self.targets[0].backend.clone();
        let mut entries = RouteEntries {
            guard: value == CLOSED_BACKEND,
            value,
            ..RouteEntries::default()
        };
        for (map, path) in lookup.keys() {
            self.hosts
                .iter()
                .for_each(|host| entries.add(map, encode_key(host, &path), None));
        }
        entries
    }

    fn validate(&self, lookup: &Lookup) -> Result<(), String> {
        let is_name = |host: &str| text::is_lower_word(host.strip_prefix("*.").unwrap_or(host), 0..=253, ".-");
        if let Some(host) = self.hosts.iter().find(|host| !is_name(host)) {
            return Err(format!("host is not a lower-case DNS name: {host}"));
        }
        if !self.checks.is_empty() {
            return Err("the route's checks are not applied to its targets".to_owned());
        }
        self.matching.validate()?;
        self.targets.iter().try_for_each(Target::validate)?;
        let is_plain = lookup.pattern.is_none() && matches!(lookup.kind, PathType::Exact | PathType::Prefix);
        let is_conditional = self.targets.len() > 1 || !self.matching.tests.is_empty();
        let problem = match &self.listener {
            _ if self.hosts.is_empty() || self.targets.is_empty() => "a route needs a host and a target",
            _ if self.name.is_empty() && self.is_plain() => return Ok(()),
            _ if self.name.is_empty() => "a route with filters, a policy, tests or a pattern needs a name",
            Some(_) if !is_plain => "a route on a listener needs the type exact or prefix; use a test for a regex",
            None if self.name.matches('/').count() != 1 => "a route's name must be NAMESPACE/NAME",
            // When the engine looks up the other ways in which a backend could interpret a path, it does not evaluate
            // tests and weights in these maps.
            None if is_conditional && self.targets.iter().any(Target::restricts_access) => {
                "a route with access control needs a listener for tests or several targets"
            }
            _ => return Ok(()),
        };
        Err(problem.to_owned())
    }

    fn inline_value(&self, lookup: &Lookup) -> Result<String, String> {
        let encoded = self.encode_targets(lookup, &mut |value| value);
        let bytes: usize = encoded.iter().map(String::len).sum();
        if bytes > Target::MAX_BYTES {
            return Err(format!(
                "the address lists, headers and other settings need {bytes} bytes for this path, and the limit is {}",
                Target::MAX_BYTES
            ));
        }
        let tests: Vec<_> = self.matching.tests.iter().map(Test::encode).collect();
        Ok(self.value(0, &tests, &self.weighted(encoded)))
    }

    /// Returns the tests and the weighted targets. Their size is limited, because long texts become fragments.
    fn stored_texts(&self, lookup: &Lookup, fragments: &mut Fragments) -> Result<(Vec<String>, String), String> {
        let mut tests: Vec<_> = self.matching.tests.iter().map(Test::encode).collect();
        if tests.iter().map(String::len).sum::<usize>() > INLINE_TEST_BYTES {
            tests = self
                .matching
                .tests
                .iter()
                .map(|test| test.encode_with(&mut |text| fragments.shorten(text)))
                .collect();
        }
        let mut targets = self.weighted(self.encode_targets(lookup, &mut |value| value));
        if targets.len() > INLINE_TARGET_BYTES {
            Target::check_sizes(&self.targets, &self.name)?;
            targets = self.weighted(self.encode_targets(lookup, &mut |value| fragments.shorten(value)));
        }
        if targets.len() > INLINE_TARGET_BYTES {
            // The route's name stays inline, because the time spent on the tests is charged to its namespace.
            targets = format!("{}|{}", fragments.shorten(targets), text::encode(&self.name, "/"));
        }
        Ok((tests, targets))
    }

    fn encode_targets(&self, lookup: &Lookup, shorten: &mut dyn FnMut(String) -> String) -> Vec<String> {
        let name = if self.shared {
            self.name.trim_end_matches(|c| c != '/')
        } else {
            &self.name
        };
        let encode = |target: &Target| {
            let mut target = Cow::Borrowed(target);
            if let Some(prefix) = target.filters.prefix.clone() {
                let filters = &mut target.to_mut().filters;
                filters
                    .cut
                    .get_or_insert(lookup.path.trim_end_matches('/').len() as u64);
                filters.prefix = Some(prefix.trim_end_matches('/').to_owned()).filter(|stem| !stem.is_empty());
            }
            if target.policy.has_auth_cache() {
                let identity = format!("{:?} {:?}", self.listener, self.matching);
                target.to_mut().policy.name_route(text::digest(&identity, 16));
            }
            target.encode_with(name, shorten)
        };
        self.targets.iter().map(encode).collect()
    }

    fn weighted(&self, encoded: Vec<String>) -> String {
        let weighted = self
            .targets
            .iter()
            .zip(encoded)
            .map(|(target, text)| format!("{}*{text}", target.weight.unwrap_or(1)));
        weighted.collect::<Vec<_>>().join("!")
    }

    fn value(&self, key_length: usize, tests: &[String], targets: &str) -> String {
        let has_fragments = Fragments::are_in(targets) || tests.iter().any(|test| Fragments::are_in(test));
        match targets.split_once('*') {
            Some((_, only)) if self.targets.len() == 1 && tests.is_empty() && !has_fragments => only.to_owned(),
            _ => {
                // A script that does not know fragments cannot parse the second `?`, and fails the request.
                let mark = if has_fragments { "??" } else { "?" };
                let tests: String = tests.iter().flat_map(|test| ["&", test]).collect();
                format!("{mark}{key_length}{tests}>{targets}")
            }
        }
    }

    fn add_host(&self, host: &str, lookup: &Lookup, entries: &mut RouteEntries) {
        let encode_key = |path: &str| encode_key(host, path);
        self.guard_all_spellings(encode_key(""), entries);
        for (map, key) in lookup
            .keys()
            .into_iter()
            .filter(|(map, key)| !self.claimed.contains(&format!("{map}{key}")))
        {
            entries.add(map, encode_key(&key), None);
            if let Some(decoded) = decoded_path(&key).filter(|_| entries.guard) {
                entries.add(map, encode_key(&decoded), None);
            }
        }
        let Some(pattern) = &lookup.pattern else { return };
        let (namespace, name) = self.name.split_once('/').unwrap_or_default();
        let owner = format!("{namespace}:{}", text::digest(name, 12));
        let regex = text::encode(&pattern.regex, "/()?$*.");
        let prefix = pattern.prefix.to_ascii_lowercase();
        let described = format!(
            "{}:{}:{regex}",
            pattern.rank,
            if lookup.kind == PathType::Regex { "" } else { "+" }
        );
        entries.add("path-regex-targets.map", format!("{host}~{regex}"), None);
        entries.join("path-regex-targets.map", format!("{host}{prefix}~{owner}"), described);
        if !self.claimed.contains(&prefix) {
            entries.join(
                "path-regex.map",
                encode_key(&prefix),
                format!("{}:{owner}", prefix.len()),
            );
        }
    }
}

/// Returns a short text for a set of encoded tests.
fn digest_tests(tests: &[String]) -> String {
    let mut tests = tests.to_vec();
    tests.sort();
    if tests.is_empty() {
        "-".to_owned()
    } else {
        text::digest(&tests.join("&"), 16)
    }
}

/// Returns the other spelling of a path with escapes, because a backend reads `/%40admin` and `/@admin` as the same.
fn decoded_path(path: &str) -> Option<String> {
    let decoded = text::rewrite_escapes(path, |byte| {
        b"@:!$&'()*+,=".contains(&byte).then(|| char::from(byte).into())
    });
    (decoded != path).then_some(decoded)
}

/// Returns the key for a host's path, or for the host itself.
fn encode_key(host: &str, path: &str) -> String {
    if host.is_empty() && path.is_empty() {
        "*".to_owned()
    } else {
        [host, path].concat()
    }
}

// === impl RouteEntries ===

impl RouteEntries {
    fn add(&mut self, map: &'static str, key: String, value: Option<String>) {
        self.entries.push(MapEntry {
            map,
            key,
            value,
            join: None,
        });
    }

    fn join(&mut self, map: &'static str, key: String, value: String) {
        self.entries.push(MapEntry {
            map,
            key,
            value: Some(value),
            join: Some('^'),
        });
    }
}
