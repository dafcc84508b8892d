//! Watches the configuration and everything it references: the controller's `HAProxyTemplateConfig`, the libraries and
//! plugins in its namespace, the Secrets and ConfigMaps that plugins reference, and the credentials Secret.
//!
//! There is one watch per process. Each iteration subscribes to it and first compares its own configuration with the
//! current one, so no change is lost during startup or a hand-over. Changes are not debounced.

use std::{
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_api as api;
use haptic_config::{ConfigObjects, decode_errors, references};
use haptic_kubernetes::{Api, Source, SourceSettings, States, Update, WatchRequest, WatchTaskFailed, kinds::watched};
use haptic_model::Finding;
use haptic_status::{
    config_inputs::{ConfigInputs, InputVersion},
    config_state::{ConfigOwner, RejectedGeneration},
    manifests::ManifestFindings,
};
use haptic_store::{RawChange, RawKey, RawObject};
use serde_json::Value;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// All objects that make up a configuration, as observed in the API server.
#[derive(Clone, Debug, Default)]
pub(crate) struct ObservedConfig {
    pub objects: ConfigObjects,
    /// The Secret named by `spec.credentialsSecretRef`, or `None` if the field is unset.
    pub credentials: Option<CredentialsSecret>,
    /// The credentials of the active iteration, which may run an older configuration.
    pub credentials_in_use: Option<CredentialsSecret>,
    /// `None` if the configuration object does not exist.
    pub owner: Option<ConfigOwner>,
    /// `metadata.generation` of the configuration object, or 0 if it does not exist.
    pub generation: i64,
    pub unreferenced: ConfigInputs,
    /// How the version of the chart that has installed the objects compares with this controller's.
    pub release: Option<Ordering>,
}

#[derive(Clone, Debug)]
pub(crate) struct CredentialsSecret {
    pub key: RawKey,
    /// `None` if the Secret does not exist.
    pub object: Option<Arc<RawObject>>,
}

/// The newest complete [`ObservedConfig`]. `None` until every resource has been listed once.
pub(crate) type ConfigUpdates = watch::Receiver<Option<Arc<ObservedConfig>>>;

/// The namespace and name of the `HAProxyTemplateConfig`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigName {
    pub namespace: Arc<str>,
    pub name: Arc<str>,
}

pub(crate) struct ConfigWatch {
    source: Source,
    /// Objects keyed by watched resource.
    objects: BTreeMap<Arc<str>, BTreeMap<RawKey, Arc<RawObject>>>,
    /// Resources whose initial list has not completed.
    unsynced: BTreeSet<Arc<str>>,
    /// Referenced Secrets and ConfigMaps, each with its own single-object watch.
    referenced: BTreeMap<RawKey, Arc<str>>,
    in_use: watch::Receiver<Option<RawKey>>,
    config_updates: watch::Sender<Option<Arc<ObservedConfig>>>,
    findings: watch::Sender<ManifestFindings>,
}

/// The libraries and plugins that the configuration references.
struct References {
    libraries: BTreeSet<String>,
    plugins: BTreeSet<String>,
}

// === impl ConfigWatch ===

impl ConfigWatch {
    /// Starts the watch. Must be called in a Tokio runtime. `in_use` names the credentials of the active iteration.
    ///
    /// # Errors
    /// Returns findings if the configuration's name is not a valid object name.
    pub(crate) fn start(
        api: Api,
        config: &ConfigName,
        in_use: watch::Receiver<Option<RawKey>>,
        settings: SourceSettings,
    ) -> Result<(Self, ConfigUpdates, watch::Receiver<ManifestFindings>), Vec<Finding>> {
        let group = format!("{}/v1alpha1", haptic_api::GROUP);
        let own = [
            ("HAProxyTemplateConfig", "haproxytemplateconfigs", Some(&config.name)),
            ("HAProxyTemplateLibrary", "haproxytemplatelibraries", None),
            ("HAProxyPlugin", "haproxyplugins", None),
        ];
        let mut wanted = Vec::new();
        for (kind, resources, name) in own {
            let name = name.map(|name| &**name);
            wanted.push(WatchRequest::whole(watched(
                resources,
                &group,
                resources,
                kind,
                &config.namespace,
                name,
            )?));
        }
        let unsynced = wanted.iter().map(|wanted| wanted.spec.name.clone()).collect();
        let source = Source::start(api, wanted, settings);
        let (config_updates, receiver) = watch::channel(None);
        let (findings, found) = watch::channel(ManifestFindings::default());
        let objects = BTreeMap::new();
        let referenced = BTreeMap::new();
        Ok((
            Self {
                source,
                objects,
                unsynced,
                referenced,
                in_use,
                config_updates,
                findings,
            },
            receiver,
            found,
        ))
    }

