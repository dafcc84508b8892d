//! Decides whether a regex path wins over the plain path, as `route-patterns.lua` does.

use std::cmp::Reverse;

use route_model::{CLOSED_BACKEND, Regex, text};

use crate::{
    paths::{MatchKind, PlainMatch, namespace_of},
    render::{MapEntry, Render},
    request::Request,
};

const PREFIXES: &str = "maps/path-regex.map";
const TARGETS: &str = "maps/path-regex-targets.map";

pub(crate) struct PatternMatch {
    pub(crate) pattern: String,
    pub(crate) entry: MapEntry,
}

/// The patterns of one host, and the plain path that they compete with.
struct Contest<'a> {
    host: &'a str,
    path: String,
    subject: String,
    plain: Option<&'a str>,
    /// The length of the plain path, or `None` if this host has none.
    taken: Option<usize>,
}

/// An object with patterns under a literal prefix.
struct Owner {
    prefix: String,
    namespace: String,
    digest: String,
}

struct Candidate {
    rank: usize,
    claims_prefix: bool,
    key: String,
    stem: usize,
}

/// Returns the pattern that takes the request. Patterns that need PCRE are added to `unevaluated`.
pub(crate) fn find(
    render: &mut Render<'_>,
    request: &Request,
    plain: Option<&PlainMatch>,
    unevaluated: &mut Vec<String>,
) -> Option<PatternMatch> {
    let subject = text::normalize_path(&text::decode(&request.path).unwrap_or_else(|| request.path.clone()));
    for host in &request.hosts() {
        let own = plain.filter(|plain| plain.host == *host);
        if own.is_some_and(|own| own.by == MatchKind::Exact) {
            return None;
        }
        let contest = Contest {
            host,
            path: request.path.to_ascii_lowercase(),
            subject: subject.clone(),
            plain: plain.map(|plain| plain.entry.value.as_str()),
            taken: own.filter(|own| own.by != MatchKind::Host).map(|own| stem_length(&own.entry.key) - host.len()),
        };
        let winner = contest.winner(render, unevaluated);
        if winner.is_some() || own.is_some() {
            return winner;
        }
    }
    None
}

fn stem_length(path: &str) -> usize {
    path.strip_suffix('/').unwrap_or(path).len()
}

fn is_guarded(target: &str) -> bool {
    target.starts_with(CLOSED_BACKEND) || target.contains("|guard=1") || target.contains("&guard=1")
}

fn is_nginx(target: &str) -> bool {
    target.contains("|nginx=") || target.contains("&nginx=")
}

impl Contest<'_> {
    fn winner(&self, render: &mut Render<'_>, unevaluated: &mut Vec<String>) -> Option<PatternMatch> {
        let owners = self.owners(render);
        let plain_namespace = self.plain.map(namespace_of);
        let contends =
            |owner: &&Owner| Some(stem_length(&owner.prefix)) > self.taken || plain_namespace == Some(&owner.namespace);
        let namespaces = owners.iter().filter(contends).map(|owner| owner.namespace.clone());
        for namespace in translation::distinct(namespaces.collect()) {
            for candidate in self.candidates(render, owners.iter().filter(|owner| owner.namespace == namespace)) {
                let Some(entry) = render.entry(TARGETS, &format!("{}~{}", self.host, candidate.key)) else { continue };
                // Within a namespace the longer text wins, but a wider open pattern never takes a protected path.
                let by_text = plain_namespace == Some(&namespace)
                    && (!candidate.claims_prefix || is_nginx(&entry.value) && self.plain.is_some_and(is_nginx))
                    && (Some(candidate.stem) >= self.taken
                        || is_guarded(&entry.value)
                        || !self.plain.is_some_and(is_guarded));
                let length = if by_text { candidate.rank } else { candidate.stem };
                if self.plain != Some(&entry.value) && Some(length) <= self.taken {
                    continue;
                }
                let pattern = text::decode(&candidate.key).unwrap_or_default();
                match Regex::new(&pattern) {
                    Ok(regex) if regex.is_match(&self.subject) => return Some(PatternMatch { pattern, entry }),
                    Ok(_) => {}
                    Err(_) => unevaluated.push(pattern),
                }
            }
        }
        None
    }

    /// Returns the owners by longer prefix, and then by age.
    fn owners(&self, render: &mut Render<'_>) -> Vec<Owner> {
        let lines = render.prefixes(PREFIXES, &format!("{}{}", self.host, self.path));
        let owner = |line: &MapEntry, part: &str| {
            let (namespace, digest) = part.split_once(':')?.1.split_once(':')?;
            let prefix = line.key.strip_prefix(self.host)?.to_owned();
            Some(Owner { prefix, namespace: namespace.to_owned(), digest: digest.to_owned() })
        };
        lines.iter().flat_map(|line| line.value.split('^').filter_map(move |part| owner(line, part))).collect()
    }

    /// Returns the patterns of these owners, the longest first.
    fn candidates<'o>(&self, render: &mut Render<'_>, owners: impl Iterator<Item = &'o Owner>) -> Vec<Candidate> {
        let mut candidates = Vec::new();
        for Owner { prefix, namespace, digest } in owners {
            let Some(line) = render.entry(TARGETS, &format!("{}{prefix}~{namespace}:{digest}", self.host)) else {
                continue;
            };
            candidates.extend(line.value.split('^').filter_map(|part| {
                let (rank, rest) = part.split_once(':')?;
                let (claims, key) = rest.split_once(':')?;
                let (rank, stem) = (rank.parse().ok()?, stem_length(prefix));
                Some(Candidate { rank, claims_prefix: claims == "+", key: key.to_owned(), stem })
            }));
        }
        candidates.sort_by_key(|candidate| Reverse(candidate.rank));
        candidates
    }
}
