//! The route list: every route of a render, with its effective policy.
//!
//! A [`RenderedOutputValidator`](crate::RenderedOutputValidator) gets the list if the operator sets `routes: v1` on its
//! entry in `validators`. A finding at [`Route::position`] lands on the object that declares the route.
//!
//! ```
//! use haptic_plugin_sdk::{Report, Routes, testing};
//!
//! let request = testing::routes(r#"{"host":"shop.example","match":{"type":"exact","path":"/a"},"action":"forward"}"#);
//! let mut report = Report::default();
//! let mut routes = Routes::of(&request)?;
//! while let Some(route) = routes.next_route()? {
//!     if route.is_public() {
//!         report.error(route.position(), format!("{route} needs a login"));
//!     }
//! }
//! assert_eq!(report.errors()[0].message, "shop.example/a needs a login");
//! # Ok::<(), haptic_plugin_sdk::PluginError>(())
//! ```
//!
//! The list may gain fields and values. Unknown fields are ignored, and an unknown value is its enum's `Unknown`.

mod fields;
#[cfg(test)]
mod tests;

use std::{
    borrow::Cow,
    collections::BTreeMap,
    fmt::{self, Write as _},
};

use serde::Deserialize;

use self::fields::Text;
pub use self::fields::{
    Access, Action, Backend, Certificate, Limits, Listener, LoginMethod, Match, MatchType, Owner, Port, Protocol, Rate,
    Tls,
};
use crate::{Lines, PluginError, Position, RenderedOutput};

/// The path of the list among the request's files.
pub const PATH: &str = "routes.v1.jsonl";

/// The most characters of a route's name, so that tenants' long paths do not exhaust the plugin's output limit.
const MAX_NAME_CHARACTERS: usize = 120;

/// A reader that yields the routes of a request one by one, buffering one chunk of the list at a time.
pub struct Routes<'a> {
    lines: Lines<'a>,
}

/// One host and one match, with its effective policy. Its text is borrowed from the reader's buffer.
///
/// It displays as its host and path, shortened and without control characters, which suits a message.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[non_exhaustive]
pub struct Route<'a> {
    /// The object that declares the route. A route of the configuration itself has none.
    #[serde(borrow)]
    pub owner: Option<Owner<'a>>,
    /// `None` on the ports of the Ingresses.
    #[serde(borrow)]
    pub listener: Option<Listener<'a>>,
    /// A name or a wildcard. Empty for any host.
    #[serde(borrow, default)]
    pub host: Cow<'a, str>,
    /// The kind of traffic.
    #[serde(default)]
    pub protocol: Protocol,
    /// The requests that the route takes.
    #[serde(borrow, default, rename = "match")]
    pub matches: Match<'a>,
    /// What HAProxy does with them.
    pub action: Action,
    /// How connections are encrypted.
    #[serde(default)]
    pub tls: Tls,
    /// Who can reach a backend.
    #[serde(default)]
    pub access: Access,
    /// The limits of requests and responses.
    #[serde(default)]
    pub limits: Limits,
    #[serde(skip)]
    source: Source<'a>,
}

/// A route's line in the list.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Source<'a> {
    number: u32,
    text: &'a str,
}

// === impl Routes ===

impl<'a> Routes<'a> {
    /// Creates a reader at the first route. Fails if the operator has not enabled the list for this validator.
    pub fn of(request: &'a RenderedOutput) -> Result<Self, PluginError> {
        // Each path costs a call to the host, which sorts the files. A request in a test may be unsorted.
        let sorted = request.files.binary_search_by(|file| file.path().cmp(PATH)).ok();
        let index = sorted.or_else(|| request.files.iter().position(|file| file.path() == PATH)).ok_or_else(|| {
            PluginError::new("the request has no route list; set `routes: v1` on this plugin's entry in `validators`")
        })?;
        Ok(Self { lines: Lines::of(&request.files[index]) })
    }