    /// Returns the state of each watch.
    pub(crate) fn states(&self) -> watch::Receiver<States> {
        self.source.states()
    }

    /// Runs until `stop` is cancelled.
    ///
    /// # Errors
    /// Returns an error if a watch task stopped.
    pub(crate) async fn run(mut self, stop: CancellationToken) -> Result<(), WatchTaskFailed> {
        let mut states = self.source.states();
        loop {
            tokio::select! {
                () = stop.cancelled() => return Ok(()),
                update = self.source.next() => self.apply_update(update?),
                Ok(()) = self.in_use.changed() => {
                    self.in_use.mark_unchanged();
                    self.watch_references();
                    self.publish();
                }
                Ok(()) = states.changed() => {
                    let states = states.borrow_and_update().clone();
                    self.skip_forbidden(&states);
                }
            }
        }
    }

    /// Treats a forbidden Secret or ConfigMap as missing, so that the object referencing it gets a finding. It is
    /// picked up as soon as it becomes readable.
    fn skip_forbidden(&mut self, states: &States) {
        let before = self.unsynced.len();
        for resource in self.referenced.values() {
            let error = states.get(resource).and_then(|state| state.api_error());
            if error.is_some_and(|error| error.is_forbidden()) {
                self.unsynced.remove(resource);
            }
        }
        if self.unsynced.len() < before {
            self.publish();
        }
    }

    fn apply_update(&mut self, update: Update) {
        let Update {
            resource,
            changes,
            synced,
            ..
        } = update;
        let objects = self.objects.entry(resource.clone()).or_default();
        let mut changed = synced;
        for (change, _) in changes {
            match change {
                // Status updates, which haptic itself writes, do not change the configuration.
                RawChange::Upsert(object)
                    if objects
                        .get(&object.key())
                        .is_some_and(|known| is_same_generation(known, &object)) =>
                {
                    continue;
                }
                RawChange::Upsert(object) => {
                    objects.insert(object.key(), object);
                }
                RawChange::Delete(key) => {
                    objects.remove(&key);
                }
            }
            changed = true;
        }
        if !changed {
            return;
        }
        if synced {
            self.unsynced.remove(&resource);
        }
        self.watch_references();
        self.publish();
    }

    fn publish(&self) {
        // Publish only complete state: an object that is not listed yet would appear to be missing.
        if self.unsynced.is_empty() {
            let own = decode_errors(self.objects.values().flat_map(BTreeMap::values));
            self.findings.send_if_modified(|known| {
                let next = ManifestFindings::from_decode_errors(own);
                let differs = *known != next;
                *known = next;
                differs
            });
            self.config_updates.send_replace(Some(Arc::new(self.observed())));
        }
    }

    /// Collects only the referenced objects, so that unrelated objects in the namespace trigger no reload.
    fn observed(&self) -> ObservedConfig {
        let referenced = self.config_references();
        let objects = || self.objects.values().flat_map(BTreeMap::values);
        let (wanted, unreferenced): (Vec<_>, Vec<_>) = objects().partition(|object| match &*object.kind {
            "HAProxyTemplateLibrary" => referenced.libraries.contains(&*object.name),
            "HAProxyPlugin" => referenced.plugins.contains(&*object.name),
            _ => true,
        });
        let objects_of_group = ConfigObjects::select(wanted.into_iter().cloned());
        let config = objects_of_group.configs.first();
        let secret = |key| CredentialsSecret {
            object: objects().find(|object| object.key() == key).cloned(),
            key,
        };
        let credentials = config.and_then(|config| credentials_secret_key(config)).map(secret);
        let credentials_in_use = self.in_use.borrow().clone().map(secret);
        let value = config.map_or_default(|config| config.value());
        let owner = config.map(|config| ConfigOwner {
            namespace: config.namespace.clone(),
            name: config.name.clone(),
            uid: value
                .pointer("/metadata/uid")
                .and_then(Value::as_str)
                .unwrap_or_default()
                .into(),
        });
        let generation = value
            .pointer("/metadata/generation")
            .and_then(Value::as_i64)
            .unwrap_or_default();
        let release = chart_release(&objects_of_group);
        let unreferenced = input_versions(unreferenced);
        ObservedConfig {
            objects: objects_of_group,
            credentials,
            credentials_in_use,
            owner,
            generation,
            unreferenced,
            release,
        }
    }

