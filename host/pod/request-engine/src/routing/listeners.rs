//! The search in the route tables of a listener.
//!
//! The tables apply to a bind whose name starts with `routes:`. The name identifies the socket, because the destination
//! port changes with the PROXY protocol.
//!
//! 1. The most specific host name selects the listener, by the key `SOCKET|HOST` in `listeners.map`. A request never
//!    falls through to another listener.
//! 2. The path is looked up in `routes.map` with `/?` appended. One longest-prefix lookup then finds an exact path
//!    first, and otherwise the longest prefix of whole segments. TLS and TCP routes use the SNI name and the path `/`.
//! 3. If no candidate passes its tests, the search continues with shorter prefixes, then with the wildcards of the
//!    name, and then with the empty host. With `untrusted_tenants`, a last candidate without a route in the line `/` of
//!    a name ends the search before another tenant's wider name.
//!
//! A marker key that ends in `|/` shows that a socket or listener has a wildcard, so the others need no lookup for one.

use std::rc::Rc;

use route_model::{CandidateText, Restrictions, Target, Winner};

use super::{
    AMBIGUOUS_BACKEND, DEFAULT_BACKEND, FoundRoute, MISDIRECTED_BACKEND, Router, TargetText,
    candidates::{Candidate, CandidatePage, TableLookup},
    host_names,
};
use crate::{EngineError, Interrupt, Listener, MapName};

/// The name of the listener for a host that has none.
const NO_LISTENER: &str = "-";
const MAX_KEY_PATH_BYTES: usize = 4096;
/// A change can delete a fragment during a search, which then starts again.
const MAX_ATTEMPTS: usize = 4;

/// The result of matching a request against the candidates of one line in a route table.
#[derive(Default)]
struct LineMatch {
    target: Option<Rc<str>>,
    /// The length of the path in the line's key.
    key_length: usize,
    /// The pages that have pointers to path patterns.
    pointers: Vec<Rc<CandidatePage>>,
}

#[derive(Clone, Copy, PartialEq)]
enum CandidateFilter {
    All,
    PathPatterns,
}

