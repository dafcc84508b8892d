//! The state of one render. Template functions reach it through a thread-local, because an engine state lives for only
//! one template and macros cannot see context that they do not name. A render never leaves its thread.

use std::{cell::RefCell, collections::VecDeque, sync::Arc};

use haptic_model::{
    FileKind, FilePath, Finding, FindingCode, ObjectRef, SharedList,
    traits::{FilterCall, FilterError, FilterSession, PluginFailureKind, RequestChecks},
    translation::{ParsedSettings, Translator},
};
use haptic_store::{Read, Snapshot, Stamp};
use minijinja::{Error, Value};

use crate::{
    Inputs, Memo, Quarantined, RawText, RenderError, UnitFailure,
    blocks::{OpenBackend, RecentBodies},
    compile::{Compiled, FileSource, Names},
    decisions::Decision,
    failure::{self, Cause, Fault},
    filter_cache::FilterCache,
    records::{MapDeclaration, Records, UnitOutput},
    sink::{BACKEND_MARK, SERVER_MARKS},
    tls,
    unit_list::UnitList,
    values::ValueUse,
};

thread_local! {
    static CURRENT: RefCell<Option<Session>> = const { RefCell::new(None) };
}

pub(crate) struct Session {
    pub(crate) inputs: Inputs,
    pub(crate) memo: Memo,
    pub(crate) raw_text: RawText,
    pub(crate) unit_failure: UnitFailure,
    pub(crate) names: Arc<Names>,
    /// The units in the order in which they were emitted. The markers in the text refer to these indexes.
    pub(crate) units: SharedList<Arc<UnitOutput>>,
    filters: Box<dyn FilterSession>,
    pub(crate) translator: Option<Arc<dyn Translator>>,
    pub(crate) parsed_settings: Arc<ParsedSettings>,
    pub(crate) request_checks: Option<Arc<dyn RequestChecks>>,
    pub(crate) filter_cache: FilterCache,
    pub(crate) recent_bodies: RecentBodies,
    /// The frame stack. The bottom frame is for the templates outside of units, and the top one for the running unit.
    pub(crate) frames: Vec<Frame>,
    /// The running snippets of hooks, the outermost first.
    pub(crate) open_snippets: Vec<Arc<str>>,
}

/// The output being collected for a unit, a hook snippet or the top-level templates.
#[derive(Default)]
pub(crate) struct Frame {
    pub(crate) records: Records,
    pub(crate) reads: Reads,
    pub(crate) values: ValueUse,
    pub(crate) object: Option<ObjectRef>,
    pub(crate) is_unit: bool,
    /// The limit for `reads`. It is 0 for the top-level templates, which always run.
    max_reads: usize,
    /// The lists of units that `render_each` has emitted so far.
    pub(crate) lists: Vec<UnitList>,
    /// The lists of the last render that no call has taken yet.
    pub(crate) earlier: VecDeque<UnitList>,
    pub(crate) backend: Option<OpenBackend>,
    /// The number of enclosing `try_part` blocks.
    pub(crate) open_parts: usize,
    /// Whether a `try_part` block failed because of a value.
    pub(crate) failed: bool,
    /// The snippet to render if the unit fails.
    pub(crate) fallback_snippet: Option<Arc<str>>,
    pub(crate) decision: Option<Box<Decision>>,
    /// Whether the output could change if content left the quarantine.
    pub(crate) depends_on_quarantine: bool,
}

/// A deduplicated list of reads.
#[derive(Default)]
pub(crate) struct Reads {
    pub(crate) list: Vec<(Read, Stamp)>,
    /// Whether there were too many reads to be worth checking.
    overflowed: bool,
}

/// A snippet with more reads than this outside of its units is not cached.
const MAX_SNIPPET_READS: usize = 256;

/// The result of a render before assembly.
pub(crate) struct SessionOutput {
    /// The main template's text, with unit markers.
    pub(crate) core: String,
    /// The rendered text of each auxiliary file template.
    pub(crate) files: Vec<(FileSource, String)>,
    /// The records declared outside of units.
    pub(crate) records: Records,
    pub(crate) units: SharedList<Arc<UnitOutput>>,
}

/// Renders the main template and every file template, and again if `emitted_anywhere` gave a wrong answer.
pub(crate) fn run(compiled: &Compiled, inputs: &Inputs, memo: &mut Memo) -> Result<SessionOutput, RenderError> {
    let first = run_once(compiled, inputs, memo).or_else(|error| {
        // An outdated assumption may be the cause. A cold render has none.
        if std::mem::take(&mut memo.values.assumed).is_empty() {
            Err(error)
        } else {
            run_once(compiled, inputs, memo)
        }
    })?;
    if memo.values.correct_assumptions().is_none() {
        return Ok(first);
    }
    drop(first);
    let second = run_once(compiled, inputs, memo)?;
    let Some(collection) = memo.values.correct_assumptions() else {
        return Ok(second);
    };
    let message = format!("whether anything emits into collection `{collection}` depends on `emitted_anywhere`");
    let finding =
        Finding::error(FindingCode::TemplateFailed, message).hint("emit regardless of that function's result");
    Err(RenderError {
        findings: vec![finding],
    })
}