    fn config_references(&self) -> References {
        let config = self
            .objects
            .values()
            .flat_map(BTreeMap::values)
            .find(|object| *object.kind == *"HAProxyTemplateConfig");
        let spec = config.map_or_default(|config| config.value());
        let names = |list: &str| {
            let referenced = spec.pointer(list).and_then(Value::as_array).into_iter().flatten();
            referenced
                .filter_map(|library| library.get("name")?.as_str().map(str::to_owned))
                .collect()
        };
        References {
            libraries: names("/spec/libraryRefs"),
            plugins: names("/spec/plugins"),
        }
    }

    fn watch_references(&mut self) {
        let mut wanted = BTreeSet::from_iter(self.in_use.borrow().clone());
        let referenced = self.config_references();
        for object in self.objects.values().flat_map(BTreeMap::values) {
            match &*object.kind {
                "HAProxyPlugin" if referenced.plugins.contains(&*object.name) => wanted.extend(references(object)),
                "HAProxyTemplateConfig" => wanted.extend(credentials_secret_key(object)),
                _ => {}
            }
        }
        let gone: Vec<RawKey> = self
            .referenced
            .keys()
            .filter(|key| !wanted.contains(*key))
            .cloned()
            .collect();
        for key in gone {
            if let Some(resource) = self.referenced.remove(&key) {
                self.source.unwatch(&resource);
                self.objects.remove(&resource);
                self.unsynced.remove(&resource);
            }
        }
        for key in wanted {
            if self.referenced.contains_key(&key) {
                continue;
            }
            let plural = if &*key.kind == "Secret" {
                "secrets"
            } else {
                "configmaps"
            };
            let name = format!("{plural} {}/{}", key.namespace, key.name);
            let Ok(spec) = watched(&name, "v1", plural, &key.kind, &key.namespace, Some(&key.name)) else {
                // The name is invalid, so the object is reported as missing wherever it is referenced.
                continue;
            };
            let resource = spec.name.clone();
            self.unsynced.insert(resource.clone());
            self.referenced.insert(key, resource);
            self.source.watch(WatchRequest::whole(spec));
        }
    }
}

// === impl ObservedConfig ===

impl ObservedConfig {
    /// Returns whether both yield the same configuration. The contents of the credentials are ignored, because they are
    /// reloaded in place.
    pub(crate) fn is_equivalent(&self, other: &Self) -> bool {
        self.objects.is_same(&other.objects) && self.credentials_key() == other.credentials_key()
    }

    pub(crate) fn inputs(&self) -> ConfigInputs {
        input_versions(self.objects.all())
    }

    pub(crate) fn rejection(&self, findings: Arc<[Finding]>) -> RejectedGeneration {
        RejectedGeneration {
            generation: self.generation,
            inputs: self.inputs(),
            findings,
        }
    }

    /// Returns whether the credentials Secret changed.
    pub(crate) fn has_other_credentials(&self, other: &Self) -> bool {
        let serial = |observed: &Self| Some(observed.credentials.as_ref()?.object.as_ref()?.serial());
        serial(self) != serial(other)
    }

    /// Returns whether validation could have a different result.
    pub(crate) fn differs(&self, other: &Self) -> bool {
        !self.is_equivalent(other) || self.has_other_credentials(other)
    }

    /// Returns the matching Secret among the configured credentials and those of the active iteration.
    pub(crate) fn secret(&self, is_wanted: impl Fn(&RawKey) -> bool) -> Option<&CredentialsSecret> {
        [&self.credentials, &self.credentials_in_use]
            .into_iter()
            .flatten()
            .find(|secret| is_wanted(&secret.key))
    }

