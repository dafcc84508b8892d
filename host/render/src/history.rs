//! Recent good outputs, for `unitFailure: KeepLast` and `certificate(keep_last=true)`.
//!
//! HAProxy checks a render in the background, so the newest version may still be rejected. A few older ones are therefore
//! kept. The history lives in memory only.

use std::sync::Arc;

use haptic_model::{File, FileKind, FilePath, FileSet, ServerLines};
use imbl::{OrdMap, ordmap::DiffItem};
use minijinja::Value;

use crate::{Quarantined, records::UnitOutput};

const VERSIONS: usize = 4;

/// Versions by key, newest first.
#[derive(Clone, Default)]
pub(crate) struct History {
    certificates: OrdMap<FilePath, Vec<File>>,
    /// The file set that `certificates` reflects.
    files: FileSet,
    units: OrdMap<Arc<str>, Vec<GoodUnit>>,
}

/// An item that rendered without an error, and its output.
#[derive(Clone)]
pub(crate) struct GoodUnit {
    pub(crate) item: Value,
    pub(crate) fingerprint: u64,
    pub(crate) output: UnitOutput,
}

impl History {
    /// Returns the part that remains valid with different templates or another HAProxy version.
    pub(crate) fn certificates_only(&self) -> Self {
        Self { units: OrdMap::new(), ..self.clone() }
    }

    pub(crate) fn certificate(&self, path: &FilePath, quarantined: &Quarantined) -> Option<&File> {
        self.certificates.get(path)?.iter().find(|file| quarantined.file(path, file.digest).is_none())
    }

    /// Records the certificates of a complete file set, and drops those that are no longer in it.
    pub(crate) fn record_certificates(&mut self, files: &FileSet) {
        for difference in self.files.diff(files) {
            match difference {
                DiffItem::Add(path, file) | DiffItem::Update { new: (path, file), .. }
                    if file.kind == FileKind::Cert =>
                {
                    let older =
                        self.certificates.get(path).into_iter().flatten().filter(|old| old.digest != file.digest);
                    let versions = std::iter::once(file).chain(older).take(VERSIONS).cloned().collect();
                    self.certificates.insert(path.clone(), versions);
                }
                DiffItem::Add(path, _) | DiffItem::Update { new: (path, _), .. } | DiffItem::Remove(path, _) => {
                    self.certificates.remove(path);
                }
            }
        }
        self.files = files.clone();
    }

    pub(crate) fn unit(&self, key: &str) -> Vec<GoodUnit> {
        self.units.get(key).cloned().unwrap_or_default()
    }

    pub(crate) fn record_unit(&mut self, key: &Arc<str>, good: GoodUnit) {
        // Endpoint changes must not evict the older versions.
        let digest = good.output.digest(ServerLines::Ignored);
        let versions = self.units.entry(Arc::clone(key)).or_default();
        versions.retain(|old| old.output.digest(ServerLines::Ignored) != digest);
        versions.insert(0, good);
        versions.truncate(VERSIONS);
    }

    /// Takes over the versions that another history has for the objects of a namespace.
    pub(crate) fn copy_units(&mut self, other: &Self, namespace: &str) {
        let is_in = |good: &GoodUnit| good.output.origin.object.as_ref().is_some_and(|it| *it.namespace == *namespace);
        for (key, versions) in other.units.iter().filter(|(_, versions)| versions.iter().any(is_in)) {
            self.units.insert(Arc::clone(key), versions.clone());
        }
    }

    pub(crate) fn remove_unit(&mut self, key: &str) {
        self.units.remove(key);
    }

    pub(crate) fn retain_units(&mut self, exists: impl Fn(&str) -> bool) {
        let gone: Vec<_> = self.units.keys().filter(|key| !exists(key)).cloned().collect();
        for key in gone {
            self.units.remove(&key);
        }
    }
}
