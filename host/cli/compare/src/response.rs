//! Reduces a response to the values that are compared.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    str::FromStr,
};

use haptic_util::join;
use http::{HeaderName, header, response::Parts};
use serde::{Serialize, Serializer};

use crate::request::{ComparisonRequest, Protocol};

pub(crate) struct Response {
    pub(crate) head: Parts,
    pub(crate) protocol: Protocol,
    pub(crate) certificate: Option<String>,
}

/// The reason why a connection produced no response.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error("no response: timeout")]
    Timeout,
    #[error("no response: the TLS handshake failed")]
    Handshake,
    #[error("no response: the connection closed, or its data was invalid")]
    Closed,
}

/// A property of a response that can differ, in the order of the report.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Aspect {
    Status,
    Certificate,
    Location,
    /// A header, by its lower-case name.
    Header(String),
    Protocol,
}

/// The normalised values of one response.
#[derive(Debug)]
pub(crate) struct ResponseValues {
    pub(crate) status: Option<u16>,
    pub(crate) values: BTreeMap<Aspect, String>,
}

/// Reduces the lines of a header to what matters to clients.
type Normalise = fn(&[String]) -> String;

const HEADERS: [(&str, Normalise); 17] = [
    ("access-control-allow-credentials", verbatim),
    ("access-control-allow-headers", unordered),
    ("access-control-allow-methods", unordered),
    ("access-control-allow-origin", verbatim),
    ("access-control-expose-headers", unordered),
    ("access-control-max-age", verbatim),
    ("cache-control", unordered),
    ("content-security-policy", verbatim),
    ("content-type", unordered),
    ("permissions-policy", unordered),
    ("referrer-policy", verbatim),
    ("set-cookie", cookie_names),
    ("strict-transport-security", unordered),
    ("www-authenticate", schemes),
    ("x-content-type-options", unordered),
    ("x-frame-options", unordered),
    ("x-robots-tag", unordered),
];
/// Each proxy has its own values for these on its error pages and redirects.
const ONLY_ON_SUCCESS: [&str; 2] = ["cache-control", "content-type"];

// === impl ResponseValues ===

impl ResponseValues {
    /// Reads the standard aspects and the `extra` headers.
    pub(crate) fn new(request: &ComparisonRequest, result: Result<Response, Failure>, extra: &[Aspect]) -> Self {
        let Response {
            head,
            protocol,
            certificate,
        } = match result {
            Ok(response) => response,
            Err(failure) => {
                return Self {
                    status: None,
                    values: [(Aspect::Status, failure.to_string())].into(),
                };
            }
        };
        let lines = |name: &str| -> Vec<String> {
            head.headers
                .get_all(name)
                .iter()
                .map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned())
                .collect()
        };
        let mut values = BTreeMap::from([
            (Aspect::Status, head.status.as_str().to_owned()),
            (Aspect::Protocol, protocol.name().to_owned()),
        ]);
        values.extend(certificate.map(|text| (Aspect::Certificate, text)));
        values.extend(
            lines(header::LOCATION.as_str())
                .first()
                .map(|location| (Aspect::Location, absolute(location, request))),
        );
        let standard = HEADERS
            .into_iter()
            .filter(|header| head.status.is_success() || !ONLY_ON_SUCCESS.contains(&header.0));
        let extra = extra.iter().filter_map(|aspect| match aspect {
            Aspect::Header(name) => Some((name.as_str(), verbatim as Normalise)),
            _ => None,
        });
        let mut read = |name: &str, normalise: Normalise| {
            if head.headers.contains_key(name) {
                values.insert(Aspect::Header(name.to_owned()), normalise(&lines(name)));
            }
        };
        standard.for_each(|(name, normalise)| read(name, normalise));
        extra.for_each(|(name, normalise)| read(name, normalise));
        Self {
            status: Some(head.status.as_u16()),
            values,
        }
    }

    pub(crate) fn get(&self, aspect: &Aspect) -> Option<&str> {
        self.values.get(aspect).map(String::as_str)
    }
}

