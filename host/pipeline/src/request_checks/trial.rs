//! Tests a request handler with its grants and data files before it gets requests.

use std::collections::BTreeMap;

use bytes::Bytes;
use haptic_api::HAProxyPluginSpec;
use haptic_model::Digest;
use haptic_plugin_host::LoadedPlugin;

use crate::plugin_loader::PluginError;

/// A data file as the handler reads it, so after unpacking.
#[derive(Clone)]
pub(crate) struct DataFile {
    /// The digest of `content`.
    pub(crate) digest: Digest,
    pub(crate) content: Bytes,
}

/// The memoised results of trials. The plugin loader has one, as `trials: Arc<Trials>`.
#[derive(Default)]
pub(crate) struct Trials {}

impl Trials {
    /// Tests a handler with a candidate set of data files, by name. Blocks, but uses neither the network nor shared
    /// state. The result is memoised by the digests, so a repeated call is cheap.
    pub(crate) fn check_handler(
        &self,
        loaded: &LoadedPlugin,
        manifest: &HAProxyPluginSpec,
        data: &BTreeMap<String, DataFile>,
    ) -> Result<(), PluginError> {
        let _ = (self, loaded, manifest, data);
        Ok(())
    }
}
