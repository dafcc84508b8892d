//! Reads the objects to migrate, from a dump or from a cluster.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};

use anyhow::Context as _;
use haptic_command::foreign_policies::is_foreign_group;
use haptic_config::{BundledLibrary, ConfigObjects};
use haptic_kubernetes::{Api, ApiError, ClusterAccess, Limits, Objects, connect};
use haptic_model::Finding;
use haptic_store::RawObject;
use serde_json::Value;

use super::{
    custom_resources::CustomResources,
    objects::{is_route_policy, object, qualified_name, texts},
};

/// The objects that the report is based on.
#[derive(Default)]
pub(crate) struct MigrationInput {
    objects: Vec<Arc<RawObject>>,
    /// The kinds about which nothing is known, because the dump has none or the user may not list them.
    unread: Vec<&'static str>,
    pub(crate) custom: CustomResources,
    /// The configuration of haptic, if it serves the Ingresses already.
    pub(crate) configuration: ConfigObjects,
    /// The Namespaces, whose labels decide which routes a listener admits, and whose access keys close routes.
    pub(crate) namespaces: Vec<Arc<RawObject>>,
    /// Whether the objects come from files, which may lack any of those in the cluster.
    pub(crate) is_dump: bool,
    /// Findings about manifests that are invalid or declared twice.
    pub(crate) findings: Vec<Finding>,
}

struct Resource {
    api_version: &'static str,
    kind: &'static str,
    plural: &'static str,
}

const RESOURCES: [Resource; 7] = [
    Resource {
        api_version: "networking.k8s.io/v1",
        kind: "Ingress",
        plural: "ingresses",
    },
    Resource {
        api_version: "networking.k8s.io/v1",
        kind: "IngressClass",
        plural: "ingressclasses",
    },
    Resource {
        api_version: "v1",
        kind: "Service",
        plural: "services",
    },
    Resource {
        api_version: "v1",
        kind: "Secret",
        plural: "secrets",
    },
    Resource {
        api_version: "v1",
        kind: "ConfigMap",
        plural: "configmaps",
    },
    Resource {
        api_version: "apps/v1",
        kind: "Deployment",
        plural: "deployments",
    },
    Resource {
        api_version: "apps/v1",
        kind: "DaemonSet",
        plural: "daemonsets",
    },
];

const NAMESPACES: Resource = Resource {
    api_version: "v1",
    kind: "Namespace",
    plural: "namespaces",
};

const CONFIGURATION: [Resource; 3] = [
    Resource {
        api_version: "haptic.rs/v1alpha1",
        kind: "HAProxyTemplateConfig",
        plural: "haproxytemplateconfigs",
    },
    Resource {
        api_version: "haptic.rs/v1alpha1",
        kind: "HAProxyTemplateLibrary",
        plural: "haproxytemplatelibraries",
    },
    Resource {
        api_version: "haptic.rs/v1alpha1",
        kind: "HAProxyPlugin",
        plural: "haproxyplugins",
    },
];

// === impl MigrationInput ===

impl MigrationInput {
    pub(crate) fn from_dump(paths: &[PathBuf]) -> anyhow::Result<Self> {
        let scan = haptic_command::input::scan(paths)?;
        let is_wanted = |object: &&Arc<RawObject>| {
            // An Ingress of a removed API version is kept, so that the render reports it.
            let is_ingress = &*object.kind == "Ingress" && matches!(object.group(), "networking.k8s.io" | "extensions");
            is_ingress
                || RESOURCES
                    .iter()
                    .any(|resource| *resource.kind == *object.kind && *resource.api_version == *object.api_version)
        };
        let objects: Vec<_> = scan.objects.values().filter(is_wanted).cloned().collect();
        let kinds = RESOURCES.iter().map(|resource| resource.kind);
        let unread = kinds
            .filter(|kind| objects.iter().all(|object| *object.kind != **kind))
            .collect();
        let custom = scan
            .objects
            .values()
            .filter(|candidate| is_foreign_group(candidate.group()) || is_route_policy(candidate));
        let custom = CustomResources {
            objects: custom.cloned().collect(),
            unread: Vec::new(),
        };
        let configuration = ConfigObjects::select(scan.objects.values().cloned());
        let namespaces = scan
            .objects
            .values()
            .filter(|object| *object.kind == *NAMESPACES.kind)
            .cloned()
            .collect();
        Ok(Self {
            objects,
            unread,
            custom,
            configuration,
            namespaces,
            is_dump: true,
            findings: scan.findings,
        })
    }

