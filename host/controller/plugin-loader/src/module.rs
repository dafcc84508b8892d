//! Resolves the source of a plugin's module or data file: a ConfigMap, the binary, or a location to fetch from.

use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::Bytes;
use haptic_api::{ConfigMapModule, OciModule, PluginDataFile, PluginReason};
use haptic_config::NamedPlugin;
use haptic_model::Digest;
use haptic_plugin_fetch::{Authorization, ContentKind, DockerConfig, ModuleRequest, Source};
use haptic_store::RawObject;
use serde_json::Value;

use crate::PluginError;

const PULL_SECRET_TYPE: &str = "kubernetes.io/dockerconfigjson";
const PULL_SECRET_KEY: &str = ".dockerconfigjson";
const MIN_REFRESH: Duration = Duration::from_secs(1);

pub(crate) enum Module {
    Local(Bytes),
    Remote(ModuleRequest),
}

// === impl Module ===

impl Module {
    /// Resolves the module of a plugin. `attached` holds the ConfigMaps and Secrets that plugins reference.
    pub(crate) fn resolve(
        named: &NamedPlugin,
        attached: &[Arc<RawObject>],
        builtin: &BTreeMap<String, Bytes>,
    ) -> Result<Self, PluginError> {
        if let Some(wanted) = Self::remote(named, attached)? {
            return Ok(Self::Remote(wanted));
        }
        let module = &named.plugin.spec.module;
        if let Some(wanted) = &module.builtin {
            let available = || haptic_util::join(builtin.keys(), ", ");
            return builtin.get(&wanted.name).cloned().map(Self::Local).ok_or_else(|| {
                let message = format!(
                    "there is no built-in plugin `{}`; available: {}",
                    wanted.name,
                    available()
                );
                PluginError::new(PluginReason::NotFound, message, "fix module.builtin.name")
            });
        }
        match &module.config_map {
            Some(config_map) if pin(named).is_some() => {
                from_config_map(config_map, find(named, attached)).map(Self::Local)
            }
            _ => {
                let message = "the module is not pinned to a digest".to_owned();
                Err(PluginError::new(
                    PluginReason::NotPinned,
                    message,
                    "set sha256 to the module's digest",
                ))
            }
        }
    }

    /// Returns the module to fetch, or `None` for a built-in or ConfigMap module. It does not decode those, because
    /// they may be large.
    pub(crate) fn remote(
        named: &NamedPlugin,
        attached: &[Arc<RawObject>],
    ) -> Result<Option<ModuleRequest>, PluginError> {
        let spec = &named.plugin.spec;
        let module = &spec.module;
        if spec.cosign_key.is_some() && module.oci.is_none() {
            let message = "cosignKey is set, but only OCI images can be signed".to_owned();
            let next_step = "use a module of type oci, or remove cosignKey";
            return Err(PluginError::new(PluginReason::SignatureMissing, message, next_step));
        }
        if module.builtin.is_some() {
            return Ok(None);
        }
        let source = match (&module.oci, &module.http, &module.config_map, &module.file) {
            (Some(oci), ..) => Source::Oci {
                image: oci.image.clone(),
                pull_secret: pull_secret(oci, find(named, attached))?,
            },
            (_, Some(http), ..) => Source::Http {
                url: http.url.clone(),
                authorization: None,
            },
            (_, _, None, Some(file)) => Source::File {
                path: Path::new(named.directory.as_ref()).join(&file.path),
            },
            _ => return Ok(None),
        };
        let name = named.raw.name.to_string();
        let cosign_key = spec.cosign_key.clone();
        Ok(Some(ModuleRequest {
            name,
            source,
            pin: pin(named),
            cosign_key,
            kind: ContentKind::Module,
        }))
    }

    /// Resolves one of a plugin's data files.
    pub(crate) fn from_data_file(
        named: &NamedPlugin,
        file: &PluginDataFile,
        attached: &[Arc<RawObject>],
    ) -> Result<Self, PluginError> {
        let kind = match file.refresh.map(haptic_api::Duration::get) {
            Some(interval) if interval < MIN_REFRESH => {
                let message = "refresh is less than 1s".to_owned();
                return Err(PluginError::new(
                    PluginReason::InvalidSource,
                    message,
                    "set a longer interval",
                ));
            }
            Some(interval) => ContentKind::RefreshedData(interval),
            None => ContentKind::Data,
        };
        let pin = file.sha256.as_deref().unwrap_or_default();
        let source = match (&file.oci, &file.http, &file.file, &file.config_map) {
            (Some(oci), ..) => Source::Oci {
                image: oci.image.clone(),
                pull_secret: pull_secret(oci, find(named, attached))?,
            },
            (_, Some(http), ..) => {
                let authorization = file
                    .credentials_secret
                    .as_deref()
                    .map(|name| credentials(name, find(named, attached)));
                Source::Http {
                    url: http.url.clone(),
                    authorization: authorization.transpose()?,
                }
            }
            (_, _, Some(local), _) => Source::File {
                path: Path::new(named.directory.as_ref()).join(&local.path),
            },
            (.., config_map) => {
                let content = data_of_config_map(&config_map.clone().unwrap_or_default(), find(named, attached))?;
                let digest = Digest::compute(&content).to_string();
                if digest != pin {
                    let message = format!("its digest is {digest}, not {pin}");
                    return Err(PluginError::new(
                        PluginReason::DigestMismatch,
                        message,
                        "correct its sha256",
                    ));
                }
                return Ok(Self::Local(content));
            }
        };
        let name = named.raw.name.to_string();
        let pin = pin.parse().ok();
        Ok(Self::Remote(ModuleRequest {
            name,
            source,
            pin,
            cosign_key: None,
            kind,
        }))
    }
}

