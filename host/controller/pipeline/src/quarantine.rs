//! Content that HAProxy rejected. Renders exclude it until the templates produce something else, so a bad object
//! affects only itself.
//!
//! HAProxy reports some errors one at a time, so each of those costs one more `haproxy -c`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_model::{CONFIG_PATH, Digest, FilePath, Finding, FindingCode, ObjectRef};
use haptic_render::Quarantined;
use haptic_store::Snapshot;
use parking_lot::Mutex;

/// An identifier for one version of an object's content.
pub type Fingerprint = u64;

/// Maximum number of rejected file contents. On overflow all are forgotten, and those still in use are rejected again.
const MAX_FILES: usize = 65_536;
/// Maximum number of rejected outputs remembered per unit.
const MAX_OUTPUTS: usize = 8;

#[derive(Debug, Default)]
pub struct Quarantine {
    entries: Mutex<Entries>,
}

/// A unit to exclude from renders.
#[derive(Clone, Debug)]
pub struct RejectedUnit {
    pub unit: Arc<str>,
    pub object: Option<ObjectRef>,
    pub finding: Finding,
    /// The rejected content, if it is a file that the unit writes rather than its lines. Other units may write the same
    /// file.
    pub file: Option<RejectedFile>,
    /// The digest of the rejected output. Without it or `file`, the unit is excluded regardless of its output.
    pub output: Option<Digest>,
}

pub type RejectedFile = (FilePath, Digest);

/// The content that a render must exclude, and why.
#[derive(Clone, Debug, Default)]
pub struct Exclusions {
    pub quarantined: Quarantined,
    /// The reasons for `quarantined.units`. The render itself reports the other rejections.
    pub findings: Vec<Finding>,
}

#[derive(Debug, Default)]
struct Entries {
    units: BTreeMap<Arc<str>, QuarantineEntry>,
    /// Shared with renders.
    files: Arc<BTreeMap<RejectedFile, Finding>>,
}

#[derive(Debug)]
struct QuarantineEntry {
    object: Option<ObjectRef>,
    /// The object's fingerprint at the time of the rejection. `None` for a unit without an object, which stays excluded
    /// until the templates change.
    fingerprint: Option<Fingerprint>,
    /// The reason to exclude the unit regardless of its output.
    finding: Option<Finding>,
    outputs: BTreeMap<Digest, Finding>,
}

// === impl Quarantine ===

impl Quarantine {
    /// Quarantines units and files, and returns how many are new. Rejections by validators are skipped, because their
    /// verdicts are never cached.
    pub fn add(
        &self,
        rejected: impl IntoIterator<Item = RejectedUnit>,
        fingerprint: impl Fn(&ObjectRef) -> Option<Fingerprint>,
    ) -> usize {
        let mut entries = self.entries.lock();
        let mut new = 0;
        let by_plugin = |code| matches!(code, FindingCode::RefusedByValidator | FindingCode::PluginFailed);
        for RejectedUnit {
            unit,
            object,
            finding,
            file,
            output,
        } in rejected
        {
            if by_plugin(finding.code) {
                continue;
            }
            let is_new = match file {
                Some(file) => entries.add_file(file, finding),
                None => {
                    let fingerprint = object.as_ref().and_then(&fingerprint);
                    let empty = QuarantineEntry {
                        object,
                        fingerprint,
                        finding: None,
                        outputs: BTreeMap::new(),
                    };
                    let entry = entries.units.entry(unit).or_insert(empty);
                    entry.fingerprint = fingerprint;
                    entry.add(output, finding)
                }
            };
            new += usize::from(is_new);
        }
        new
    }

    /// Releases the units whose objects have changed or been deleted, and returns the rest.
    pub fn exclusions(&self, fingerprint: impl Fn(&ObjectRef) -> Option<Fingerprint>) -> Exclusions {
        self.entries.lock().exclusions(fingerprint)
    }

    /// Releases the units whose objects have another version in `snapshot`, or none.
    pub fn release_changed(&self, snapshot: &Snapshot) {
        let mut entries = self.entries.lock();
        let fingerprints = entries.fingerprints(snapshot);
        entries
            .units
            .retain(|_, entry| entry.is_current(|object| fingerprints.get(object).copied()));
    }

    /// Like [`Self::exclusions`], but releases nothing, and scans each kind in `snapshot` at most once.
    pub fn still_excluded(&self, snapshot: &Snapshot) -> Exclusions {
        let entries = self.entries.lock();
        let fingerprints = entries.fingerprints(snapshot);
        let is_current = |entry: &QuarantineEntry| entry.is_current(|object| fingerprints.get(object).copied());
        let current = entries.units.values().filter(|entry| is_current(entry));
        let findings = current.filter_map(|entry| entry.finding.clone()).collect();
        Exclusions {
            quarantined: entries.quarantined(is_current),
            findings,
        }
    }

