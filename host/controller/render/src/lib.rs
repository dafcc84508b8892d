//! Renders templates into an immutable [`Rendered`]: the configuration, its files and the records that describe them.
//!
//! This crate contains the template engine and its functions, context-specific escaping ("sinks"), per-object units
//! with fault isolation, memoization based on tracked reads, and the assembly of the configuration, files and plan. It
//! does no I/O, and calls plugins through a trait in `haptic-model`. The controller's pipeline and the `render` and
//! `validate` commands use it.
//!
//! ```text
//! TemplateSet ─compile→ Renderer ─render(Snapshot, Memo)→ core text + units ─assemble→ Rendered
//! ```

mod align;
mod assemble;
mod assignments;
mod bind;
mod blocks;
mod builtins;
mod call_sites;
mod certificates;
mod compile;
mod decisions;
mod declare;
mod failure;
mod fallback;
mod filter_cache;
mod filters;
mod functions;
mod history;
mod http;
mod last_good;
mod line_breaks;
mod locate;
mod macro_result;
mod map_entry;
mod memo;
mod meter;
mod nesting;
mod part;
mod profiles;
mod quarantine;
mod readers;
mod records;
mod request_check;
mod resources;
mod rollback;
mod secret_texts;
mod sensitive;
mod server;
mod session;
mod single_quotes;
mod sink;
mod snippet;
mod tags;
mod tls;
mod trace;
mod translate;
mod unit;
mod unit_list;
pub mod usage;
mod values;
mod write_access;

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock},
};

use haptic_model::{Finding, MinorVersion, Rendered, traits::TemplateFilters};
use haptic_store::{Snapshot, strings};

pub use compile::is_builtin;
pub use decisions::RESERVATION_SECONDS;
pub use last_good::{LastGood, LastGoodChanges};
pub use line_breaks::{KeptBreak, LineBreaks, NextLine, SnippetSources, kept_line_breaks};
pub use memo::Memo;
pub use meter::UnitMeter;
pub use quarantine::{Quarantined, content_at, entry_content, server_content};
pub use rollback::RollbackRecord;
pub use trace::{Span, Tracer};
pub use write_access::{Installation, OwnedKind, SharedList, StatusKind, WriteAccess};

/// The templates to compile, already merged from the libraries and the configuration. Keys are snippet or file names.
#[derive(Clone, Debug)]
pub struct TemplateSet {
    pub config: Template,
    pub snippets: BTreeMap<String, Template>,
    /// Rendered to `maps/NAME`.
    pub maps: BTreeMap<String, MapTemplate>,
    /// Rendered to `general/NAME`.
    pub files: BTreeMap<String, FileTemplate>,
    /// Rendered to `ssl/NAME`.
    pub certificates: BTreeMap<String, Template>,
    /// Rendered to `ssl/NAME`.
    pub crt_lists: BTreeMap<String, Template>,
    /// Available to every template as `extraContext`. Each key is also a global variable.
    pub extra_context: serde_json::Value,
    /// If set, the templates are compiled with instrumentation that reports to it.
    pub tracer: Option<Tracer>,
    pub write_access: WriteAccess,
    pub raw_text: RawText,
    pub unit_failure: UnitFailure,
    pub line_breaks: LineBreaks,
}

/// The replacement for the output of a unit that fails or is quarantined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnitFailure {
    LeaveOut,
    /// The last version that rendered without an error, if the [`Memo`] has one.
    KeepLast,
}

#[derive(Clone, Debug)]
pub struct Template {
    /// The display name for messages, such as `HAProxyTemplateLibrary ingress, snippet ingress-unit`.
    pub name: Arc<str>,
    pub source: Arc<str>,
}

#[derive(Clone, Debug)]
pub struct MapTemplate {
    pub template: Template,
    /// Whether the order of the entries matters to HAProxy (`map_reg`, `map_dom`, `map_sub`).
    pub ordered: bool,
    pub sensitive: bool,
}

#[derive(Clone, Debug)]
pub struct FileTemplate {
    pub template: Template,
    /// Whether a change requires a reload, because HAProxy reads the file only at startup.
    pub reload_on_change: bool,
    pub sensitive: bool,
}

/// Whether `| raw` may print unescaped object values into the configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RawText {
    Refused,
    Allowed,
}

