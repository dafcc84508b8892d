//! Reads the packed template libraries.

use std::{collections::BTreeMap, path::Path};

use anyhow::{Context as _, Result};
use serde_json::Value;

use crate::files::{list, read_yaml};

const LOAD_ORDER: &str = "base ssl ingress tcp routing route-policies route-access route-rules annotation-routes \
    annotations ingress-nginx haproxytech haproxy-ingress gateway-listeners gateway-routes gateway metrics \
    service-servers";

/// Returns the libraries of a checkout in load order.
pub fn libraries(checkout: &Path) -> Result<Vec<Value>> {
    libraries_in(&checkout.join("charts/libraries"))
}

/// Returns the libraries in a directory in load order.
pub fn libraries_in(directory: &Path) -> Result<Vec<Value>> {
    let mut libraries = BTreeMap::new();
    for path in list(directory)? {
        let library: Value = read_yaml(&path)?;
        let position = LOAD_ORDER
            .split(' ')
            .position(|name| library["metadata"]["name"] == name);
        libraries.insert(
            position.with_context(|| format!("add {} to LOAD_ORDER", path.display()))?,
            library,
        );
    }
    Ok(libraries.into_values().collect())
}

/// Returns the text of all templates in a library that make up haproxy.cfg.
pub fn template_text(library: &Value) -> String {
    let snippets = library["spec"]["templateSnippets"]
        .as_object()
        .into_iter()
        .flat_map(serde_json::Map::values);
    snippets
        .chain([&library["spec"]["haproxyConfig"]])
        .filter_map(|entry| entry["template"].as_str())
        .collect()
}
