//! The `plugin.yaml` manifest, written by `haptic plugin new` and read by `build`, `test` and `bench`.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use haptic_api::{PartialBody, PluginGrants, PluginLimits, PluginRequest, RouteListVersion};
use haptic_plugin_host::{Limits, Purity, request::DataFiles};
use haptic_plugin_metadata::{RuleDescription, call_limits};
use haptic_request_api::Grants;
use haptic_util::yaml;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use thiserror::Error;

/// The manifest's file name.
pub const MANIFEST: &str = "plugin.yaml";

/// The maximum of `request.bodyBytes`, as in an HAProxyPlugin.
pub const MAX_BODY_BYTES: u32 = 4 << 20;

/// The contents of a project's `plugin.yaml`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Manifest {
    /// The name of the plugin, its component and its Kubernetes object: lower-case letters, digits and `-`, starting
    /// with a letter.
    pub name: String,
    /// The source language, which selects the build toolchain.
    pub language: Language,
    /// One sentence about what the plugin does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// An SPDX expression.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub license: Option<String>,
    /// The URL of the source code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The rules that a validator reports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<RuleDescription>,
    /// The version of the view of haproxy.cfg that the rendered-output validator reads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_view: Option<ConfigViewVersion>,
    /// Path of the component, relative to the project. Defaults to `dist/NAME.wasm`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub module: Option<PathBuf>,
    /// The plugin config used when a case has none. Defaults to `{}`.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub config: Map<String, Value>,
    /// Resource limits, with the same fields and defaults as in an HAProxyPlugin.
    #[serde(default)]
    pub limits: ManifestLimits,
    /// Restricts the component's imports to haptic's own interfaces. Defaults to false.
    #[serde(default)]
    pub pure: bool,
    /// The version of the route list that the rendered-output validator reads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routes: Option<RouteListVersion>,
    /// The limits and grants of a request handler.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<ManifestRequest>,
}

/// A plugin's source language.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Language {
    Rust,
    Python,
    JavaScript,
    Go,
    /// A set of rules, which needs no compiler.
    Cel,
    /// A component that another tool builds.
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ConfigViewVersion {
    V1,
}

/// The `limits` of an HAProxyPlugin. Unset fields have the same defaults as in the CRD.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ManifestLimits {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<haptic_api::Duration>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<haptic_api::Bytes>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output_bytes: Option<haptic_api::Bytes>,
}

/// The `request` of an HAProxyPlugin, with the same defaults. Unlike the CRD's type, it rejects unknown fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub struct ManifestRequest {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<haptic_api::Duration>,
    pub body_bytes: u32,
    pub partial_body: PartialBody,
    pub grants: ManifestGrants,
    /// The files of the project's directory `data`. In production, the operator supplies them.
    #[serde(skip)]
    pub data: DataFiles,
}

/// What a request handler may use besides the request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
#[expect(clippy::struct_excessive_bools, reason = "independent grants")]
pub struct ManifestGrants {
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub clock: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub random: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub urls: Vec<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub responses: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub state: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub target: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub counters: Option<u16>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub log_fields: Vec<String>,
}

/// An unreadable or invalid `plugin.yaml`.
#[derive(Debug, Error)]
pub enum ManifestError {
    #[error("reading {path}")]
    Read { path: PathBuf, source: io::Error },
    #[error("{path}: {source}")]
    Decode {
        path: PathBuf,
        source: Box<yaml::DecodeError>,
    },
    #[error("{path}: `name: {name}`: {source}")]
    Name {
        path: PathBuf,
        name: String,
        source: InvalidName,
    },
    #[error("{path}: `module: {module}` must be a relative path inside the project")]
    Module { path: PathBuf, module: PathBuf },
    #[error("{path}: `request.bodyBytes` must be at most {MAX_BODY_BYTES}")]
    BodyBytes { path: PathBuf },
}

/// An invalid plugin name.
#[derive(Debug, Error)]
#[error("a plugin name must be 1 to 63 lower-case letters, digits and `-`, start with a letter and not end with `-`")]
pub struct InvalidName;

