//! The requests that a comparison can send. They have no body and no credentials.

use std::fmt;

use serde::Serialize;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct ComparisonRequest {
    pub(crate) host: String,
    /// Percent-encoded, and without a query.
    pub(crate) path: String,
    pub(crate) method: Method,
    pub(crate) scheme: Scheme,
    /// The newest protocol that the client offers.
    pub(crate) protocol: Protocol,
    pub(crate) origin: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum Method {
    Get,
    Head,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Scheme {
    Http,
    Https,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) enum Protocol {
    #[serde(rename = "HTTP/1.1")]
    Http1,
    #[serde(rename = "HTTP/2")]
    Http2,
}

// === impl ComparisonRequest ===

impl ComparisonRequest {
    pub(crate) fn url(&self) -> String {
        format!("{}://{}{}", self.scheme.name(), self.host, self.path)
    }
}

impl fmt::Display for ComparisonRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.method.name(), self.url(), self.protocol.name())?;
        self.origin
            .iter()
            .try_for_each(|origin| write!(f, " with Origin {origin}"))
    }
}

// === impl Method ===

impl Method {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Get => "GET",
            Self::Head => "HEAD",
        }
    }
}

// === impl Scheme ===

impl Scheme {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Https => "https",
        }
    }
}

// === impl Protocol ===

impl Protocol {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Http1 => "HTTP/1.1",
            Self::Http2 => "HTTP/2",
        }
    }
}
