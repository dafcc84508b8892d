//! `hook`, which renders all snippets with a name prefix and memoizes each one as a whole.

use std::sync::Arc;

use haptic_store::{Object, Read, Stamp};
use imbl::Vector;
use minijinja::{Error, State, Value};

use crate::{
    memo::{OwnerHandle, UnitReads},
    readers::{Kept, Reader, Readers, number},
    records::{Records, UnitOutput},
    session::{self, Frame, safe, try_with, with},
    sink::MARK,
    unit::{self, UnitInput},
    values::{Key, SnippetValues, UnitValues, ValueRead},
};

/// The cached result of a hook snippet, with its dependencies.
#[derive(Clone)]
pub(crate) struct SnippetResult {
    /// The render in which the result was last used.
    pub(crate) render: u64,
    pub(crate) reads: Vec<(Read, Stamp)>,
    values: SnippetValues,
    /// The records declared outside of the snippet's units.
    records: Records,
    /// The snippet's text, including the marked text of its units.
    text: String,
    /// The index of the first unit in `text`.
    first: usize,
    pub(crate) units: Vec<SnippetUnit>,
    /// The output of each unit.
    outputs: Vector<Arc<UnitOutput>>,
    pub(crate) readers: Readers,
    /// The number of units that were re-evaluated when the result was reused.
    pub(crate) reevaluated: u64,
}

/// One unit of a cached snippet. Every change scans thousands of these, so the fields needed for that are stored
/// inline.
#[derive(Clone)]
pub(crate) struct SnippetUnit {
    pub(crate) input: Arc<UnitInput>,
    /// The snippet that the unit renders.
    pub(crate) snippet: Arc<str>,
    /// `None` if the item is a plain value.
    pub(crate) item: Option<SharedItem>,
    /// The reads that the output depends on.
    pub(crate) reads: UnitReads,
    pub(crate) values: Option<UnitValues>,
    /// The unit's owner entry in the memo.
    pub(crate) owner_handle: OwnerHandle,
    /// Whether the unit's text contains more than whitespace.
    pub(crate) prints: bool,
}

/// An item that keeps its address between renders, so that its unit is found without reading it.
#[derive(Clone)]
pub(crate) enum SharedItem {
    Object(Arc<Object>),
    Key(Arc<Key>),
}

