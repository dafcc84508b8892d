//! Finds the installations of the two HAProxy controllers, and the global keys that they apply to each class.

use std::collections::BTreeMap;

use anyhow::bail;
use haptic_store::RawObject;
use haptic_util::json::items;
use serde_json::Value;

use super::{
    controller::flags,
    input::MigrationInput,
    objects::qualified_name,
    selection::DEFAULT_CLASS_ANNOTATION,
    vocabulary::{HAPROXY_INGRESS, HAPROXYTECH},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum HaproxyProduct {
    Haproxytech,
    HaproxyIngress,
}

/// The installations of both controllers.
pub(crate) struct HaproxyInstallations(Vec<HaproxyInstallation>);

/// The keys that a controller applies to every Ingress of one class.
pub(crate) struct ClassSettings {
    pub(crate) product: HaproxyProduct,
    /// The Deployment or DaemonSet, as `KIND NAMESPACE/NAME`.
    pub(crate) workload: Option<String>,
    /// The controller's ConfigMap as `NAMESPACE/NAME`, if it was read.
    pub(crate) config_map: Option<String>,
    pub(crate) keys: BTreeMap<String, GlobalKey>,
    pub(crate) flags: BTreeMap<String, String>,
    /// The name of the ConfigMap in the class's parameters, if it was not read.
    pub(crate) unread_parameters: Option<String>,
}

pub(crate) struct GlobalKey {
    pub(crate) text: String,
    /// The ConfigMap that sets the key, as `NAMESPACE/NAME`.
    pub(crate) config_map: String,
}

struct HaproxyInstallation {
    product: HaproxyProduct,
    namespace: String,
    workload: Option<String>,
    config_map: Option<String>,
    flags: BTreeMap<String, String>,
}

// === impl HaproxyProduct ===

impl HaproxyProduct {
    const ALL: [Self; 2] = [Self::Haproxytech, Self::HaproxyIngress];

    pub(crate) fn library(self) -> &'static str {
        match self {
            Self::Haproxytech => HAPROXYTECH,
            Self::HaproxyIngress => HAPROXY_INGRESS,
        }
    }

    /// Returns the start of `spec.controller` in the product's IngressClasses.
    fn controller(self) -> &'static str {
        match self {
            Self::Haproxytech => "haproxy.org/ingress-controller",
            Self::HaproxyIngress => "haproxy-ingress.github.io/controller",
        }
    }

    /// Recognises the name of an image or a ConfigMap, which the official charts end with the product's name.
    fn from_name(name: &str) -> Option<Self> {
        if name.ends_with("kubernetes-ingress") || name.ends_with("hapee-ingress") {
            Some(Self::Haproxytech)
        } else {
            name.ends_with("haproxy-ingress").then_some(Self::HaproxyIngress)
        }
    }

    fn from_class(class: &Value) -> Option<Self> {
        let controller = class["spec"]["controller"].as_str()?;
        Self::ALL
            .into_iter()
            .find(|product| controller.starts_with(product.controller()))
    }
}

// === impl HaproxyInstallations ===