    /// Returns the Lease name, even if the configuration is invalid.
    pub(crate) fn lease(&self) -> String {
        let config = self.objects.configs.first().map_or_default(|config| config.value());
        let name = config
            .pointer("/spec/controller/leaderElection/leaseName")
            .and_then(Value::as_str);
        name.map_or_else(default_lease_name, str::to_owned)
    }

    pub(crate) fn credentials_key(&self) -> Option<&RawKey> {
        self.credentials.as_ref().map(|credentials| &credentials.key)
    }
}

fn input_versions<'a>(objects: impl IntoIterator<Item = &'a Arc<RawObject>>) -> ConfigInputs {
    let version = |object: &Arc<RawObject>| InputVersion {
        kind: object.kind.clone(),
        name: object.name.clone(),
        uid: object.uid(),
        generation: object.generation(),
        serial: object.serial(),
    };
    ConfigInputs(objects.into_iter().map(version).collect())
}

/// Compares the chart's `appVersion` with the controller's version. A label is current only on an object whose spec has changed, so
/// any other version counts.
fn chart_release(objects: &ConfigObjects) -> Option<Ordering> {
    let numbers = |version: &str| -> Option<Vec<u64>> {
        version
            .split(['-', '_', '+'])
            .next()?
            .split('.')
            .map(|number| number.parse().ok())
            .collect()
    };
    let own = numbers(env!("CARGO_PKG_VERSION"))?;
    let compare = |object: &Arc<RawObject>| {
        let value = object.value();
        let labels = &value["metadata"]["labels"];
        labels["helm.sh/chart"].as_str()?.strip_prefix("haptic-")?;
        Some(numbers(labels["app.kubernetes.io/version"].as_str()?)?.cmp(&own))
    };
    objects
        .configs
        .iter()
        .chain(&objects.libraries)
        .filter_map(compare)
        .find(|order| order.is_ne())
}

pub(crate) fn default_lease_name() -> String {
    api::LeaderElection::default().lease_name
}

/// Returns whether the spec is unchanged. Applies only to haptic's own kinds, whose generation increases with every
/// spec change.
fn is_same_generation(known: &RawObject, newer: &RawObject) -> bool {
    known.group() == haptic_api::GROUP && known.uid() == newer.uid() && known.generation() == newer.generation()
}

pub(crate) fn credentials_secret_key(config: &RawObject) -> Option<RawKey> {
    let value = config.value();
    let text = |pointer: &str| value.pointer(pointer).and_then(Value::as_str);
    let name = text("/spec/credentialsSecretRef/name")?;
    let namespace = text("/spec/credentialsSecretRef/namespace").unwrap_or(&config.namespace);
    Some(RawKey {
        group: "".into(),
        kind: "Secret".into(),
        namespace: namespace.into(),
        name: name.into(),
    })
}

impl std::fmt::Display for ConfigName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "HAProxyTemplateConfig {}/{}", self.namespace, self.name)
    }
}

#[cfg(test)]
mod tests {
    use haptic_model::SourceLocation;
    use serde_json::json;

    use super::*;

    fn compare(chart: &str, application: &str) -> Option<Ordering> {
        let labels = json!({ "helm.sh/chart": chart, "app.kubernetes.io/version": application });
        let metadata = json!({ "name": "haptic", "namespace": "haptic", "labels": labels });
        let config =
            json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig", "metadata": metadata });
        let source = SourceLocation {
            file: "".into(),
            line: 0,
            column: 0,
        };
        chart_release(&ConfigObjects::select(
            RawObject::new(&config, "haptic", source).map(Arc::new),
        ))
    }

    #[test]
    fn only_the_application_version_of_a_chart_names_another_release() {
        assert_eq!(compare("haptic-99.0.0", env!("CARGO_PKG_VERSION")), None);
        assert_eq!(compare("haptic-0.1.0", "99.0.0"), Some(Ordering::Greater));
        assert_eq!(compare("haptic-99.0.0", "0.1.0"), Some(Ordering::Less));
    }
}
