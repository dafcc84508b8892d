//! Tests a request handler with its grants, Secrets and data files before it gets requests.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use haptic_api::{HAProxyPluginSpec, PartialBody, PluginRequest};
use haptic_model::{Digest, traits::PluginFailureKind};
use haptic_plugin_host::{
    LoadedPlugin,
    request::{InstanceOptions, StartError, TrialError, TrialLimits},
};
use haptic_request_api::{Grants, PluginSpec};
use parking_lot::Mutex;
use serde_json::Value;

/// The time for each step of a handler with data files, which it may validate thoroughly.
const DATA_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RESULTS: usize = 4096;

/// A data file as the handler reads it, so after unpacking.
#[derive(Clone)]
pub(crate) struct DataFile {
    /// The digest of `content`.
    pub(crate) digest: Digest,
    pub(crate) content: Bytes,
}

/// The results of trials by the digest of their inputs. A trial may be slow, and every route of a policy needs it.
#[derive(Default)]
pub(crate) struct Trials {
    results: Mutex<HashMap<Digest, Result<bool, TrialError>>>,
}

/// A version of a handler, as the request host would run it.
pub(super) struct Handler {
    pub(super) spec: PluginSpec,
    pub(super) data: BTreeMap<String, DataFile>,
    /// The time for one request.
    pub(super) timeout: Duration,
}

// === impl Trials ===

impl Trials {
    /// Tests a handler with a candidate set of data files, by name. Blocks, but uses neither the network nor shared
    /// state. The result is memoised by the digests, so a repeated call is cheap.
    ///
    /// The handler gets empty settings and no Secrets. If it needs those, only the trial of a policy finds an error.
    pub(crate) fn check_handler(
        &self,
        loaded: &LoadedPlugin,
        manifest: &HAProxyPluginSpec,
        data: &BTreeMap<String, DataFile>,
    ) -> Result<(), TrialError> {
        let handler = Handler::new(loaded, manifest, data.clone());
        match self.check_policy(loaded, &handler, "{}", &BTreeMap::new()) {
            Err(error @ (TrialError::Unusable(_) | TrialError::Start(StartError::ResponsesNotGranted))) => Err(error),
            Ok(_) | Err(TrialError::MissingSecret(_) | TrialError::Start(_)) => Ok(()),
        }
    }

    /// Tests a handler with the settings and Secrets of a policy. Returns whether it has a response phase.
    pub(super) fn check_policy(
        &self,
        loaded: &LoadedPlugin,
        handler: &Handler,
        settings: &str,
        secrets: &BTreeMap<String, String>,
    ) -> Result<bool, TrialError> {
        let limits = handler.limits(loaded);
        let inputs = (&handler.spec, limits.start, limits.call, settings, secrets);
        let digest = Digest::compute(&serde_json::to_vec(&inputs).expect("the inputs are valid JSON"));
        if let Some(result) = self.results.lock().get(&digest) {
            return result.clone();
        }
        let Some(module) = loaded.request_module() else {
            return Err(TrialError::Unusable("the module exports no request handler".to_owned()));
        };
        let result = match module.trial(handler.options(settings, secrets), limits) {
            // The controller may only be busy. The request host calls `configure` again, and fails closed.
            Err(TrialError::Start(StartError::Failed(PluginFailureKind::Timeout { .. }, _))) => {
                Ok(handler.spec.grants.responses)
            }
            result => result,
        };
        let mut results = self.results.lock();
        if results.len() >= MAX_RESULTS {
            results.clear();
        }
        results.insert(digest, result.clone());
        result
    }
}

// === impl Handler ===

impl Handler {
    pub(super) fn new(loaded: &LoadedPlugin, manifest: &HAProxyPluginSpec, data: BTreeMap<String, DataFile>) -> Self {
        let PluginRequest {
            timeout,
            body_bytes,
            partial_body,
            grants,
            ..
        } = manifest.request.clone().unwrap_or_default();
        let spec = PluginSpec {
            name: loaded.name().to_string(),
            module: loaded.digest().to_string(),
            config: Value::Object(manifest.config.clone()).to_string(),
            memory_bytes: loaded.limits().memory_bytes,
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
            data: data
                .iter()
                .map(|(name, file)| (name.clone(), file.digest.to_string()))
                .collect(),
        };
        Self {
            spec,
            data,
            timeout: timeout.get(),
        }
    }

    fn limits(&self, loaded: &LoadedPlugin) -> TrialLimits {
        let start = loaded.limits().timeout;
        let body_bytes = self.spec.body_bytes;
        if self.data.is_empty() {
            TrialLimits {
                start,
                call: self.timeout,
                body_bytes,
            }
        } else {
            TrialLimits {
                start: start.max(DATA_TIMEOUT),
                call: DATA_TIMEOUT,
                body_bytes,
            }
        }
    }

    fn options(&self, settings: &str, secrets: &BTreeMap<String, String>) -> InstanceOptions {
        InstanceOptions {
            settings: settings.to_owned(),
            secrets: Arc::new(secrets.clone()),
            data: Arc::new(
                self.data
                    .iter()
                    .map(|(name, file)| (name.clone(), file.content.clone()))
                    .collect(),
            ),
            ..InstanceOptions::for_plugin(self.spec.name.as_str(), &self.spec)
        }
    }
}
