//! Decides over which protocols, and with which bodies, the requests of a case are sent.

use std::fmt;

use haptic_e2e::{HaproxyBuild, is_long_run};

use super::{
    case::{Case, Source},
    client::{Request, Schemes},
};

/// One run through the requests of a case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Variant {
    pub(super) version: Version,
    pub(super) scheme: &'static str,
    pub(super) bodies: Bodies,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Version {
    Http1,
    Http2,
    Http3,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Bodies {
    AsWritten,
    /// The request and the response both have [`LARGE_BODY_BYTES`], which fill HAProxy's buffers.
    Large,
}

pub(super) const LARGE_BODY_BYTES: usize = 200_000;
pub(super) const HTTP3: [Variant; 1] = [variant(Version::Http3, "https", Bodies::AsWritten)];
/// Larger uploads sometimes stall between the HTTP/3 client and HAProxy 3.4, also with a configuration that has no rules.
const MAX_HTTP3_BODY_BYTES: usize = 16_384;
/// The first variant sends every request as it is written, and the second one differs from it the most.
const TCP: [Variant; 6] = [
    variant(Version::Http1, "http", Bodies::AsWritten),
    variant(Version::Http2, "https", Bodies::AsWritten),
    variant(Version::Http1, "http", Bodies::Large),
    variant(Version::Http2, "https", Bodies::Large),
    variant(Version::Http2, "http", Bodies::AsWritten),
    variant(Version::Http1, "https", Bodies::AsWritten),
];
pub(super) const AS_WRITTEN: Variant = TCP[0];
/// The headers that only HTTP/1.1 has, or that the other versions derive from the request.
const HTTP1_HEADERS: [&str; 7] = [
    "connection",
    "content-length",
    "host",
    "keep-alive",
    "te",
    "transfer-encoding",
    "upgrade",
];

const fn variant(version: Version, scheme: &'static str, bodies: Bodies) -> Variant {
    Variant {
        version,
        scheme,
        bodies,
    }
}

/// Returns the variants over TCP. Older versions of HAProxy get all of them only in a long run.
pub(super) fn variants(haproxy: &HaproxyBuild) -> &'static [Variant] {
    if haproxy.has_dynamic_backends() || is_long_run() {
        &TCP
    } else {
        &TCP[..3]
    }
}

/// Returns this many variants over TCP, or all of them in a long run.
pub(super) fn first_variants(count: usize) -> &'static [Variant] {
    if is_long_run() { &TCP } else { &TCP[..count] }
}

/// Returns the variant of each request, for each run through a case.
pub(super) fn runs(source: &Source, case: &Case, variants: &[Variant]) -> Vec<Vec<Variant>> {
    let count = case.requests.len();
    // A second run would find the allowance used up, so the requests take turns.
    if case.once
        || ["rate-limit", "rateLimit", "limit-rp"]
            .iter()
            .any(|key| source.mentions(key))
    {
        let small = variants.iter().filter(|variant| variant.bodies == Bodies::AsWritten);
        return vec![small.cycle().take(count).copied().collect()];
    }
    let limits_bodies = ["body-size", "body_size", "BodySize", "bandwidth", "limit-rate"]
        .iter()
        .any(|key| source.mentions(key));
    let is_wanted = |(index, variant): &(usize, &Variant)| match variant.bodies {
        Bodies::Large => !limits_bodies,
        Bodies::AsWritten => *index < 2 || !is_timed(source) || is_long_run(),
    };
    variants
        .iter()
        .enumerate()
        .filter(is_wanted)
        .map(|(_, variant)| vec![*variant; count])
        .collect()
}

/// Returns whether a case delays a response or measures its duration.
pub(super) fn is_timed(source: &Source) -> bool {
    ["Mock-Delay", "milliseconds"].iter().any(|word| source.mentions(word))
}

pub(super) fn is_origin_form(path: &str) -> bool {
    path.starts_with('/') && path.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'#')
}

// === impl Variant ===

impl Variant {
    /// Returns the ways to send a request with this path: as close to this variant as the request's meaning allows.
    pub(super) fn apply(self, request: &Request, path: &str) -> Vec<Self> {
        let schemes = match request.scheme {
            Some(Schemes::Http) => vec!["http"],
            Some(Schemes::Https) => vec!["https"],
            Some(Schemes::Both) => vec!["http", "https"],
            None if request.depends_on_scheme() => vec!["http"],
            None => vec![self.scheme],
        };
        let has_header = |names: &[&str]| {
            request
                .headers
                .keys()
                .any(|header| names.contains(&&*header.to_ascii_lowercase()))
        };
        let version = |scheme| match request.http2 {
            Some(true) => Version::Http2,
            Some(false) => Version::Http1,
            None if has_header(&HTTP1_HEADERS) || !is_origin_form(path) || !request.head.is_empty() => Version::Http1,
            // HAProxy resets an HTTP/2 stream instead, if it had reused the connection to the backend.
            None if has_header(&["mock-close"]) && request.expects(&["502"]) => Version::Http1,
            None if self.version == Version::Http3 && (scheme == "http" || request.controls_tls()) => Version::Http1,
            None if self.version == Version::Http3 && request.has_body_over(MAX_HTTP3_BODY_BYTES) => Version::Http1,
            None => self.version,
        };
        let bodies = if request.can_be_large() {
            self.bodies
        } else {
            Bodies::AsWritten
        };
        schemes
            .into_iter()
            .map(|scheme| Self {
                version: version(scheme),
                scheme,
                bodies,
            })
            .collect()
    }
}

impl fmt::Display for Variant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bodies = if self.bodies == Bodies::Large {
            ", large bodies"
        } else {
            ""
        };
        write!(f, "{:?} {}{bodies}:", self.version, self.scheme)
    }
}
