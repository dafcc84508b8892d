//! The address and the encoding of an OTLP/HTTP receiver.

use opentelemetry_otlp::{
    ExporterBuildError, OTEL_EXPORTER_OTLP_ENDPOINT, OTEL_EXPORTER_OTLP_PROTOCOL, OTEL_EXPORTER_OTLP_TRACES_ENDPOINT,
    OTEL_EXPORTER_OTLP_TRACES_PROTOCOL, Protocol,
};
use reqwest::Url;
use thiserror::Error;

/// A receiver of spans. It has no `Debug`, because the URL may contain a password.
#[derive(Clone)]
pub struct Endpoint {
    pub(crate) url: Url,
    pub(crate) protocol: Protocol,
    /// The flag or variable that named the receiver, for the log.
    pub(crate) setting: &'static str,
}

/// The reason why an exporter cannot be created.
#[derive(Debug, Error)]
pub enum SetupError {
    #[error("`{endpoint}` is not an HTTP URL; use the form http://collector.example:4318")]
    Url { endpoint: String },
    #[error("{variable} is `{value}`; use http/protobuf or http/json, and the collector's HTTP port")]
    Protocol { variable: &'static str, value: String },
    #[error("failed to create the HTTP client for traces; install CA certificates (package ca-certificates)")]
    Client(#[source] reqwest::Error),
    #[error("failed to create the exporter for traces")]
    Exporter(#[source] ExporterBuildError),
}

// === impl Endpoint ===

impl Endpoint {
    /// Returns the receiver at `url`, with JSON encoding. `setting` is the flag that named it.
    pub fn json(url: &str, setting: &'static str) -> Result<Self, SetupError> {
        Ok(Self {
            url: with_traces_path(parse(url)?),
            protocol: Protocol::HttpJson,
            setting,
        })
    }

    /// Returns the receiver that the standard `OTEL_EXPORTER_OTLP_*` variables name, if any.
    ///
    /// The exporter's own lookup defaults to `localhost` and to JSON, ignores `grpc`, and quotes passwords in errors.
    pub fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Result<Option<Self>, SetupError> {
        let first = |names: [&'static str; 2]| {
            names
                .into_iter()
                .find_map(|name| Some((name, variable(name).filter(|value| !value.is_empty())?)))
        };
        let Some((setting, url)) = first([OTEL_EXPORTER_OTLP_TRACES_ENDPOINT, OTEL_EXPORTER_OTLP_ENDPOINT]) else {
            return Ok(None);
        };
        let url = parse(&url)?;
        let url = if setting == OTEL_EXPORTER_OTLP_ENDPOINT {
            with_traces_path(url)
        } else {
            url
        };
        let protocol = match first([OTEL_EXPORTER_OTLP_TRACES_PROTOCOL, OTEL_EXPORTER_OTLP_PROTOCOL]) {
            None => Protocol::HttpBinary,
            Some((_, value)) if value.eq_ignore_ascii_case("http/protobuf") => Protocol::HttpBinary,
            Some((_, value)) if value.eq_ignore_ascii_case("http/json") => Protocol::HttpJson,
            Some((variable, value)) => return Err(SetupError::Protocol { variable, value }),
        };
        Ok(Some(Self { url, protocol, setting }))
    }
}

fn parse(endpoint: &str) -> Result<Url, SetupError> {
    let url = Url::parse(endpoint)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https"));
    url.ok_or_else(|| SetupError::Url {
        endpoint: without_userinfo(endpoint),
    })
}

/// Appends `/v1/traces` unless it is already present.
fn with_traces_path(mut url: Url) -> Url {
    if !url.path().ends_with("/v1/traces") {
        let path = format!("{}/v1/traces", url.path().trim_end_matches('/'));
        url.set_path(&path);
    }
    url
}

/// Redacts the credentials in a URL for use in error messages.
fn without_userinfo(endpoint: &str) -> String {
    match endpoint.rsplit_once('@') {
        Some((_, rest)) => format!("***@{rest}"),
        None => endpoint.to_owned(),
    }
}
