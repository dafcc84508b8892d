//! `render_each`, which renders one isolated unit per item. A failing unit is skipped and reported without affecting
//! the others.

use std::sync::Arc;

use haptic_model::{Digest, Finding, FindingCode, ObjectRef, Origin};
use haptic_store::{Object, Read, Stamp};
use minijinja::{
    Error, State, Value,
    value::{Object as DynObject, ObjectRepr},
};

use crate::{
    Quarantined, UnitFailure,
    failure::{self, Cause},
    history::GoodUnit,
    records::{Precedence, UnitOutput},
    resources::Selected,
    session::{self, Frame, safe, with},
    sink::{self, MARK},
    snippet::{ItemRef, SharedItem, SnippetUnit},
    values::{CollectedKeys, Key, UnitValues, ValueUse},
};

/// The root context of a unit. It holds only `item`, because everything else is a global.
#[derive(Debug)]
struct UnitRoot {
    item: Value,
}

/// The identity and input of a unit.
pub(crate) struct UnitInput {
    /// The identity of the unit across renders: the snippet name, followed by `Ingress/shop/web`, a collection's key
    /// or the digest of a plain value.
    pub(crate) key: Arc<str>,
    snippet: Arc<str>,
    item: Value,
    object: Option<ObjectRef>,
    /// A value that changes when the item's content changes.
    fingerprint: u64,
}

/// The output of a unit, with the inputs that it depends on.
pub(crate) struct Evaluation {
    pub(crate) output: UnitOutput,
    pub(crate) reads: Vec<(Read, Stamp)>,
    pub(crate) values: Option<UnitValues>,
    pub(crate) depends_on_quarantine: bool,
}

/// The combined dependencies of all attempts to render one unit. With `KeepLast`, these include earlier versions of the
/// item.
struct Attempts<'a> {
    input: &'a UnitInput,
    values: ValueUse,
    reads: Vec<(Read, Stamp)>,
    depends_on_quarantine: bool,
}

/// Renders `snippet` once for each of `items`, with the item as `item`.
pub(crate) fn render_each(state: &mut State, snippet: &str, items: &Value) -> Result<Value, Error> {
    if with(|session| session.in_unit() || session.frame().open_parts > 0)? {
        return Err(Cause::usage("`render_each` may not be used inside a unit or a `try_part`").into());
    }
    let snippet: Arc<str> = snippet.into();
    let mut text = String::new();
    if let Some(Selected(selection)) = items.downcast_object_ref() {
        for object in selection.objects() {
            if !reuse(&snippet, ItemRef::Object(object), &mut text)? {
                emit_unit(state, &snippet, object.as_value(), &mut text)?;
            }
        }
        return Ok(safe(text));
    }
    if let Some(collected) = items.downcast_object_ref::<CollectedKeys>() {
        for key in collected.keys() {
            if !reuse(&snippet, ItemRef::Key(key), &mut text)? {
                emit_unit(state, &snippet, Value::from_dyn_object(Arc::clone(key)), &mut text)?;
            }
        }
        return Ok(safe(text));
    }
    for item in items.try_iter()? {
        let reused = SharedItem::of(&item).map_or(Ok(false), |item| reuse(&snippet, item.borrowed(), &mut text))?;
        if !reused {
            emit_unit(state, &snippet, item, &mut text)?;
        }
    }
    Ok(safe(text))
}

/// Emits the previous render's unit for this item if it is still valid. Returns false otherwise.
fn reuse(snippet: &Arc<str>, item: ItemRef<'_>, text: &mut String) -> Result<bool, Error> {
    session::try_with(|session| {
        let found = session.frame().earlier.as_mut().and_then(|earlier| earlier.find(snippet, item));
        let Some((found, access)) = found else { return Ok(false) };
        if access.is_some_and(|access| !session.values_allow_reuse(access)) {
            return Ok(false);
        }
        let Frame { earlier, emitted, .. } = session.frame();
        let taken = earlier.as_mut().and_then(|earlier| earlier.take(found, emitted.len()));
        let Some((mut unit, printed)) = taken else { return Ok(false) };
        let outer = session.frame().snippet.clone().unwrap_or_default();
        unit.owner_handle = session
            .memo
            .register_by_handle(unit.owner_handle, &unit.input, &outer)
            .ok_or_else(|| duplicate_unit(&unit.input))?;
        session.memo.count_hit();
        if let Some(access) = access {
            session.count_values(access);
        }
        if let Some(output) = printed {
            text.push_str(&marked(session.unit_count, &output.text));
        }
        session.unit_count += 1;
        session.frame().emitted.push(unit);
        Ok(true)
    })
}