    /// Returns the next route, or `None` at the end of the list. Fails on a line that is not a route.
    pub fn next_route(&mut self) -> Result<Option<Route<'_>>, PluginError> {
        let Some(line) = self.lines.next_line() else { return Ok(None) };
        let text = std::str::from_utf8(line.text).map_err(|_| invalid_line(line.number))?;
        let source = Source { number: line.number, text };
        let mut route: Route = source.parse()?;
        route.source = source;
        Ok(Some(route))
    }
}

// === impl Route ===

impl<'a> Route<'a> {
    /// Returns whether any client can reach a backend without credentials.
    pub fn is_public(&self) -> bool {
        self.action == Action::Forward && !self.access.login && self.access.networks.is_empty()
    }

    /// Returns whether the route takes only paths below `directory`, which must end with `/`. A regular expression
    /// never counts, because it can take any path, however it starts.
    pub fn is_under(&self, directory: &str) -> bool {
        let path = &*self.matches.path;
        match self.matches.kind {
            MatchType::Exact | MatchType::Begin => path.starts_with(directory),
            MatchType::Prefix => path.starts_with(directory) || directory.strip_suffix('/') == Some(path),
            MatchType::Regex | MatchType::Any | MatchType::Unknown => false,
        }
    }

    /// Returns the position for [`Report::error`](crate::Report::error) and [`Report::warn`](crate::Report::warn) that
    /// puts a finding on the route's owner.
    pub fn position(&self) -> Position {
        Position::at(PATH, self.source.number, 1)
    }

    /// Returns whether the owner has this label with this value. Each call parses the route again, so test it last.
    pub fn has_label(&self, name: &str, value: &str) -> Result<bool, PluginError> {
        Ok(self.parse_labels()?.iter().any(|(key, text)| key.0 == name && text.0 == value))
    }

    /// Returns the owner's labels. Each call parses the route again.
    pub fn labels(&self) -> Result<BTreeMap<Cow<'a, str>, Cow<'a, str>>, PluginError> {
        Ok(self.parse_labels()?.into_iter().map(|(key, text)| (key.0, text.0)).collect())
    }

    /// Returns the backends. Each call parses the route again.
    pub fn backends(&self) -> Result<Vec<Backend<'a>>, PluginError> {
        #[derive(Deserialize)]
        struct WithBackends<'a> {
            #[serde(borrow, default)]
            backends: Vec<Backend<'a>>,
        }
        Ok(self.source.parse::<WithBackends>()?.backends)
    }

    fn parse_labels(&self) -> Result<BTreeMap<Text<'a>, Text<'a>>, PluginError> {
        #[derive(Deserialize)]
        struct WithOwner<'a> {
            #[serde(borrow, default)]
            owner: WithLabels<'a>,
        }
        #[derive(Default, Deserialize)]
        struct WithLabels<'a> {
            #[serde(borrow, default)]
            labels: BTreeMap<Text<'a>, Text<'a>>,
        }
        Ok(self.source.parse::<WithOwner>()?.owner.labels)
    }
}

impl fmt::Display for Route<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let host = if self.host.is_empty() { "*" } else { &self.host };
        let mut characters = host.chars().chain(self.matches.path.chars());
        for character in characters.by_ref().take(MAX_NAME_CHARACTERS) {
            f.write_char(if character.is_control() { char::REPLACEMENT_CHARACTER } else { character })?;
        }
        if characters.next().is_some() { f.write_char('…') } else { Ok(()) }
    }
}

// === impl Source ===

impl<'a> Source<'a> {
    fn parse<T: Deserialize<'a>>(self) -> Result<T, PluginError> {
        serde_json::from_str(self.text).map_err(|_| invalid_line(self.number))
    }
}

fn invalid_line(number: u32) -> PluginError {
    PluginError::new(format!("line {number} of {PATH} is not a route; `haptic render --routes` prints a valid list"))
}