// === impl Aspect ===

impl FromStr for Aspect {
    type Err = http::header::InvalidHeaderName;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Ok(match HeaderName::from_str(text)?.as_str() {
            "status" => Self::Status,
            "certificate" => Self::Certificate,
            "location" => Self::Location,
            "protocol" => Self::Protocol,
            name => Self::Header(name.to_owned()),
        })
    }
}

impl Aspect {
    /// Returns whether every comparison includes this aspect.
    pub(crate) fn is_standard(&self) -> bool {
        !matches!(self, Self::Header(name) if HEADERS.iter().all(|(standard, _)| standard != name))
    }
}

impl fmt::Display for Aspect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Status => "status",
            Self::Certificate => "certificate",
            Self::Location => "location",
            Self::Header(name) => name,
            Self::Protocol => "protocol",
        })
    }
}

impl Serialize for Aspect {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Returns the URL that a client would request next, without a default port.
fn absolute(location: &str, request: &ComparisonRequest) -> String {
    let scheme = request.scheme.name();
    let host = &request.host;
    let path = &request.path;
    let url = match location
        .find([':', '/', '?', '#'])
        .map(|index| location.split_at(index))
    {
        Some((_, rest)) if rest.starts_with(':') => location.to_owned(),
        Some(("", rest)) if rest.starts_with("//") => format!("{scheme}:{location}"),
        Some(("", rest)) if rest.starts_with('/') => format!("{scheme}://{host}{location}"),
        Some(("", _)) => format!("{scheme}://{host}{path}{location}"),
        _ => format!(
            "{scheme}://{host}{}/{location}",
            path.rsplit_once('/').unwrap_or_default().0
        ),
    };
    let Some((scheme, rest)) = url.split_once("://") else {
        return url;
    };
    let (authority, rest) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let scheme = scheme.to_ascii_lowercase();
    let authority = authority.to_ascii_lowercase();
    let authority = authority
        .strip_suffix(if scheme == "https" { ":443" } else { ":80" })
        .unwrap_or(&authority);
    format!("{scheme}://{authority}/{}", rest.strip_prefix('/').unwrap_or(rest))
}

fn verbatim(lines: &[String]) -> String {
    lines.join(", ")
}

fn unordered(lines: &[String]) -> String {
    let items = lines
        .iter()
        .flat_map(|line| line.split([',', ';']))
        .map(|item| item.trim().to_ascii_lowercase());
    sorted(items.filter(|item| !item.is_empty()))
}

fn cookie_names(lines: &[String]) -> String {
    sorted(
        lines
            .iter()
            .map(|line| line.split(['=', ';']).next().unwrap_or_default().trim().to_owned()),
    )
}

fn schemes(lines: &[String]) -> String {
    sorted(
        lines
            .iter()
            .map(|line| line.split([' ', ',']).next().unwrap_or_default().to_ascii_lowercase()),
    )
}

fn sorted(items: impl Iterator<Item = String>) -> String {
    join(items.collect::<BTreeSet<_>>(), ", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::{Method, Scheme};

    #[test]
    fn spellings_of_one_redirect_target_are_equal() {
        let host = "a.example".to_owned();
        let path = "/app/x".to_owned();
        let request = ComparisonRequest {
            host,
            path,
            method: Method::Get,
            scheme: Scheme::Https,
            protocol: Protocol::Http1,
            origin: None,
        };
        for location in [
            "y?a=:",
            "/app/y?a=:",
            "//a.example/app/y?a=:",
            "HTTPS://A.example:443/app/y?a=:",
        ] {
            assert_eq!(
                absolute(location, &request),
                "https://a.example/app/y?a=:",
                "{location}"
            );
        }
        assert_eq!(absolute("?a", &request), "https://a.example/app/x?a");
        assert_eq!(absolute("https://b.example:80", &request), "https://b.example:80/");
    }
}
