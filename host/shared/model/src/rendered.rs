use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    sync::Arc,
};

use bytes::Bytes;
use imbl::OrdMap;

use crate::{
    BindRecord, Declarations, Digest, FilePath, FileSet, Finding, ObjectRef, Plan, SharedList, translation::Report,
};

/// One immutable output of the pipeline: files, plan, source map and findings.
#[derive(Clone, Debug)]
pub struct Rendered {
    pub plan: Arc<Plan>,
    pub files: Arc<FileSet>,
    pub sources: Arc<SourceMap>,
    /// The statuses and owned objects. They are not part of the plan.
    pub declarations: Declarations,
    /// The sorted findings: skipped objects, conflicts and warnings.
    pub findings: Vec<Finding>,
    /// The number of units in the render.
    pub units: usize,
    /// Keys of the units that failed wholly or partly because of their object. Quarantined units are not included.
    pub failed_units: BTreeSet<Arc<str>>,
    /// `None` if this was not rendered from templates.
    pub owners: Option<Arc<dyn OutputOwners>>,
    pub modules: RequestModules,
    /// What the translator has computed for the command that renders.
    pub reports: Vec<Report>,
}

/// The modules of all loaded request plugins, by the digest with which the files of request checks name them.
pub type RequestModules = Arc<BTreeMap<Digest, ModuleCode>>;

/// A request plugin's module, and the machine code that saves a pod its compilation. A data file is one without code.
#[derive(Clone, Debug)]
pub struct ModuleCode {
    pub wasm: Bytes,
    pub compiled: Option<Arc<dyn CompiledModule>>,
}

pub trait CompiledModule: Debug + Send + Sync {
    /// Copies the machine code, which may have tens of megabytes.
    fn image(&self) -> Option<Bytes>;
}

impl ModuleCode {
    pub fn uncompiled(wasm: impl Into<Bytes>) -> Self {
        Self {
            wasm: wasm.into(),
            compiled: None,
        }
    }
}

/// Attributes pieces of a render to their units. The lookups are linear, so use them only after an error.
pub trait OutputOwners: Debug + Send + Sync {
    /// Returns the digest of a unit's configuration text, by which a later render recognises it.
    fn unit_digest(&self, unit: &str, servers: ServerLines) -> Option<Digest>;

    fn bind_origin(&self, bind: &BindRecord) -> Option<&Arc<Origin>>;

    /// Returns whether a file that the templates declared outside of any unit can be omitted.
    fn is_optional(&self, file: &str) -> bool;

    /// Returns the parts of a joined map entry in line order. The list is empty for any other entry.
    fn entry_parts(&self, map: &str, key: &str) -> Vec<EntryPart>;

    /// Returns the keys and values that units have declared for a map, but that an older unit holds.
    fn lost_entries(&self, map: &str) -> Vec<(Arc<str>, EntryPart)>;

    /// Returns the templates whose function calls declared a part of a unit's output.
    fn writers(&self, unit: &str, part: DeclaredPart<'_>) -> BTreeSet<Arc<str>>;

    /// Returns the objects whose units have declared or printed anything but a status.
    fn objects_with_output(&self) -> BTreeSet<&ObjectRef>;
}

/// A part of a render that a template function writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeclaredPart<'a> {
    MapEntry {
        map: &'a str,
        key: &'a str,
    },
    CrtListEntry {
        list: &'a str,
        line: &'a str,
    },
    Backend(&'a str),
    /// The servers of a backend.
    Servers(&'a str),
}

/// One claim within a joined map entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryPart {
    pub value: Arc<str>,
    pub origin: Arc<Origin>,
}

/// The treatment of `server` lines in the digest of a unit. They change with every endpoint change, which should not
/// cause a rejected unit to be retried unless a server was the reason for the rejection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerLines {
    Ignored,
    Included,
}

/// A map from the lines of rendered files to the unit, object and template that produced them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceMap {
    /// The spans of each file, shared between renders while they are unchanged.
    pub files: OrdMap<FilePath, Arc<SourceSpans>>,
}

/// The origins of one file's lines, as spans that each extend to the start of the next. Starts and origins are stored
/// separately, because inserting a line shifts the starts but leaves the origins unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceSpans {
    /// The first line of each span, 1-based, in order.
    pub first_lines: Vec<u32>,
    /// The origin of each span, parallel to `first_lines`.
    pub origins: SharedList<Arc<Origin>>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Origin {
    /// The template or snippet that produced the text.
    pub template: Arc<str>,
    /// The key of the unit to exclude if HAProxy rejects the text. `None` if the text does not belong to an object.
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
    /// Returns the origin of the 1-based `line` of `file`.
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
