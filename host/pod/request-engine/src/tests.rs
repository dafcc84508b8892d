//! Runs the engine on maps in memory, with PCRE2 and scripted services.

mod address_lists;
mod policies;
mod protection;
mod routes;
mod sessions;
mod stages;
mod texts;

use std::{collections::VecDeque, rc::Rc};

use route_model::{Route, Target};
use serde_json::Value;

use crate::{
    passwords::{PasswordAttempt, PasswordVerdict, StoredHash, verify_quick},
    rates::{RateLimit, RateLimiter},
    *,
};

#[derive(Default)]
struct TestEnvironment {
    entries: Vec<(&'static str, String, String)>,
    rates: RateLimiter,
    /// The responses of authentication services. A request beyond them is pending.
    responses: VecDeque<Subresponse>,
    subrequests: Vec<Subrequest>,
    /// The results of the calls to the request host, and the headers of those calls.
    check_results: VecDeque<CheckResult>,
    check_headers: Vec<Vec<Field>>,
    connections: Vec<String>,
    listener: Option<&'static str>,
    is_moved_path: bool,
    hides_sessions: bool,
    draw: u64,
    /// The size of the longest key that a lookup takes.
    max_key_bytes: Option<usize>,
    /// The default is 10.0.0.1.
    client: Option<std::net::IpAddr>,
}

fn engine() -> Engine {
    Engine::new(settings())
}

fn settings() -> EngineSettings {
    EngineSettings {
        max_target_bytes: 64,
        error_pages: vec![404],
        restores_nginx_paths: true,
        has_trusted_proxies: false,
        relays_forwarded_host: true,
        stages: StageSettings::default(),
    }
}

fn field(name: &str, value: &str) -> Field {
    (name.into(), value.into())
}

impl TestEnvironment {
    fn add(&mut self, map: MapName, key: &str, value: &str) {
        self.entries
            .push((&map.file()["maps/".len()..], key.to_owned(), value.to_owned()));
    }

    /// Adds a route's entries. Candidates of one line keep the order of the calls.
    fn declare(&mut self, route: Value) {
        let route: Route = serde_json::from_value(route).unwrap();
        let all = route.entries(&route.matching.lookup()).unwrap();
        let plain = all.entries.into_iter().map(|entry| {
            (
                entry.map,
                entry.key,
                entry.value.unwrap_or(all.value.clone()),
                entry.join,
            )
        });
        let candidates = all
            .candidates
            .iter()
            .flat_map(|candidate| candidate.keys.iter().map(|key| (key.clone(), candidate.value.clone())));
        let table_entries = candidates
            .chain(all.fragments)
            .map(|(key, value)| ("routes.map", key, value, Some('^')));
        for (map, key, value, join) in plain.chain(table_entries) {
            match self
                .entries
                .iter_mut()
                .find(|(own_map, own_key, _)| (*own_map, own_key) == (map, &key))
            {
                Some((.., line)) if join.is_some() && !key.starts_with('@') => line.extend(["^", &value]),
                Some(_) => {}
                None => self.entries.push((map, key, value)),
            }
        }
    }

    fn entry(&self, map: MapName, key: &[u8]) -> Option<&(&'static str, String, String)> {
        // The keys of trusted proxies are the starts of their addresses.
        let is_prefix = map.is_prefix() || map == MapName::TrustedProxies;
        let matches = |own: &str| {
            if is_prefix {
                key.starts_with(own.as_bytes())
            } else {
                key == own.as_bytes()
            }
        };
        self.entries
            .iter()
            .filter(|(file, own, _)| map.file().ends_with(&format!("/{file}")) && matches(own))
            .max_by_key(|entry| entry.1.len())
    }

