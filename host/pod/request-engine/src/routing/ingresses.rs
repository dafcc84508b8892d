//! The routes on the ports of the Ingresses: plain paths, and the patterns that can win over them.

use std::{cell::OnceCell, cmp::Reverse, rc::Rc};

use route_model::{CLOSED_BACKEND, CandidateText, text};

use super::{DEFAULT_BACKEND, FoundRoute, Router, TargetText};
use crate::{EngineError, Interrupt, MapName, Search, paths};

/// The route that the maps of plain paths have for one host name.
struct PlainRoute {
    target: Rc<str>,
    kind: PlainKind,
}

#[derive(Clone, Copy, PartialEq)]
enum PlainKind {
    Exact,
    /// A prefix without its final slash.
    PrefixItself,
    Prefix,
    HostDefault,
}

/// A plain route with which patterns compete.
struct CompetingRoute<'a> {
    route: &'a PlainRoute,
    /// The key of its lookup: the host name and the request's path.
    host: &'a [u8],
    path: &'a [u8],
    /// The result of [`Router::stem`], which may take many lookups.
    stem: OnceCell<Option<usize>>,
}

/// The objects that have patterns under one literal prefix, the oldest first.
struct PatternLine {
    prefix_length: usize,
    owners: Rc<str>,
}

struct PatternCandidate {
    rank: usize,
    /// Whether the pattern also has the entries of a plain path.
    claims_prefix: bool,
    key: String,
    stem: usize,
}

fn stem_length(path: &[u8]) -> usize {
    path.strip_suffix(b"/").unwrap_or(path).len()
}

