//! The file of one check.

use std::sync::Arc;

use haptic_model::{Digest, FilePath};
use haptic_request_api::{CHECKS_DIRECTORY, CheckKind, CheckSpec};
use serde::Deserialize;

#[derive(Clone)]
pub(crate) struct CheckFile {
    pub(crate) path: FilePath,
    pub(crate) digest: Digest,
    /// `None` if the file is not valid for this version.
    pub(super) spec: Option<Arc<CheckSpec>>,
    pub(super) module: Option<Digest>,
    /// The plugin's data files, which the agent gets and stores like modules.
    pub(super) data: Vec<Digest>,
    /// The identities of the keys that the check fetches.
    pub(super) key_sources: Vec<Digest>,
    pub(super) owner: Owner,
}

/// The fields that even the file of another version has.
#[derive(Clone, Default, PartialEq, Deserialize)]
pub(super) struct Owner {
    pub(super) tenant: String,
    #[serde(rename = "owner")]
    pub(super) object: String,
}

/// Returns the ID of the check that a file describes, or `None` for any other file.
pub(crate) fn check_id(path: &FilePath) -> Option<&str> {
    path.as_str()
        .strip_prefix(CHECKS_DIRECTORY)?
        .strip_suffix(".json")
        .filter(|id| !id.contains('/'))
}

// === impl CheckFile ===

impl CheckFile {
    pub(crate) fn parse(path: &FilePath, digest: Digest, content: &[u8]) -> Self {
        // The parser's message is dropped, because it may quote a Secret.
        let spec = serde_json::from_slice::<CheckSpec>(content).ok().map(Arc::new);
        let plugin = spec.as_ref().and_then(|spec| match &spec.kind {
            CheckKind::Plugin(plugin) => Some(plugin),
            CheckKind::Jwt { .. } | CheckKind::Oidc { .. } | CheckKind::RateLimit => None,
        });
        let module = plugin.and_then(|plugin| plugin.module.parse().ok());
        let data = plugin
            .iter()
            .flat_map(|plugin| plugin.data.values())
            .filter_map(|digest| digest.parse().ok())
            .collect();
        let identities = spec.iter().flat_map(|spec| {
            spec.key_sources()
                .into_iter()
                .map(|source| source.identity(&spec.tenant))
        });
        let key_sources = identities
            .map(|identity| Digest::compute(identity.as_bytes()))
            .collect();
        let owner = serde_json::from_slice(content).unwrap_or_default();
        Self {
            path: path.clone(),
            digest,
            spec,
            module,
            data,
            key_sources,
            owner,
        }
    }

    /// Returns the digests of the module and the data files.
    pub(crate) fn modules(&self) -> impl Iterator<Item = Digest> {
        self.module.iter().chain(&self.data).copied()
    }

    /// Returns whether both files describe the same check of a plugin, whichever modules they name.
    pub(super) fn equals_except_module(&self, other: &Self) -> bool {
        let without_module = |file: &Self| {
            let mut spec = CheckSpec::clone(file.spec.as_ref()?);
            let CheckKind::Plugin(plugin) = &mut spec.kind else {
                return None;
            };
            plugin.module.clear();
            Some(spec)
        };
        self.owner == other.owner && without_module(self).is_some_and(|spec| Some(spec) == without_module(other))
    }
}
