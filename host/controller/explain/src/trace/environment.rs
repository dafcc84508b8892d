//! The request engine's environment: the maps of a render, and services that admit every request.

use std::{fmt::Arguments, rc::Rc};

use haptic_route_reader::{FoundEntry, RenderLookups, display::printable};
use request_engine::{
    CheckCall, CheckResult, Environment, FirewallVerdict, GroupRanges, HeaderEdits, Headers, Interrupt, MapName,
    Search, Subrequest, Subresponse, TargetEdit, TlsSession,
    passwords::{PasswordAttempt, PasswordVerdict},
    rates::RateLimit,
};
use route_model::text;
use serde::{Deserialize, Serialize};

use super::{effects::EffectDetails, pcre};
use crate::route::{Lookup, MatchKind};

pub(super) struct OfflineEnvironment<'a, 'r> {
    pub(super) render: &'a mut RenderLookups<'r>,
    /// The SNI name, or `None` without TLS.
    server_name: Option<&'a str>,
    pub(super) is_moved_path: bool,
    pub(super) steps: Vec<String>,
    /// The lookups of plain paths, and the patterns that have matched.
    pub(super) tried: Vec<TriedLookup>,
    latest: Option<FoundEntry>,
    pub(super) scenario: Option<Scenario>,
    pub(super) details: EffectDetails,
}

/// The assumptions of a run about everything that the request does not determine.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Scenario {
    /// The position of each random number in its range, from 0 to 999.
    draw: u64,
    /// The response of an authentication service.
    auth_status: u16,
    has_certificate: bool,
}

/// A lookup of the engine, with what it has found.
pub(super) struct TriedLookup {
    pub(super) shown: Lookup,
    pub(super) entry: Option<FoundEntry>,
    pub(super) pattern: Option<String>,
}

impl<'a, 'r> OfflineEnvironment<'a, 'r> {
    pub(super) fn new(render: &'a mut RenderLookups<'r>, server_name: Option<&'a str>) -> Self {
        Self {
            render,
            server_name,
            is_moved_path: false,
            steps: Vec::new(),
            tried: Vec::new(),
            latest: None,
            scenario: None,
            details: EffectDetails::default(),
        }
    }

    fn assume(&mut self, assumption: &str) {
        let step = format!("assumed: {assumption}");
        if !self.steps.contains(&step) {
            self.steps.push(step);
        }
    }
}

impl Environment for OfflineEnvironment<'_, '_> {
    fn lookup(&mut self, map: MapName, key: &[u8]) -> Result<Option<Rc<str>>, Interrupt> {
        // The status page has no authentication, so it must not confirm a user, a password or a key.
        if map == MapName::Credentials {
            self.assume("the credentials are valid; the result depends on them, and the trace does not verify them");
            self.details.add("credentials", &String::from_utf8_lossy(key));
            return Ok(Some("unverified".into()));
        }
        // A traced request states its client address directly, so no proxy is trusted.
        if map == MapName::TrustedProxies {
            return Ok(None);
        }
        let key = String::from_utf8_lossy(key).into_owned();
        // A key that starts with `@` names a fragment, for which an exact lookup is quicker.
        let entry = if map.is_prefix() && !key.starts_with('@') {
            self.render.prefixes(map.file(), &key).into_iter().next()
        } else {
            self.render.entry(map.file(), &key)
        };
        let by = match map {
            MapName::PathExact => Some(MatchKind::Exact),
            MapName::PathPrefixExact => Some(MatchKind::PrefixItself),
            MapName::PathPrefix => Some(MatchKind::Prefix),
            MapName::HostDefault => Some(MatchKind::Host),
            _ => None,
        };
        let found = entry.is_some();
        self.tried.extend(by.map(|by| TriedLookup {
            shown: Lookup {
                map: map.file().to_owned(),
                key,
                by,
                found,
            },
            entry: entry.clone(),
            pattern: None,
        }));
        self.latest = entry;
        Ok(self.latest.as_ref().map(|entry| entry.value.as_str().into()))
    }

    fn prefix_length(&mut self, key: &[u8], _: &str) -> Result<usize, Interrupt> {
        let entries = self
            .render
            .prefixes(MapName::PathPrefix.file(), &String::from_utf8_lossy(key));
        Ok(entries.first().map_or(0, |entry| entry.key.len()))
    }

