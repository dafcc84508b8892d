//! Renders one isolated unit. A failing unit is skipped and reported without affecting the others.

use std::sync::Arc;

use haptic_model::{Digest, Finding, FindingCode, ObjectRef, Origin};
use haptic_store::{Object, Read, Stamp};
use minijinja::{
    Error, State, Template, Value,
    value::{Object as DynObject, ObjectRepr},
};

use crate::{
    Quarantined, UnitFailure, UnitMeter,
    decisions::Decision,
    declare::Declared,
    failure::{self, Cause},
    history::GoodUnit,
    last_good::GoodItem,
    map_entry::MapClaim,
    records::{Precedence, UnitOutput},
    session::{self, Frame, with},
    sink, strings,
    values::{AccessId, Key, UnitValues, ValueUse},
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
pub(crate) struct Unit {
    pub(crate) output: Arc<UnitOutput>,
    pub(crate) item: Value,
    pub(crate) fingerprint: u64,
    /// The reads, each with the stamp of its result.
    pub(crate) reads: Box<[(Read, Stamp)]>,
    pub(crate) values: Option<UnitValues>,
    pub(crate) decision: Option<Box<Decision>>,
    pub(crate) depends_on_quarantine: bool,
}

/// The combined dependencies of all attempts to render one unit. With `KeepLast`, these include earlier versions of the
/// item.
struct Attempts<'a> {
    input: &'a UnitInput,
    meter: Option<&'a dyn UnitMeter>,
    values: ValueUse,
    reads: Vec<(Read, Stamp)>,
    decision: Option<Box<Decision>>,
    depends_on_quarantine: bool,
}

/// What remains of an attempt whose unit is excluded.
struct Exclusion {
    finding: Finding,
    /// Whether the object is the cause, and not a quarantine.
    failed: bool,
    declared: Option<Arc<Declared>>,
    /// The entries and the snippet of `on_failure`.
    entries: Vec<MapClaim>,
    snippet: Option<Arc<str>>,
}

/// Returns a unit from the memo, or renders it.
pub(crate) fn evaluate(state: &mut State, input: &UnitInput) -> Result<Arc<Unit>, Error> {
    let (cached, is_valid, on_failure) = with(|session| {
        let cached = session.memo.visit(&input.key);
        let is_valid = cached.as_ref().is_some_and(|unit| {
            session.values_allow_recall(unit)
                && unit.fingerprint == input.fingerprint
                && session.memo.is_unchanged(&unit.reads, &session.inputs.snapshot)
        });
        (cached, is_valid, session.unit_failure)
    })?;
    if let Some(unit) = cached.as_ref().filter(|_| is_valid) {
        return Ok(Arc::clone(unit));
    }
    if let Some(object) = &input.object {
        [&object.namespace, &object.name]
            .into_iter()
            .for_each(strings::remember);
    }
    let meter = with(|session| session.memo.meter.clone())?;
    if meter.as_ref().is_some_and(|meter| !meter.start(input.object.as_ref())) {
        return Err(Cause::system(FindingCode::TemplateFailed, "the render was interrupted").into());
    }
    let mut attempts = Attempts {
        input,
        meter: meter.as_deref(),
        values: ValueUse::default(),
        reads: Vec::new(),
        decision: None,
        depends_on_quarantine: false,
    };
    let output = match attempts.render(state, &input.item, input.fingerprint)? {
        Ok(output) => output,
        Err(excluded) if on_failure == UnitFailure::KeepLast => attempts.keep_last(state, *excluded)?,
        Err(excluded) => *excluded,
    };
    if let Some(meter) = &meter {
        meter.finish(input.object.as_ref());
    }
    let Attempts {
        reads,
        values,
        decision,
        depends_on_quarantine,
        ..
    } = attempts;
    with(|session| {
        if on_failure != UnitFailure::KeepLast {
            // The version that an earlier configuration left would never be updated.
            session.memo.history.remove_unit(&input.key);
        }
        let values = values.into_unit(&output, &mut session.memo.values);
        // Parts that equal the previous output keep their pointers.
        let output = Arc::new(if let Some(earlier) = &cached {
            output.share_with(&earlier.output)
        } else {
            output
        });
        let item = input.item.clone();
        let fingerprint = input.fingerprint;
        session.memo.remember(Unit {
            output,
            item,
            fingerprint,
            reads: reads.into(),
            values,
            decision,
            depends_on_quarantine,
        })
    })
}

