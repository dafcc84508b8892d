//! `spec.httpSources`: the URLs that may be fetched, and the limits of each.

use std::{
    sync::OnceLock,
    time::{Duration, Instant},
};

use haptic_api::{Bytes, HttpSource};
use haptic_store::{HttpEntry, UrlPolicy};
use haptic_util::Backoff;
use reqwest::{Certificate, Client, Url};

use crate::{body::Budget, retry_after};

const DEFAULT_INTERVAL: Duration = Duration::from_mins(5);
const MIN_INTERVAL: Duration = Duration::from_secs(1);
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_TIMEOUT: Duration = Duration::from_mins(1);
const DEFAULT_MAX_SIZE: u64 = 10 << 20;
/// The limit on the content of all URLs, unless one source's `maxSize` is larger.
const MAX_TOTAL_SIZE: u64 = 64 << 20;
/// The number of times that servers on the way might percent-decode a path.
const DECODINGS: usize = 3;

/// The allowed URLs of a configuration. The default allows none.
#[derive(Debug)]
pub struct HttpSources {
    sources: Vec<Source>,
    /// Its limit also applies, separately, to the active content.
    pub(crate) budget: Budget,
}

/// One allowed URL or prefix.
#[derive(Debug)]
pub(crate) struct Source {
    pub(crate) url: Url,
    interval: Duration,
    pub(crate) timeout: Duration,
    pub(crate) max_size: u64,
    /// Empty means the system's CAs.
    pub(crate) ca_certificates: Vec<Certificate>,
    pub(crate) client: OnceLock<Result<Client, String>>,
}

// === impl HttpSources ===

impl HttpSources {
    /// Parses `spec.httpSources`.
    ///
    /// # Errors
    /// Returns the index of the first invalid entry, and a message that starts with the name of its field.
    pub fn new(specs: &[HttpSource]) -> Result<Self, (usize, String)> {
        let mut sources: Vec<Source> = Vec::new();
        for (index, spec) in specs.iter().enumerate() {
            let source = Source::new(spec).map_err(|message| (index, message))?;
            if sources.iter().any(|known| known.url == source.url) {
                return Err((index, "url is listed twice".to_owned()));
            }
            sources.push(source);
        }
        let limit = sources
            .iter()
            .map(|source| source.max_size)
            .fold(MAX_TOTAL_SIZE, u64::max);
        Ok(Self {
            sources,
            budget: Budget::new(limit),
        })
    }

    pub fn is_empty(&self) -> bool {
        self.sources.is_empty()
    }

    /// Returns when the entry is fetched next: after its source's interval, or after a backoff of at most that long.
    /// A server's `Retry-After` can delay it further.
    pub fn next_attempt(&self, entry: &HttpEntry, now: Instant) -> Option<Instant> {
        let Some(attempted) = entry.attempted else {
            return Some(now);
        };
        let interval = self.resolve(entry.request.url()).ok()?.1.interval;
        let backoff = Backoff::new(MIN_INTERVAL, interval);
        let due = attempted.checked_add(if entry.failures == 0 {
            interval
        } else {
            backoff.delay(entry.failures)
        })?;
        Some(retry_after::pending(&entry.request).map_or(due, |(end, _)| end.max(due)))
    }

    /// Parses a URL and finds its source.
    pub(crate) fn resolve(&self, url: &str) -> Result<(Url, &Source), String> {
        let url = parse(url).map_err(|reason| format!("it {reason}"))?;
        let source = self.find_source(&url)?;
        Ok((url, source))
    }

    /// Returns the most bytes that the content of all URLs may have.
    pub fn total_limit(&self) -> u64 {
        self.budget.limit
    }

    pub fn total_limit_error(&self) -> String {
        self.budget.exceeded()
    }

    /// Returns the source with the longest path that allows `url`. Only the parsed URL is compared, because that is
    /// what the client requests.
    fn find_source(&self, url: &Url) -> Result<&Source, String> {
        if may_leave_directory(url.path()) {
            return Err("its path contains an encoded `..`".to_owned());
        }
        let allowing = self.sources.iter().filter(|source| source.allows(url));
        let longest = allowing.max_by_key(|source| source.url.path().len());
        longest.ok_or_else(|| "no entry of httpSources matches it".to_owned())
    }
}

impl Default for HttpSources {
    fn default() -> Self {
        Self {
            sources: Vec::new(),
            budget: Budget::new(MAX_TOTAL_SIZE),
        }
    }
}

impl UrlPolicy for HttpSources {
    fn check(&self, url: &str) -> Result<(), String> {
        self.resolve(url).map(drop)
    }
}

// === impl Source ===

impl Source {
    fn new(spec: &HttpSource) -> Result<Self, String> {
        let url = parse(&spec.url).map_err(|reason| format!("url {reason}"))?;
        if url.query().is_some() || url.fragment().is_some() {
            return Err("url must not have a query or a fragment".to_owned());
        }
        if spec.url.contains('*') {
            return Err("url must not have wildcards; a final `/` allows every path below it".to_owned());
        }
        let interval = spec.interval.map_or(DEFAULT_INTERVAL, haptic_api::Duration::get);
        if interval < MIN_INTERVAL {
            return Err("interval must be at least 1s".to_owned());
        }
        let timeout = spec.timeout.map_or(DEFAULT_TIMEOUT, haptic_api::Duration::get);
        if timeout.is_zero() || timeout > MAX_TIMEOUT {
            return Err("timeout must be above 0 and at most 1m".to_owned());
        }
        let ca_certificates = match &spec.ca_bundle {
            None => Vec::new(),
            Some(_) if url.scheme() != "https" => return Err("caBundle needs an https URL".to_owned()),
            Some(pem) => Certificate::from_pem_bundle(pem.as_bytes())
                .ok()
                .filter(|certificates| !certificates.is_empty())
                .ok_or("caBundle must contain PEM certificates")?,
        };
        let max_size = spec.max_size.map_or(DEFAULT_MAX_SIZE, Bytes::get);
        Ok(Self {
            url,
            interval,
            timeout,
            max_size,
            ca_certificates,
            client: OnceLock::new(),
        })
    }

