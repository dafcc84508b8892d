//! An Ingress as its current controller reads it: its own keys, those of its Services, and the global ones.

use std::collections::{BTreeMap, BTreeSet};

use haptic_util::json::items;
use serde_json::Value;

use super::{
    controller::NginxInstallation,
    haproxy_settings::HaproxySettings,
    ingress::ParsedIngress,
    input::{MigrationInput, boolean},
    objects::{qualified_name, texts},
    pattern,
    selection::IngressSelection,
    vocabulary::{NGINX, Vocabularies},
};

pub(crate) struct ServedIngress<'a> {
    pub(crate) ingress: &'a ParsedIngress,
    /// The library for the controller.
    pub(crate) library: &'static str,
    /// The controller of the Ingress's class, or else the name of the class.
    controller: Option<&'a str>,
    vocabularies: &'a Vocabularies,
    services: Vec<BTreeMap<String, String>>,
    globals: BTreeMap<String, String>,
    has_external_name: bool,
}

/// The URL of a request.
pub(crate) struct ExampleUrl {
    has_tls: bool,
    pub(crate) host: String,
    pub(crate) path: String,
}

// === impl ServedIngress ===

impl<'a> ServedIngress<'a> {
    /// Returns each Ingress once for every library that applies to it, oldest first.
    pub(crate) fn all(
        input: &MigrationInput,
        selection: &'a IngressSelection,
        controller: &NginxInstallation,
        haproxy_settings: &HaproxySettings,
        vocabularies: &'a Vocabularies,
    ) -> Vec<Self> {
        let services: BTreeMap<_, _> = input
            .objects_by_kind("Service")
            .map(|service| ((&*service.namespace, &*service.name), service))
            .collect();
        let mut all = Vec::new();
        for ingress in &selection.ingresses {
            let class = ingress.class.as_deref();
            let mut used = ingress.services().filter_map(|name| services.get(&name));
            let has_external_name = used.any(|service| service.value()["spec"]["type"] == "ExternalName");
            let known = haproxy_settings.find_library(ingress, selection, controller);
            for library in known.map_or_else(|| vocabularies.used_libraries(ingress), |library| vec![library]) {
                let (globals, backends) = match library {
                    NGINX => (controller.effective_settings(), BTreeSet::new()),
                    _ => (haproxy_settings.ingress_texts(ingress), ingress.services().collect()),
                };
                let found = backends.iter().filter_map(|name| services.get(name));
                let services = found
                    .map(|service| texts(&service.value()["metadata"]["annotations"]))
                    .collect();
                let controller = selection.class_controller(class).or(class);
                all.push(Self {
                    ingress,
                    library,
                    controller,
                    vocabularies,
                    services,
                    globals,
                    has_external_name,
                });
            }
        }
        all.sort_by_key(|served| (served.ingress.created.is_none(), &served.ingress.created));
        all
    }