fn run_once(compiled: &Compiled, inputs: &Inputs, memo: &mut Memo) -> Result<SessionOutput, RenderError> {
    let mut taken = std::mem::take(memo);
    taken.begin(compiled.id, inputs);
    let records = Records {
        emissions: taken.values.assumed.clone(),
        ..Records::default()
    };
    let earlier = std::mem::take(&mut taken.top_level_lists).into();
    let session = Session {
        inputs: inputs.clone(),
        memo: taken,
        raw_text: compiled.raw_text,
        unit_failure: compiled.unit_failure,
        names: Arc::clone(&compiled.names),
        units: SharedList::new(),
        filters: compiled.filters.session(),
        translator: compiled.filters.translator(),
        parsed_settings: Arc::clone(&compiled.parsed_settings),
        request_checks: compiled.filters.request_checks(),
        filter_cache: FilterCache::default(),
        recent_bodies: RecentBodies::default(),
        open_snippets: Vec::new(),
        frames: vec![Frame {
            records,
            earlier,
            ..Frame::default()
        }],
    };
    CURRENT.with_borrow_mut(|current| *current = Some(session));
    let rendered = render_templates(compiled);
    let session = CURRENT
        .with_borrow_mut(Option::take)
        .expect("the session was set above");
    *memo = session.memo;
    let (core, files) = rendered.inspect_err(|_| memo.invalidate())?;
    let bottom = session
        .frames
        .into_iter()
        .next()
        .expect("the bottom frame is never popped");
    for id in memo.values.ids() {
        memo.settle(id, bottom.records.emissions.iter());
    }
    memo.top_level_lists = bottom.lists;
    memo.end(inputs, session.units.len());
    Ok(SessionOutput {
        core,
        files,
        records: bottom.records,
        units: session.units,
    })
}

type Texts = (String, Vec<(FileSource, String)>);

fn render_templates(compiled: &Compiled) -> Result<Texts, RenderError> {
    let render = |name: &str| compiled.env.get_template(name).and_then(|template| template.render(()));
    let failed = |error| RenderError {
        findings: vec![failure::finding(&compiled.names, &error, None)],
    };
    let core = render(&compiled.main).map_err(failed)?;
    let mut files = Vec::new();
    for source in &compiled.files {
        let mut rendered = render(&source.template);
        if source.kind == FileKind::Cert {
            rendered = tls::or_previous(source, rendered);
        }
        let mut text = rendered.map_err(failed)?;
        if text.contains(SERVER_MARKS) {
            let finding = Finding::error(FindingCode::TemplateFailed, "`server` cannot write into this file")
                .at(compiled.names.display(&source.template), 0, 0)
                .hint("call it in a section of haproxy.cfg, or inside `{% call backend(…) %}`");
            return Err(RenderError {
                findings: vec![finding],
            });
        }
        if text.contains(BACKEND_MARK) {
            text = text.split(BACKEND_MARK).step_by(2).collect();
        }
        files.push((source.clone(), text));
    }
    Ok((core, files))
}

/// Runs `f` on the session of this thread.
pub(crate) fn with<T>(f: impl FnOnce(&mut Session) -> T) -> Result<T, Error> {
    CURRENT
        .with_borrow_mut(|current| current.as_mut().map(f))
        .ok_or_else(|| Cause::usage("this function is available only during a render").into())
}

/// How a filter receives the JSON of its arguments.
#[derive(Clone, Copy)]
pub(crate) enum ArgumentForm {
    Canonical,
    Verbatim,
}

/// Runs a fallible `f` on the session of this thread.
pub(crate) fn try_with<T>(f: impl FnOnce(&mut Session) -> Result<T, Cause>) -> Result<T, Error> {
    with(f)?.map_err(Error::from)
}

// === impl Session ===

impl Session {
    pub(crate) fn frame(&mut self) -> &mut Frame {
        self.frames.last_mut().expect("the bottom frame is never popped")
    }

    pub(crate) fn records(&mut self) -> &mut Records {
        &mut self.frame().records
    }

    pub(crate) fn push(&mut self, frame: Frame) {
        self.frames.push(frame);
    }

