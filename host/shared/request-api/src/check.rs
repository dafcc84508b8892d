//! A check, its input and its result.

use std::{net::IpAddr, sync::Arc};

use async_trait::async_trait;
use serde_json::{Map, Value};

/// Header fields in their order, with names in lower case. A value need not be UTF-8.
pub type Headers = Vec<(String, Vec<u8>)>;

/// One policy's decision on requests. The host enforces the deadline by dropping the future.
#[async_trait]
pub trait Check: Send + Sync {
    async fn check(&self, request: &CheckRequest) -> Result<Decision, CheckError>;
}

/// A request as the client sent it, with the header edits of the earlier checks.
#[derive(Clone, Debug)]
pub struct CheckRequest {
    pub method: String,
    /// `http` or `https`, as the client used it.
    pub scheme: String,
    /// The `Host` header, with its port if it has one.
    pub authority: String,
    /// The path and the query, still percent-encoded.
    pub target: String,
    pub headers: Headers,
    /// The client's address, after the PROXY protocol and trusted proxies.
    pub client: IpAddr,
    /// The route's name, as in the access log.
    pub route: String,
    /// The body or its start, if a check of the route reads it.
    pub body: Vec<u8>,
    /// Whether `body` is the whole body.
    pub is_body_complete: bool,
    /// The claims that the latest `jwt` or `oidc` check has verified.
    pub claims: Option<Arc<Map<String, Value>>>,
    /// Set in the response phase of a plugin, in which the request has no headers, body or claims.
    pub response: Option<ResponseHead>,
}

#[derive(Clone, Debug)]
pub struct ResponseHead {
    pub status: u16,
    pub headers: Headers,
    /// What the plugin has kept during the request phase.
    pub context: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Decision {
    Continue {
        request_edits: Vec<HeaderEdit>,
        /// Edits of the response, also of one that a later check gives.
        response_edits: Vec<HeaderEdit>,
        claims: Option<Arc<Map<String, Value>>>,
    },
    Respond(Response),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HeaderEdit {
    /// Replaces all fields of the name, also those that spell `-` as `_`.
    Set(String, Vec<u8>),
    Add(String, Vec<u8>),
    /// Removes all fields of the name, also those that spell `-` as `_`.
    Remove(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    pub status: u16,
    pub headers: Headers,
    pub body: Vec<u8>,
}

/// The reason why a check has no decision. The text goes to the log, so it must not contain a credential.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CheckError {
    #[error("invalid settings: {0}")]
    Settings(String),
    #[error("{0}")]
    Unavailable(String),
    /// The client gets `page` instead of the configuration's error page.
    #[error("{reason}")]
    WithPage { reason: String, page: Response },
}

// === impl CheckRequest ===

impl CheckRequest {
    /// Returns the values of a header. `name` is in lower case.
    pub fn header_values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a [u8]> {
        self.headers
            .iter()
            .filter(move |(header, _)| header == name)
            .map(|(_, value)| value.as_slice())
    }

    /// Returns a copy with at most `limit` bytes of the body. A limit of 0 marks even an empty body as incomplete.
    #[must_use]
    pub fn with_body_limit(&self, limit: usize) -> Self {
        Self {
            method: self.method.clone(),
            scheme: self.scheme.clone(),
            authority: self.authority.clone(),
            target: self.target.clone(),
            headers: self.headers.clone(),
            client: self.client,
            route: self.route.clone(),
            body: self.body[..self.body.len().min(limit)].to_vec(),
            is_body_complete: limit > 0 && self.is_body_complete && self.body.len() <= limit,
            claims: self.claims.clone(),
            response: self.response.clone(),
        }
    }

    pub fn path(&self) -> &str {
        self.target.split_once('?').map_or(&self.target, |(path, _)| path)
    }

    pub fn query(&self) -> &str {
        self.target.split_once('?').map_or("", |(_, query)| query)
    }
}

// === impl Decision ===

impl Decision {
    pub const UNCHANGED: Self = Self::Continue {
        request_edits: Vec::new(),
        response_edits: Vec::new(),
        claims: None,
    };
}
