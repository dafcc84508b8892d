//! Canaries, affinity, and the key that selects a server.

use bstr::ByteSlice as _;
use route_model::{Affinity, Canary, text};
use sha1::{Digest as _, Sha1};

use super::{PolicyEvaluation, PolicyResult};
use crate::Headers;

/// All HAProxy backends use this cookie name. The engine translates it to the route's, so that name can change without
/// a reload.
const BACKEND_COOKIE: &str = "haptic-affinity";
/// The number of Services for which one cookie names a server.
const MAX_SERVERS: usize = 8;
const MAX_SERVER_DIGITS: usize = 16;
const CANARY_SUFFIX: &str = ".c";

/// The route's cookie. It lists the servers of all Services that share it, the latest first. Its suffix marks a canary,
/// or names one of a rule's weighted backends.
pub(crate) struct AffinityCookie {
    affinity: Affinity,
    is_secure: bool,
    servers: Vec<String>,
    suffix: String,
}

/// Returns the servers and the suffix of a valid cookie.
fn parse_cookie(value: &[u8]) -> Option<(String, String)> {
    let value = value.to_str().ok()?;
    let (servers, suffix) = value.split_at(value.find('.').unwrap_or(value.len()));
    let is_hex = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
    (!servers.is_empty() && servers.split('-').all(is_hex) && is_hex(suffix.get(1..).unwrap_or_default()))
        .then(|| (servers.to_owned(), suffix.to_owned()))
}

impl PolicyEvaluation<'_> {
    pub(super) fn select_backend(&mut self) -> PolicyResult {
        let policy = &self.level.policy;
        let names = policy.replace.iter().flat_map(|replace| &replace.variables);
        let variables = names
            .map(|name| Ok((name.clone(), self.variable(name)?)))
            .collect::<PolicyResult<_>>()?;
        let cookie = policy
            .affinity
            .as_ref()
            .and_then(|affinity| parse_cookie(&self.cookie(&affinity.name)?));
        let (servers, sent_suffix) = cookie.unzip();
        let mut suffix = sent_suffix.clone().unwrap_or_default();
        if let Some(canary) = &policy.canary {
            let is_canary = match sent_suffix.as_deref() {
                Some(CANARY_SUFFIX) => canary.sticky || self.selects_canary(canary)?,
                Some(_) => false,
                None => self.selects_canary(canary)?,
            };
            self.environment.note(format_args!(
                "the canary {} the request",
                if is_canary { "gets" } else { "does not get" }
            ));
            self.forward.backend = is_canary.then(|| canary.backend.clone());
            suffix = String::from(if is_canary { CANARY_SUFFIX } else { "" });
        }
        let servers = servers.unwrap_or_default();
        let affinity_cookie = policy
            .affinity
            .as_ref()
            .map(|affinity| self.keep_server(affinity, &servers, suffix));
        self.prepare_backend_edits(variables, affinity_cookie);
        let key = policy
            .hash
            .as_deref()
            .map(|key| self.expand(key))
            .transpose()?
            .filter(|key| !key.is_empty());
        self.forward.hash = key.map(|key| text::hex(&Sha1::digest(key)).to_ascii_uppercase());
        Ok(())
    }

    fn selects_canary(&mut self, canary: &Canary) -> PolicyResult<bool> {
        let choice = |value: &[u8]| {
            [&b"never"[..], b"always"]
                .iter()
                .position(|word| *word == value)
                .map(|index| index == 1)
        };
        let by_header = match (
            canary.header.as_ref().and_then(|name| self.headers.joined(name)),
            &canary.value,
            &canary.pattern,
        ) {
            (None, ..) => None,
            (Some(header), Some(value), _) => (header == value.as_bytes()).then_some(true),
            (Some(header), None, Some(pattern)) => self.find(pattern, &header)?.map(|_| true),
            (Some(header), None, None) => choice(&header),
        };
        let chosen = by_header.or_else(|| choice(&self.cookie(canary.cookie.as_ref()?)?));
        Ok(chosen.unwrap_or_else(|| {
            self.environment.note(format_args!(
                "{} of {} requests are drawn for the canary",
                canary.weight, canary.total
            ));
            self.environment.draw(canary.total.max(1)) < canary.weight
        }))
    }

    /// Passes the cookie's servers to the backend. The backend in its suffix wins over the weights.
    fn keep_server(&mut self, affinity: &Affinity, servers: &str, mut suffix: String) -> AffinityCookie {
        let current = self.forward.backend.as_deref().unwrap_or(self.request.backend);
        let named = affinity
            .backends
            .iter()
            .find(|[tag, _]| suffix.strip_prefix('.') == Some(tag));
        if let Some([tag, backend]) = named.or(affinity.backends.iter().rfind(|[_, backend]| backend == current)) {
            suffix = format!(".{tag}");
            self.forward.backend = Some(backend.clone());
        }
        let servers = servers
            .split('-')
            .filter(|server| (1..=MAX_SERVER_DIGITS).contains(&server.len()));
        let servers: Vec<_> = servers.take(MAX_SERVERS).map(str::to_owned).collect();
        if !servers.is_empty() {
            let own = servers
                .iter()
                .map(|server| format!("{BACKEND_COOKIE}={server}").into_bytes());
            self.headers
                .set("cookie", &bstr::join("; ", own.chain(self.headers.joined("cookie"))));
        }
        AffinityCookie {
            affinity: affinity.clone(),
            is_secure: affinity.secure || self.is_https,
            servers,
            suffix,
        }
    }
}

impl AffinityCookie {
    /// Converts the affinity cookie that HAProxy has set into the route's cookie. Returns `None` for any other cookie.
    pub(crate) fn cookie(&self, cookie: &[u8], headers: &mut Headers<'_>) -> Option<Vec<u8>> {
        let value = cookie.strip_prefix(BACKEND_COOKIE.as_bytes())?.strip_prefix(b"=")?;
        let latest = value[..value.iter().take_while(|byte| byte.is_ascii_hexdigit()).count()]
            .to_str()
            .ok()?;
        let others = self
            .servers
            .iter()
            .map(String::as_str)
            .filter(|server| *server != latest);
        let servers: Vec<_> = [latest].into_iter().chain(others).take(MAX_SERVERS).collect();
        let Affinity {
            name,
            attributes,
            private,
            ..
        } = &self.affinity;
        if *private {
            headers.add("cache-control", "private");
        }
        let secure = if self.is_secure { "; Secure" } else { "" };
        Some(
            format!(
                "{name}={}{}{attributes}{secure}; HttpOnly",
                servers.join("-"),
                self.suffix
            )
            .into(),
        )
    }
}