impl Router<'_> {
    /// Returns the route, and the number of host names that the plain lookups have tried.
    pub(super) fn find_ingress(&mut self, path: &[u8], found: Option<&str>) -> Result<(FoundRoute, usize), Interrupt> {
        let (mut route, hosts) = self.search_hosts(path, |path| paths::normalize(&paths::decode(path)), found)?;
        if route.pattern.is_none() {
            // A user-defined rule may have chosen the backend. Otherwise the first target in the map entry wins.
            route.target = found.map(Rc::from).or(route.target.map(first_claim));
        }
        if let Some(line) = route.target.clone().filter(|target| !CandidateText::is_target(target)) {
            route.target = Some(self.choose_in_line(&line, path)?.unwrap_or(DEFAULT_BACKEND.into()));
        }
        Ok((route, hosts))
    }

    /// Returns the target of a path that a backend or a rewrite may reach.
    pub(crate) fn find_ingress_target(&mut self, path: &[u8]) -> Result<Option<Rc<str>>, Interrupt> {
        let (
            FoundRoute {
                target: Some(target), ..
            },
            hosts,
        ) = self.search_hosts(path, paths::decode, None)?
        else {
            return Ok(None);
        };
        let is_closed = self.is_closed(None, TargetText::split(&target), path, hosts)?;
        Ok(Some(if is_closed { CLOSED_BACKEND.into() } else { target }))
    }

    /// `subject` returns the text that patterns must match, and `found` is the target that a rule has chosen.
    fn search_hosts(
        &mut self,
        path: &[u8],
        subject: fn(&[u8]) -> Vec<u8>,
        found: Option<&str>,
    ) -> Result<(FoundRoute, usize), Interrupt> {
        let hosts = self.ingress_hosts();
        let mut tried = 0;
        let mut plain = None;
        while plain.is_none() && tried < hosts.len() {
            plain = self.find_plain(&hosts[tried], path)?;
            tried += 1;
        }
        // Only the host's own patterns compete with a backend that a rule of the user's has chosen.
        let is_preset = found.is_some() && found != plain.as_ref().map(|plain| CandidateText::first(&plain.target));
        for (number, host) in (1..).zip(&hosts[..if is_preset { 1 } else { tried }]) {
            let own = plain.as_ref().filter(|_| number == tried);
            let competitor = own.map(|route| CompetingRoute {
                route,
                host,
                path,
                stem: OnceCell::new(),
            });
            if own.is_none_or(|own| own.kind != PlainKind::Exact)
                && let Some(route) = self.find_pattern(host, path, subject, competitor.as_ref())?
            {
                return Ok((route, tried));
            }
        }
        Ok((
            FoundRoute {
                target: plain.map(|plain| plain.target),
                ..FoundRoute::default()
            },
            tried,
        ))
    }

    fn find_plain(&mut self, host: &[u8], path: &[u8]) -> Result<Option<PlainRoute>, Interrupt> {
        let key = [host, path].concat();
        let maps = [
            (MapName::PathExact, PlainKind::Exact),
            (MapName::PathPrefixExact, PlainKind::PrefixItself),
            (MapName::PathPrefix, PlainKind::Prefix),
        ];
        for (map, kind) in maps {
            if let Some(target) = self.environment.lookup(map, &key)? {
                return Ok(Some(PlainRoute { target, kind }));
            }
        }
        let default = self
            .environment
            .lookup(MapName::HostDefault, if host.is_empty() { b"*" } else { host })?;
        Ok(default.map(|target| PlainRoute {
            target,
            kind: PlainKind::HostDefault,
        }))
    }

    /// Returns the length of a plain route's path without a final slash, or `None` for the host's default route.
    fn stem(&mut self, competitor: &CompetingRoute<'_>) -> Result<Option<usize>, Interrupt> {
        if let Some(stem) = competitor.stem.get() {
            return Ok(*stem);
        }
        let stem = match competitor.route.kind {
            PlainKind::Exact | PlainKind::PrefixItself => Some(stem_length(competitor.path)),
            PlainKind::Prefix => {
                let key_length = self
                    .environment
                    .prefix_length(&[competitor.host, competitor.path].concat(), &competitor.route.target)?;
                let length = key_length
                    .saturating_sub(competitor.host.len())
                    .min(competitor.path.len());
                Some(stem_length(&competitor.path[..length]))
            }
            PlainKind::HostDefault => None,
        };
        Ok(*competitor.stem.get_or_init(|| stem))
    }

    /// Returns whether a pattern takes precedence over the plain route. Within a namespace the longer text wins, but a
    /// wider pattern without access control never wins over a protected path.
    fn wins(
        &mut self,
        candidate: &PatternCandidate,
        target: &str,
        namespace: &str,
        competitor: &CompetingRoute<'_>,
    ) -> Result<bool, Interrupt> {
        if *target == *competitor.route.target {
            return Ok(true);
        }
        let competitor_stem = self.stem(competitor)?;
        let own = TargetText::split(target);
        let other = TargetText::split(&competitor.route.target);
        let is_by_text = namespace == other.namespace()
            && (!candidate.claims_prefix || own.has("nginx=") && other.has("nginx="))
            && (Some(candidate.stem) >= competitor_stem || own.is_guarded() || !other.is_guarded());
        Ok(Some(if is_by_text { candidate.rank } else { candidate.stem }) > competitor_stem)
    }

    /// Returns the pattern of `host` that wins over its plain route. Namespaces are tried by longest literal prefix,
    /// and then oldest first. A long pattern therefore cannot capture another tenant's paths, and is not even read for
    /// them.
    fn find_pattern(
        &mut self,
        host: &[u8],
        path: &[u8],
        subject: fn(&[u8]) -> Vec<u8>,
        competitor: Option<&CompetingRoute<'_>>,
    ) -> Result<Option<FoundRoute>, Interrupt> {
        let lower_path = path.to_ascii_lowercase();
        let lines = self.pattern_lines(host, &lower_path)?;
        if lines.is_empty() {
            return Ok(None);
        }
        let subject = &subject(path);
        let mut namespaces = Vec::new();
        for line in &lines {
            let stem = Some(stem_length(&lower_path[..line.prefix_length]));
            for (namespace, _) in line.owners() {
                let contends = match competitor {
                    Some(competitor) if TargetText::split(&competitor.route.target).namespace() != namespace => {
                        stem > self.stem(competitor)?
                    }
                    _ => true,
                };
                if contends && !namespaces.contains(&namespace) {
                    namespaces.push(namespace);
                }
            }
        }
        for namespace in namespaces {
            for candidate in self.candidates(host, &lower_path, &lines, namespace)? {
                let key = [host, b"~", candidate.key.as_bytes()];
                let Some(target) = self.lookup(MapName::PathRegexTargets, &key)? else {
                    continue;
                };
                if let Some(competitor) = competitor
                    && !self.wins(&candidate, &target, namespace, competitor)?
                {
                    continue;
                }
                let pattern = text::decode(&candidate.key).ok_or(EngineError::InvalidPattern)?;
                if self
                    .environment
                    .search(
                        namespace,
                        Search {
                            pattern: &pattern,
                            subject,
                        },
                    )?
                    .is_some()
                {
                    self.environment
                        .note(format_args!("the path matches the pattern {pattern}"));
                    return Ok(Some(FoundRoute {
                        target: Some(target),
                        listener: None,
                        pattern: Some(pattern),
                    }));
                }
            }
            self.environment.charge(namespace)?;
        }
        Ok(None)
    }

    /// Returns the lines whose prefix starts the path, the longest first.
    fn pattern_lines(&mut self, host: &[u8], mut path: &[u8]) -> Result<Vec<PatternLine>, Interrupt> {
        let mut lines = Vec::new();
        while !path.is_empty()
            && let Some(owners) = self.lookup(MapName::PathRegex, &[host, path])?
        {
            let length = owners.split(':').next().and_then(|length| length.parse::<usize>().ok());
            let prefix_length = length.ok_or(EngineError::InvalidTarget)?.min(path.len());
            path = &path[..prefix_length.saturating_sub(1)];
            lines.push(PatternLine { prefix_length, owners });
        }
        Ok(lines)
    }

    /// Returns a namespace's patterns, the longest first.
    fn candidates(
        &mut self,
        host: &[u8],
        path: &[u8],
        lines: &[PatternLine],
        namespace: &str,
    ) -> Result<Vec<PatternCandidate>, Interrupt> {
        let mut candidates = Vec::new();
        for line in lines {
            let prefix = &path[..line.prefix_length];
            for (_, object) in line.owners().filter(|(owner, _)| *owner == namespace) {
                let key = [host, prefix, b"~", namespace.as_bytes(), b":", object.as_bytes()];
                let patterns = self.lookup(MapName::PathRegexTargets, &key)?.unwrap_or_default();
                candidates.extend(
                    patterns
                        .split('^')
                        .filter_map(|text| PatternCandidate::parse(text, stem_length(prefix))),
                );
            }
        }
        candidates.sort_by_key(|candidate| Reverse(candidate.rank));
        Ok(candidates)
    }
}

impl PatternLine {
    /// Returns the namespace and the digest of each object.
    fn owners(&self) -> impl Iterator<Item = (&str, &str)> {
        self.owners
            .split('^')
            .filter_map(|owner| owner.split_once(':')?.1.split_once(':'))
    }
}

impl PatternCandidate {
    fn parse(text: &str, stem: usize) -> Option<Self> {
        let (rank, rest) = text.split_once(':')?;
        let (claims, key) = rest.split_once(':')?;
        Some(Self {
            rank: rank.parse().ok()?,
            claims_prefix: claims == "+",
            key: key.to_owned(),
            stem,
        })
    }
}

/// Returns the first of the targets in a map entry, without a copy if it is the only one.
fn first_claim(line: Rc<str>) -> Rc<str> {
    let end = CandidateText::first(&line).len();
    if end == line.len() { line } else { line[..end].into() }
}
