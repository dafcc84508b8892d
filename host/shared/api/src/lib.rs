//! haptic's custom resources, in API group `haptic.rs`, version `v1alpha1`.
//!
//! This crate defines [`HAProxyTemplateConfig`], [`HAProxyTemplateLibrary`], [`HAProxyPlugin`] and the kinds for
//! published output. The manifests in `crds/` are generated from [`crds()`].
//!
//! It also provides a strict decoder for user-written manifests ([`decode()`]), strict validation of Kubernetes and
//! Gateway API kinds ([`builtin`]) and a YAML reader that tracks positions ([`yaml`]). It has no Kubernetes client, and
//! does not merge libraries or compile templates.

#![deny(missing_docs)]

pub mod builtin;
pub mod settings;
pub mod yaml;

mod conditions;
mod config;
mod crds;
mod decode;
mod http_source;
mod library;
mod ownership;
mod plugin;
mod pod;
mod published;
mod request_test;
mod rules;
mod schema;
mod status;
mod templates;
mod units;
mod validation_test;
mod validator;

pub use conditions::{ConfigConditionType, ConfigReason, OutputConditionType, OutputReason};
pub use config::{
    ControllerSettings, Deployment, HAProxyTemplateConfig, HAProxyTemplateConfigSpec, HAProxyTemplateConfigStatus,
    IngressStatus, LeaderElection, LibraryEdition, LibraryRef, PluginRef, PodSelector, RawText, RenderGate,
    RouteListVersion, RuleException, RuleTest, SecretRef, ServiceRef, Templating, UnitFailure, Validator,
    ValidatorMode,
};
pub use crds::{crds, manifest, manifests};
pub use decode::{FieldError, Kind, ManifestSource, decode, validate};
pub use http_source::HttpSource;
pub use library::{HAProxyTemplateLibrary, HAProxyTemplateLibrarySpec, HAProxyTemplateLibraryStatus, Requirements};
pub use ownership::{OwnEntries, OwnedResource, OwnedScope, StatusOwnership};
pub use plugin::{
    ArchiveFormat, BuiltinModule, ConfigMapModule, FailurePolicy, FileModule, HAProxyPlugin, HAProxyPluginSpec,
    HAProxyPluginStatus, HttpModule, OciModule, PartialBody, PluginConditionType, PluginDataFile, PluginGrants,
    PluginLimitCeiling, PluginLimits, PluginModule, PluginReason, PluginRequest,
};
pub use pod::{HAProxyPod, PodFile, PodPort, PortProtocol};
pub use published::{
    AuxiliaryFiles, HAProxyCRTListFile, HAProxyCRTListFileSpec, HAProxyCRTListFileStatus, HAProxyCfg, HAProxyCfgSpec,
    HAProxyCfgStatus, HAProxyGeneralFile, HAProxyGeneralFileSpec, HAProxyGeneralFileStatus, HAProxyMapFile,
    HAProxyMapFileSpec, HAProxyMapFileStatus, PodDeploymentStatus, PublishedObject, WithheldFile, WithheldReason,
};
pub use request_test::{BackendResponse, ExpectedBackendRequest, ExpectedOutcome, TestRequest};
pub use status::{Condition, ConditionStatus, condition};
pub use templates::{FileTemplate, LenientAdmission, MapTemplate, StorePolicy, TemplateText, WatchedResource};
pub use units::{Bytes, Duration, InvalidBytes, InvalidDuration};
pub use validation_test::{Assertion, AssertionType, HttpResource, ValidationTest};
pub use validator::nearest;

/// The API group of all haptic kinds.
pub const GROUP: &str = "haptic.rs";

/// The API version of all haptic kinds.
pub const VERSION: &str = "v1alpha1";