    fn allows(&self, url: &Url) -> bool {
        let path = self.url.path();
        url.origin() == self.url.origin()
            && if path.ends_with('/') {
                url.path().starts_with(path)
            } else {
                url.path() == path
            }
    }
}

/// Parses an HTTP URL, which resolves its dot segments. The error is a predicate that does not quote the URL.
fn parse(text: &str) -> Result<Url, String> {
    let url = Url::parse(text).map_err(|error| format!("is not a valid URL ({error})"))?;
    if !matches!(url.scheme(), "http" | "https") {
        return Err("must start with http:// or https://".to_owned());
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err("must not contain a user name or a password".to_owned());
    }
    Ok(url)
}

/// Returns true if a server could find a `..` segment that the URL parser does not, as in `..%2f`, `..;` or `%252e%252e`.
fn may_leave_directory(path: &str) -> bool {
    let mut path = path.to_ascii_lowercase();
    for _ in 0..DECODINGS {
        for (escape, character) in [("%2e", "."), ("%2f", "/"), ("%5c", "\\"), ("%25", "%")] {
            path = path.replace(escape, character);
        }
    }
    let is_parent = |rest: &str| rest.is_empty() || rest.starts_with([';', '%']);
    path.split(['/', '\\'])
        .any(|segment| segment.strip_prefix("..").is_some_and(is_parent))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use serde_json::{Value, json};

    use super::*;

    fn sources(specs: Value) -> Result<HttpSources, (usize, String)> {
        HttpSources::new(&serde_json::from_value::<Vec<HttpSource>>(specs).unwrap())
    }

    #[test]
    fn allows_only_urls_below_a_prefix_or_with_the_exact_path() {
        let sources = sources(json!([{ "url": "https://a.test/lists/" }, { "url": "http://b.test:81/one" }])).unwrap();
        for url in [
            "https://a.test/lists/",
            "https://A.test:443/lists/x/../y?q=../..",
            "https://a.test/lists/group%2Fproject/..x",
            "http://b.test:81/one?version=2",
        ] {
            assert_eq!(sources.check(url), Ok(()), "{url}");
        }
        for url in [
            "",
            "a.test/lists/x",
            "file:///lists/x",
            "http://a.test/lists/x",
            "https://a.test:444/lists/x",
            "https://a.test.evil.test/lists/x",
            "https://evil.a.test/lists/x",
            "https://a.test@evil.test/lists/x",
            "https://evil.test\\@a.test/lists/x",
            "https://evil.test#@a.test/lists/x",
            "https://user:secret@a.test/lists/x",
            "https://a.test/lists",
            "https://a.test/lists-private/x",
            "https://a.test/lists/../private",
            "https://a.test/lists/.\t./private",
            "https://a.test/lists/..\\private",
            "https://a.test/lists/%2e%2E/private",
            "https://a.test/lists/..%2Fprivate",
            "https://a.test/lists/x%5c..%5c..%5cprivate",
            "https://a.test/lists/..;/private",
            "https://a.test/lists/%252e%252e/private",
            "http://b.test:81/one/two",
            "http://b.test:81/one.old",
        ] {
            assert!(
                sources.check(url).is_err_and(|reason| !reason.contains("secret")),
                "{url}"
            );
        }
        assert!(HttpSources::default().check("https://a.test/").is_err());
    }

    #[test]
    fn the_longest_prefix_sets_the_limits() {
        let specs = json!([{ "url": "https://a.test/big/", "maxSize": "20Mi" }, { "url": "https://a.test" }]);
        let sources = sources(specs).unwrap();
        assert_eq!(sources.resolve("https://a.test/big/x").unwrap().1.max_size, 20 << 20);
        assert_eq!(
            sources.resolve("https://a.test/x").unwrap().1.max_size,
            DEFAULT_MAX_SIZE
        );
    }

    #[test]
    fn an_invalid_entry_is_reported_with_its_field() {
        for (spec, field) in [
            (json!({ "url": "a.test" }), "url"),
            (json!({ "url": "https://a.test/?x" }), "url"),
            (json!({ "url": "https://*.a.test/" }), "url"),
            (json!({ "url": "https://user@a.test/" }), "url"),
            (json!({ "url": "https://first.test" }), "url"),
            (json!({ "url": "https://a.test/", "interval": "10ms" }), "interval"),
            (json!({ "url": "https://a.test/", "timeout": "2m" }), "timeout"),
            (json!({ "url": "https://a.test/", "caBundle": "text" }), "caBundle"),
        ] {
            let (index, message) = sources(json!([{ "url": "https://first.test/" }, spec])).unwrap_err();
            assert!(index == 1 && message.starts_with(field), "{spec}: {message}");
        }
    }
}
