//! The conditions of `HAProxyTemplateConfig` and `HAProxyCfg`, and their reasons.

use std::fmt;

use haptic_model::{Finding, FindingCode, Severity};

/// A condition type of `HAProxyTemplateConfig`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigConditionType {
    /// The latest configuration passed the load gate and is active.
    Accepted,
    /// The latest input rendered successfully, and HAProxy accepts the output.
    Validated,
    /// Every HAProxy pod runs the latest render.
    Deployed,
    /// Pods fail repeatedly or have never responded, or a watched resource can no longer be read.
    Degraded,
}

/// A condition reason of `HAProxyTemplateConfig`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigReason {
    /// The configuration is active.
    Accepted,
    /// The configuration is active. The message lists its warnings.
    AcceptedWithWarnings,
    /// The load gate has not validated the configuration yet.
    Pending,
    /// The configuration, or an object that it references, is invalid or missing.
    ConfigInvalid,
    /// A template fails to compile or render.
    TemplateInvalid,
    /// HAProxy rejects the output.
    HAProxyValidationFailed,
    /// A validator plugin rejects the output.
    ValidatorRefused,
    /// A plugin failed, or its module is unavailable.
    PluginFailed,
    /// HAProxy accepts the last render that it checked.
    ValidationSucceeded,
    /// The controller has no HAProxy binary of the pods' version to run the check with.
    NoCheckerForVersion,
    /// `haproxy -c` did not finish and is being retried.
    CheckUnfinished,
    /// The render gate is disabled.
    CheckDisabled,
    /// The latest input cannot be rendered.
    RenderFailed,
    /// Every pod runs the latest render.
    AllPodsServe,
    /// No HAProxy pods were found.
    NoPods,
    /// Some pods have not responded yet.
    Deploying,
    /// Some pods have the files and will load them at their next reload.
    ReloadScheduled,
    /// Some pods failed to apply the latest render.
    DeploymentFailed,
    /// Some pods receive no configuration, because their release differs from the controller's or their HAProxy is too
    /// old.
    PodRejected,
    /// Some pods have not responded since they were discovered.
    PodNeverAnswered,
    /// Some pods fail repeatedly.
    PodFailing,
    /// A watched resource can no longer be read, and retrying will not help.
    WatchFailing,
    /// Every pod responds.
    AllPodsAnswer,
}

/// A condition type of `HAProxyCfg`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OutputConditionType {
    /// Every HAProxy pod runs this render.
    Synced,
    /// All publishable files are published.
    Published,
}

/// A condition reason of `HAProxyCfg`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OutputReason {
    /// Every pod runs this render.
    AllPodsServe,
    /// Not every pod runs this render.
    PodsDiffer,
    /// A newer render is published. Pods that have not applied it still run this one.
    Superseded,
    /// Every publishable file is published.
    Complete,
    /// A file is too large to publish.
    TooLarge,
}

// === impl ConfigConditionType ===

impl ConfigConditionType {
    /// All condition types, in the order in which they appear in the status.
    pub const ALL: [Self; 4] = [Self::Accepted, Self::Validated, Self::Deployed, Self::Degraded];
}

impl fmt::Display for ConfigConditionType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

// === impl ConfigReason ===

impl ConfigReason {
    /// All reasons, in documentation order.
    pub const ALL: [Self; 23] = [
        Self::Accepted,
        Self::AcceptedWithWarnings,
        Self::Pending,
        Self::ConfigInvalid,
        Self::TemplateInvalid,
        Self::HAProxyValidationFailed,
        Self::ValidatorRefused,
        Self::PluginFailed,
        Self::ValidationSucceeded,
        Self::NoCheckerForVersion,
        Self::CheckUnfinished,
        Self::CheckDisabled,
        Self::RenderFailed,
        Self::AllPodsServe,
        Self::NoPods,
        Self::Deploying,
        Self::ReloadScheduled,
        Self::DeploymentFailed,
        Self::PodRejected,
        Self::PodNeverAnswered,
        Self::PodFailing,
        Self::WatchFailing,
        Self::AllPodsAnswer,
    ];
}

impl fmt::Display for ConfigReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

// === impl OutputConditionType ===

impl fmt::Display for OutputConditionType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

// === impl OutputReason ===

impl OutputReason {
    /// All reasons, in documentation order.
    pub const ALL: [Self; 5] = [
        Self::AllPodsServe,
        Self::PodsDiffer,
        Self::Superseded,
        Self::Complete,
        Self::TooLarge,
    ];
}

impl fmt::Display for OutputReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl ConfigReason {
    /// Returns the reason for a rejected configuration, which its first error decides.
    pub fn from_rejection(findings: &[Finding]) -> Self {
        let first = findings
            .iter()
            .find(|finding| finding.severity == Severity::Error)
            .or(findings.first());
        match first.map(|finding| finding.code) {
            Some(FindingCode::RefusedByHAProxy) => Self::HAProxyValidationFailed,
            Some(FindingCode::RefusedByValidator) => Self::ValidatorRefused,
            Some(FindingCode::PluginFailed) => Self::PluginFailed,
            Some(
                FindingCode::TemplateFailed
                | FindingCode::ReadFailed
                | FindingCode::UnsafeValue
                | FindingCode::TemplateWarning,
            ) => Self::TemplateInvalid,
            _ => Self::ConfigInvalid,
        }
    }
}