    /// Decides on `METHOD TARGET` followed by header lines.
    fn decide(&mut self, target: &Target, text: &str) -> Result<Decision, Pending> {
        let (line, headers) = text.split_once('\n').unwrap_or((text, ""));
        let (method, path) = line.split_once(' ').unwrap();
        let headers = format!("host: shop.test\n{headers}");
        let encoded = target.encode("shop/web");
        let request = Request {
            route: "shop/web",
            parameters: encoded.splitn(3, '|').nth(2).unwrap_or_default(),
            backend: &target.backend,
            listener: self.listener,
            client: self.client.or("10.0.0.1".parse().ok()),
            is_https: false,
            method: method.as_bytes(),
            target: path.as_bytes(),
            sent_target: None,
            version: "1.1",
            host: b"shop.test",
            headers: Headers::parse(headers.as_bytes()),
            forwarding: Forwarding::default(),
            body: BodyState::NONE,
            id: b"1",
            client_timeout_ms: 1000,
        };
        let stages = StageSettings {
            hides_sessions: self.hides_sessions,
            ..StageSettings::default()
        };
        Engine::new(EngineSettings { stages, ..settings() }).decide(self, &request)
    }
}

impl Environment for TestEnvironment {
    fn lookup(&mut self, map: MapName, key: &[u8]) -> Result<Option<Rc<str>>, Interrupt> {
        if self.max_key_bytes.is_some_and(|limit| key.len() > limit) {
            return Err(EngineError::KeyTooLong.into());
        }
        Ok(self.entry(map, key).map(|(.., value)| value.as_str().into()))
    }

    fn prefix_length(&mut self, key: &[u8], _: &str) -> Result<usize, Interrupt> {
        Ok(self
            .entry(MapName::PathPrefix, key)
            .map_or(0, |(_, found, _)| found.len()))
    }

    fn search(&mut self, _: &str, search: Search<'_>) -> Result<Option<GroupRanges>, Interrupt> {
        let regex = pcre2::bytes::RegexBuilder::new()
            .jit_if_available(true)
            .build(&search.source());
        let regex = regex.map_err(|_| EngineError::InvalidPattern)?;
        let groups = regex.captures(search.subject).map_err(|_| EngineError::Backtracking)?;
        Ok(groups.map(|all| {
            (0..all.len())
                .map(|index| all.get(index).map(|found| found.start()..found.end()))
                .collect()
        }))
    }

    fn charge(&mut self, _: &str) -> Result<(), Interrupt> {
        Ok(())
    }

    fn draw(&mut self, limit: u64) -> u64 {
        self.draw % limit
    }

    fn mark(&mut self, _: &str) -> Result<String, Interrupt> {
        Ok("MARK".to_owned())
    }

    fn tls_session(&mut self) -> Result<Rc<TlsSession>, Interrupt> {
        Ok(Rc::default())
    }

    fn is_moved_path(&mut self) -> Result<bool, Interrupt> {
        Ok(self.is_moved_path)
    }

    fn count_connection(&mut self, key: &str) -> Result<u64, Interrupt> {
        self.connections.push(key.to_owned());
        Ok(2)
    }

    fn admit(&mut self, limit: RateLimit<'_>) -> Result<bool, Interrupt> {
        Ok(self.rates.admit(limit, 1))
    }

    fn verify_password(&mut self, attempt: PasswordAttempt<'_>) -> Result<PasswordVerdict, Interrupt> {
        let StoredHash::Quick(hash) = attempt.hash else {
            return Ok(PasswordVerdict::Unavailable);
        };
        Ok(if verify_quick(hash, attempt.password) {
            PasswordVerdict::Valid
        } else {
            PasswordVerdict::Invalid
        })
    }

    fn fetch(&mut self, request: &Subrequest) -> Result<Option<Rc<Subresponse>>, Interrupt> {
        self.subrequests.push(request.clone());
        Ok(Some(Rc::new(self.responses.pop_front().ok_or(Interrupt::Pending)?)))
    }

    fn run_checks(&mut self, call: CheckCall<'_>) -> Result<Option<Rc<CheckResult>>, Interrupt> {
        self.check_headers.push(call.headers.to_fields());
        Ok(self.check_results.pop_front().map(Rc::new))
    }

    fn inspect(&mut self, _: &[&str], _: &[u8], _: &Headers<'_>) -> Result<FirewallVerdict, Interrupt> {
        Ok(FirewallVerdict::Denied(403))
    }
}