/// Emits the unit for an item, from the memo or by rendering it.
fn emit_unit(state: &mut State, snippet: &Arc<str>, item: Value, text: &mut String) -> Result<(), Error> {
    let shared = SharedItem::of(&item);
    let input = Arc::new(UnitInput::new(snippet, item)?);
    // The unit is registered afterwards, so that it cannot read what its previous version emitted.
    let output = evaluate(state, &input)?;
    session::try_with(|session| {
        let outer = session.frame().snippet.clone().unwrap_or_default();
        let owner_handle = session.memo.register(&input.key, &outer).ok_or_else(|| duplicate_unit(&input))?;
        let values = session.memo.unit_values(&input.key);
        session.add_values(&output, values.as_ref(), owner_handle)?;
        let prints = !output.text.trim().is_empty();
        if prints {
            text.push_str(&marked(session.unit_count, &output.text));
        }
        session.unit_count += 1;
        if session.frame().snippet.is_none() {
            session.units.push_back(output);
            return Ok(());
        }
        let (reads, snippet) = (session.memo.reads(&input.key), Arc::clone(snippet));
        let unit = SnippetUnit { input, snippet, item: shared, reads, values, owner_handle, prints };
        session.frame().push_unit(unit, output);
        Ok(())
    })
}

fn marked(index: usize, text: &str) -> String {
    format!("{MARK}{index}{MARK}{text}{MARK}{MARK}")
}

fn duplicate_unit(input: &UnitInput) -> Cause {
    Cause::usage(format!("`render_each` was given `{}` twice", input.key))
        .hint("pass each object only once, for example from a single list")
}

/// Returns a unit's output, from the memo or by rendering it.
pub(crate) fn evaluate(state: &mut State, input: &UnitInput) -> Result<Arc<UnitOutput>, Error> {
    let (recalled, on_failure) = with(|session| {
        let snapshot = Arc::clone(&session.inputs.snapshot);
        let allowed = session.values_allow_recall(&input.key);
        let recalled = allowed.then(|| session.memo.recall(&input.key, input.fingerprint, &snapshot));
        (recalled.flatten(), session.unit_failure)
    })?;
    if let Some(output) = recalled {
        return Ok(output);
    }
    let mut attempts = Attempts { input, values: ValueUse::default(), reads: Vec::new(), depends_on_quarantine: false };
    let output = match attempts.render(state, &input.item, input.fingerprint)? {
        Ok(output) => output,
        Err(excluded) if on_failure == UnitFailure::KeepLast => attempts.keep_last(state, *excluded)?,
        Err(excluded) => *excluded,
    };
    let Attempts { reads, values, depends_on_quarantine, .. } = attempts;
    with(|session| {
        let values = values.into_unit(&output, &mut session.memo.values);
        let evaluation = Evaluation { output, reads, values, depends_on_quarantine };
        session.memo.remember(&input.key, input.fingerprint, evaluation)
    })
}

// === impl Attempts ===

