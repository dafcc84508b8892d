//! Turns a template's description of a request check into the file that the request host loads.

mod plugin;
mod trial;

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::Arc,
};

use haptic_api::PluginReason;
use haptic_model::{
    Digest, File, FileKind, FilePath, FileSet, ModuleCode, RequestModules,
    traits::{DeclaredCheck, RequestChecks},
};
use haptic_request_api::{CHECKS_DIRECTORY, CheckKind, CheckSpec, FailureMode};
use haptic_request_checks::{Providers, jwt::Jwt, oidc::Oidc, rate_limit::RateLimit, store::Store};
pub(crate) use plugin::{RequestPlugin, validate_request};
use serde::Deserialize;
use serde_json::{Map, Value};
pub(crate) use trial::{DataFile, Trials};

const JWT_TIMEOUT_MS: u64 = 3000;
const OIDC_TIMEOUT_MS: u64 = 5000;
const RATE_LIMIT_TIMEOUT_MS: u64 = 250;
const ID_DIGITS: usize = 16;
/// The size of the settings and Secrets of one check. Every pod stores a copy of them for each check.
const MAX_INPUT_BYTES: usize = 64 << 10;

/// The checks of one configuration: the built-in ones and those of its plugins.
#[derive(Default)]
pub(crate) struct CheckCatalog {
    plugins: BTreeMap<Arc<str>, Result<RequestPlugin, PluginReason>>,
    modules: RequestModules,
}

/// The argument of the template function `declare_request_check`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Description {
    tenant: String,
    owner: String,
    kind: Kind,
    plugin: Option<String>,
    settings: Option<Map<String, Value>>,
    secrets: Option<Secrets>,
    allowed_urls: Option<Vec<String>>,
    on_failure: Option<FailureMode>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Kind {
    Jwt,
    Oidc,
    RateLimit,
    Plugin,
}

/// The error of an untagged enum quotes no value.
#[derive(Deserialize)]
#[serde(
    untagged,
    expecting = "`secrets` must be a map of strings, or a list of pairs of strings"
)]
enum Secrets {
    Map(BTreeMap<String, String>),
    Pairs(Vec<(String, String)>),
}

/// Returns the files that validator plugins get. Those of checks have Secrets, and HAProxy does not read them.
pub fn without_checks(files: &FileSet) -> Cow<'_, FileSet> {
    let mut others = Cow::Borrowed(files);
    for (path, _) in check_files(files) {
        others.to_mut().remove(path);
    }
    others
}

/// Returns the checks that a render has declared.
pub fn declared_checks(files: &FileSet) -> impl Iterator<Item = CheckSpec> {
    check_files(files).filter_map(|(_, file)| serde_json::from_slice(&file.content).ok())
}

fn check_files(files: &FileSet) -> impl Iterator<Item = (&FilePath, &File)> {
    let following = files.range::<_, str>((Bound::Included(CHECKS_DIRECTORY), Bound::Unbounded));
    following.take_while(|(path, _)| path.as_str().starts_with(CHECKS_DIRECTORY))
}

// === impl CheckCatalog ===

impl CheckCatalog {
    pub(crate) fn add(&mut self, plugin: RequestPlugin) {
        let code = ModuleCode {
            wasm: plugin.module.clone(),
            compiled: Some(plugin.loaded.clone()),
        };
        Arc::make_mut(&mut self.modules).insert(plugin.loaded.digest(), code);
        let data = plugin
            .handler
            .data
            .values()
            .map(|file| (file.digest, ModuleCode::uncompiled(file.content.clone())));
        Arc::make_mut(&mut self.modules).extend(data);
        self.plugins.insert(plugin.loaded.name().clone(), Ok(plugin));
    }

    pub(crate) fn add_failure(&mut self, name: Arc<str>, reason: PluginReason) {
        self.plugins.insert(name, Err(reason));
    }

    /// Reports only the reason of a failure, because tenants read the error and the plugin's source is the operator's.
    fn plugin(&self, name: &str) -> Result<&RequestPlugin, String> {
        match self.plugins.get(name) {
            Some(Ok(plugin)) => Ok(plugin),
            Some(Err(reason)) => Err(format!(
                "the plugin `{name}` is not ready ({reason}); the status of its HAProxyPlugin has details"
            )),
            None => Err(format!(
                "there is no request plugin `{name}`; the operator must list it in spec.plugins of the configuration"
            )),
        }
    }

