//! Requests and decisions as authors write and read them, in cases and on the command line.

mod canned;
mod contexts;
mod decision;
mod handler;

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr},
    str::FromStr,
    sync::Arc,
};

use haptic_request_api::{CheckRequest, ResponseHead};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

pub(crate) use canned::CannedCall;
pub(crate) use contexts::PendingContexts;
pub use decision::{DecisionText, EditText, EditsText, ResponseText};
pub(crate) use handler::{Handler, HandlerEnvironment, HandlerResult};

const DEFAULT_CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
const DEFAULT_ROUTE: &str = "test";

/// A request. Only the URL is required.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct RequestText {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    pub url: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<HeaderLine>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<IpAddr>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub route: Option<String>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub body: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body_complete: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claims: Option<Map<String, Value>>,
    /// The time from this request on, in RFC 3339. Only in cases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    /// If set, the plugin gets this response to the request, in its response phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub response: Option<HeadText>,
    /// Only in cases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect: Option<DecisionText>,
    /// The expected effects, as the lines of [`haptic_request_api::Effects`]. Only in cases.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub effects: Vec<String>,
}

/// The input of the response phase.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HeadText {
    pub status: u16,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<HeaderLine>,
    /// Replaces the context that the request phase has kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
}

/// A header field, written as `name: value`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct HeaderLine {
    /// In lower case.
    name: String,
    value: String,
}

// === impl RequestText ===

impl RequestText {
    /// Returns the text of a request. A case is JSON, so bytes that are not UTF-8 become U+FFFD.
    pub(crate) fn from_request(request: &CheckRequest) -> Self {
        let lines = |headers: &[(String, Vec<u8>)]| {
            let others = headers.iter().filter(|(name, _)| name != "host");
            others.map(|(name, value)| HeaderLine::new(name, value)).collect()
        };
        Self {
            method: Some(request.method.clone()),
            url: format!("{}://{}{}", request.scheme, request.authority, request.target),
            headers: lines(&request.headers),
            client: Some(request.client),
            route: Some(request.route.clone()),
            body: String::from_utf8_lossy(&request.body).into_owned(),
            body_complete: Some(request.is_body_complete),
            claims: request.claims.as_deref().cloned(),
            response: request.response.as_ref().map(|head| HeadText {
                status: head.status,
                headers: lines(&head.headers),
                context: Some(String::from_utf8_lossy(&head.context).into_owned()),
            }),
            ..Self::default()
        }
    }

    /// Returns the request as a plugin gets it. The URL is not normalized, because HAProxy passes it as it was sent.
    pub fn to_request(&self) -> Result<CheckRequest, String> {
        let invalid = || format!("`{}` is not a URL such as https://shop.example/cart", self.url);
        let (scheme, rest) = self.url.split_once("://").ok_or_else(invalid)?;
        let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if !matches!(scheme, "http" | "https") || authority.is_empty() {
            return Err(invalid());
        }
        if self.headers.iter().any(|header| header.name == "host") {
            return Err("the header `host` comes from the URL; remove it".to_owned());
        }
        let host = ("host".to_owned(), authority.as_bytes().to_vec());
        Ok(CheckRequest {
            method: self.method.clone().unwrap_or_else(|| "GET".to_owned()),
            scheme: scheme.to_owned(),
            authority: authority.to_owned(),
            target: if target.starts_with('/') {
                target.to_owned()
            } else {
                format!("/{target}")
            },
            headers: std::iter::once(host)
                .chain(self.headers.iter().map(HeaderLine::to_field))
                .collect(),
            client: self.client.unwrap_or(DEFAULT_CLIENT),
            route: self.route.clone().unwrap_or_else(|| DEFAULT_ROUTE.to_owned()),
            body: self.body.clone().into_bytes(),
            is_body_complete: self.body_complete.unwrap_or(true),
            claims: self.claims.clone().map(Arc::new),
            response: self.response.as_ref().map(HeadText::to_head),
        })
    }
}

// === impl HeadText ===

impl HeadText {
    pub fn to_head(&self) -> ResponseHead {
        let headers = self.headers.iter().map(HeaderLine::to_field).collect();
        ResponseHead {
            status: self.status,
            headers,
            context: self.context.clone().unwrap_or_default().into(),
        }
    }
}

// === impl HeaderLine ===

impl HeaderLine {
    fn new(name: &str, value: &[u8]) -> Self {
        Self {
            name: name.to_ascii_lowercase(),
            value: String::from_utf8_lossy(value).into_owned(),
        }
    }

    fn to_field(&self) -> (String, Vec<u8>) {
        (self.name.clone(), self.value.clone().into_bytes())
    }
}

impl FromStr for HeaderLine {
    type Err = String;

    fn from_str(line: &str) -> Result<Self, String> {
        let field = line
            .split_once(':')
            .filter(|(name, _)| !name.is_empty() && !name.contains(' '));
        let (name, value) = field.ok_or_else(|| format!("`{line}` is not a header such as `accept: text/html`"))?;
        Ok(Self::new(name, value.strip_prefix(' ').unwrap_or(value).as_bytes()))
    }
}

impl TryFrom<String> for HeaderLine {
    type Error = String;

    fn try_from(line: String) -> Result<Self, String> {
        line.parse()
    }
}

impl From<HeaderLine> for String {
    fn from(header: HeaderLine) -> Self {
        header.to_string()
    }
}

impl fmt::Display for HeaderLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.name, self.value)
    }
}
