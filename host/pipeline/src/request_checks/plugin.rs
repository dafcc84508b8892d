//! A loaded plugin that handles requests, with the operator's limits and grants.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use haptic_api::{HAProxyPluginSpec, PartialBody, PluginRequest};
use haptic_model::{Digest, traits::PluginFailureKind};
use haptic_plugin_host::{LoadedPlugin, request::StartError};
use haptic_request_api::{Grants, PluginSpec};
use haptic_request_checks::http::HttpClient;
use parking_lot::Mutex;
use serde_json::Value;

const MIN_TIMEOUT: Duration = Duration::from_millis(1);
const MAX_TIMEOUT: Duration = Duration::from_secs(5);
/// A body of this size fits into HAProxy's buffer, with usual headers.
const BUFFERED_BODY_BYTES: u32 = 32 << 10;
const MAX_RESULTS: usize = 4096;

pub(crate) struct RequestPlugin {
    pub(super) loaded: Arc<LoadedPlugin>,
    pub(super) module: Bytes,
    pub(super) data: Vec<(Digest, Bytes)>,
    pub(super) spec: PluginSpec,
    pub(super) timeout_ms: u64,
    /// The granted Secrets, as `NAME` or `NAMESPACE/NAME`.
    pub(super) secrets: Vec<String>,
    /// The result of `configure` by the digest of the settings. It may be slow, and every route of a policy needs it.
    results: Mutex<HashMap<Digest, Result<bool, String>>>,
}

/// Checks what the schema of `spec.request` cannot express.
pub(crate) fn validate_request(request: &PluginRequest) -> Result<(), String> {
    if !(MIN_TIMEOUT..=MAX_TIMEOUT).contains(&request.timeout.get()) {
        return Err("spec.request.timeout must be from 1ms to 5s".to_owned());
    }
    let mut names = BTreeSet::new();
    if let Some(file) = request.data.iter().find(|file| !names.insert(&file.name)) {
        return Err(format!("spec.request.data has the name `{}` twice", file.name));
    }
    HttpClient::new(&request.grants.urls).map(drop).map_err(|error| format!("spec.request.grants.urls: {error}"))
}

impl RequestPlugin {
    pub(crate) fn new(
        loaded: Arc<LoadedPlugin>,
        module: Bytes,
        content: Vec<Bytes>,
        manifest: &HAProxyPluginSpec,
    ) -> Self {
        let PluginRequest { timeout, body_bytes, partial_body, grants, data } =
            manifest.request.clone().unwrap_or_default();
        let spec = PluginSpec {
            name: loaded.name().to_string(),
            module: loaded.digest().to_string(),
            config: Value::Object(manifest.config.clone()).to_string(),
            memory_bytes: manifest.limits.memory.get(),
            grants: Grants {
                clock: grants.clock,
                random: grants.random,
                urls: grants.urls,
                responses: grants.responses,
                state: grants.state,
                target: grants.target,
                counters: grants.counters.unwrap_or(0),
                log_fields: grants.log_fields,
            },
            body_bytes,
            accepts_partial_body: partial_body == PartialBody::Inspect,
            data: data.iter().map(|file| (file.name.clone(), file.sha256.clone())).collect(),
        };
        let timeout_ms = u64::try_from(timeout.get().as_millis()).unwrap_or(u64::MAX);
        let data =
            data.iter().zip(content).filter_map(|(file, content)| Some((file.sha256.parse().ok()?, content))).collect();
        Self { loaded, module, data, spec, timeout_ms, secrets: grants.secrets, results: Mutex::default() }
    }

    /// Returns what the plugin needs from the rules.
    pub(super) fn features(&self) -> impl Iterator<Item = String> {
        let PluginSpec { body_bytes, grants, .. } = &self.spec;
        let words = [
            ("body", *body_bytes > 0),
            ("large-body", *body_bytes > BUFFERED_BODY_BYTES),
            ("responses", grants.responses),
            ("target", grants.target),
        ];
        let words = words.into_iter().filter(|(_, is_needed)| *is_needed).map(|(word, _)| word.to_owned());
        words.chain(grants.log_fields.iter().map(|name| format!("log:{name}")))
    }

    /// Checks that the plugin accepts the settings, and that it is granted the Secrets, whose keys are `GRANT/KEY`.
    /// Returns whether it has a response phase.
    pub(super) fn validate(&self, settings: &str, secrets: &BTreeMap<String, String>) -> Result<bool, String> {
        let name = &self.spec.name;
        let is_granted = |secret: &str| self.secrets.iter().any(|grant| grant == secret);
        if let Some(key) = secrets.keys().find(|key| !key.rsplit_once('/').is_some_and(|(it, _)| is_granted(it))) {
            return Err(format!("the plugin `{name}` has no grant for the Secret `{key}`"));
        }
        let digest = Digest::of(settings.as_bytes());
        if let Some(result) = self.results.lock().get(&digest) {
            return result.clone();
        }
        let result = match self.loaded.validate_settings(&self.spec.config, settings) {
            Ok(true) if !self.spec.grants.responses => Err(StartError::ResponsesNotGranted.to_string()),
            Ok(has_response_phase) => Ok(has_response_phase),
            // The controller may only be busy. The request host calls `configure` again, and fails closed.
            Err(StartError::Failed(PluginFailureKind::Timeout { .. })) => Ok(self.spec.grants.responses),
            Err(error) => Err(error.to_string()),
        };
        let mut results = self.results.lock();
        if results.len() >= MAX_RESULTS {
            results.clear();
        }
        results.insert(digest, result.clone());
        result
    }
}