    fn spec(&self, description: Description) -> Result<CheckSpec, String> {
        let Description {
            tenant,
            owner,
            kind,
            plugin,
            settings,
            secrets,
            allowed_urls,
            on_failure,
        } = description;
        let urls = allowed_urls.unwrap_or_default();
        let (kind, timeout_ms) = match (kind, plugin) {
            (Kind::Jwt, None) => (CheckKind::Jwt { urls }, JWT_TIMEOUT_MS),
            (Kind::Oidc, None) => (CheckKind::Oidc { urls }, OIDC_TIMEOUT_MS),
            (Kind::RateLimit, None) => (CheckKind::RateLimit, RATE_LIMIT_TIMEOUT_MS),
            (Kind::Plugin, Some(name)) => {
                let plugin = self.plugin(&name)?;
                let timeout_ms = u64::try_from(plugin.handler.timeout.as_millis()).unwrap_or(u64::MAX);
                (CheckKind::Plugin(plugin.handler.spec.clone()), timeout_ms)
            }
            _ => return Err("a check names a plugin exactly if its kind is `plugin`".to_owned()),
        };
        let secrets = match secrets {
            None => BTreeMap::new(),
            Some(Secrets::Map(secrets)) => secrets,
            Some(Secrets::Pairs(pairs)) => pairs.into_iter().collect(),
        };
        let settings = settings.unwrap_or_default().into();
        let on_failure = on_failure.unwrap_or(FailureMode::Deny);
        Ok(CheckSpec {
            tenant,
            owner,
            kind,
            settings,
            secrets,
            timeout_ms,
            on_failure,
        })
    }

    /// Runs the code with which the request host loads the check. Returns whether it has a response phase.
    fn validate(&self, spec: &CheckSpec) -> Result<bool, String> {
        let settings = spec.settings.to_string();
        let secret_bytes: usize = spec.secrets.iter().map(|(name, value)| name.len() + value.len()).sum();
        if settings.len() + secret_bytes > MAX_INPUT_BYTES {
            return Err(format!(
                "the settings and Secrets are larger than {} KiB",
                MAX_INPUT_BYTES >> 10
            ));
        }
        let result = match &spec.kind {
            CheckKind::Jwt { .. } => Jwt::new(spec, &mut Providers::default()).map(drop),
            CheckKind::Oidc { .. } => Oidc::new(spec, &mut Providers::default(), Store::default()).map(drop),
            CheckKind::RateLimit => RateLimit::new(spec, Store::default()).map(drop),
            CheckKind::Plugin(plugin) => return self.plugin(&plugin.name)?.validate(&settings, &spec.secrets),
        };
        result.map(|()| false).map_err(|error| error.to_string())
    }
}

impl RequestChecks for CheckCatalog {
    fn declare(&self, description: Value) -> Result<DeclaredCheck, String> {
        let spec = self.spec(serde_json::from_value(description).map_err(|error| error.to_string())?)?;
        let sees_responses = self.validate(&spec)?;
        let content = serde_json::to_vec(&spec).expect("a check is valid JSON");
        // The file of an ID never changes, so one map entry switches a route and its checks together.
        let id = Digest::compute(&content).to_string()[..ID_DIGITS].to_owned();
        let path = FilePath::new(&format!("{CHECKS_DIRECTORY}{id}.json")).expect("the ID is hexadecimal");
        let file = File {
            sensitive: true,
            ..File::new(path, FileKind::General, content)
        };
        let (body_bytes, accepts_partial_body) = match &spec.kind {
            CheckKind::Plugin(plugin) => (plugin.body_bytes, plugin.accepts_partial_body),
            _ => (0, false),
        };
        Ok(DeclaredCheck {
            id,
            body_bytes,
            accepts_partial_body,
            sees_responses,
            file,
        })
    }

    fn test_takeover(&self, plugin: &str, settings: &str, secrets: &BTreeMap<String, String>) -> Result<(), String> {
        match self.plugins.get(plugin) {
            Some(Ok(plugin)) => {
                let mut secrets = secrets.clone();
                secrets.retain(|key, _| plugin.is_granted(key));
                plugin.validate(settings, &secrets).map(drop)
            }
            Some(Err(PluginReason::StartFailed)) => self.plugin(plugin).map(drop),
            Some(Err(_)) | None => Ok(()),
        }
    }

    fn plugin_features(&self) -> Vec<String> {
        let features: BTreeSet<_> = self
            .plugins
            .values()
            .flatten()
            .flat_map(RequestPlugin::features)
            .collect();
        features.into_iter().collect()
    }

    fn granted_secrets(&self, plugin: &str) -> Vec<String> {
        self.plugin(plugin).map_or_default(|plugin| plugin.secrets.clone())
    }

    fn modules(&self) -> RequestModules {
        Arc::clone(&self.modules)
    }
}
