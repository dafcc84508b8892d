//! `hook`, which renders all snippets with a name prefix and memoizes each one as a whole.

use std::sync::Arc;

use haptic_store::{Read, Stamp};
use minijinja::{Error, State, Value, value::Kwargs};

use crate::{
    failure::Cause,
    records::Records,
    session::{Frame, Session, safe, try_with, with},
    sink::MARK,
    unit::{self, Unit, UnitInput},
    unit_list::UnitList,
    values::SnippetValues,
};

/// The maximum depth of hooks that call hooks.
const MAX_DEPTH: usize = 128;
/// How often one snippet may be among them. With `variables`, a recursion can end.
const MAX_RECURSION: usize = 16;

/// The cached result of a hook snippet, with its dependencies.
#[derive(Clone)]
pub(crate) struct SnippetResult {
    /// The render in which the result was last used.
    pub(crate) render: u64,
    /// `None` if there were too many to track.
    pub(crate) reads: Option<Vec<(Read, Stamp)>>,
    values: SnippetValues,
    /// The records declared outside of the snippet's units.
    records: Records,
    /// The snippet's text, including the marked text of its units.
    text: String,
    /// The index of the first unit in `text`.
    first: usize,
    pub(crate) lists: Vec<UnitList>,
}

/// The new version of a unit of a cached snippet.
struct ChangedUnit {
    list: usize,
    position: usize,
    unit: Arc<Unit>,
}

/// Renders every snippet whose name starts with `name/`, or only those between `name/AFTER` and `name/BEFORE`. A
/// snippet does not see the caller's context. With `variables`, it is not memoized.
pub(crate) fn hook(state: &mut State, name: &str, kwargs: Kwargs) -> Result<Value, Error> {
    let after: Option<&str> = kwargs.get("after")?;
    let before: Option<&str> = kwargs.get("before")?;
    let variables: Option<Value> = kwargs.get("variables")?;
    kwargs.assert_all_used()?;
    let mut snippets = with(|session| session.names.hook_snippets(name))?;
    snippets.retain(|snippet| {
        let own_name = &snippet[name.len() + 1..];
        after.is_none_or(|after| own_name > after) && before.is_none_or(|before| own_name < before)
    });
    let mut text = String::new();
    for snippet in snippets {
        let outermost = try_with(|session| {
            open(session, &snippet)?;
            Ok(session.is_outermost() && session.frame().open_parts == 0)
        })?;
        let rendered = match &variables {
            Some(variables) => state
                .env()
                .get_template(&snippet)
                .and_then(|template| template.render(variables.clone())),
            None if outermost => render_cached(state, &snippet),
            None => render(state, &snippet),
        };
        with(|session| session.open_snippets.pop())?;
        text.push_str(&rendered?);
        if !text.ends_with('\n') {
            text.push('\n');
        }
    }
    Ok(safe(text))
}

/// Records that a snippet runs. Each one gets a new engine state, so the engine's recursion limit does not apply.
fn open(session: &mut Session, snippet: &Arc<str>) -> Result<(), Cause> {
    let open = &mut session.open_snippets;
    if open.len() < MAX_DEPTH && open.iter().filter(|name| *name == snippet).count() < MAX_RECURSION {
        open.push(Arc::clone(snippet));
        return Ok(());
    }
    let message = match open.iter().rposition(|name| name == snippet) {
        Some(start) => format!(
            "a snippet calls its own hook: {} → {snippet}",
            open[start..].join(" → ")
        ),
        None => format!("hooks are nested more than {MAX_DEPTH} deep"),
    };
    Err(Cause::usage(message).hint("move the snippet out of the hook that it calls, or remove the call"))
}

fn render(state: &mut State, snippet: &str) -> Result<String, Error> {
    state.env().get_template(snippet)?.render(())
}

