//! Finds the installation of ingress-nginx: its flags and its ConfigMap.

use std::collections::BTreeMap;

use anyhow::{Context as _, bail};
use haptic_store::RawObject;
use haptic_util::json::items;
use serde_json::Value;

use super::{
    input::{MigrationInput, boolean},
    objects::qualified_name,
};

/// The default of `--controller-class`.
pub(crate) const DEFAULT_CONTROLLER_CLASS: &str = "k8s.io/ingress-nginx";

const DEFAULT_GRACE_PERIOD_SECONDS: u64 = 30;

/// The ConfigMap names of the official chart and manifests, and of common distributions.
const CONFIG_MAP_NAMES: [&str; 4] = [
    "nginx-configuration",
    "ingress-nginx",
    "nginx-load-balancer-conf",
    "nginx-load-balancer-microk8s-conf",
];
const CONFIG_MAP_SUFFIXES: [&str; 2] = ["ingress-nginx-controller", "nginx-ingress-controller"];

/// One installation of ingress-nginx. Either part may be unknown.
#[derive(Default)]
pub(crate) struct NginxInstallation {
    /// The Deployment or DaemonSet, as `KIND NAMESPACE/NAME`.
    pub(crate) workload: Option<String>,
    /// The ConfigMap that was read, as `NAMESPACE/NAME`.
    pub(crate) config_map: Option<String>,
    /// The keys of the ConfigMap, and the flags with their leading `--`.
    pub(crate) settings: BTreeMap<String, String>,
    /// The seconds after which Kubernetes kills a terminating pod of the workload.
    pub(crate) grace_period: Option<u64>,
    /// The minor version in the tag of the official image.
    minor_version: Option<u32>,
}

// === impl NginxInstallation ===

impl NginxInstallation {
    /// Finds the installation that uses `config_map`, or else the one that serves `classes`.
    pub(crate) fn find(input: &MigrationInput, classes: &[String], config_map: Option<&str>) -> anyhow::Result<Self> {
        let workloads = input
            .objects_by_kind("Deployment")
            .chain(input.objects_by_kind("DaemonSet"));
        let mut found: Vec<Self> = workloads.filter_map(|workload| Self::from_workload(workload)).collect();
        let has_workloads = !found.is_empty();
        found.retain(|controller| match config_map {
            Some(wanted) => controller.get("--configmap") == Some(wanted),
            None => classes.is_empty() || classes.iter().any(|class| controller.serves(input, class)),
        });
        let mut names: Vec<String> = match config_map {
            Some(name) => vec![name.to_owned()],
            None if has_workloads => found
                .iter()
                .filter_map(|flags| flags.get("--configmap").map(str::to_owned))
                .collect(),
            None => input
                .objects_by_kind("ConfigMap")
                .filter(|object| is_config_map(object))
                .map(|object| qualified_name(object))
                .collect(),
        };
        names.sort();
        names.dedup();
        if names.len() > 1 {
            bail!(
                "found several installations of ingress-nginx, with the ConfigMaps {}; select one with --configmap, and \
                 its Ingresses with --class",
                names.join(", ").escape_debug()
            );
        }
        let mut controller = found.into_iter().next().unwrap_or_default();
        let read = names.pop().and_then(|name| Some((input.config_map(&name)?, name)));
        if let Some(name) = config_map {
            read.as_ref().with_context(|| {
                format!("the ConfigMap {name} does not exist or is not readable; correct --configmap, or dump it too")
            })?;
        }
        if let Some((data, name)) = read {
            controller.settings.extend(data);
            controller.config_map = Some(name);
        }
        Ok(controller)
    }

