//! Calls the filters of a built-in plugin outside of a render.

use std::sync::{Arc, OnceLock};

use haptic_model::traits::{FilterCall, TemplateFilters as _};
use haptic_plugin_host::{PluginSet, PluginUse};
use serde::de::DeserializeOwned;
use serde_json::Value;
use thiserror::Error;

use super::PluginLoader;
use crate::config::builtin_plugin;

/// A built-in plugin that is compiled on its first call.
pub struct BuiltinPlugin {
    loader: PluginLoader,
    name: &'static str,
    set: OnceLock<Result<Arc<PluginSet>, String>>,
}

#[derive(Debug, Error)]
#[error("the built-in plugin `{plugin}` failed: {message}")]
pub struct BuiltinError {
    plugin: &'static str,
    message: String,
}

impl BuiltinPlugin {
    pub fn new(loader: &PluginLoader, name: &'static str) -> Self {
        Self { loader: loader.clone(), name, set: OnceLock::new() }
    }

    /// Calls a filter. This blocks.
    pub fn call<T: DeserializeOwned>(&self, filter: &str, value: &Value) -> Result<T, BuiltinError> {
        let set = self.set.get_or_init(|| self.load()).as_ref().map_err(|message| self.error(message))?;
        let call = FilterCall { filter, value: &value.to_string(), positional: &[], named: &[] };
        let result = set.session().call(call).map_err(|error| self.error(&error))?;
        serde_json::from_str(&result).map_err(|error| self.error(&error))
    }

    pub fn error(&self, message: &impl ToString) -> BuiltinError {
        BuiltinError { plugin: self.name, message: message.to_string() }
    }

    fn load(&self) -> Result<Arc<PluginSet>, String> {
        let (state, module) = self.loader.load_one(&builtin_plugin(self.name, None), &[], false);
        state.progress.map_err(|error| error.message)?;
        let uses = module.map(|module| PluginUse { plugin: module.plugin, validators: Vec::new() });
        PluginSet::new(uses.into_iter().collect()).map(Arc::new).map_err(|error| error.to_string())
    }
}