    fn search(&mut self, _: &str, search: Search<'_>) -> Result<Option<GroupRanges>, Interrupt> {
        let groups = match pcre::search(self.render, &search.source(), search.subject) {
            Err(request_engine::EngineError::Backtracking) => search.in_linear_time()?,
            result => result?,
        };
        // The key of an Ingress's pattern is `HOST~PATTERN`, and the engine matches it right after its lookup.
        let decode_pattern = |entry: &FoundEntry| text::decode(entry.key.split_once('~')?.1);
        let map = MapName::PathRegexTargets.file();
        if let Some(entry) = self.latest.take()
            && groups.is_some()
            && entry.map == map
            && decode_pattern(&entry).as_deref() == Some(search.pattern)
        {
            let key = entry.key.clone();
            let pattern = Some(search.pattern.to_owned());
            self.tried.push(TriedLookup {
                shown: Lookup {
                    map: map.to_owned(),
                    key,
                    by: MatchKind::Pattern,
                    found: true,
                },
                entry: Some(entry),
                pattern,
            });
        }
        Ok(groups)
    }

    fn charge(&mut self, _: &str) -> Result<(), Interrupt> {
        Ok(())
    }

    /// Returns the median by default, so that a backend with most of the weight wins.
    fn draw(&mut self, limit: u64) -> u64 {
        limit * self.scenario.map_or(500, |scenario| scenario.draw) / 1000
    }

    fn mark(&mut self, purpose: &str) -> Result<String, Interrupt> {
        Ok(text::digest(purpose, 16))
    }

    fn tls_session(&mut self) -> Result<Rc<TlsSession>, Interrupt> {
        let Some(name) = self.server_name else {
            return Ok(Rc::default());
        };
        let mut session = TlsSession {
            protocol: b"TLSv1.3".into(),
            server_name: name.into(),
            ..TlsSession::default()
        };
        if self.scenario.is_some_and(|scenario| scenario.has_certificate) {
            let ca = self
                .render
                .entry("maps/client-cas.map", name)
                .map_or("-".to_owned(), |entry| entry.value);
            session.verified_cas = Some([ca, "-".to_owned()]);
            session.is_verified_by_listener = true;
            session.certificate = b"certificate".into();
            session.subject = b"CN=client".into();
        }
        Ok(Rc::new(session))
    }

    fn is_moved_path(&mut self) -> Result<bool, Interrupt> {
        Ok(self.is_moved_path)
    }

    fn count_connection(&mut self, _: &str) -> Result<u64, Interrupt> {
        self.assume("the client is within its limits");
        Ok(1)
    }

    fn admit(&mut self, _: RateLimit<'_>) -> Result<bool, Interrupt> {
        self.assume("the client is within its limits");
        Ok(true)
    }

    fn verify_password(&mut self, _: PasswordAttempt<'_>) -> Result<PasswordVerdict, Interrupt> {
        Ok(PasswordVerdict::Valid)
    }

    fn fetch(&mut self, request: &Subrequest) -> Result<Option<Rc<Subresponse>>, Interrupt> {
        self.assume("the authentication service admits the request; the trace does not call it");
        self.details.add_subrequest("authentication", request);
        let status = self.scenario.map_or(200, |scenario| scenario.auth_status);
        Ok(Some(Rc::new(Subresponse {
            status,
            ..Subresponse::default()
        })))
    }

    fn run_checks(&mut self, call: CheckCall<'_>) -> Result<Option<Rc<CheckResult>>, Interrupt> {
        self.assume("the checks admit the request; the trace does not run them");
        call.ids.iter().for_each(|_| self.details.add("checks", "a check"));
        let request = HeaderEdits::default();
        let response = HeaderEdits::default();
        Ok(Some(Rc::new(CheckResult::Continue {
            request,
            response,
            target: TargetEdit::default(),
        })))
    }

    fn inspect(&mut self, names: &[&str], _: &[u8], _: &Headers<'_>) -> Result<FirewallVerdict, Interrupt> {
        self.assume("the firewall admits the request; the trace does not call it");
        self.details.add("firewall", &names.join("; "));
        Ok(FirewallVerdict::Admitted)
    }

    fn note(&mut self, step: Arguments<'_>) {
        self.steps.push(printable(&step.to_string()));
    }
}