    pub(crate) fn is_found(&self) -> bool {
        self.workload.is_some() || self.config_map.is_some()
    }

    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.settings
            .get(key)
            .map(|text| text.trim())
            .filter(|text| !text.is_empty())
    }

    /// Returns the settings, and the defaults that turn annotations off, as far as they are known.
    pub(crate) fn effective_settings(&self) -> BTreeMap<String, String> {
        let is_since = |minor| self.config_map.is_some() && self.minor_version >= Some(minor);
        let validates = self.switch("--enable-annotation-validation") != Some(false);
        let defaults = [
            ("--enable-ssl-passthrough", "false", self.workload.is_some()),
            ("allow-snippet-annotations", "false", is_since(9)),
            ("annotations-risk-level", "High", is_since(12) && validates),
        ];
        let known = defaults.into_iter().filter(|(.., is_known)| *is_known);
        known
            .map(|(key, text, _)| (key.to_owned(), text.to_owned()))
            .chain(self.settings.clone())
            .collect()
    }

    pub(crate) fn switch(&self, key: &str) -> Option<bool> {
        self.get(key).and_then(boolean)
    }

    /// Returns the `spec.controller` of the IngressClasses that this installation serves.
    pub(crate) fn controller_class(&self) -> &str {
        self.get("--controller-class").unwrap_or(DEFAULT_CONTROLLER_CLASS)
    }

    /// Returns the class that this installation serves even without an IngressClass.
    pub(crate) fn class_name(&self) -> &str {
        self.get("--ingress-class").unwrap_or("nginx")
    }

    fn serves(&self, input: &MigrationInput, class: &str) -> bool {
        match input
            .objects_by_kind("IngressClass")
            .find(|object| *object.name == *class)
        {
            Some(object) => object.value()["spec"]["controller"] == self.controller_class(),
            None => self.class_name() == class,
        }
    }

    fn from_workload(workload: &RawObject) -> Option<Self> {
        let value = workload.value();
        let container = items(&value["spec"]["template"]["spec"]["containers"])
            .iter()
            .find(|container| is_ingress_nginx(container))?;
        let settings = flags(container, &workload.namespace);
        let tag = container["image"]
            .as_str()
            .and_then(|image| image.split_once("ingress-nginx/controller"));
        let minor_version = tag.and_then(|(_, tag)| tag.split_once(":v1.")?.1.split('.').next()?.parse().ok());
        let grace_period = value["spec"]["template"]["spec"]["terminationGracePeriodSeconds"].as_u64();
        Some(Self {
            workload: Some(workload.reference().to_string()),
            config_map: None,
            settings,
            grace_period: grace_period.or(Some(DEFAULT_GRACE_PERIOD_SECONDS)),
            minor_version,
        })
    }
}

/// Returns the flags of a container in `namespace`, with their leading `--`.
pub(crate) fn flags(container: &Value, namespace: &str) -> BTreeMap<String, String> {
    let mut flags = BTreeMap::new();
    let mut words = command_line(container).peekable();
    while let Some(word) = words.next() {
        if word.starts_with("--") {
            let (flag, text) = word
                .split_once('=')
                .unwrap_or_else(|| (word, words.next_if(|next| !next.starts_with('-')).unwrap_or("true")));
            flags.insert(flag.to_owned(), text.replace("$(POD_NAMESPACE)", namespace));
        }
    }
    flags
}

fn command_line(container: &Value) -> impl Iterator<Item = &str> {
    items(&container["command"])
        .iter()
        .chain(items(&container["args"]))
        .filter_map(Value::as_str)
}

fn is_ingress_nginx(container: &Value) -> bool {
    container["image"]
        .as_str()
        .is_some_and(|image| image.contains("ingress-nginx/controller"))
        || command_line(container).any(|word| word == "/nginx-ingress-controller")
}

/// Returns whether a ConfigMap has the labels or the name of ingress-nginx's settings.
fn is_config_map(object: &RawObject) -> bool {
    let value = object.value();
    let labels = &value["metadata"]["labels"];
    // The chart gives the ConfigMaps of headers and TCP services the same labels.
    let is_labelled = labels["app.kubernetes.io/name"] == "ingress-nginx"
        && labels["app.kubernetes.io/component"] == "controller"
        && !["-headers", "-tcp", "-udp"]
            .iter()
            .any(|suffix| object.name.ends_with(suffix));
    is_labelled
        || CONFIG_MAP_NAMES.contains(&&*object.name)
        || CONFIG_MAP_SUFFIXES.iter().any(|suffix| object.name.ends_with(suffix))
}
