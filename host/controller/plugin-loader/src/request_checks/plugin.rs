//! A loaded plugin that handles requests, with the operator's limits and grants.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use haptic_api::{HAProxyPluginSpec, PluginRequest};
use haptic_plugin_host::{LoadedPlugin, request::TrialError};
use haptic_plugin_metadata::Schema;
use haptic_request_api::PluginSpec;
use haptic_request_checks::http::HttpClient;

use crate::request_checks::trial::{DataFile, Handler, Trials};

const MIN_TIMEOUT: Duration = Duration::from_millis(1);
const MAX_TIMEOUT: Duration = Duration::from_secs(5);
/// A body of this size fits into HAProxy's buffer, with usual headers.
const BUFFERED_BODY_BYTES: u32 = 32 << 10;

pub(crate) struct RequestPlugin {
    pub(super) loaded: Arc<LoadedPlugin>,
    pub(super) module: Bytes,
    pub(super) handler: Handler,
    /// The granted Secrets, as `NAME` or `NAMESPACE/NAME`.
    pub(super) secrets: Vec<String>,
    settings_schema: Option<Schema>,
    trials: Arc<Trials>,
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
    HttpClient::new(&request.grants.urls)
        .map(drop)
        .map_err(|error| format!("spec.request.grants.urls: {error}"))
}

impl RequestPlugin {
    pub(crate) fn new(
        loaded: Arc<LoadedPlugin>,
        module: Bytes,
        data: BTreeMap<String, DataFile>,
        manifest: &HAProxyPluginSpec,
        settings_schema: Option<Schema>,
        trials: Arc<Trials>,
    ) -> Self {
        let handler = Handler::new(&loaded, manifest, data);
        let secrets = manifest
            .request
            .as_ref()
            .map_or_default(|request| request.grants.secrets.clone());
        Self {
            loaded,
            module,
            handler,
            secrets,
            settings_schema,
            trials,
        }
    }

    /// Returns what the plugin needs from the rules.
    pub(super) fn features(&self) -> impl Iterator<Item = String> {
        let PluginSpec { body_bytes, grants, .. } = &self.handler.spec;
        let words = [
            ("body", *body_bytes > 0),
            ("large-body", *body_bytes > BUFFERED_BODY_BYTES),
            ("responses", grants.responses),
            ("target", grants.target),
        ];
        let words = words
            .into_iter()
            .filter(|(_, is_needed)| *is_needed)
            .map(|(word, _)| word.to_owned());
        words.chain(grants.log_fields.iter().map(|name| format!("log:{name}")))
    }

    /// Checks that the plugin works with the settings, and that it is granted the Secrets, whose keys are `GRANT/KEY`.
    /// Returns whether it has a response phase.
    pub(super) fn validate(&self, settings: &str, secrets: &BTreeMap<String, String>) -> Result<bool, String> {
        let name = self.loaded.name();
        if let Some(key) = secrets.keys().find(|key| !self.is_granted(key)) {
            return Err(format!("the plugin `{name}` has no grant for the Secret `{key}`"));
        }
        if let Some(schema) = &self.settings_schema {
            let settings = serde_json::from_str(settings).map_err(|error| error.to_string())?;
            let checked = schema.check("settings", &settings);
            checked.map_err(|error| format!("the plugin `{name}` rejects its settings: {error}"))?;
        }

        self.trials
            .check_policy(&self.loaded, &self.handler, settings, secrets)
            .map_err(|error| match error {
                TrialError::Start(error) => error.to_string(),
                TrialError::MissingSecret(key) => self.missing_secret(&key),
                TrialError::Unusable(reason) => format!("the plugin `{name}` cannot work: {reason}"),
            })
    }

    /// Returns whether the plugin may read a value of a Secret, which is named `GRANT/KEY`.
    pub(super) fn is_granted(&self, key: &str) -> bool {
        key.rsplit_once('/')
            .is_some_and(|(secret, _)| self.secrets.iter().any(|grant| grant == secret))
    }

    fn missing_secret(&self, requested: &str) -> String {
        let name = self.loaded.name();
        match requested.rsplit_once('/') {
            Some((secret, key)) if self.is_granted(requested) => format!(
                "the plugin `{name}` needs the key `{key}` of the Secret `{secret}`; create the Secret, or add the key"
            ),
            Some((secret, _)) => format!(
                "the plugin `{name}` has no grant for the Secret `{secret}`; the operator must list it in \
                 `spec.request.grants.secrets` of the HAProxyPlugin"
            ),
            None => format!("the plugin `{name}` needs the Secret value `{requested}`, whose name must be `NAME/KEY`"),
        }
    }
}