    /// Lists the objects of a cluster. A user who may not list ConfigMaps and workloads everywhere gets those of
    /// `controller_namespace`.
    pub(crate) async fn from_cluster(
        access: &ClusterAccess,
        timeout: Duration,
        controller_namespace: Option<&str>,
    ) -> anyhow::Result<Self> {
        let client = connect(access, timeout).await.context("connecting to the API server")?;
        let api = Api::new(client, Limits::for_command());
        let mut input = Self::default();
        for resource in &RESOURCES {
            let mut listed = resource.list(&api, "").await;
            if let Some(namespace) = controller_namespace
                && matches!(resource.kind, "ConfigMap" | "Deployment" | "DaemonSet")
                && listed.as_ref().is_err_and(ApiError::is_forbidden)
            {
                input.unread.push(resource.kind);
                listed = resource.list(&api, namespace).await;
            }
            match listed {
                Ok(objects) => input.objects.extend(objects),
                Err(error) if error.is_forbidden() && resource.kind != "Ingress" => input.unread.push(resource.kind),
                Err(error) => return Err(error).with_context(|| format!("listing {}", resource.plural)),
            }
        }
        Ok(input)
    }

    /// Lists the Namespaces and the configuration of haptic. A cluster without its CRDs has none.
    pub(crate) async fn list_configuration(&mut self, access: &ClusterAccess, timeout: Duration) -> anyhow::Result<()> {
        let api = Api::new(
            connect(access, timeout).await.context("connecting to the API server")?,
            Limits::for_command(),
        );
        let mut objects = self.objects.clone();
        for resource in &CONFIGURATION {
            match resource.list(&api, "").await {
                Err(error) if error.is_not_found() => {}
                listed => objects.extend(listed.with_context(|| format!("listing {}", resource.plural))?),
            }
        }
        self.configuration = ConfigObjects::select(objects);
        match NAMESPACES.list(&api, "").await {
            Err(error) if error.is_forbidden() => self.custom.unread.push(NAMESPACES.plural.to_owned()),
            listed => self.namespaces = listed.context("listing namespaces")?,
        }
        Ok(())
    }

    pub(crate) async fn list_custom(&mut self, access: &ClusterAccess, timeout: Duration) -> anyhow::Result<()> {
        let client = connect(access, timeout).await.context("connecting to the API server")?;
        self.custom = CustomResources::list(&Api::new(client, Limits::for_command())).await;
        Ok(())
    }

    /// Returns the objects of Gateway API, and those that may be policies or extensions.
    pub(crate) fn custom(&self) -> impl Iterator<Item = &RawObject> {
        self.custom.objects.iter().map(Arc::as_ref)
    }

    pub(crate) fn objects_by_kind(&self, kind: &'static str) -> impl Iterator<Item = &Arc<RawObject>> {
        self.objects.iter().filter(move |object| *object.kind == *kind)
    }

    pub(crate) fn is_unread(&self, kind: &str) -> bool {
        self.unread.contains(&kind)
    }

    /// Returns the data of the ConfigMap `NAMESPACE/NAME`.
    pub(crate) fn config_map(&self, reference: &str) -> Option<BTreeMap<String, String>> {
        let found = self
            .objects_by_kind("ConfigMap")
            .find(|object| qualified_name(object) == reference)?;
        Some(texts(&found.value()["data"]))
    }
}

// === impl Resource ===

impl Resource {
    async fn list(&self, api: &Api, namespace: &str) -> Result<Vec<Arc<RawObject>>, ApiError> {
        // Skip the types of Secrets that the controller does not watch either.
        let ssl = BundledLibrary::find("ssl")
            .expect("the library is bundled")
            .object()
            .value();
        let fields = ssl["spec"]["watchedResources"][self.plural]["fieldSelector"]
            .as_str()
            .unwrap_or_default();
        let mut objects = Vec::new();
        let add = |mut value: Value| {
            // The items of a list have no type.
            value["apiVersion"] = self.api_version.into();
            value["kind"] = self.kind.into();
            objects.extend(object(&value));
        };
        Objects::in_scope(api, self.api_version, self.plural, namespace)
            .for_each("", fields, add)
            .await?;
        Ok(objects)
    }
}

/// Parses a table that is compiled into the binary.
pub(crate) fn table<T: serde::de::DeserializeOwned>(yaml: &str) -> Vec<T> {
    let document = haptic_api::yaml::read(yaml)
        .expect("the table is YAML")
        .pop()
        .expect("the table is not empty");
    serde_json::from_value(document.into_value()).expect("the table has valid rows")
}

/// Parses a Boolean as ingress-nginx does.
pub(crate) fn boolean(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "t" | "1" => Some(true),
        "false" | "f" | "0" => Some(false),
        _ => None,
    }
}
