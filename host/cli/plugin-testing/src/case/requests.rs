//! The case of a request handler: the settings and grants of one instance, and the requests that it gets in order.

use std::{collections::BTreeMap, time::Duration};

use haptic_request_api::CheckRequest;
use haptic_request_checks::http::is_allowed;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    case::{Case, CaseKind},
    manifest::{MANIFEST, ManifestGrants, ManifestRequest},
    request::{CannedCall, HandlerEnvironment, RequestText},
};

/// A `case.json` with `requests` or `settings`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RequestDocument {
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) description: String,
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub(super) config: Value,
    #[serde(default, skip_serializing_if = "Value::is_null")]
    settings: Value,
    /// Replaces the project's grants.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    grants: Option<ManifestGrants>,
    /// The values by `NAME/KEY`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    secrets: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    http: Vec<CannedCall>,
    /// The time until a request sets another, in RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    time: Option<String>,
    #[serde(default)]
    pub(super) requests: Vec<RequestText>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) expect: Option<Rejection>,
}

/// The expected error of `configure`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Rejection {
    pub(super) config_refused: String,
}

// === impl RequestDocument ===

impl RequestDocument {
    pub(super) fn accepts_format(text: &str) -> bool {
        let document: Value = serde_json::from_str(text).unwrap_or_default();
        document.get("requests").or(document.get("settings")).is_some()
    }

    /// Returns the `case.json` that sends one request to a handler with the settings and grants of `case`.
    pub(crate) fn with_request(case: Option<&Case>, request: &CheckRequest, description: &str) -> Value {
        let mut document = match case.map(Case::kind) {
            Some(CaseKind::Requests(document)) => json!(document),
            _ => json!({}),
        };
        document["description"] = json!(description);
        document["requests"] = json!([RequestText::from_request(request)]);
        document
    }

    /// Validates what does not depend on the project.
    pub(super) fn check(&self) -> Result<(), String> {
        if let Some(call) = self
            .http
            .iter()
            .find(|call| call.response.is_some() == call.error.is_some())
        {
            return Err(format!(
                "the entry of `http` for {} must have either `response` or `error`",
                call.url
            ));
        }
        self.plugin_requests().map(drop)
    }

    /// Returns what the plugin gets. Fails if the project's `request` would not let it have that in production.
    pub(crate) fn inputs(&self, project: &ManifestRequest) -> Result<(HandlerEnvironment, Vec<CheckRequest>), String> {
        let grants = self.grants.as_ref().unwrap_or(&project.grants);
        let place = if self.grants.is_some() {
            "of the case".to_owned()
        } else {
            format!("under `request` in {MANIFEST}")
        };
        if let Some(name) = self.secrets.keys().find(|name| !grants.has_secret(name)) {
            return Err(format!(
                "`{name}` is not NAME/KEY of a granted Secret; add NAME to `grants.secrets` {place}"
            ));
        }
        if let Some(CannedCall { url, .. }) = self.http.iter().find(|call| !is_allowed(&grants.urls, &call.url)) {
            return Err(format!(
                "{url} is not granted; add a prefix of it to `grants.urls` {place}"
            ));
        }
        let times = self.times()?;
        // The time also makes state expire.
        if !times.is_empty() && !grants.clock && !grants.state {
            return Err(format!(
                "the case sets a time, but the plugin has no clock; set `grants.clock` {place}"
            ));
        }
        let mut requests = self.plugin_requests()?;
        for request in &mut requests {
            request.is_body_complete &= project.body_bytes > 0;
        }
        if let Some(CheckRequest { body, .. }) = requests
            .iter()
            .find(|request| request.body.len() > project.body_bytes as usize)
        {
            return Err(format!(
                "a body has {} bytes, but the plugin reads {}; raise `request.bodyBytes` in {MANIFEST}",
                body.len(),
                project.body_bytes
            ));
        }
        let environment = HandlerEnvironment {
            config: self.config.clone(),
            settings: self.settings.clone(),
            grants: grants.to_grants(),
            secrets: self.secrets.clone(),
            http: self.http.clone(),
            data: project.data.clone(),
            is_state_full: false,
            times,
        };
        Ok((environment, requests))
    }

    /// Returns the time of each request, or none if the case sets no time.
    fn times(&self) -> Result<Vec<Duration>, String> {
        let first = self
            .time
            .as_ref()
            .or(self.requests.iter().find_map(|request| request.time.as_ref()));
        let Some(mut current) = first else {
            return Ok(Vec::new());
        };
        let mut times = Vec::new();
        for request in &self.requests {
            current = request.time.as_ref().unwrap_or(current);
            let time = current
                .parse::<Timestamp>()
                .ok()
                .and_then(|time| time.as_duration().try_into().ok());
            times.push(time.ok_or_else(|| format!("`{current}` is not a time such as `2030-01-31T12:00:00Z`"))?);
        }
        Ok(times)
    }

    fn plugin_requests(&self) -> Result<Vec<CheckRequest>, String> {
        let requests = self.requests.iter().zip(1..);
        requests
            .map(|(text, number)| text.to_request().map_err(|error| format!("request {number}: {error}")))
            .collect()
    }
}