/// Renders a snippet, or reuses its previous result.
fn render_cached(state: &mut State, snippet: &Arc<str>) -> Result<String, Error> {
    let mut lists = Vec::new();
    if let Some(mut cached) = with(|session| session.memo.take_snippet(snippet))? {
        if let Some(changed) = changed_units(state, &cached)? {
            return try_with(|session| {
                let text = replay(session, &mut cached, changed);
                session.memo.store_snippet(snippet, cached);
                text
            });
        }
        lists = cached.lists;
    }
    let first = with(|session| {
        session.push(Frame::for_snippet(lists));
        session.units.len()
    })?;
    let rendered = render(state, snippet);
    let Frame {
        records,
        reads,
        values,
        lists,
        ..
    } = with(Session::pop)?;
    let text = rendered?;
    try_with(|session| {
        session.records().append(&records)?;
        let reads = reads.complete();
        let values = values.into_snippet(&session.memo.values);
        let cached = SnippetResult {
            render: 0,
            reads,
            values,
            records,
            text: text.clone(),
            first,
            lists,
        };
        session.memo.store_snippet(snippet, Box::new(cached));
        Ok(text)
    })
}

/// Makes a snippet's previous result part of the render, and returns its text.
fn replay(session: &mut Session, cached: &mut SnippetResult, changed: Vec<ChangedUnit>) -> Result<String, Cause> {
    for ChangedUnit { list, position, unit } in changed {
        session.memo.values.update(&unit);
        cached.lists[list].replace(position, unit);
    }
    session.records().append(&cached.records)?;
    let first = session.units.len();
    if first != cached.first && !cached.lists.is_empty() {
        cached.text = renumbered(&cached.text, cached.first, first);
        cached.first = first;
    }
    for list in &cached.lists {
        list.append_to(&mut session.units);
        session.memo.count_present(list.id);
    }
    session.count_replayed_values(&cached.values);
    Ok(cached.text.clone())
}

/// Evaluates the units of a cached snippet whose reads may have changed. Returns `None` if the snippet must run.
fn changed_units(state: &mut State, cached: &SnippetResult) -> Result<Option<Vec<ChangedUnit>>, Error> {
    let touched = with(|session| {
        if !session.memo.is_replayable(cached, &session.inputs.snapshot) || !session.settle_reads(&cached.values) {
            return None;
        }
        let touched = |list: &UnitList| Some(list.touched(session.memo.changes_for(list.id)?, &session.memo.values));
        let touched: Vec<_> = cached.lists.iter().map(touched).collect::<Option<_>>()?;
        let is_touched = touched.iter().any(|positions| !positions.is_empty());
        session
            .begin_replay(&cached.values, &cached.records.emissions, is_touched)
            .then_some(touched)
    })?;
    let Some(touched) = touched else { return Ok(None) };
    let changed = evaluate(state, cached, &touched);
    if with(Session::end_replay)? { changed } else { Ok(None) }
}

fn evaluate(
    state: &mut State,
    cached: &SnippetResult,
    touched: &[Vec<usize>],
) -> Result<Option<Vec<ChangedUnit>>, Error> {
    let mut changed = Vec::new();
    for (index, (list, positions)) in cached.lists.iter().zip(touched).enumerate() {
        for &position in positions {
            let before = list.unit(position);
            let unit = unit::evaluate(state, &UnitInput::new(&list.snippet, before.item.clone())?)?;
            // The snippet may have transformed the unit's text in any way, and only a run checks the order in which
            // units emit and read.
            if !unit.output.prints_like(&before.output) || unit.access() != before.access() {
                return Ok(None);
            }
            if !Arc::ptr_eq(&unit, before) {
                changed.push(ChangedUnit {
                    list: index,
                    position,
                    unit,
                });
            }
        }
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
        let end = unit
            .find([MARK, MARK])
            .map_or(unit.len(), |end| end + 2 * MARK.len_utf8());
        renumbered.push_str(&format!("{MARK}{}{MARK}{}", index - from + to, &unit[..end]));
        rest = &unit[end..];
    }
    renumbered.push_str(rest);
    renumbered
}