/// The inputs of a render, other than the templates.
#[derive(Clone)]
pub struct Inputs {
    pub snapshot: Arc<Snapshot>,
    pub quarantined: Quarantined,
    /// The lowest HAProxy version among the pods. Templates read it as `haproxy.version`.
    pub haproxy: MinorVersion,
}

/// A set of compiled templates. It is cheap to share and is replaced when the configuration changes.
pub struct Renderer {
    compiled: compile::Compiled,
}

/// A failure of the whole render, caused by a template, the store or a plugin and not by a single object.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the render failed: {}", haptic_util::join(.findings.iter(), "; "))]
pub struct RenderError {
    pub findings: Vec<Finding>,
}

/// Returns the name and a one-line description of each template function.
pub fn functions() -> &'static [(&'static str, &'static str)] {
    functions::FUNCTIONS
}

/// Returns the name and a one-line description of each haptic filter. Excludes MiniJinja's and the plugins' filters.
pub fn filters() -> &'static [(&'static str, &'static str)] {
    static SORTED: LazyLock<Vec<(&str, &str)>> = LazyLock::new(|| {
        let mut all = [filters::FILTERS, builtins::FILTERS].concat();
        all.sort_unstable();
        all
    });
    &SORTED
}

// === impl Renderer ===

impl Renderer {
    /// Compiles every template.
    ///
    /// # Errors
    ///
    /// Returns a finding, with its line, for each template that fails to compile.
    pub fn compile(set: TemplateSet, filters: Arc<dyn TemplateFilters>) -> Result<Self, Vec<Finding>> {
        compile::compile(set, filters).map(|compiled| Self { compiled })
    }

    /// Renders the configuration and all files. This blocks, so call it on a blocking thread.
    ///
    /// Units whose inputs are unchanged are reused from `memo`. An empty memo produces the same output, except that it
    /// has no earlier version to fall back on for a failing unit or certificate.
    ///
    /// # Errors
    ///
    /// Fails if the error is not specific to one object (see [`RenderError`]). Errors in objects are reported in
    /// [`Rendered::findings`].
    pub fn render(&self, inputs: &Inputs, memo: &mut Memo) -> Result<Rendered, RenderError> {
        session::run(&self.compiled, inputs, memo)
            .and_then(|outcome| assemble::assemble(&self.compiled, outcome, &inputs.quarantined, memo))
            .map_err(|error| self.compiled.sensitive.mask_failure(error))
    }

    /// Returns the statuses and objects that the templates may declare, with their settings resolved.
    pub fn write_access(&self) -> &Arc<WriteAccess> {
        &self.compiled.write_access
    }

    /// Returns whether a template has this line, and drops the line break after its last tag as release 0.6 did.
    pub fn drops_break_of(&self, line: &str) -> bool {
        let mut templates = self.compiled.names.templates();
        self.compiled.line_breaks == LineBreaks::Dropped
            && templates.any(|template| template.source.lines().any(|own| own.trim() == line))
    }

    /// Returns a top-level value of the `extraContext`, or null.
    pub fn setting(&self, name: &str) -> serde_json::Value {
        let value = self
            .compiled
            .env
            .globals()
            .find(|(global, _)| *global == name)
            .map(|(_, value)| value);
        serde_json::to_value(value).unwrap_or_default()
    }

    /// Returns a top-level string of the `extraContext`.
    pub fn text_setting(&self, name: &str) -> Option<String> {
        let (_, value) = self.compiled.env.globals().find(|(global, _)| *global == name)?;
        value.as_str().map(str::to_owned)
    }

    /// Returns each template with its name: that of a snippet, `haproxy.cfg`, or `@` and the path of a file.
    pub fn templates(&self) -> impl Iterator<Item = (&Arc<str>, &Template)> {
        self.compiled.names.iter()
    }

    /// Returns the display name of the template that an origin refers to.
    pub fn display(&self, template: &str) -> Arc<str> {
        self.compiled.names.display(template)
    }

    /// Returns an origin's template, followed by the snippets that it includes or imports.
    pub fn with_includes(&self, template: &str) -> Vec<Arc<str>> {
        locate::with_includes(&self.compiled, template)
    }
}

#[cfg(test)]
mod tests;
