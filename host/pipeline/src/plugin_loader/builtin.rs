//! Calls the filters of a built-in plugin outside of a render.

use std::sync::{Arc, LazyLock};

use haptic_model::{
    Finding, FindingCode,
    traits::{FilterCall, TemplateFilters},
};
use haptic_plugin_host::{PluginSet, PluginUse};
use serde::de::DeserializeOwned;
use serde_json::Value;
use thiserror::Error;

use super::PluginLoader;
use crate::{config::builtin_plugin, routes};

/// A built-in plugin that is compiled on its first call.
pub struct BuiltinPlugin {
    name: &'static str,
    filters: LazyLock<LoadResult, Box<dyn FnOnce() -> LoadResult + Send>>,
}

type LoadResult = Result<Arc<dyn TemplateFilters>, String>;

#[derive(Debug, Error)]
#[error("the built-in plugin `{plugin}` failed: {message}")]
pub struct BuiltinError {
    plugin: &'static str,
    message: String,
}

impl BuiltinPlugin {
    pub fn new(loader: &PluginLoader, name: &'static str) -> Self {
        let loader = loader.clone();
        Self { name, filters: LazyLock::new(Box::new(move || loader.load_filters(name))) }
    }

    pub(crate) fn loaded(name: &'static str, filters: Arc<dyn TemplateFilters>) -> Self {
        Self { name, filters: LazyLock::new(Box::new(move || Ok(filters))) }
    }

    /// Calls a filter. This blocks.
    pub fn call<T: DeserializeOwned>(&self, filter: &str, value: &Value) -> Result<T, BuiltinError> {
        let set = self.filters.as_ref().map_err(|message| self.error(message))?;
        let call = FilterCall { filter, value: &value.to_string(), positional: &[], named: &[] };
        let result = set.session().call(call).map_err(|error| self.error(&error))?;
        serde_json::from_str(&result).map_err(|error| self.error(&error))
    }

    pub fn error(&self, message: &impl ToString) -> BuiltinError {
        BuiltinError { plugin: self.name, message: message.to_string() }
    }
}

impl PluginLoader {
    /// Adds the filters that build the route list, if a validator of the set reads it.
    pub(super) fn with_route_filters(&self, set: PluginSet) -> Result<PluginSet, Vec<Finding>> {
        if !set.reads_routes() {
            return Ok(set);
        }
        match self.load_filters(routes::PLUGIN) {
            Ok(filters) => Ok(set.with_route_filters(filters)),
            Err(message) => {
                let error = BuiltinError { plugin: routes::PLUGIN, message };
                let finding = Finding::error(FindingCode::PluginFailed, error.to_string());
                Err(vec![finding.hint("check the controller's log, or remove `routes` from `validators`")])
            }
        }
    }

    /// Loads the filters of a built-in plugin.
    pub(crate) fn load_filters(&self, name: &str) -> LoadResult {
        let (state, module) = self.load_one(&builtin_plugin(name, None), &[], false);
        state.progress.map_err(|error| error.message)?;
        let uses = module.map(|module| PluginUse { plugin: module.plugin, validators: Vec::new() });
        Ok(Arc::new(PluginSet::new(uses.into_iter().collect()).map_err(|error| error.to_string())?))
    }
}
