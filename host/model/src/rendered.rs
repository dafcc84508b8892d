use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    sync::Arc,
};

use imbl::Vector;

use crate::{BindRecord, Digest, FilePath, FileSet, Finding, ObjectRef, Plan};

/// One immutable output of the pipeline: text, files, records and what went wrong on the way.
#[derive(Clone, Debug)]
pub struct Rendered {
    pub plan: Arc<Plan>,
    pub files: Arc<FileSet>,
    pub sources: Arc<SourceMap>,
    /// Sorted; objects that were left out, conflicts, warnings.
    pub findings: Vec<Finding>,
    /// How many units there were.
    pub units: usize,
    /// Keys of the units that failed, wholly or in part, because of their object. Quarantined ones are not among them.
    pub failed_units: BTreeSet<Arc<str>>,
    /// `None` if this was not rendered from templates.
    pub owners: Option<Arc<dyn OutputOwners>>,
}

/// Attributes pieces of a render to their units. The lookups are linear, so use them only after an error.
pub trait OutputOwners: Debug + Send + Sync {
    /// Returns the digest of a unit's configuration text, by which a later render recognises it.
    fn unit_digest(&self, unit: &str, servers: ServerLines) -> Option<Digest>;

    fn bind_origin(&self, bind: &BindRecord) -> Option<&Arc<Origin>>;

    /// Returns whether the templates can do without a file that they declared outside of units.
    fn is_optional(&self, file: &str) -> bool;
}

/// The treatment of `server` lines in the digest of a unit. They change with every endpoint, which should not cause a
/// rejected unit to be tried again unless a server was the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerLines {
    Ignored,
    Included,
}

/// Which unit, and so which object and template, wrote which lines of a rendered file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceMap {
    /// Shared with the next render where it does not change.
    pub files: BTreeMap<FilePath, Arc<SourceSpans>>,
}

/// Who wrote the lines of one file: spans, each up to the next one. Where a span begins and whose it is stand apart, because
/// one line more moves the former and leaves the latter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceSpans {
    /// The first line of each span, 1-based, in order.
    pub first_lines: Vec<u32>,
    /// As many as there are first lines.
    pub origins: Vector<Arc<Origin>>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Origin {
    /// The template or snippet whose code wrote this.
    pub template: Arc<str>,
    /// The unit's key: what is left out when HAProxy refuses its text. `None` = not per-object text.
    pub unit: Option<Arc<str>>,
    pub object: Option<ObjectRef>,
}

// === impl Rendered ===

impl Rendered {
    /// Returns the unit that binds an address, or `None` if the configuration itself does.
    pub fn bind_origin(&self, bind: &BindRecord) -> Option<&Arc<Origin>> {
        self.owners.as_ref()?.bind_origin(bind)
    }
}

// === impl SourceMap ===

impl SourceMap {
    /// Who wrote line `line` (1-based) of `file`.
    pub fn origin(&self, file: &str, line: u32) -> Option<&Arc<Origin>> {
        let spans = self.files.get(file)?;
        let after = spans.first_lines.partition_point(|first| *first <= line);
        after.checked_sub(1).and_then(|index| spans.origins.get(index))
    }
}

// === impl SourceSpans ===

impl SourceSpans {
    pub fn push(&mut self, first_line: u32, origin: Arc<Origin>) {
        self.first_lines.push(first_line);
        self.origins.push_back(origin);
    }
}