    pub(crate) fn pop(&mut self) -> Frame {
        debug_assert!(self.frames.len() > 1, "the bottom frame is never popped");
        self.frames.pop().unwrap_or_default()
    }

    /// Returns true if no unit or hook snippet is running.
    pub(crate) fn is_outermost(&self) -> bool {
        self.frames.len() == 1
    }

    pub(crate) fn in_unit(&self) -> bool {
        self.frames.last().is_some_and(|frame| frame.is_unit)
    }

    /// Records `read` as a dependency of the current unit or snippet, and returns the snapshot.
    pub(crate) fn read(&mut self, read: Read) -> Arc<Snapshot> {
        let snapshot = Arc::clone(&self.inputs.snapshot);
        let frame = self.frame();
        frame.reads.add(read, &snapshot, frame.max_reads);
        snapshot
    }

    /// Fails with the quarantine's finding, if `lookup` returns one.
    pub(crate) fn check_quarantine(
        &mut self,
        lookup: impl FnOnce(&Quarantined) -> Option<&Finding>,
    ) -> Result<(), Cause> {
        let Some(cause) = lookup(&self.inputs.quarantined).map(Cause::quarantined) else {
            return Ok(());
        };
        self.frame().depends_on_quarantine = true;
        Err(cause)
    }

    pub(crate) fn declare_map(&mut self, declaration: MapDeclaration) {
        let maps = &mut self.records().maps;
        if !maps.contains(&declaration) {
            maps.push(declaration);
        }
    }

    pub(crate) fn declare_crt_list(&mut self, list: FilePath) {
        let lists = &mut self.records().crt_lists;
        if !lists.contains(&list) {
            lists.push(list);
        }
    }

    pub(crate) fn report(&mut self, finding: Finding) {
        let finding = match self.frame().object.clone() {
            Some(object) if finding.object.is_none() => finding.about(Some(object)),
            _ => finding,
        };
        self.records().findings.push(finding);
    }

    pub(crate) fn call_filter(&mut self, call: FilterCall<'_>, form: ArgumentForm) -> Result<String, Cause> {
        let in_unit = self.in_unit();
        let result = match form {
            ArgumentForm::Canonical => self.filters.call(call),
            ArgumentForm::Verbatim => self.filters.call_verbatim(call),
        };
        result.map_err(|error| match error {
            FilterError::Rejected { .. } => Cause::data(FindingCode::InvalidValue, error.to_string()),
            FilterError::Failed(failure) if in_unit && depends_on_input(&failure.kind) => {
                Cause::data(FindingCode::PluginFailed, failure.to_string())
                    .hint("change the value that the object passes to the filter, or fix the plugin or its limits")
            }
            FilterError::Failed(failure) => Cause::system(FindingCode::PluginFailed, failure.to_string())
                .hint("check the plugin's status; raise its limits or fix the plugin"),
        })
    }
}

// === impl Frame ===

impl Frame {
    pub(crate) fn for_unit(object: Option<ObjectRef>) -> Self {
        Self {
            object,
            is_unit: true,
            max_reads: usize::MAX,
            ..Self::default()
        }
    }

    pub(crate) fn for_snippet(earlier: Vec<UnitList>) -> Self {
        Self {
            max_reads: MAX_SNIPPET_READS,
            earlier: earlier.into(),
            ..Self::default()
        }
    }
}

// === impl Reads ===

impl Reads {
    fn add(&mut self, read: Read, snapshot: &Snapshot, limit: usize) {
        if self.overflowed || self.list.iter().any(|(existing, _)| *existing == read) {
            return;
        }
        if self.list.len() == limit {
            self.overflowed = true;
            return;
        }
        let stamp = snapshot.stamp(&read);
        self.list.push((read, stamp));
    }

    /// Returns all reads, or `None` if there were too many to track.
    pub(crate) fn complete(self) -> Option<Vec<(Read, Stamp)>> {
        (!self.overflowed).then_some(self.list)
    }
}

/// Returns true for the failures that one object's data can cause in a plugin that works for the others.
fn depends_on_input(failure: &PluginFailureKind) -> bool {
    use PluginFailureKind::{InputLimit, MemoryLimit, OutputLimit, StackLimit, Timeout, Trap};
    matches!(
        failure,
        Timeout { .. } | MemoryLimit { .. } | OutputLimit { .. } | InputLimit { .. } | StackLimit | Trap { .. }
    )
}

/// Returns true if `error` fails the whole render and not only the current unit.
pub(crate) fn fails_render(error: &Error) -> bool {
    failure::fault(error) == Fault::System
}

/// Wraps text that the engine prints without escaping.
pub(crate) fn safe(text: impl Into<String>) -> Value {
    Value::from_safe_string(text.into())
}
