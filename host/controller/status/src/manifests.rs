//! Findings about manifests that could not be read or decoded.

use haptic_model::Finding;
use tokio::sync::watch;

/// The channel that publishes manifest errors for the status.
pub type SourceFindings = watch::Sender<ManifestFindings>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ManifestFindings {
    /// Manifests that the source could not read.
    pub manifests: Vec<Finding>,
    /// Decoding errors in haptic's own kinds, whether or not they are referenced.
    pub own: Vec<Finding>,
}

// === impl ManifestFindings ===

impl ManifestFindings {
    /// Creates findings for cluster mode, which has decoding errors but no manifests.
    pub fn from_decode_errors(own: Vec<Finding>) -> Self {
        Self {
            manifests: Vec::new(),
            own,
        }
    }

    pub fn all(&self) -> impl Iterator<Item = &Finding> {
        self.manifests.iter().chain(&self.own)
    }
}