    /// Returns the content that would stay quarantined, without releasing anything.
    pub fn still_quarantined(&self, snapshot: &Snapshot) -> Quarantined {
        self.still_excluded(snapshot).quarantined
    }

    pub fn all(&self) -> Quarantined {
        self.entries.lock().quarantined(|_| true)
    }

    /// Ends the quarantine of a unit. Returns whether it was quarantined.
    pub fn release(&self, unit: &str) -> bool {
        self.entries.lock().units.remove(unit).is_some()
    }

    /// Releases everything, for when the templates have changed.
    pub fn clear(&self) {
        *self.entries.lock() = Entries::default();
    }
}

// === impl Entries ===

impl Entries {
    /// Returns the versions of the objects whose units are quarantined.
    fn fingerprints(&self, snapshot: &Snapshot) -> BTreeMap<ObjectRef, Fingerprint> {
        let mut missing: BTreeSet<_> = self.units.values().filter_map(|entry| entry.object.as_ref()).collect();
        let kinds: BTreeSet<_> = missing.iter().map(|object| Arc::clone(&object.kind)).collect();
        let mut fingerprints = BTreeMap::new();
        for object in kinds.iter().flat_map(|kind| snapshot.objects_by_kind(kind)) {
            if missing.remove(object.reference()) {
                fingerprints.insert(object.reference().clone(), object.serial());
            }
            if missing.is_empty() {
                break;
            }
        }
        fingerprints
    }

    fn exclusions(&mut self, fingerprint: impl Fn(&ObjectRef) -> Option<Fingerprint>) -> Exclusions {
        self.units.retain(|_, entry| entry.is_current(&fingerprint));
        Exclusions {
            quarantined: self.quarantined(|_| true),
            findings: self.units.values().filter_map(|entry| entry.finding.clone()).collect(),
        }
    }

    /// Returns whether the file is new.
    fn add_file(&mut self, file: RejectedFile, finding: Finding) -> bool {
        let files = Arc::make_mut(&mut self.files);
        if files.len() == MAX_FILES && !files.contains_key(&file) {
            files.clear();
        }
        files.insert(file, finding).is_none()
    }

    fn quarantined(&self, is_current: impl Fn(&QuarantineEntry) -> bool) -> Quarantined {
        let mut quarantined = Quarantined {
            files: Arc::clone(&self.files),
            ..Quarantined::default()
        };
        for (unit, entry) in self.units.iter().filter(|(_, entry)| is_current(entry)) {
            if entry.finding.is_some() {
                quarantined.units.insert(unit.clone());
            }
            if !entry.outputs.is_empty() {
                quarantined.outputs.insert(unit.clone(), entry.outputs.clone());
            }
        }
        quarantined
    }
}

// === impl QuarantineEntry ===

impl QuarantineEntry {
    /// Returns whether the rejection is new.
    fn add(&mut self, output: Option<Digest>, finding: Finding) -> bool {
        let Some(output) = output else {
            return self.finding.replace(finding).is_none();
        };
        if self.outputs.len() == MAX_OUTPUTS && !self.outputs.contains_key(&output) {
            self.outputs.clear();
        }
        self.outputs.insert(output, finding).is_none()
    }

    /// Returns whether the object is unchanged since the rejection.
    fn is_current(&self, fingerprint: impl Fn(&ObjectRef) -> Option<Fingerprint>) -> bool {
        self.object.as_ref().is_none_or(|object| {
            let now = fingerprint(object);
            now.is_some() && now == self.fingerprint
        })
    }
}

// === impl RejectedUnit ===

impl RejectedUnit {
    /// Returns whether it excludes only a server of a backend.
    pub(crate) fn is_server(&self) -> bool {
        self.file.as_ref().is_some_and(|(path, _)| path.as_str() == CONFIG_PATH)
    }

    /// Returns whether the rejection is new.
    pub fn add_to(&self, quarantined: &mut Quarantined) -> bool {
        let finding = self.finding.clone();
        match (&self.file, self.output) {
            (Some(file), _) => Arc::make_mut(&mut quarantined.files)
                .insert(file.clone(), finding)
                .is_none(),
            (None, Some(output)) => quarantined
                .outputs
                .entry(self.unit.clone())
                .or_default()
                .insert(output, finding)
                .is_none(),
            (None, None) => quarantined.units.insert(self.unit.clone()),
        }
    }
}

// === impl Exclusions ===

impl Exclusions {
    /// Returns whether the rejection is new.
    pub fn add(&mut self, rejected: &RejectedUnit) -> bool {
        let is_new = rejected.add_to(&mut self.quarantined);
        if is_new && rejected.file.is_none() && rejected.output.is_none() {
            self.findings.push(rejected.finding.clone());
        }
        is_new
    }
}

#[cfg(test)]
mod tests;