// === impl Manifest ===

impl Manifest {
    /// Reads the `plugin.yaml` in a directory. Returns `None` if there is none.
    pub fn read(dir: &Path) -> Result<Option<Self>, ManifestError> {
        let path = dir.join(MANIFEST);
        let text = match crate::read_file(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(ManifestError::Read { path, source }),
        };
        let mut manifest: Self = match yaml::decode(text.as_bytes()).map_err(Box::new) {
            Ok(manifest) => manifest,
            Err(source) => return Err(ManifestError::Decode { path, source }),
        };
        if let Err(source) = check_name(&manifest.name) {
            return Err(ManifestError::Name {
                path,
                name: manifest.name,
                source,
            });
        }
        let module = manifest.module();
        let is_inside = module
            .components()
            .all(|part| matches!(part, std::path::Component::Normal(_)));
        if !is_inside || module.as_os_str().is_empty() {
            return Err(ManifestError::Module { path, module });
        }
        if manifest
            .request
            .as_ref()
            .is_some_and(|request| request.body_bytes > MAX_BODY_BYTES)
        {
            return Err(ManifestError::BodyBytes { path });
        }
        if let Some(request) = &mut manifest.request {
            request.data = read_data(&dir.join("data"))?;
        }
        Ok(Some(manifest))
    }

    /// Returns the component's path, relative to the project.
    pub fn module(&self) -> PathBuf {
        self.module
            .clone()
            .unwrap_or_else(|| PathBuf::from("dist").join(format!("{}.wasm", self.name)))
    }

    pub fn purity(&self) -> Purity {
        if self.pure { Purity::Pure } else { Purity::Wasi }
    }
}

fn read_data(dir: &Path) -> Result<DataFiles, ManifestError> {
    let paths = fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.is_file());
    let read = |path: PathBuf| match fs::read(&path) {
        Ok(content) => Ok((
            path.file_name().unwrap_or_default().to_string_lossy().into_owned(),
            content.into(),
        )),
        Err(source) => Err(ManifestError::Read { path, source }),
    };
    paths.map(read).collect::<Result<_, _>>().map(DataFiles::new)
}

/// Validates a plugin name.
pub fn check_name(name: &str) -> Result<(), InvalidName> {
    let plain = name
        .bytes()
        .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    let starts = name.starts_with(|first: char| first.is_ascii_lowercase());
    if (1..=63).contains(&name.len()) && plain && starts && !name.ends_with('-') {
        Ok(())
    } else {
        Err(InvalidName)
    }
}

// === impl ManifestLimits ===

impl ManifestLimits {
    /// Returns the limits per call, with the controller's defaults applied.
    pub fn limits(self) -> Limits {
        call_limits(self.into())
    }
}

impl From<ManifestLimits> for PluginLimits {
    fn from(limits: ManifestLimits) -> Self {
        Self {
            timeout: limits.timeout,
            memory: limits.memory,
            output_bytes: limits.output_bytes,
        }
    }
}

// === impl ManifestRequest ===

impl ManifestRequest {
    /// Returns the settings of a component without a project: a body of 32 KiB, and no grant but that for responses.
    pub fn without_project() -> Self {
        Self {
            body_bytes: 32 << 10,
            grants: ManifestGrants {
                responses: true,
                ..ManifestGrants::default()
            },
            ..Self::default()
        }
    }

    pub fn from_spec(request: PluginRequest) -> Self {
        let grants = request.grants;
        Self {
            timeout: Some(request.timeout),
            body_bytes: request.body_bytes,
            partial_body: request.partial_body,
            grants: ManifestGrants {
                clock: grants.clock,
                random: grants.random,
                secrets: grants.secrets,
                urls: grants.urls,
                responses: grants.responses,
                state: grants.state,
                target: grants.target,
                counters: grants.counters,
                log_fields: grants.log_fields,
            },
            data: DataFiles::default(),
        }
    }

