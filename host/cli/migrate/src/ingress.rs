//! An Ingress of the input, with its class, annotations and paths.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_store::RawObject;
use haptic_util::json::items;
use serde_json::Value;

use super::objects::texts;

pub(crate) struct ParsedIngress {
    pub(crate) object: Arc<RawObject>,
    pub(crate) class: Option<String>,
    pub(crate) annotations: BTreeMap<String, String>,
    pub(crate) spec: Value,
    pub(crate) created: Option<String>,
}

// === impl ParsedIngress ===

impl ParsedIngress {
    /// Returns the host and the path object of every route. The host is empty if the rule has none.
    pub(crate) fn routes(&self) -> impl Iterator<Item = (&str, &Value)> {
        items(&self.spec["rules"]).iter().flat_map(|rule| {
            items(&rule["http"]["paths"])
                .iter()
                .map(move |path| (rule["host"].as_str().unwrap_or_default(), path))
        })
    }

    /// Returns the hosts of all rules, also of those without paths.
    pub(crate) fn hosts(&self) -> BTreeSet<&str> {
        items(&self.spec["rules"])
            .iter()
            .map(|rule| rule["host"].as_str().unwrap_or_default())
            .collect()
    }

    pub(crate) fn has_default_backend(&self) -> bool {
        !self.spec["defaultBackend"].is_null()
    }

    /// Returns the namespace and name of every backend's Service.
    pub(crate) fn services(&self) -> impl Iterator<Item = (&str, &str)> {
        let backends = self
            .routes()
            .map(|(_, path)| &path["backend"])
            .chain([&self.spec["defaultBackend"]]);
        backends.filter_map(|backend| Some((&*self.object.namespace, backend["service"]["name"].as_str()?)))
    }

    pub(crate) fn read(object: &Arc<RawObject>) -> Self {
        let mut value = object.value();
        let annotations = texts(&value["metadata"]["annotations"]);
        let field = value["spec"]["ingressClassName"]
            .as_str()
            .filter(|name| !name.is_empty())
            .map(str::to_owned);
        let class = field.or_else(|| annotations.get("kubernetes.io/ingress.class").cloned());
        let class = class.filter(|name| !name.is_empty());
        let created = value["metadata"]["creationTimestamp"].as_str().map(str::to_owned);
        Self {
            object: Arc::clone(object),
            class,
            annotations,
            spec: value["spec"].take(),
            created,
        }
    }
}
