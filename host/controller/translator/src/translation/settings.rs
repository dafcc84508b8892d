//! The settings that several stages read. Each is parsed once for each configuration.

use std::{marker::PhantomData, sync::Arc};

use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Map, Value};

use super::{Result, Stop, Translation, decode, decode_set_fields};

pub(crate) const DEFAULT_ANNOTATIONS: Setting<Map<String, Value>> =
    Setting::with_nulls("default_annotations").or_false();
pub(crate) const DEFAULT_CERTIFICATE: Setting<DefaultCertificate> = Setting::new("default_certificate");
pub(crate) const EXTERNAL_NAMES: Setting<ExternalNames> = Setting::new("external_names");
pub(crate) const GATEWAY_CONTROLLER: Setting<String> = Setting::new("gateway_controller");
pub(crate) const HSTS: Setting<String> = Setting::new("hsts");
pub(crate) const HTTP_PORT: Setting<u64> = Setting::new("http_port");
pub(crate) const HTTPS_PORT: Setting<Option<u64>> = Setting::new("https_port");
pub(crate) const HTTPS_REDIRECT: Setting<bool> = Setting::new("https_redirect");
pub(crate) const INGRESS_CONTROLLER: Setting<String> = Setting::new("ingress_controller");
pub(crate) const NORMALIZE_PATHS: Setting<bool> = Setting::new("normalize_paths");
pub(crate) const PUBLIC_HTTPS_PORT: Setting<Option<u64>> = Setting::new("public_https_port");
pub(crate) const SHARED_GATEWAYS: Setting<Vec<String>> = Setting::new("shared_gateways");
pub(crate) const TLS_PASSTHROUGH: Setting<bool> = Setting::new("tls_passthrough");
pub(crate) const UNENFORCED_ACCESS_CONTROL: Setting<UnenforcedAccess> = Setting::new("unenforced_access_control");

/// A key of `extraContext`. Its value is the default of `T` if no loaded library has it.
pub(crate) struct Setting<T> {
    name: &'static str,
    keeps_nulls: bool,
    may_be_false: bool,
    value: PhantomData<fn() -> T>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct DefaultCertificate {
    namespace: String,
    name: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ExternalNames {
    pub(crate) prefer: Option<String>,
    pub(crate) cross_namespace: bool,
    pub(crate) cluster_domain: String,
    pub(crate) allowed_networks: Vec<String>,
    /// `None` until the operator has listed any names, or none.
    pub(crate) allowed_names: Option<Vec<String>>,
}

/// What happens to a route whose access control cannot be enforced.
#[derive(Clone, Copy, Default, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum UnenforcedAccess {
    Serve,
    #[default]
    #[serde(other)]
    Close,
}

/// The template variable `installation`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Installation {
    pub(crate) namespace: String,
    pub(crate) standalone: bool,
    pub(crate) ingress_status: Value,
}

// === impl Setting ===

impl<T: DeserializeOwned + Default + Send + Sync + 'static> Setting<T> {
    pub(crate) const fn new(name: &'static str) -> Self {
        Self {
            name,
            keeps_nulls: false,
            may_be_false: false,
            value: PhantomData,
        }
    }

    /// Declares a setting in which a null field differs from one that is not set.
    pub(crate) const fn with_nulls(name: &'static str) -> Self {
        Self {
            keeps_nulls: true,
            ..Self::new(name)
        }
    }

    /// Accepts `false` for the default. A validation test removes the entries of a merged map in that way.
    pub(crate) const fn or_false(self) -> Self {
        Self {
            may_be_false: true,
            ..self
        }
    }

    pub(crate) fn get(&self, translation: &mut Translation) -> Result<Arc<T>> {
        if let Some(known) = translation.host.parsed_settings().get(self.name) {
            return Ok(known);
        }

        let parsed = match translation.host.setting(self.name)? {
            Some(text) if self.may_be_false && text == "false" => Ok(T::default()),
            Some(text) if self.keeps_nulls => decode(&text),
            Some(text) => decode_set_fields(&text),
            None => Ok(T::default()),
        };
        let value = Arc::new(parsed.map_err(|error| {
            let message = format!("the setting {} is invalid: {error}", self.name);
            Stop::invalid(
                message,
                "fix it in spec.extraContext (config.extraContext in the chart)",
            )
        })?);
        translation.host.parsed_settings().insert(self.name, Arc::clone(&value));
        Ok(value)
    }

    /// Returns a copy of a small value.
    pub(crate) fn value(&self, translation: &mut Translation) -> Result<T>
    where
        T: Clone,
    {
        self.get(translation).map(Arc::unwrap_or_clone)
    }
}

// === impl DefaultCertificate ===

impl DefaultCertificate {
    /// Returns the namespace and the name of the Secret.
    pub(crate) fn secret(&self) -> Option<[&str; 2]> {
        (!self.name.is_empty()).then_some([&self.namespace, &self.name])
    }
}

// === impl Translation ===

impl Translation<'_> {
    pub(crate) fn installation(&mut self) -> Result<Arc<Installation>> {
        const NAME: &str = "installation";
        if let Some(known) = self.host.parsed_settings().get(NAME) {
            return Ok(known);
        }

        let installation = Arc::new(decode_set_fields(&self.host.installation()?)?);
        self.host.parsed_settings().insert(NAME, Arc::clone(&installation));
        Ok(installation)
    }

    pub(crate) fn own_namespace(&mut self) -> Result<String> {
        Ok(self.installation()?.namespace.clone())
    }
}
