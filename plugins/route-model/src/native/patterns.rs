//! Patterns that take exactly the paths under their literal prefix, so that the maps of plain paths find them.
//!
//! Such a route keeps a request unless a pattern has a longer prefix, or ranks at least as high. Rivals of the second kind
//! have the keys `LENGTH:HOST/PREFIX` in `path-regex.map`, for each length of a simple tail that they reach.

use crate::{Lookup, Match, PathType, Route, text};

pub(super) const ANYTHING: &str = "(.*)";
pub(super) const SEGMENTS: &str = "(/|$)(.*)";
const TAILS: [&str; 3] = ["", ANYTHING, SEGMENTS];

#[derive(Clone, Copy)]
pub(crate) struct SimplePattern<'a> {
    pub(super) prefix: &'a str,
    pub(super) tail: &'a str,
}

/// Returns whether `regex` matches each path without escapes and dot segments that the lookup gives to its route.
pub(super) fn always_matches(regex: &str, matching: &Match, lookup: &Lookup) -> bool {
    let is_literal = matching.kind != PathType::Regex && lookup.path == matching.path;
    lookup.pattern.as_ref().is_some_and(|pattern| pattern.regex == regex)
        && (is_literal || lookup.kind == PathType::Regex || SimplePattern::of(matching).is_some())
}

impl<'a> SimplePattern<'a> {
    pub(super) fn of(matching: &'a Match) -> Option<Self> {
        let (prefix, tail) = matching.path.split_at(text::word_prefix(&matching.path, "/_~-").len());
        let is_simple = match matching.kind {
            PathType::Regex => TAILS.contains(&tail) && !(tail == SEGMENTS && prefix.ends_with('/')),
            PathType::Begin => matching.ignore_case && tail.is_empty(),
            _ => false,
        };
        (is_simple && prefix.starts_with('/') && !prefix.contains("//")).then_some(Self { prefix, tail })
    }

    /// Returns the route's pattern if, among equal ones, the route that has the plain path also comes first.
    fn of_route(route: &'a Route) -> Option<Self> {
        let is_first = route.matching.ignore_case && !route.yields && route.claimed.is_empty();
        Self::of(&route.matching).filter(|it| is_first && !it.prefix.contains(|c: char| c.is_ascii_uppercase()))
    }

    /// Returns the value of the parameter `claims`: the lengths of the tail and of the prefix.
    pub(crate) fn claim(route: &'a Route) -> Option<String> {
        let pattern = Self::of_route(route).filter(|_| route.hosts.iter().all(|host| is_name(host)))?;
        Some(format!("{}:{}", pattern.tail.len(), pattern.prefix.len()))
    }

    /// Returns the keys that mark the route's pattern as a rival on this host.
    pub(crate) fn rival_keys(route: &'a Route, host: &str, lookup: &Lookup) -> Vec<String> {
        let Some(pattern) = lookup.pattern.as_ref().filter(|_| is_name(host)) else { return Vec::new() };
        let own = Self::of_route(route).map(|it| it.tail.len());
        let reached = |length: &usize| pattern.prefix.len() + length <= pattern.rank && own != Some(*length);
        let key = |length| format!("{length}:{host}{}", pattern.prefix.to_ascii_lowercase());
        TAILS.map(str::len).into_iter().filter(reached).map(key).collect()
    }
}

/// The patterns of a request's own host name precede the routes of a wildcard.
fn is_name(host: &str) -> bool {
    !host.is_empty() && !host.starts_with('*')
}
