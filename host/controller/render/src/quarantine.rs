//! Content that HAProxy or a validator rejected.
//!
//! A rejection names content rather than an object, so it stops applying as soon as the templates produce something else,
//! whichever object caused the change.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, LazyLock},
};

use haptic_model::{CONFIG_PATH, Digest, Entries, FilePath, Finding, ObjectRef, Rendered, ServerLines};

use crate::records::UnitOutput;

static CONFIG_FILE: LazyLock<FilePath> =
    LazyLock::new(|| FilePath::new(CONFIG_PATH).expect("CONFIG_PATH is a valid path"));

/// The content that a render must exclude.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Quarantined {
    /// Keys of units (`Origin::unit`) that are excluded regardless of their output.
    pub units: BTreeSet<Arc<str>>,
    /// Units that are excluded while their output has one of these digests.
    pub outputs: BTreeMap<Arc<str>, BTreeMap<Digest, Finding>>,
    /// Whole files, map entries and crt-list entries; see [`content_at`]. Declaring one fails the enclosing part or unit.
    /// It also has the servers of [`server_content`], which are only skipped.
    pub files: Arc<BTreeMap<(FilePath, Digest), Finding>>,
    /// The hosts on which an object with a rejected route still has an accepted one. Its units can look them up.
    pub remains: BTreeMap<ObjectRef, BTreeSet<String>>,
}

/// Identifies the content that a line of a rendered file belongs to: its entry in a map or crt-list, or else the whole file.
pub fn content_at(rendered: &Rendered, path: &str, line: u32) -> Option<(FilePath, Digest)> {
    let (path, record) = rendered.plan.files.get_key_value(path)?;
    let index = usize::try_from(line).ok()?.checked_sub(1);
    let digest = match &record.entries {
        Entries::Map { entries, .. } => entries
            .get(index?)
            .map(|entry| entry_digest(&entry.key, &entry.value))?,
        Entries::CrtList(entries) => entries
            .get(index?)
            .map(|entry| entry_digest(entry.certificate.as_str(), &entry.options))?,
        Entries::Opaque => record.digest,
    };
    Some((path.clone(), digest))
}

/// Identifies a map entry, or one part of a joined entry, as [`content_at`] does.
pub fn entry_content(map: &FilePath, key: &str, value: &str) -> (FilePath, Digest) {
    (map.clone(), entry_digest(key, value))
}

/// Identifies a server that `server()` declares in a backend.
pub fn server_content(backend: &str, server: &str) -> (FilePath, Digest) {
    (CONFIG_FILE.clone(), entry_digest(backend, server))
}

fn entry_digest(key: &str, value: &str) -> Digest {
    Digest::compute(format!("{key} {value}").as_bytes())
}

impl Quarantined {
    pub fn is_empty(&self) -> bool {
        self.units.is_empty() && self.outputs.is_empty() && self.files.is_empty()
    }

    pub fn extend(&mut self, other: &Self) {
        self.units.extend(other.units.iter().cloned());
        for (unit, outputs) in &other.outputs {
            self.outputs
                .entry(Arc::clone(unit))
                .or_default()
                .extend(outputs.clone());
        }
        let files = other
            .files
            .iter()
            .map(|(file, finding)| (file.clone(), finding.clone()));
        Arc::make_mut(&mut self.files).extend(files);
        self.remains.extend(other.remains.clone());
    }

    pub(crate) fn file(&self, path: &FilePath, digest: Digest) -> Option<&Finding> {
        self.files.get(&(path.clone(), digest))
    }

    /// Looks up a map entry by key and value, or a crt-list entry by certificate and options.
    pub(crate) fn entry(&self, path: &FilePath, key: &str, value: &str) -> Option<&Finding> {
        // Skip hashing the entry in the common case that nothing in this file is quarantined.
        if self.concerns(path) {
            self.file(path, entry_digest(key, value))
        } else {
            None
        }
    }

    /// Returns the finding for a server that must be skipped.
    pub(crate) fn server(&self, backend: &str, server: &str) -> Option<Finding> {
        let reason = self.entry(&CONFIG_FILE, backend, server)?;
        Some(Finding {
            message: format!("a server is skipped: {}", reason.message),
            ..reason.clone()
        })
    }

    pub(crate) fn has_servers(&self) -> bool {
        self.concerns(&CONFIG_FILE)
    }

    fn concerns(&self, path: &FilePath) -> bool {
        static ANY: LazyLock<Digest> = LazyLock::new(|| Digest::compute(b""));
        let pivot = (path.clone(), *ANY);
        let neighbours = [
            self.files.range(..&pivot).next_back(),
            self.files.range(&pivot..).next(),
        ];
        neighbours.into_iter().flatten().any(|((other, _), _)| other == path)
    }

    pub(crate) fn output(&self, unit: &str, output: &UnitOutput) -> Option<&Finding> {
        let rejected = self.outputs.get(unit)?;
        [ServerLines::Ignored, ServerLines::Included]
            .into_iter()
            .find_map(|lines| rejected.get(&output.digest(lines)))
    }

    fn contains_any_server(&self, output: &UnitOutput) -> bool {
        output.backends.iter().any(|backend| {
            let mut servers = backend.record.servers.iter();
            servers.any(|server| self.server(&backend.record.name, &server.name).is_some())
        })
    }

    pub(crate) fn contains_any(&self, output: &UnitOutput) -> bool {
        if self.has_servers() && self.contains_any_server(output) {
            return true;
        }

        let claims = &output.claims;
        let mut certificates = claims.crt_list_entries.iter();
        claims
            .files
            .iter()
            .any(|file| self.file(&file.path, file.digest).is_some())
            || claims
                .map_entries
                .iter()
                .any(|claim| self.entry(&claim.map, &claim.key, &claim.value).is_some())
            || certificates.any(|claim| {
                self.entry(&claim.list, claim.certificate.as_str(), &claim.options)
                    .is_some()
            })
    }
}