impl Attempts<'_> {
    /// Renders one version of the item. The inner error is the output of a unit that is excluded as a whole.
    fn render(
        &mut self,
        state: &mut State,
        item: &Value,
        fingerprint: u64,
    ) -> Result<Result<UnitOutput, Box<UnitOutput>>, Error> {
        let input = self.input;
        let precedence = Precedence::of(item, input.object.as_ref());
        with(|session| session.push(Frame::of_unit(input.object.clone())))?;
        let root = Value::from_object(UnitRoot { item: item.clone() });
        let rendered = state.env().get_template(&input.snippet).and_then(|template| template.render(root));
        let rendered = rendered.and_then(|text| match sink::config_lines(&text) {
            Ok(()) => Ok(text),
            Err(message) => Err(Cause::unsafe_value(message).into()),
        });
        let frame = with(session::Session::pop)?;
        if self.reads.is_empty() {
            self.reads = frame.reads.list;
        } else {
            let new: Vec<_> = frame.reads.list.into_iter().filter(|read| !self.reads.contains(read)).collect();
            self.reads.extend(new);
        }
        self.values.merge(frame.values);
        self.depends_on_quarantine |= frame.depends_on_quarantine;
        let output = match rendered {
            Ok(text) => UnitOutput {
                failed: frame.failed,
                ..UnitOutput::finish(text, input.origin(), precedence, frame.records)
            },
            Err(error) if session::fails_render(&error) => return Err(error),
            Err(error) => {
                let finding = with(|session| failure::finding(&session.names, &error, input.object.clone()))?;
                let excluded = UnitOutput::excluded(input.origin(), precedence, Some(&frame.records.declared), finding)
                    .falling_back_to(&frame.records.fallback);
                return Ok(Err(Box::new(UnitOutput { failed: !failure::is_quarantine(&error), ..excluded })));
            }
        };
        with(|session| {
            if let Some(finding) = self.rejection(&session.inputs.quarantined, &output) {
                self.depends_on_quarantine = true;
                let UnitOutput { origin, precedence, declared, fallback, .. } = output;
                let excluded = UnitOutput::excluded(origin, precedence, declared.as_deref(), finding);
                return Err(Box::new(excluded.falling_back_to(&fallback)));
            }
            if session.unit_failure == UnitFailure::KeepLast {
                let good = GoodUnit { item: item.clone(), fingerprint, output: output.clone() };
                session.memo.history.record_unit(&input.key, good);
            }
            Ok(output)
        })
    }

    /// Replaces an excluded output. An earlier version of the object is rendered again if possible, so that its endpoints
    /// stay current. If the error comes from another object, the earlier output is used as it was.
    fn keep_last(&mut self, state: &mut State, excluded: UnitOutput) -> Result<UnitOutput, Error> {
        let input = self.input;
        self.depends_on_quarantine = true;
        let mut versions = with(|session| session.memo.history.unit(&input.key))?;
        // An object that was deleted and recreated is a different object.
        versions.retain(|good| good.output.precedence == excluded.precedence);
        for good in versions {
            let reuse = if good.fingerprint == input.fingerprint {
                None
            } else {
                self.render(state, &good.item, good.fingerprint)?.ok()
            };
            let usable = with(|session| {
                let quarantined = &session.inputs.quarantined;
                self.rejection(quarantined, &good.output).is_none() && !quarantined.contains_any(&good.output.claims)
            })?;
            let Some(kept) = reuse.or(usable.then_some(good.output)) else { continue };
            let mut findings = excluded.findings.to_vec();
            let notice =
                Finding::warning(FindingCode::TemplateWarning, "the last valid version of this object stays active");
            findings.push(
                notice
                    .about(input.object.clone())
                    .hint("fix the error; restarting the controller discards the last valid version"),
            );
            let declared = excluded.declared.as_ref().map(|failed| failed.with_objects_of(kept.declared.as_deref()));
            return Ok(UnitOutput { findings: Arc::new(findings), declared, failed: excluded.failed, ..kept });
        }
        Ok(excluded)
    }

    fn rejection(&self, quarantined: &Quarantined, output: &UnitOutput) -> Option<Finding> {
        let UnitInput { key, object, .. } = self.input;
        let finding = if quarantined.units.contains(key) {
            let message = "HAProxy rejected the configuration of this object; it is skipped until it changes";
            Finding::error(FindingCode::RefusedByHAProxy, message)
        } else {
            let finding = quarantined.output(key, output)?;
            Finding {
                message: format!("this version of the object is skipped: {}", finding.message),
                ..finding.clone()
            }
        };
        Some(finding.about(object.clone()))
    }
}

// === impl UnitInput ===

impl UnitInput {
    fn new(snippet: &Arc<str>, item: Value) -> Result<Self, Error> {
        let snippet = Arc::clone(snippet);
        if let Some(object) = Object::from_value(&item) {
            let reference = object.reference();
            let key = format!("{snippet}/{}/{}/{}", reference.kind, reference.namespace, reference.name).into();
            let (object, fingerprint) = (Some(reference.clone()), object.serial());
            return Ok(Self { key, snippet, item, object, fingerprint });
        }
        let json = serde_json::to_string(&item)
            .map_err(|error| Cause::usage(format!("an item of `render_each` cannot be converted to JSON: {error}")))?;
        let digest = Digest::of(json.as_bytes());
        let mut first = [0; 8];
        first.copy_from_slice(&digest.as_bytes()[..8]);
        let name = if item.downcast_object_ref::<Key>().is_some() { json } else { digest.short() };
        let key = format!("{snippet}/{name}").into();
        Ok(Self { key, snippet, item, object: None, fingerprint: u64::from_be_bytes(first) })
    }

    fn origin(&self) -> Arc<Origin> {
        Arc::new(Origin {
            template: Arc::clone(&self.snippet),
            unit: Some(Arc::clone(&self.key)),
            object: self.object.clone(),
        })
    }
}

// === impl UnitRoot ===

impl DynObject for UnitRoot {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Map
    }

    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        (key.as_str()? == "item").then(|| self.item.clone())
    }
}
