//! Decodes a line of the route maps. `route.rs` has its grammar, and encodes it.
//!
//! The request engine calls these functions for requests, so they allocate nothing. All texts are parts of the line:
//! they are still percent-encoded, and may refer to [`Fragments`](crate::Fragments).

#[cfg(test)]
mod tests;

use memchr::memchr;

use crate::{CLOSED_BACKEND, DEFAULT_BACKEND, MOVED_BACKEND, Operator, Subject};

/// One of the alternatives in a line.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum CandidateText<'a> {
    /// The text of a target that takes every request.
    Target(&'a str),
    /// The key of a fragment with further candidates.
    Page(&'a str),
    Conditional(ConditionalText<'a>),
}

/// A candidate with tests, weights or fragments.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ConditionalText<'a> {
    /// The length of the path in the line's key.
    pub key_length: usize,
    /// `KEY_LENGTH&test&test`.
    head: &'a str,
    /// `WEIGHT*TARGET!…`, the keys of its fragments, or nothing for a pointer to a path pattern.
    pub targets: &'a str,
    /// `None` if it names no route.
    pub route: Option<&'a str>,
}

/// The parts of the text `SUBJECT:NAME:OPERATOR:VALUE`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TestText<'a> {
    pub subject: Subject,
    /// The name of the header or query parameter.
    pub name: &'a str,
    pub operator: Operator,
    pub value: &'a str,
    /// The first half of the SHA-256 of a stored value, as hex.
    pub digest: Option<&'a str>,
}

/// The parts of the text `WEIGHT*TARGET`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct WeightedText<'a> {
    /// At least 1.
    pub weight: u32,
    pub target: &'a str,
}

/// The parts of the text `BACKEND|ROUTE|PARAMETERS`. The last two are optional.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TargetText<'a> {
    pub backend: &'a str,
    pub route: &'a str,
    pub parameters: &'a str,
}

// === impl CandidateText ===

impl<'a> CandidateText<'a> {
    /// Returns the texts of the candidates in a line or a page, in the order in which they are tried.
    pub fn split(line: &'a str) -> impl Iterator<Item = &'a str> {
        line.split('^').filter(|text| !matches!(*text, "" | "?"))
    }

    /// Returns the line up to the end of its first candidate.
    #[inline]
    pub fn first(line: &'a str) -> &'a str {
        split_at_byte(line, b'^').0
    }

    /// Returns whether the text starts with a target that takes every request.
    #[inline]
    pub fn is_target(text: &str) -> bool {
        !text.starts_with('?')
    }

    /// Parses the text of one candidate. Returns `None` if it is invalid.
    pub fn parse(text: &'a str) -> Option<Self> {
        let Some(rest) = text.strip_prefix('?') else {
            return Some(Self::Target(text));
        };
        if rest.starts_with('@') {
            return Some(Self::Page(rest));
        }

        ConditionalText::parse(rest.trim_start_matches('?')).map(Self::Conditional)
    }

    /// Returns the name of its route. A page has none, and neither has a hop to another frontend.
    pub fn route(self) -> Option<&'a str> {
        match self {
            Self::Target(target) => route_of(target),
            Self::Page(_) => None,
            Self::Conditional(conditional) => conditional.route,
        }
    }

    pub fn has_tests(self) -> bool {
        matches!(self, Self::Conditional(conditional) if conditional.tests().next().is_some())
    }
}

// === impl ConditionalText ===

impl<'a> ConditionalText<'a> {
    /// Returns the texts of its tests.
    pub fn tests(self) -> impl Iterator<Item = &'a str> {
        self.head.split('&').skip(1)
    }

    fn parse(text: &'a str) -> Option<Self> {
        let (head, list) = text.split_once('>')?;
        let key_length = split_at_byte(head, b'&').0.parse().ok()?;

        // The route's name follows the keys of a stored list, and is all that a pointer has.
        let first = split_at_byte(list, b'!').0;
        let targets = if list.starts_with(['@', '|']) {
            TargetText::split(first).backend
        } else {
            list
        };

        Some(Self {
            key_length,
            head,
            targets,
            route: route_of(first),
        })
    }
}

// === impl TestText ===

impl<'a> TestText<'a> {
    /// Returns `None` if the test is invalid.
    pub fn parse(text: &'a str) -> Option<Self> {
        let mut fields = text.split(':');
        let subject = Subject::from_name(fields.next()?)?;
        let name = fields.next()?;
        let operator = fields.next()?;
        let value = fields.next()?;
        let digest = fields.next();
        if fields.next().is_some() {
            return None;
        }

        let operator = match operator {
            "equals" => Operator::Equals,
            "matches" if digest.is_none() => Operator::Matches,
            _ => return None,
        };
        Some(Self {
            subject,
            name,
            operator,
            value,
            digest,
        })
    }
}

// === impl WeightedText ===

impl<'a> WeightedText<'a> {
    /// Parses the targets of a candidate. An invalid one is `None`.
    pub fn parse_all(list: &'a str) -> impl Iterator<Item = Option<Self>> {
        list.split('!').map(Self::parse)
    }

    #[inline]
    fn parse(text: &'a str) -> Option<Self> {
        let (weight, target) = text.split_once('*')?;
        let weight = weight.parse::<u32>().ok().filter(|weight| *weight > 0)?;
        Some(Self { weight, target })
    }
}

// === impl TargetText ===

impl<'a> TargetText<'a> {
    #[inline]
    pub fn split(text: &'a str) -> Self {
        let (backend, rest) = split_at_byte(text, b'|');
        let (route, parameters) = split_at_byte(rest, b'|');
        Self {
            backend,
            route,
            parameters,
        }
    }

    /// Returns the name and the value of each parameter.
    pub fn named_values(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.parameters
            .split('&')
            .filter_map(|parameter| parameter.split_once('='))
    }

    /// Returns whether a parameter starts with `start`. Fragments need not be expanded first, because they replace only
    /// values.
    #[inline]
    pub fn has(self, start: &str) -> bool {
        self.parameters.split('&').any(|parameter| parameter.starts_with(start))
    }

    #[inline]
    pub fn is_closed(self) -> bool {
        self.backend.starts_with(CLOSED_BACKEND)
    }

    /// Returns whether this target delegates the request to the route tables of a Gateway.
    #[inline]
    pub fn is_moved(self) -> bool {
        self.backend == MOVED_BACKEND
    }

    #[inline]
    pub fn is_guarded(self) -> bool {
        self.is_closed() || self.has("guard=1")
    }

    /// Returns whether this is the route for a host's remaining paths, which protects no backend.
    #[inline]
    pub fn is_remainder(self) -> bool {
        self.backend == DEFAULT_BACKEND && !self.route.is_empty()
    }

    /// Returns the namespace in the route of an Ingress, or else in the name of its backend.
    #[inline]
    pub fn namespace(self) -> &'a str {
        self.route
            .split_once('/')
            .or(self.backend.split_once('_'))
            .map_or(self.backend, |(namespace, _)| namespace)
    }
}

/// Returns `None` if the target has only a backend.
fn route_of(target: &str) -> Option<&str> {
    let text = TargetText::split(target);
    (text.backend.len() < target.len()).then_some(text.route)
}

/// Returns the texts before and after the first occurrence of an ASCII character. Without one, the second is empty.
#[inline]
fn split_at_byte(text: &str, separator: u8) -> (&str, &str) {
    match memchr(separator, text.as_bytes()) {
        Some(end) => (&text[..end], &text[end + 1..]),
        None => (text, ""),
    }
}