    pub fn timeout(&self) -> Duration {
        self.timeout.unwrap_or_else(|| PluginRequest::default().timeout).get()
    }

    pub fn to_spec(&self) -> PluginRequest {
        let ManifestGrants {
            clock,
            random,
            secrets,
            urls,
            responses,
            state,
            target,
            counters,
            log_fields,
        } = self.grants.clone();
        PluginRequest {
            timeout: self.timeout.unwrap_or_else(|| PluginRequest::default().timeout),
            body_bytes: self.body_bytes,
            partial_body: self.partial_body,
            grants: PluginGrants {
                clock,
                random,
                secrets,
                urls,
                responses,
                state,
                target,
                counters,
                log_fields,
            },
            data: Vec::new(),
        }
    }
}

// === impl ManifestGrants ===

impl ManifestGrants {
    pub fn to_grants(&self) -> Grants {
        let Self {
            clock,
            random,
            urls,
            responses,
            state,
            target,
            counters,
            log_fields,
            secrets: _,
        } = self.clone();
        Grants {
            clock,
            random,
            urls,
            responses,
            state,
            target,
            counters: counters.unwrap_or(0),
            log_fields,
        }
    }

    /// Returns whether `name` is `NAME/KEY` of a granted Secret.
    pub fn has_secret(&self, name: &str) -> bool {
        name.rsplit_once('/')
            .is_some_and(|(secret, _)| self.secrets.iter().any(|granted| granted == secret))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn read(text: &str) -> Result<Manifest, String> {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(MANIFEST), text).unwrap();
        match Manifest::read(dir.path()) {
            Ok(manifest) => Ok(manifest.unwrap()),
            Err(error) => Err(error.to_string().replace(&format!("{}/", dir.path().display()), "")),
        }
    }

    #[test]
    fn minimal_manifest_uses_defaults() {
        let manifest = read("name: maps\nlanguage: rust\n").unwrap();
        assert_eq!(manifest.module(), Path::new("dist/maps.wasm"));
        assert_eq!(manifest.limits.limits().timeout, Duration::from_millis(100));
        assert_eq!(manifest.purity(), Purity::Wasi);
        assert!(Manifest::read(tempfile::tempdir().unwrap().path()).unwrap().is_none());
    }

    #[test]
    fn parses_limits_like_the_crd() {
        let text = "name: a\nlanguage: python\nlimits: { timeout: 2s, memory: 128Mi, outputBytes: 4096 }\npure: true\nconfig: {a: 1}\n";
        let manifest = read(text).unwrap();
        let limits = manifest.limits.limits();
        assert_eq!(
            (limits.timeout, limits.memory_bytes, limits.output_bytes),
            (Duration::from_secs(2), 128 << 20, 4096)
        );
        assert_eq!(manifest.purity(), Purity::Pure);
        assert_eq!(
            yaml::decode::<Manifest>(haptic_api::yaml::write(&manifest).unwrap().as_bytes()).unwrap(),
            manifest
        );
    }

    #[test]
    fn rejects_invalid_manifest_with_location() {
        let unknown = read("name: a\nlanguage: rust\nlimits:\n  memroy: 1Mi\n").unwrap_err();
        assert!(unknown.starts_with("plugin.yaml: unknown field `memroy`"), "{unknown}");
        assert!(unknown.contains("line 4, column 3"), "{unknown}");
        let language = read("name: a\nlanguage: cobol\n").unwrap_err();
        assert!(language.contains("unknown variant `cobol`"), "{language}");
        for name in ["A", "-a", "a-", "1", "a_b", "a/b", ""] {
            let error = read(&format!("name: '{name}'\nlanguage: rust\n")).unwrap_err();
            assert!(error.contains("lower-case letters"), "{error}");
        }
        for module in ["/etc/x.wasm", "../x.wasm", "."] {
            let error = read(&format!("name: a\nlanguage: rust\nmodule: {module}\n")).unwrap_err();
            assert!(error.contains("inside the project"), "{error}");
        }
    }
}
