//! The parts of a render that its route list depends on.

use std::{collections::BTreeSet, sync::Arc};

use haptic_model::{BindRecord, Digest, FileKind, FilePath, Finding, Rendered, SourceSpans};
use haptic_store::{Object, Snapshot};

use super::classes::{self, ClasslessObject};

pub(super) struct Inputs {
    /// The maps, crt-lists and certificates.
    files: Vec<(FilePath, Digest)>,
    /// The objects behind the lines of the maps.
    origins: Vec<Arc<SourceSpans>>,
    binds: Vec<BindRecord>,
    findings: Vec<Finding>,
    /// The objects that have findings.
    pub(super) faulty: Vec<Arc<Object>>,
    pub(super) classless: Vec<ClasslessObject>,
}

impl Inputs {
    pub(super) fn new(rendered: &Rendered, snapshot: &Snapshot, findings: &[Finding]) -> Self {
        let files = || rendered.plan.files.iter();
        let read = files().filter(|(_, file)| matches!(file.kind, FileKind::Map | FileKind::CrtList | FileKind::Cert));
        let maps = files().filter(|(_, file)| file.kind == FileKind::Map);
        let mut named: BTreeSet<_> = findings.iter().filter_map(|finding| finding.object.as_ref()).collect();
        let kinds: BTreeSet<_> = named.iter().map(|object| object.kind.clone()).collect();
        let objects = kinds.iter().flat_map(|kind| snapshot.objects_by_kind(kind));
        Self {
            files: read.map(|(path, file)| (path.clone(), file.digest)).collect(),
            origins: maps
                .filter_map(|(path, _)| rendered.sources.files.get(path).cloned())
                .collect(),
            binds: rendered.plan.binds.clone(),
            findings: findings.to_vec(),
            faulty: objects
                .filter(|object| named.remove(object.reference()))
                .cloned()
                .collect(),
            classless: classes::find(rendered, snapshot),
        }
    }
}

impl PartialEq for Inputs {
    fn eq(&self, other: &Self) -> bool {
        (&self.files, &self.origins, &self.binds, &self.findings)
            == (&other.files, &other.origins, &other.binds, &other.findings)
            && self.classless == other.classless
            && self
                .faulty
                .iter()
                .map(Arc::as_ptr)
                .eq(other.faulty.iter().map(Arc::as_ptr))
    }
}
