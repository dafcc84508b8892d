//! Loads the built-in plugins whose filters run outside of a render.

use std::sync::Arc;

use haptic_config::builtin_plugin;
use haptic_model::{Finding, FindingCode};
use haptic_plugin_host::{PluginSet, PluginUse};

use super::PluginLoader;
use crate::builtin_plugin::{BuiltinError, BuiltinPlugin, LoadResult};

/// The built-in plugin that reads the routes from the maps.
pub const ROUTES_PLUGIN: &str = "explain";

impl PluginLoader {
    /// Returns a built-in plugin that is compiled on its first call.
    pub fn builtin(&self, name: &'static str) -> BuiltinPlugin {
        let loader = self.clone();
        BuiltinPlugin::lazy(name, move || loader.load_filters(name))
    }

    /// Adds the filters that build the route list, if a validator of the set reads it.
    pub(crate) fn with_route_filters(&self, set: PluginSet) -> Result<PluginSet, Vec<Finding>> {
        if !set.reads_routes() {
            return Ok(set);
        }
        match self.load_filters(ROUTES_PLUGIN) {
            Ok(filters) => Ok(set.with_route_filters(filters)),
            Err(message) => {
                let error = BuiltinError {
                    plugin: ROUTES_PLUGIN,
                    message,
                };
                let finding = Finding::error(FindingCode::PluginFailed, error.to_string());
                Err(vec![finding.hint(
                    "check the controller's log, or remove `routes` from `validators`",
                )])
            }
        }
    }

    /// Loads the filters of a built-in plugin.
    pub fn load_filters(&self, name: &str) -> LoadResult {
        let (state, module) = self.load_one(&builtin_plugin(name, None), &[], false);
        state.progress.map_err(|error| error.message)?;
        let uses = module.map(|module| PluginUse {
            plugin: module.plugin,
            validators: Vec::new(),
        });
        Ok(Arc::new(
            PluginSet::new(uses.into_iter().collect()).map_err(|error| error.to_string())?,
        ))
    }
}
