//! Recent good outputs, for `unitFailure: KeepLast` and `certificate(keep_last=true)`.
//!
//! HAProxy checks a render in the background, so the newest version may still be rejected. A few older ones are therefore
//! kept. Only the newest one outlives the process.

use std::{collections::BTreeSet, sync::Arc};

use haptic_model::{File, FileKind, FilePath, FileSet, ServerLines};
use haptic_store::Object;
use imbl::{OrdMap, ordmap::DiffItem};

use crate::{LastGood, Quarantined, last_good::GoodItem, records::UnitOutput};

const VERSIONS: usize = 4;

/// Versions by key, newest first.
#[derive(Clone, Default)]
pub(crate) struct History {
    certificates: OrdMap<FilePath, Vec<File>>,
    /// The file set that `certificates` reflects.
    files: FileSet,
    units: OrdMap<Arc<str>, Vec<GoodUnit>>,
    pub(crate) newest: LastGood,
}

/// An item that rendered without an error, and its output.
#[derive(Clone)]
pub(crate) struct GoodUnit {
    pub(crate) item: GoodItem,
    /// `None` if other templates or another process rendered the item.
    pub(crate) output: Option<UnitOutput>,
}

impl History {
    /// Returns the part that remains valid with different templates or another HAProxy version.
    pub(crate) fn without_outputs(&self) -> Self {
        let version = |item: &GoodItem| {
            vec![GoodUnit {
                item: item.clone(),
                output: None,
            }]
        };
        let units = self
            .newest
            .objects
            .iter()
            .map(|(key, item)| (Arc::clone(key), version(item)));
        Self {
            units: units.collect(),
            ..self.clone()
        }
    }

    pub(crate) fn restore(newest: LastGood) -> Self {
        let files = newest.certificates.clone();
        let certificates = files
            .iter()
            .map(|(path, file)| (path.clone(), vec![file.clone()]))
            .collect();
        Self {
            certificates,
            files,
            units: OrdMap::new(),
            newest,
        }
        .without_outputs()
    }

    pub(crate) fn certificate(&self, path: &FilePath, quarantined: &Quarantined) -> Option<&File> {
        self.certificates
            .get(path)?
            .iter()
            .find(|file| quarantined.file(path, file.digest).is_none())
    }

    pub(crate) fn certificate_versions(&self, path: &FilePath) -> usize {
        self.certificates.get(path).map_or(0, Vec::len)
    }

    /// Records the certificates of a complete file set, and drops those that are no longer in it.
    pub(crate) fn record_certificates(&mut self, files: &FileSet) {
        for difference in self.files.diff(files) {
            match difference {
                DiffItem::Add(path, file) | DiffItem::Update { new: (path, file), .. }
                    if file.kind == FileKind::Cert =>
                {
                    let older = self
                        .certificates
                        .get(path)
                        .into_iter()
                        .flatten()
                        .filter(|old| old.digest != file.digest);
                    let versions = std::iter::once(file).chain(older).take(VERSIONS).cloned().collect();
                    self.certificates.insert(path.clone(), versions);
                    self.newest.certificates.insert(path.clone(), file.clone());
                }
                DiffItem::Add(path, _) | DiffItem::Update { new: (path, _), .. } | DiffItem::Remove(path, _) => {
                    if self.certificates.remove(path).is_some() {
                        self.newest.certificates.remove(path);
                    }
                }
            }
        }
        self.files = files.clone();
    }

    pub(crate) fn unit(&self, key: &str) -> Vec<GoodUnit> {
        self.units.get(key).cloned().unwrap_or_default()
    }

    pub(crate) fn record_unit(&mut self, key: &Arc<str>, item: GoodItem, output: UnitOutput) {
        self.select(key, &item);
        // Endpoint changes must not evict the older versions.
        let digest = output.digest(ServerLines::Ignored);
        let versions = self.units.entry(Arc::clone(key)).or_default();
        versions.retain(|old| match &old.output {
            Some(output) => output.digest(ServerLines::Ignored) != digest,
            None => old.item.value != item.value,
        });
        versions.insert(
            0,
            GoodUnit {
                item,
                output: Some(output),
            },
        );
        versions.truncate(VERSIONS);
    }

    /// Records the version of an object that is in use.
    pub(crate) fn select(&mut self, key: &Arc<str>, item: &GoodItem) {
        // The key of any other item is derived from its content, so it has no earlier version.
        if Object::from_value(&item.value).is_some() && self.newest.objects.get(key) != Some(item) {
            self.newest.objects.insert(Arc::clone(key), item.clone());
        }
    }

    /// Takes over the versions that another history has for the objects of some namespaces.
    pub(crate) fn copy_units(&mut self, other: &Self, namespaces: &BTreeSet<Arc<str>>) {
        let is_in = |good: &GoodUnit| {
            Object::from_value(&good.item.value)
                .is_some_and(|object| namespaces.contains(&object.reference().namespace))
        };
        for (key, versions) in other.units.iter().filter(|(_, versions)| versions.iter().any(is_in)) {
            self.units.insert(Arc::clone(key), versions.clone());
            self.select(key, &other.newest.objects[key]);
        }
    }

    pub(crate) fn remove_unit(&mut self, key: &str) {
        self.units.remove(key);
        self.newest.objects.remove(key);
    }

    pub(crate) fn retain_units(&mut self, exists: impl Fn(&str) -> bool) {
        let gone: Vec<_> = self.units.keys().filter(|key| !exists(key)).cloned().collect();
        for key in gone {
            self.remove_unit(&key);
        }
    }
}