impl Router<'_> {
    pub(super) fn find_on_listener(
        &mut self,
        Listener { socket, server_name }: Listener<'_>,
        path: &[u8],
        found: Option<&str>,
    ) -> Result<FoundRoute, Interrupt> {
        let listener = self.find_listener(socket, self.host)?;
        // A connection belongs to the listener of its SNI name, and may not reach another one through the Host header.
        let other_name = server_name.filter(|name| *name != self.host && *listener != *NO_LISTENER);
        let is_misdirected = other_name.map(|name| self.find_listener(socket, name)).transpose()?;
        let target = match found.filter(|found| CandidateText::is_target(found) && *found != DEFAULT_BACKEND) {
            _ if is_misdirected.is_some_and(|other| other != listener) => MISDIRECTED_BACKEND.into(),
            Some(found) => found.into(),
            None => self
                .search_tables(&listener, path, None)?
                .unwrap_or(DEFAULT_BACKEND.into()),
        };
        Ok(FoundRoute {
            target: Some(target),
            listener: Some(listener),
            pattern: None,
        })
    }

    pub(super) fn find_listener(&mut self, socket: &str, host: &[u8]) -> Result<Rc<str>, Interrupt> {
        for name in host_names(host) {
            if let Some(listener) = self.lookup(MapName::Listeners, &[socket.as_bytes(), b"|", &name])?
                && *listener != *"?"
            {
                return Ok(listener);
            }
        }
        Ok(NO_LISTENER.into())
    }

    /// Returns the target of a line in the maps of the Ingresses.
    pub(super) fn choose_in_line(&mut self, line: &str, path: &[u8]) -> Result<Option<Rc<str>>, Interrupt> {
        Ok(self
            .choose(&mut TableLookup::new(path, None), line, CandidateFilter::All)?
            .target)
    }

    /// Searches a listener's route tables. `routed` is the request's target if `path` is another interpretation of its
    /// path.
    pub(super) fn search_tables(
        &mut self,
        listener: &str,
        path: &[u8],
        routed: Option<&str>,
    ) -> Result<Option<Rc<str>>, Interrupt> {
        let missing = Err(EngineError::MissingFragment.into());
        let mut attempts = (0..MAX_ATTEMPTS).map(|_| self.search_once(listener, &mut TableLookup::new(path, routed)));
        attempts.find(|result| *result != missing).unwrap_or(missing.clone())
    }

    /// Tries shorter paths and then wider host names. It steps from entry to entry, so a long path costs no more.
    fn search_once(&mut self, listener: &str, lookup: &mut TableLookup<'_>) -> Result<Option<Rc<str>>, Interrupt> {
        // `OPTIONS *` and `CONNECT` have no path, and thus no route.
        if !lookup.path.starts_with(b"/") {
            return Ok(None);
        }
        let mut full_path = [lookup.path, b"/?"].concat();
        full_path.truncate(MAX_KEY_PATH_BYTES);
        for name in host_names(self.host) {
            let host = [listener.as_bytes(), b"|", &name, b"|"].concat();
            let mut path = &full_path[..];
            while !path.is_empty()
                && let Some(line) = self.lookup(MapName::Routes, &[&host, path])?
            {
                let LineMatch {
                    target,
                    key_length,
                    pointers,
                } = self.choose(lookup, &line, CandidateFilter::All)?;
                if let Some(target) = target {
                    return self.follow_pointers(lookup, &host, &pointers, target).map(Some);
                }
                path = &path[..key_length.min(path.len()).saturating_sub(1)];
            }
        }
        Ok(None)
    }

    /// Selects a target of the first candidate that passes its tests.
    fn choose(
        &mut self,
        lookup: &mut TableLookup<'_>,
        line: &str,
        filter: CandidateFilter,
    ) -> Result<LineMatch, Interrupt> {
        let mut choice = LineMatch::default();
        let mut open = vec![(self.read_page(lookup, line)?, 0)];
        while let Some((page, start)) = open.pop() {
            for (position, candidate) in page.candidates.iter().enumerate().skip(start) {
                match candidate {
                    Candidate::Page(key) => {
                        open.extend([(Rc::clone(&page), position + 1), (self.read_page(lookup, key)?, 0)]);
                        break;
                    }
                    Candidate::Target(target) => {
                        choice.target = (filter == CandidateFilter::All).then(|| Rc::clone(target));
                    }
                    Candidate::Conditional(conditional) => {
                        choice.key_length = conditional.key_length;
                        if conditional.is_pointer() {
                            if !choice.pointers.last().is_some_and(|last| Rc::ptr_eq(last, &page)) {
                                choice.pointers.push(Rc::clone(&page));
                            }
                        } else if (filter == CandidateFilter::All || conditional.tests_path())
                            && self.passes(lookup, conditional)?
                        {
                            choice.target = Some(self.select_target(lookup, conditional)?);
                        }
                    }
                }
                if choice.target.is_some() {
                    open.clear();
                    break;
                }
            }
            self.environment.charge(&page.tenant)?;
        }
        Ok(choice)
    }

    /// Chooses between a prefix's target and the host's path patterns. A pointer is a candidate without targets that
    /// stands for such a pattern. If one passes its tests, the host's first matching pattern competes with the prefix.
    fn follow_pointers(
        &mut self,
        lookup: &mut TableLookup<'_>,
        host: &[u8],
        pages: &[Rc<CandidatePage>],
        prefix: Rc<str>,
    ) -> Result<Rc<str>, Interrupt> {
        for page in pages {
            for candidate in &page.candidates {
                if let Candidate::Conditional(pointer) = candidate
                    && pointer.is_pointer()
                    && self.passes(lookup, pointer)?
                {
                    let patterns = self.lookup(MapName::Routes, &[host, b"/"])?.unwrap_or_default();
                    return match self.choose(lookup, &patterns, CandidateFilter::PathPatterns)?.target {
                        Some(pattern) => self.select_stricter(pattern, prefix),
                        None => Ok(prefix),
                    };
                }
            }
            self.environment.charge(&page.tenant)?;
        }
        Ok(prefix)
    }

    /// Returns the target for a request that both match. It has the access control of both, or rejects the request.
    fn select_stricter(&mut self, pattern: Rc<str>, prefix: Rc<str>) -> Result<Rc<str>, Interrupt> {
        let pattern_target = TargetText::split(&pattern);
        let prefix_target = TargetText::split(&prefix);
        let restrictions = |text| {
            Target::decode(text)
                .map(|(target, _)| Restrictions::from_target(&target))
                .ok_or(EngineError::InvalidTarget)
        };
        let winner = if !prefix_target.is_guarded() || pattern_target.is_closed() {
            Winner::Pattern
        } else if !pattern_target.is_guarded() || prefix_target.is_closed() {
            Winner::Prefix
        } else {
            let [own, other] =
                [&*pattern, &*prefix].map(|text| self.engine.routes.restrictions.get(text, || restrictions(text)));
            own?.against_prefix(&*other?)
        };
        self.environment.note(format_args!(
            "both a pattern and a prefix match, and the stricter one applies"
        ));
        Ok(match winner {
            Winner::Pattern => pattern,
            Winner::Prefix => prefix,
            Winner::Neither => format!("{AMBIGUOUS_BACKEND}||guard=1").into(),
        })
    }
}
