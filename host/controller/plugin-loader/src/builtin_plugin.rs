//! Calls the filters of a built-in plugin outside of a render.

use std::sync::{Arc, LazyLock};

use haptic_model::traits::{FilterCall, FilterSession, TemplateFilters};
use serde::de::DeserializeOwned;
use serde_json::Value;
use thiserror::Error;

/// A built-in plugin that is compiled on its first call.
pub struct BuiltinPlugin {
    name: &'static str,
    filters: LazyLock<LoadResult, Box<dyn FnOnce() -> LoadResult + Send>>,
}

/// One instance of a built-in plugin, for several calls.
pub struct BuiltinSession<'a> {
    pub plugin: &'a BuiltinPlugin,
    filters: Box<dyn FilterSession>,
}

pub(crate) type LoadResult = Result<Arc<dyn TemplateFilters>, String>;

#[derive(Debug, Error)]
#[error("the built-in plugin `{plugin}` failed: {message}")]
pub struct BuiltinError {
    pub plugin: &'static str,
    pub message: String,
}

impl BuiltinPlugin {
    pub fn lazy(name: &'static str, load: impl FnOnce() -> LoadResult + Send + 'static) -> Self {
        Self {
            name,
            filters: LazyLock::new(Box::new(load)),
        }
    }

    /// Calls a filter. This blocks.
    pub fn call<T: DeserializeOwned>(&self, filter: &str, value: &Value) -> Result<T, BuiltinError> {
        self.session()?.call(filter, value)
    }

    pub fn session(&self) -> Result<BuiltinSession<'_>, BuiltinError> {
        let filters = self.filters.as_ref().map_err(|message| self.error(message))?;
        Ok(BuiltinSession {
            plugin: self,
            filters: filters.session(),
        })
    }

    pub fn error(&self, message: &impl ToString) -> BuiltinError {
        BuiltinError {
            plugin: self.name,
            message: message.to_string(),
        }
    }
}

impl BuiltinSession<'_> {
    pub fn call<T: DeserializeOwned>(&mut self, filter: &str, value: &Value) -> Result<T, BuiltinError> {
        let call = FilterCall {
            filter,
            value: &value.to_string(),
            positional: &[],
            named: &[],
        };
        let result = self.filters.call(call).map_err(|error| self.plugin.error(&error))?;
        serde_json::from_str(&result).map_err(|error| self.plugin.error(&error))
    }
}