/// A borrowed [`SharedItem`].
#[derive(Clone, Copy)]
pub(crate) enum ItemRef<'a> {
    Object(&'a Arc<Object>),
    Key(&'a Arc<Key>),
}

/// A snippet's previous result, from which units are reused while the snippet runs again.
pub(crate) struct PreviousResult {
    /// The previous units. Reused ones are replaced by `None`.
    units: Vec<Option<SnippetUnit>>,
    outputs: Vector<Arc<UnitOutput>>,
    taken: Kept,
    readers: Readers,
    /// The sorted indexes of the units whose reads may have changed, or `None` if unknown.
    touched: Option<Vec<usize>>,
    /// The index at which the next search starts.
    next: usize,
}

/// The new version of a unit of a cached snippet.
struct ChangedUnit {
    index: usize,
    unit: SnippetUnit,
    output: Arc<UnitOutput>,
}

/// With more edits than this, the list is rebuilt instead of patched.
const MAX_EDITS: usize = 64;
/// The size of the search window for a reusable unit, which lets the search skip removed units.
const SEARCH_WINDOW: usize = 8;

/// Renders every snippet whose name starts with `name/`. All variables are globals, so a snippet does not depend on the
/// caller's context.
pub(crate) fn hook(state: &mut State, name: &str) -> Result<Value, Error> {
    let mut text = String::new();
    for snippet in with(|session| session.names.hook_snippets(name))? {
        let outermost = with(|session| session.is_outermost() && session.frame().open_parts == 0)?;
        text.push_str(&if outermost { render_cached(state, &snippet)? } else { render(state, &snippet)? });
        if !text.ends_with('\n') {
            text.push('\n');
        }
    }
    Ok(safe(text))
}

fn render(state: &mut State, snippet: &str) -> Result<String, Error> {
    state.env().get_template(snippet)?.render(())
}

/// Renders a snippet, or reuses its previous result.
fn render_cached(state: &mut State, snippet: &Arc<str>) -> Result<String, Error> {
    if let Some(text) = replay(state, snippet)? {
        return Ok(text);
    }
    let first = with(|session| {
        let earlier = session.memo.earlier(snippet);
        session.push(Frame::of_snippet(snippet, earlier));
        session.unit_count
    })?;
    let rendered = render(state, snippet);
    let frame = with(session::Session::pop)?;
    let text = rendered?;
    try_with(|session| {
        session.records().append(&frame.records)?;
        let Frame { records, reads, values, emitted: units, fresh, earlier, .. } = frame;
        let (outputs, readers) = match earlier {
            Some(earlier) => earlier.finish(fresh, &units),
            None => (fresh.into_iter().map(|(_, output)| output).collect(), Readers::new(&units)),
        };
        session.units.append(outputs.clone());
        let Some(reads) = reads.complete() else { return Ok(()) };
        let cached = SnippetResult {
            render: 0,
            reads,
            values: values.into_snippet(&session.memo.values),
            records,
            text: text.clone(),
            first,
            units,
            outputs,
            readers,
            reevaluated: 0,
        };
        session.memo.store_snippet(snippet, cached, false);
        Ok(())
    })?;
    Ok(text)
}

/// Reuses a snippet's previous result, re-evaluating only the units whose reads changed. Returns `None` if the snippet
/// must run.
fn replay(state: &mut State, snippet: &Arc<str>) -> Result<Option<String>, Error> {
    let replayable = with(|session| {
        let snapshot = Arc::clone(&session.inputs.snapshot);
        session.memo.replayable(snippet, &snapshot)
    })?;
    let Some((mut cached, mut touched)) = replayable else { return Ok(None) };
    let Some(changed) = reevaluate(state, &cached, &mut touched)? else {
        with(|session| session.memo.put_back(snippet, cached))?;
        return Ok(None);
    };
    cached.reevaluated = touched.len() as u64;
    try_with(|session| {
        for ChangedUnit { index, unit, output } in changed {
            session.update_values(&output, unit.values.as_ref(), unit.owner_handle);
            cached.readers.replace_reads(index, &cached.units[index], &unit);
            cached.units[index] = unit;
            cached.outputs.set(index, output);
        }
        session.records().append(&cached.records)?;
        let first = session.unit_count;
        if first != cached.first {
            cached.text = renumbered(&cached.text, cached.first, first);
            cached.first = first;
        }
        session.units.append(cached.outputs.clone());
        session.unit_count += cached.units.len();
        let text = cached.text.clone();
        let values = cached.values.clone();
        session.memo.store_snippet(snippet, cached, true);
        session.count_replayed_values(&values);
        Ok(Some(text))
    })
}

/// Evaluates the units of a cached snippet whose reads may have changed. Returns `None` if the snippet must run.
fn reevaluate(
    state: &mut State,
    cached: &SnippetResult,
    touched: &mut Vec<usize>,
) -> Result<Option<Vec<ChangedUnit>>, Error> {
    if !with(|session| session.begin_replay(&cached.values, &cached.records.emissions, &cached.readers, touched))? {
        return Ok(None);
    }
    let changed = changed_units(state, cached, touched);
    if with(session::Session::end_replay)? { changed } else { Ok(None) }
}

fn changed_units(
    state: &mut State,
    cached: &SnippetResult,
    touched: &[usize],
) -> Result<Option<Vec<ChangedUnit>>, Error> {
    let mut changed = Vec::new();
    for &index in touched {
        let (before, earlier) = (&cached.units[index], &cached.outputs[index]);
        let output = unit::evaluate(state, &before.input)?;
        if Arc::ptr_eq(&output, earlier) {
            continue;
        }
        let key = &before.input.key;
        let (reads, values) = with(|session| (session.memo.reads(key), session.memo.unit_values(key)))?;
        let unit = SnippetUnit { reads, values, ..before.clone() };
        // The snippet may have transformed the unit's text in any way, and only a run checks the order in which units
        // emit and read.
        if output.text != earlier.text || unit.access() != before.access() {
            return Ok(None);
        }
        changed.push(ChangedUnit { index, unit, output });
    }
    Ok(Some(changed))
}

/// Shifts the unit indexes in the markers, so that they start at `to` instead of `from`.
fn renumbered(text: &str, from: usize, to: usize) -> String {
    let mut renumbered = String::with_capacity(text.len() + 16);
    let mut rest = text;
    // MARK index MARK text MARK MARK
    while let Some((before, marked)) = rest.split_once(MARK) {
        renumbered.push_str(before);
        let (index, unit) = marked.split_once(MARK).expect("an index is followed by a marker");
        let index: usize = index.parse().expect("a marker is followed by an index");
        let end = unit.find([MARK, MARK]).map_or(unit.len(), |end| end + 2 * MARK.len_utf8());
        renumbered.push_str(&format!("{MARK}{}{MARK}{}", index - from + to, &unit[..end]));
        rest = &unit[end..];
    }
    renumbered.push_str(rest);
    renumbered
}

// === impl PreviousResult ===

impl PreviousResult {
    pub(crate) fn new(cached: SnippetResult, touched: Option<Vec<usize>>) -> Self {
        let SnippetResult { units, outputs, readers, .. } = cached;
        let units = units.into_iter().map(Some).collect();
        Self { units, taken: Kept::with_capacity(outputs.len()), outputs, readers, touched, next: 0 }
    }

    /// Returns the likely upper limit for the number of units in the next result.
    pub(crate) fn expected_units(&self) -> usize {
        if self.units.is_empty() { 0 } else { self.units.len() + MAX_EDITS }
    }

    /// Returns the index of the previous unit for `item`, and its use of collections. Calls must follow unit order.
    pub(crate) fn find(&mut self, snippet: &str, item: ItemRef<'_>) -> Option<(usize, Option<usize>)> {
        self.touched.as_ref()?;
        let is_match = |unit: &Option<SnippetUnit>| unit.as_ref().is_some_and(|unit| unit.is_of(snippet, item));
        let found = self.next + self.units[self.next..].iter().take(SEARCH_WINDOW).position(is_match)?;
        self.next = found + 1;
        Some((found, self.units[found].as_ref()?.access()))
    }

    /// Prevents the reuse of the units that made one of the `changed` reads.
    pub(crate) fn touch_readers(&mut self, changed: &[ValueRead]) {
        if let Some(touched) = &mut self.touched {
            self.readers.add_value_readers(changed, touched);
        }
    }

    /// Takes the unit at the index `found` if its inputs are unchanged, and records `position` as its new position. Also
    /// returns its output if it prints text.
    pub(crate) fn take(&mut self, found: usize, position: usize) -> Option<(SnippetUnit, Option<Arc<UnitOutput>>)> {
        if self.touched.as_ref()?.binary_search(&found).is_ok() {
            return None;
        }
        self.taken.push((number(found), number(position)));
        let unit = self.units[found].take()?;
        let printed = unit.prints.then(|| Arc::clone(&self.outputs[found]));
        Some((unit, printed))
    }

    /// Returns the outputs and the read index for `units`, which consist of the reused units and the `fresh` ones.
    fn finish(self, fresh: Vec<(u32, Arc<UnitOutput>)>, units: &[SnippetUnit]) -> (Vector<Arc<UnitOutput>>, Readers) {
        let Self { units: removed, mut outputs, taken, readers, .. } = self;
        if removed.len() - taken.len() + fresh.len() <= MAX_EDITS {
            for (index, _) in removed.iter().enumerate().filter(|(_, unit)| unit.is_some()).rev() {
                outputs.remove(index);
            }
            for (position, output) in fresh {
                outputs.insert(position as usize, output);
            }
        } else {
            let kept = taken.iter().map(|(old, now)| (*now, Arc::clone(&outputs[*old as usize])));
            let mut all: Vec<_> = kept.chain(fresh).collect();
            all.sort_by_key(|(position, _)| *position);
            outputs = all.into_iter().map(|(_, output)| output).collect();
        }
        (outputs, readers.update(&removed, &taken, units))
    }
}

// === impl SnippetUnit ===

impl SnippetUnit {
    /// Returns true if this unit renders `snippet` for this version of `item`.
    fn is_of(&self, snippet: &str, item: ItemRef<'_>) -> bool {
        let same = match (&self.item, item) {
            (Some(SharedItem::Object(previous)), ItemRef::Object(now)) => Arc::ptr_eq(previous, now) || previous == now,
            (Some(SharedItem::Key(previous)), ItemRef::Key(now)) => Arc::ptr_eq(previous, now) || previous == now,
            _ => false,
        };
        same && *self.snippet == *snippet
    }

    fn access(&self) -> Option<usize> {
        self.values.as_ref().map(UnitValues::access)
    }
}

impl Reader for SnippetUnit {
    fn reads(&self) -> &UnitReads {
        &self.reads
    }

    fn values(&self) -> Option<&UnitValues> {
        self.values.as_ref()
    }
}

// === impl SharedItem ===

impl SharedItem {
    pub(crate) fn of(item: &Value) -> Option<Self> {
        Object::shared_from_value(item).map(Self::Object).or_else(|| item.downcast_object().map(Self::Key))
    }

    pub(crate) fn borrowed(&self) -> ItemRef<'_> {
        match self {
            Self::Object(object) => ItemRef::Object(object),
            Self::Key(key) => ItemRef::Key(key),
        }
    }
}