// === impl Unit ===

impl Unit {
    pub(crate) fn key(&self) -> &Arc<str> {
        self.output
            .origin
            .unit
            .as_ref()
            .expect("the origin of a unit has its key")
    }

    pub(crate) fn access(&self) -> Option<AccessId> {
        self.values.as_ref().map(UnitValues::access)
    }
}

// === impl Attempts ===

impl Attempts<'_> {
    /// Renders one version of the item. The inner error is the output of a unit that is excluded as a whole.
    fn render(
        &mut self,
        state: &State,
        item: &Value,
        fingerprint: u64,
    ) -> Result<Result<UnitOutput, Box<UnitOutput>>, Error> {
        let input = self.input;
        let (rendered, frame) = self.run(state, &input.snippet, item)?;
        let Frame {
            records,
            failed,
            fallback_snippet: snippet,
            ..
        } = frame;
        let text = match rendered {
            Ok(text) => text,
            Err(error) => {
                let finding = with(|session| failure::finding(&session.names, &error, input.object.clone()))?;
                let failed = !failure::is_quarantine(&error);
                let declared = records.declared.shared();
                let exclusion = Exclusion {
                    finding,
                    failed,
                    declared,
                    entries: records.fallback,
                    snippet,
                };
                return Ok(Err(Box::new(self.exclude(state, item, exclusion)?)));
            }
        };
        let precedence = Precedence::from_item(item, input.object.as_ref());
        let output = UnitOutput {
            failed,
            ..UnitOutput::finish(text, input.origin(), precedence, records)
        };
        let rejection = with(|session| {
            let rejection = self.rejection(&session.inputs.quarantined, &output);
            if rejection.is_none() && session.unit_failure == UnitFailure::KeepLast {
                let good = GoodItem {
                    value: item.clone(),
                    fingerprint,
                };
                session.memo.history.record_unit(&input.key, good, output.clone());
            }
            rejection
        })?;
        let Some(finding) = rejection else {
            return Ok(Ok(output));
        };
        self.depends_on_quarantine = true;
        let declared = output.declared;
        let entries = output.fallback.to_vec();
        let exclusion = Exclusion {
            finding,
            failed: false,
            declared,
            entries,
            snippet,
        };
        Ok(Err(Box::new(self.exclude(state, item, exclusion)?)))
    }

    /// Renders a snippet with its own fuel, and records its dependencies. The inner error affects only the unit.
    fn run(&mut self, state: &State, snippet: &str, item: &Value) -> Result<(Result<String, Error>, Frame), Error> {
        with(|session| session.push(Frame::for_unit(self.input.object.clone())))?;
        let root = Value::from_object(UnitRoot { item: item.clone() });
        let rendered = state
            .env()
            .get_template(snippet)
            .and_then(|template| self.render_metered(&template, root));
        let rendered = rendered.and_then(|text| match sink::config_lines(&text) {
            Ok(()) => Ok(text),
            Err(message) => Err(Cause::unsafe_value(message).into()),
        });
        let mut frame = with(session::Session::pop)?;
        let mut reads = std::mem::take(&mut frame.reads.list);
        if self.reads.is_empty() {
            self.reads = reads;
        } else {
            reads.retain(|read| !self.reads.contains(read));
            self.reads.extend(reads);
        }
        self.values.merge(std::mem::take(&mut frame.values));
        self.depends_on_quarantine |= frame.depends_on_quarantine;
        self.decision = frame.decision.take();
        match rendered {
            Err(error) if session::fails_render(&error) => Err(error),
            rendered => Ok((rendered, frame)),
        }
    }

    fn render_metered(&self, template: &Template, root: Value) -> Result<String, Error> {
        let Some(meter) = self.meter else {
            return template.render(root);
        };

        let rendered = template.render_captured(root)?;
        let fuel = rendered.state().fuel_levels().map_or(0, |(consumed, _)| consumed);
        meter.record_fuel(self.input.object.as_ref(), fuel);
        Ok(rendered.output().to_owned())
    }

    /// Returns the output of an excluded unit, with what its `on_failure` snippet declares. If that fails too, the
    /// entries of its own `on_failure` blocks hold.
    fn exclude(&mut self, state: &State, item: &Value, exclusion: Exclusion) -> Result<UnitOutput, Error> {
        let Exclusion {
            finding,
            failed,
            mut declared,
            mut entries,
            snippet,
        } = exclusion;
        let mut findings = vec![finding.clone()];
        let mut emissions = Vec::new();
        if let Some(snippet) = snippet {
            let (rendered, Frame { records, .. }) = self.run(state, &snippet, item)?;
            if rendered.is_ok() {
                entries.extend(records.map_entries);
                emissions = records.emissions;
            } else {
                entries.extend(records.fallback);
            }
            findings.extend(records.findings);
            declared = declared.or(records.declared.shared());
        }
        let precedence = Precedence::from_item(item, self.input.object.as_ref());
        let excluded = UnitOutput::excluded(self.input.origin(), precedence, declared.as_deref(), finding);
        let emissions = if emissions.is_empty() {
            Arc::default()
        } else {
            emissions.into()
        };
        Ok(UnitOutput {
            failed,
            findings: Arc::new(findings),
            emissions,
            ..excluded.falling_back_to(&entries)
        })
    }

    /// Replaces an excluded output. An earlier version of the object is rendered again if possible, so that its endpoints
    /// stay current. If the error comes from another object, the earlier output is used as it was.
    fn keep_last(&mut self, state: &State, excluded: UnitOutput) -> Result<UnitOutput, Error> {
        let input = self.input;
        self.depends_on_quarantine = true;
        let mut versions = with(|session| session.memo.history.unit(&input.key))?;
        // An object that was deleted and recreated is a different object.
        versions.retain(|good| Precedence::from_item(&good.item.value, input.object.as_ref()) == excluded.precedence);
        for GoodUnit { item, output } in versions {
            let reuse = if item.fingerprint == input.fingerprint {
                None
            } else {
                self.render(state, &item.value, item.fingerprint)?.ok()
            };
            let usable = with(|session| {
                let quarantined = &session.inputs.quarantined;
                output
                    .filter(|output| self.rejection(quarantined, output).is_none() && !quarantined.contains_any(output))
            })?;
            let hint = match reuse {
                Some(_) => "fix the error",
                None => "fix the error; it is in another object, so a restart of the controller discards this version",
            };
            let Some(kept) = reuse.or(usable) else { continue };
            with(|session| session.memo.history.select(&input.key, &item))?;
            let mut findings = excluded.findings.to_vec();
            let notice = Finding::warning(
                FindingCode::TemplateWarning,
                "the last valid version of this object stays active",
            );
            findings.push(notice.about(input.object.clone()).hint(hint));
            let declared = excluded
                .declared
                .as_ref()
                .map(|failed| failed.with_objects_from(kept.declared.as_deref()));
            return Ok(UnitOutput {
                findings: Arc::new(findings),
                declared,
                failed: excluded.failed,
                ..kept
            });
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
    pub(crate) fn new(snippet: &Arc<str>, item: Value) -> Result<Self, Error> {
        let snippet = Arc::clone(snippet);
        if let Some(object) = Object::from_value(&item) {
            let reference = object.reference();
            let key = format!(
                "{snippet}/{}/{}/{}",
                reference.kind, reference.namespace, reference.name
            )
            .into();
            let fingerprint = object.serial();
            let object = Some(reference.clone());
            return Ok(Self {
                key,
                snippet,
                item,
                object,
                fingerprint,
            });
        }
        let json = serde_json::to_string(&item)
            .map_err(|error| Cause::usage(format!("an item of `render_each` cannot be converted to JSON: {error}")))?;
        let digest = Digest::compute(json.as_bytes());
        let mut first = [0; 8];
        first.copy_from_slice(&digest.as_bytes()[..8]);
        let name = if item.downcast_object_ref::<Key>().is_some() {
            json
        } else {
            digest.short()
        };
        let key = format!("{snippet}/{name}").into();
        Ok(Self {
            key,
            snippet,
            item,
            object: None,
            fingerprint: u64::from_be_bytes(first),
        })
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
