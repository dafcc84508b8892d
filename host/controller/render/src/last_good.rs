//! The newest good certificates, objects, fetched content and decisions, in a form that another process can restore.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

use haptic_model::{File, FileKind, FilePath, FileSet, ObjectRef};
use haptic_store::{HttpContent, HttpContents, HttpEntry, HttpRequest, Object};
use imbl::{OrdMap, ordmap::DiffItem};
use minijinja::Value;
use serde::{Deserialize, Serialize};

use crate::{decisions::Decisions, rollback::RollbackRecord};

/// The file with everything but the certificates, whose paths start with `ssl/`.
const VERSIONS_FILE: &str = "versions.json";

/// What a render falls back on when its input becomes invalid. Cheap to clone and to compare with a clone.
#[derive(Clone, Default)]
pub struct LastGood {
    pub(crate) certificates: FileSet,
    /// By the key of their unit. Empty without `unitFailure: KeepLast`.
    pub(crate) objects: OrdMap<Arc<str>, GoodItem>,
    pub fetched: HttpContents,
    pub(crate) decisions: Decisions,
    pub rollback: RollbackRecord,
    /// Whether a release without decisions has stored these versions, and no render has succeeded since.
    pub predates_decisions: bool,
}

/// An item that rendered without an error.
#[derive(Clone)]
pub(crate) struct GoodItem {
    pub(crate) value: Value,
    pub(crate) fingerprint: u64,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct LastGoodChanges {
    /// The keys of the earlier entries that were replaced or removed.
    pub outdated: BTreeSet<String>,
    pub has_additions: bool,
    /// Whether the tolerances have ended. A restart must not bring them back, so that cannot wait.
    pub is_urgent: bool,
    /// The decisions that are new or have changed.
    pub decided: BTreeMap<Arc<str>, Arc<str>>,
}

#[derive(Serialize, Deserialize)]
struct StoredVersions<V> {
    objects: BTreeMap<Arc<str>, (ObjectRef, V)>,
    fetched: Vec<StoredResponse>,
    decisions: Option<BTreeMap<Arc<str>, Arc<str>>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    verdicts: BTreeMap<Arc<str>, Arc<str>>,
    /// Release 0.6 drops this field when it stores its verdicts.
    #[serde(default)]
    tolerances_ended: bool,
}

#[derive(Serialize, Deserialize)]
struct StoredResponse {
    url: String,
    headers: BTreeMap<String, String>,
    text: Arc<str>,
}

impl LastGood {
    pub fn changes_since(&self, earlier: &Self) -> LastGoodChanges {
        let mut changes = LastGoodChanges::default();
        changes.compare(&earlier.certificates, &self.certificates);
        changes.compare(&earlier.objects, &self.objects);
        changes.has_additions |= earlier.rollback.rejected != self.rollback.rejected;
        changes.is_urgent = earlier.rollback.has_tolerances != self.rollback.has_tolerances;
        if !self.fetched.is_same(&earlier.fetched) {
            changes.compare(&earlier.fetched_texts(), &self.fetched_texts());
        }

        for (key, value) in self.decisions.stored_changes(&earlier.decisions) {
            match value {
                Some(value) => {
                    changes.decided.insert(key, value);
                }
                None => {
                    changes.outdated.insert(key.to_string());
                }
            }
        }
        changes
    }

    pub fn to_files(&self) -> FileSet {
        let objects = self.objects.iter().filter_map(|(key, item)| {
            Some((
                Arc::clone(key),
                (Object::from_value(&item.value)?.reference().clone(), &item.value),
            ))
        });
        let fetched = self.fetched.entries().filter_map(|entry| {
            let url = entry.request.url().to_owned();
            let headers = entry.request.headers().clone();
            Some(StoredResponse {
                url,
                headers,
                text: Arc::clone(entry.text()?),
            })
        });
        let versions = StoredVersions {
            objects: objects.collect(),
            fetched: fetched.collect(),
            decisions: Some(self.decisions.to_stored()),
            verdicts: self.rollback.to_verdicts(),
            tolerances_ended: !self.rollback.has_tolerances,
        };
        let json = serde_json::to_vec(&versions).expect("the objects were read from JSON");
        let path = FilePath::new(VERSIONS_FILE).expect("the path is a constant");
        self.certificates
            .update(path.clone(), File::new(path, FileKind::General, json))
    }

