//! Installs the guest `request` of `tests/guests`, whose settings select what it does with a request.

use std::fs;

use anyhow::Result;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::Shop;

/// An `HAProxyPlugin` with the guest as its module.
pub struct RequestPlugin {
    pub name: String,
    pub spec: Value,
}

impl RequestPlugin {
    /// Creates a plugin without grants, whose timeouts are long enough for a busy machine.
    pub fn new(name: &str) -> Result<Self> {
        let path = crate::modules::guest("request");
        let module = fs::read(&path)?;
        let spec = json!({
            "module": { "file": { "path": path } }, "sha256": hex::encode(Sha256::digest(module)),
            "limits": { "timeout": "5s" }, "request": { "timeout": "5s" },
        });
        Ok(Self {
            name: name.to_owned(),
            spec,
        })
    }

    /// Sets these fields of `spec.request`.
    #[must_use]
    pub fn request(mut self, fields: &Value) -> Self {
        for (name, value) in fields.as_object().into_iter().flatten() {
            self.spec["request"][name] = value.clone();
        }
        self
    }

    /// Creates or replaces the plugin, and adds it and the library `annotations` to the configuration.
    pub fn install(&self, shop: &Shop) -> Result<()> {
        shop.add_plugin_with(&self.name, &self.spec)?;
        shop.add_libraries(&["annotations"])
    }

    /// Returns the list that selects the plugin: the field `plugins` of a RoutePolicy or, as text, `haptic.rs/plugins`.
    pub fn select(&self, settings: &Value) -> Value {
        json!([{ "name": self.name, "settings": settings }])
    }
}