fn pin(named: &NamedPlugin) -> Option<Digest> {
    named
        .plugin
        .spec
        .sha256
        .as_deref()
        .and_then(|digest| digest.parse().ok())
}

/// Returns a function that finds an object in the plugin's namespace by kind and name.
fn find<'a>(named: &NamedPlugin, attached: &'a [Arc<RawObject>]) -> impl Fn(&str, &str) -> Option<&'a Arc<RawObject>> {
    let namespace = named.raw.namespace.clone();
    move |kind, name| {
        attached
            .iter()
            .find(|object| *object.kind == *kind && object.namespace == namespace && *object.name == *name)
    }
}

fn data_of_config_map<'a>(
    wanted: &ConfigMapModule,
    find: impl Fn(&str, &str) -> Option<&'a Arc<RawObject>>,
) -> Result<Bytes, PluginError> {
    let text = find("ConfigMap", &wanted.name)
        .and_then(|found| found.value()["data"][&wanted.key].as_str().map(str::to_owned));
    text.map_or_else(|| from_config_map(wanted, &find), |text| Ok(text.into()))
}

fn from_config_map<'a>(
    wanted: &ConfigMapModule,
    find: impl Fn(&str, &str) -> Option<&'a Arc<RawObject>>,
) -> Result<Bytes, PluginError> {
    let ConfigMapModule { name, key } = wanted;
    let not_found = |message, next_step| Err(PluginError::new(PluginReason::NotFound, message, next_step));
    let Some(found) = find("ConfigMap", name) else {
        return not_found(
            format!("the ConfigMap `{name}` is missing or not readable"),
            "create it in the plugin's namespace; in a cluster, also grant the permissions that `haptic rbac` prints",
        );
    };
    let value = found.value();
    let Some(text) = value
        .get("binaryData")
        .and_then(|data| data.get(key))
        .and_then(Value::as_str)
    else {
        let plain = value.get("data").is_some_and(|data| data.get(key).is_some());
        let next_step = if plain {
            "move the module from data to binaryData"
        } else {
            "fix configMap.key"
        };
        return not_found(
            format!("the ConfigMap `{name}` has no `{key}` in its binaryData"),
            next_step,
        );
    };
    let packed: String = text.split_ascii_whitespace().collect();
    BASE64_STANDARD.decode(packed).map(Bytes::from).map_err(|_| {
        let message = format!("`{key}` in the ConfigMap `{name}` is not valid base64");
        PluginError::new(
            PluginReason::InvalidSource,
            message,
            "create it with `kubectl create configmap --from-file`",
        )
    })
}

fn credentials<'a>(
    name: &str,
    find: impl Fn(&str, &str) -> Option<&'a Arc<RawObject>>,
) -> Result<Authorization, PluginError> {
    let invalid = |problem: &str| {
        let next_step = "give it `username` and `password`, or `token`, in the plugin's namespace; in a cluster, also \
                         grant the permissions that `haptic rbac` prints";
        PluginError::new(
            PluginReason::InvalidPullSecret,
            format!("the Secret `{name}` {problem}"),
            next_step,
        )
    };
    let secret = find("Secret", name)
        .ok_or_else(|| invalid("is missing or not readable"))?
        .value();
    let text = |key: &str| {
        let packed: String = secret["data"][key].as_str()?.split_ascii_whitespace().collect();
        let text = String::from_utf8(BASE64_STANDARD.decode(packed).ok()?).ok()?;
        // A value from a file usually ends with a line break.
        Some(text.trim_end_matches(['\r', '\n']).to_owned())
    };
    match (text("username"), text("password"), text("token")) {
        (Some(username), Some(password), None) => {
            Authorization::basic(&username, &password).ok_or_else(|| invalid("has a `username` with a colon"))
        }
        (None, None, Some(token)) => Authorization::bearer(&token)
            .ok_or_else(|| invalid("has a `token` that is empty or has control characters")),
        _ => Err(invalid("must have either `username` and `password`, or `token`")),
    }
}

fn pull_secret<'a>(
    oci: &OciModule,
    find: impl Fn(&str, &str) -> Option<&'a Arc<RawObject>>,
) -> Result<Option<DockerConfig>, PluginError> {
    let Some(name) = &oci.pull_secret else { return Ok(None) };
    let invalid = |problem: String| {
        let message = format!("the pull secret `{name}` {problem}");
        PluginError::new(
            PluginReason::InvalidPullSecret,
            message,
            format!("create it with `kubectl create secret docker-registry {name}` in the plugin's namespace"),
        )
    };
    let secret = find("Secret", name)
        .ok_or_else(|| invalid("is missing".to_owned()))?
        .value();
    if secret.get("type").and_then(Value::as_str) != Some(PULL_SECRET_TYPE) {
        return Err(invalid(format!("is not of type {PULL_SECRET_TYPE}")));
    }
    let text = secret
        .get("data")
        .and_then(|data| data.get(PULL_SECRET_KEY))
        .and_then(Value::as_str);
    let text = text.ok_or_else(|| invalid(format!("has no {PULL_SECRET_KEY}")))?;
    let packed: String = text.split_ascii_whitespace().collect();
    let json = BASE64_STANDARD
        .decode(packed)
        .map_err(|_| invalid(format!("has invalid base64 in {PULL_SECRET_KEY}")))?;
    DockerConfig::parse(&json)
        .map(Some)
        .map_err(|error| invalid(format!("cannot be read: {error}")))
}