    /// Returns only the decisions and the record for a rollback.
    #[must_use]
    pub fn only_decisions(&self) -> Self {
        Self {
            decisions: self.decisions.clone(),
            rollback: self.rollback.clone(),
            ..Self::default()
        }
    }

    /// Adds decisions that were made after these versions were stored.
    pub fn add_decisions(&mut self, decided: BTreeMap<Arc<str>, Arc<str>>) {
        self.decisions.add_stored(decided.into_iter());
    }

    /// Restores the result of [`Self::to_files`], without the entries whose keys are `outdated`.
    pub fn from_files(mut files: FileSet, outdated: &BTreeSet<String>) -> Option<Self> {
        let versions: StoredVersions<serde_json::Value> =
            serde_json::from_slice(&files.remove(VERSIONS_FILE)?.content).ok()?;
        let certificates = files
            .into_iter()
            .filter(|(path, _)| !outdated.contains(path.as_str()))
            .collect();
        let predates_decisions = versions.decisions.is_none();
        let mut decisions = Decisions::default();
        let stored = versions.decisions.into_iter().flatten();
        decisions.add_stored(stored.filter(|(key, _)| !outdated.contains(&**key)));
        let mut rollback = RollbackRecord::from_verdicts(versions.verdicts);
        rollback.has_tolerances &= !versions.tolerances_ended;
        let mut restored = Self {
            certificates,
            decisions,
            rollback,
            predates_decisions,
            ..Self::default()
        };
        for (key, (reference, json)) in versions
            .objects
            .into_iter()
            .filter(|(key, _)| !outdated.contains(&**key))
        {
            let object = Arc::new(Object::detached(reference, &json));
            restored.objects.insert(
                key,
                GoodItem {
                    value: object.as_value(),
                    fingerprint: object.serial(),
                },
            );
        }
        for StoredResponse { url, headers, text } in versions.fetched {
            let request = Arc::new(HttpRequest::new(url, headers));
            if !outdated.contains(&**request.key()) {
                let content = Some(HttpContent {
                    text,
                    ..HttpContent::default()
                });
                restored.fetched.insert(HttpEntry {
                    content,
                    ..HttpEntry::pending(request)
                });
            }
        }
        Some(restored)
    }

    fn fetched_texts(&self) -> OrdMap<&Arc<str>, &Arc<str>> {
        self.fetched
            .entries()
            .filter_map(|entry| Some((entry.request.key(), entry.text()?)))
            .collect()
    }
}

impl fmt::Debug for LastGood {
    // Omit the content, which is secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "LastGood({} certificates, {} objects)",
            self.certificates.len(),
            self.objects.len()
        )
    }
}

impl PartialEq for GoodItem {
    fn eq(&self, other: &Self) -> bool {
        self.fingerprint == other.fingerprint
    }
}

impl LastGoodChanges {
    pub fn is_empty(&self) -> bool {
        self.outdated.is_empty() && self.decided.is_empty() && !self.has_additions && !self.is_urgent
    }

    fn compare<K: Ord + fmt::Display, V: PartialEq>(&mut self, earlier: &OrdMap<K, V>, later: &OrdMap<K, V>) {
        for difference in earlier.diff(later) {
            match difference {
                DiffItem::Add(..) => self.has_additions = true,
                DiffItem::Update { old: (key, _), .. } | DiffItem::Remove(key, _) => {
                    self.outdated.insert(key.to_string());
                }
            }
        }
    }
}