    /// Returns the value that applies. `difference/table.yaml` describes the names with `own:`, `global:` and `@`.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        match name.strip_prefix("global:") {
            Some(name) => self.global(name),
            None => self.own(name).or_else(|| self.fact(name)).or_else(|| self.global(name)),
        }
    }

    pub(crate) fn own(&self, name: &str) -> Option<&str> {
        let name = name.trim_start_matches("own:");
        let mut sources = self.services.iter().chain([&self.ingress.annotations]);
        sources.find_map(|annotations| self.vocabularies.annotation_text(self.library, name, annotations))
    }

    /// Returns an annotation of the Ingress itself, which a Service does not override.
    pub(crate) fn annotation(&self, name: &str) -> Option<&str> {
        self.vocabularies
            .annotation_text(self.library, name, &self.ingress.annotations)
    }

    pub(crate) fn global(&self, name: &str) -> Option<&str> {
        if name == "@send-timeout" {
            return is_longer(self.global("proxy-send-timeout"), self.global("proxy-read-timeout")).then_some("longer");
        }
        self.globals
            .get(name)
            .map(|text| text.trim())
            .filter(|text| !text.is_empty())
    }

    pub(crate) fn switch(&self, name: &str) -> Option<bool> {
        self.get(name).and_then(boolean)
    }

    pub(crate) fn is_on(&self, name: &str) -> bool {
        self.switch(name) == Some(true)
    }

    pub(crate) fn is_canary(&self) -> bool {
        self.library == NGINX && self.is_on("canary")
    }

    pub(crate) fn is_protected(&self) -> bool {
        self.ingress
            .annotations
            .keys()
            .any(|key| self.vocabularies.restricts_access(key))
    }

    pub(crate) fn has_tls(&self) -> bool {
        !items(&self.ingress.spec["tls"]).is_empty()
    }

    pub(crate) fn has_same_controller(&self, other: &Self) -> bool {
        self.library == other.library
            && self
                .controller
                .zip(other.controller)
                .is_none_or(|(own, other)| own == other)
    }

    pub(crate) fn has_same_namespace(&self, other: &Self) -> bool {
        self.ingress.object.namespace == other.ingress.object.namespace
    }

    pub(crate) fn name(&self) -> String {
        qualified_name(&self.ingress.object)
    }

    /// Returns the key that turns paths into regular expressions.
    pub(crate) fn regex_key(&self) -> Option<&'static str> {
        if self.library != NGINX {
            return self
                .get("path-type")
                .filter(|name| name.eq_ignore_ascii_case("regex"))
                .map(|_| "path-type");
        }
        let rewrites = |target: &&str| self.ingress.routes().any(|(_, path)| path["path"] != *target);
        let rewrite = || self.own("rewrite-target").filter(rewrites).map(|_| "rewrite-target");
        self.is_on("use-regex").then_some("use-regex").or_else(rewrite)
    }

    /// Returns a URL that matches the first route.
    pub(crate) fn target(&self) -> ExampleUrl {
        let first_host = self.ingress.spec["rules"][0]["host"].as_str().unwrap_or_default();
        let (host, path) = self.ingress.routes().next().unwrap_or((first_host, &Value::Null));
        self.path_target(host, path)
    }

    /// Returns a URL that matches a route.
    pub(crate) fn path_target(&self, host: &str, path: &Value) -> ExampleUrl {
        let text = path_text(path);
        let path = if self.regex_key().is_some() {
            pattern::example(text)
        } else {
            text.to_owned()
        };
        let host = if host.is_empty() {
            "any.example".to_owned()
        } else {
            host.replace('*', "any")
        };
        ExampleUrl {
            has_tls: self.has_tls(),
            host,
            path,
        }
    }

    fn fact(&self, name: &str) -> Option<&'static str> {
        match name {
            "@send-timeout" => {
                let longer = |send| is_longer(send, self.get("proxy-read-timeout"));
                let inherited = self
                    .global("proxy-send-timeout")
                    .filter(|_| self.own("proxy-read-timeout").is_none());
                Some(if longer(self.own("proxy-send-timeout")) || longer(inherited) {
                    "longer"
                } else {
                    "shorter"
                })
            }
            "@external-name" => self.has_external_name.then_some("set"),
            "@paths" => self
                .ingress
                .routes()
                .any(|(_, path)| path_text(path) != "/")
                .then_some("below the root"),
            _ => None,
        }
    }
}

pub(crate) fn path_text(path: &Value) -> &str {
    path["path"].as_str().filter(|text| !text.is_empty()).unwrap_or("/")
}

/// Returns whether ingress-nginx's timeout for sending is set, and longer than that for reading.
fn is_longer(send: Option<&str>, read: Option<&str>) -> bool {
    let seconds = |text: Option<&str>| text.and_then(|text| text.parse::<u64>().ok());
    seconds(send) > seconds(read).or(Some(60))
}

// === impl ExampleUrl ===

impl ExampleUrl {
    pub(crate) fn url(&self) -> String {
        format!(
            "{}://{}{}",
            if self.has_tls { "https" } else { "http" },
            self.host,
            self.path
        )
    }
}