impl HaproxyInstallations {
    /// Finds the installations by their images, or else by the names of their ConfigMaps. If `config_map` belongs to
    /// one of the products, it replaces that product's other installations.
    pub(crate) fn find(input: &MigrationInput, classes: &[String], config_map: Option<&str>) -> Self {
        let workloads = input
            .objects_by_kind("Deployment")
            .chain(input.objects_by_kind("DaemonSet"));
        let mut found: Vec<_> = workloads
            .filter_map(|workload| HaproxyInstallation::from_workload(workload))
            .collect();
        let with_workload: Vec<_> = found.iter().map(|installation| installation.product).collect();
        for object in input.objects_by_kind("ConfigMap") {
            let product = HaproxyProduct::from_name(&object.name).filter(|product| !with_workload.contains(product));
            found.extend(product.map(|product| HaproxyInstallation::from_config_map(product, object)));
        }
        let Some(object) = input
            .objects_by_kind("ConfigMap")
            .find(|object| Some(&*qualified_name(object)) == config_map)
        else {
            return Self(found);
        };
        let selected = input
            .objects_by_kind("IngressClass")
            .filter(|class| classes.is_empty() || classes.contains(&class.name.to_string()));
        let mut products: Vec<_> = selected
            .map(|class| HaproxyProduct::from_class(&class.value()))
            .collect();
        products.dedup();
        let known = found
            .iter()
            .position(|installation| installation.config_map.as_deref() == config_map);
        let chosen = match (known, products.as_slice()) {
            (Some(index), _) => found.swap_remove(index),
            (None, [Some(product)]) => HaproxyInstallation::from_config_map(*product, object),
            (None, _) => return Self(found),
        };
        found.retain(|other| other.product != chosen.product);
        found.push(chosen);
        Self(found)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn has_config_map(&self, name: &str) -> bool {
        self.0
            .iter()
            .any(|installation| installation.config_map.as_deref() == Some(name))
    }

    /// Returns the global keys for the Ingresses of a class, or `None` if neither controller serves them.
    pub(crate) fn globals(&self, input: &MigrationInput, name: Option<&str>) -> anyhow::Result<Option<ClassSettings>> {
        let mut classes = input.objects_by_kind("IngressClass").map(|class| class.value());
        let class = classes.find(|class| match name {
            Some(name) => class["metadata"]["name"] == name,
            None => class["metadata"]["annotations"][DEFAULT_CLASS_ANNOTATION] == "true",
        });
        let product = class.as_ref().and_then(HaproxyProduct::from_class);
        let mut serving: Vec<_> = self
            .0
            .iter()
            .filter(|candidate| candidate.serves(name, class.as_ref()))
            .collect();
        // A flag can also be set through the environment, so any installation of the product may serve the class.
        if serving.is_empty() {
            serving.extend(
                self.0
                    .iter()
                    .filter(|installation| Some(installation.product) == product),
            );
        }
        let mut names: Vec<_> = serving
            .iter()
            .filter_map(|installation| installation.config_map.as_deref())
            .collect();
        names.sort_unstable();
        names.dedup();
        if names.len() > 1 {
            bail!(
                "found several HAProxy ingress controllers for one class, with the ConfigMaps {}; select one with \
                 --configmap, and its Ingresses with --class",
                names.join(", ").escape_debug()
            );
        }
        let installation = serving.first();
        let Some(product) = installation.map(|found| found.product).or(product) else {
            return Ok(None);
        };
        let workload = installation.and_then(|found| found.workload.clone());
        let flags = installation.map_or_default(|found| found.flags.clone());
        let mut globals = ClassSettings {
            product,
            workload,
            config_map: None,
            keys: BTreeMap::new(),
            flags,
            unread_parameters: None,
        };
        globals.config_map = names.pop().filter(|name| globals.add(input, name)).map(str::to_owned);
        if let Some(class) = class.filter(|_| product == HaproxyProduct::HaproxyIngress) {
            globals.add_parameters(
                input,
                &class["spec"]["parameters"],
                installation.map(|found| found.namespace.as_str()),
            );
        }
        Ok(Some(globals))
    }
}

// === impl ClassSettings ===

impl ClassSettings {
    /// Adds the keys of a ConfigMap, overriding earlier ones. Returns whether the ConfigMap was found.
    fn add(&mut self, input: &MigrationInput, config_map: &str) -> bool {
        let Some(data) = input.config_map(config_map) else {
            return false;
        };
        for (name, text) in data {
            self.keys.insert(
                name,
                GlobalKey {
                    text: text.trim().to_owned(),
                    config_map: config_map.to_owned(),
                },
            );
        }
        self.keys.retain(|_, key| !key.text.is_empty());
        true
    }

    /// Adds the ConfigMap of a class, which HAProxy Ingress reads from its own namespace.
    fn add_parameters(&mut self, input: &MigrationInput, parameters: &Value, namespace: Option<&str>) {
        let is_config_map = parameters["kind"]
            .as_str()
            .is_some_and(|kind| kind.eq_ignore_ascii_case("ConfigMap"));
        let Some(name) = parameters["name"].as_str().filter(|_| is_config_map) else {
            return;
        };
        let named = input
            .objects_by_kind("ConfigMap")
            .filter(|object| *object.name == *name);
        let found: Vec<_> = named
            .filter(|object| namespace.is_none_or(|own| *object.namespace == *own))
            .collect();
        if !matches!(found.as_slice(), [object] if self.add(input, &qualified_name(object))) {
            self.unread_parameters = Some(name.to_owned());
        }
    }
}

// === impl HaproxyInstallation ===

impl HaproxyInstallation {
    fn from_workload(workload: &RawObject) -> Option<Self> {
        let value = workload.value();
        let (product, container) = items(&value["spec"]["template"]["spec"]["containers"])
            .iter()
            .find_map(|container| {
                let name = container["image"]
                    .as_str()?
                    .split('@')
                    .next()?
                    .rsplit('/')
                    .next()?
                    .split(':')
                    .next()?;
                Some((HaproxyProduct::from_name(name)?, container))
            })?;
        let flags = flags(container, &workload.namespace);
        Some(Self {
            product,
            namespace: workload.namespace.to_string(),
            workload: Some(workload.reference().to_string()),
            config_map: flags.get("--configmap").cloned(),
            flags,
        })
    }

    fn from_config_map(product: HaproxyProduct, object: &RawObject) -> Self {
        let namespace = object.namespace.to_string();
        let config_map = Some(qualified_name(object));
        Self {
            product,
            namespace,
            workload: None,
            config_map,
            flags: BTreeMap::new(),
        }
    }

    /// Returns whether the flags select the class with this name and IngressClass.
    fn serves(&self, name: Option<&str>, class: Option<&Value>) -> bool {
        let flag = |name: &str| self.flags.get(name).map(String::as_str);
        let (own_name, suffix, takes_classless) = match self.product {
            HaproxyProduct::Haproxytech => {
                let own = flag("--ingress.class");
                (own, own, own.is_none() || flag("--empty-ingress-class") == Some("true"))
            }
            HaproxyProduct::HaproxyIngress => {
                let takes_classless = flag("--watch-ingress-without-class") == Some("true");
                (flag("--ingress-class"), flag("--controller-class"), takes_classless)
            }
        };
        let controller = [self.product.controller()]
            .into_iter()
            .chain(suffix)
            .collect::<Vec<_>>()
            .join("/");
        match (class, name) {
            (Some(class), _) if class["spec"]["controller"] == controller => true,
            (_, None) => takes_classless,
            (Some(_), Some(_)) => false,
            (None, Some(name)) => name == own_name.unwrap_or("haproxy"),
        }
    }
}
