//! Records which templates run and for how long, for `haptic validate --profile` and `--trace-templates`.
//!
//! A [`Tracer`] recompiles every template with a call at its start and its end, so other renderers pay nothing.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use haptic_model::ObjectRef;
use minijinja::{
    Environment, Error, State,
    value::{Rest, ValueOrKwargs},
};
use parking_lot::Mutex;

use crate::{
    compile::Names,
    line_breaks::LineBreaks,
    session::{safe, with},
};

/// A recorder for one render at a time. The renderer's findings have line numbers that are one too high.
#[derive(Clone, Debug, Default)]
pub struct Tracer(Arc<Mutex<Recording>>);

/// One run of a template. It holds names and times, but no values.
#[derive(Clone, Debug)]
pub struct Span {
    /// The display name of the template.
    pub template: Arc<str>,
    /// The object of the enclosing unit.
    pub object: Option<ObjectRef>,
    /// The number of enclosing spans.
    pub depth: usize,
    pub total: Duration,
    /// The time without the nested spans.
    pub own: Duration,
    /// Whether an error stopped the template.
    pub failed: bool,
}

#[derive(Debug, Default)]
struct Recording {
    spans: Vec<Span>,
    open: Vec<OpenSpan>,
}

#[derive(Debug)]
struct OpenSpan {
    index: usize,
    started: Instant,
    nested: Duration,
}

/// Closes the spans that an error left open.
struct Unwinder {
    tracer: Tracer,
    depth: usize,
}

// === impl Tracer ===

impl Tracer {
    /// Removes and returns the recorded spans, in the order in which they started.
    pub fn take(&self) -> Vec<Span> {
        std::mem::take(&mut *self.0.lock()).spans
    }

    pub(crate) fn instrument(
        &self,
        env: &mut Environment<'static>,
        names: &Names,
        line_breaks: LineBreaks,
    ) -> Result<(), Error> {
        let engine_names: Vec<String> = env.templates().map(|(name, _)| name.to_owned()).collect();
        for name in engine_names {
            let source = names.template(&name).map_or("", |template| &*template.source);
            let source = names.engine_source(source, line_breaks);
            // The engine drops the newline, and treats the white space on the template's first line as before.
            env.add_template_owned(
                name,
                format!("{{% do _trace_enter() %}}\n{source}{{{{ _trace_leave() }}}}"),
            )?;
        }
        let tracer = self.clone();
        env.add_function("_trace_enter", move |state: &mut State| tracer.enter(state));
        let tracer = self.clone();
        env.add_function("_trace_leave", move || {
            tracer.0.lock().close();
            safe("")
        });
        let found = env
            .globals()
            .find(|(name, _)| *name == "try_part")
            .map(|(_, function)| function);
        if let Some(try_part) = found {
            let tracer = self.clone();
            env.add_function("try_part", move |state: &mut State, arguments: Rest<ValueOrKwargs>| {
                let _unwinder = tracer.unwinder();
                try_part.call(state, &arguments.into_values())
            });
        }
        Ok(())
    }

    fn enter(&self, state: &mut State) -> Result<(), Error> {
        // The state of a unit, a hook's snippet or a file is dropped when its template ends, even after an error.
        state.get_or_insert_extension_with(|| self.unwinder());
        let (template, object) = with(|session| (session.names.display(state.name()), session.frame().object.clone()))?;
        let Recording { spans, open } = &mut *self.0.lock();
        let zero = Duration::ZERO;
        spans.push(Span {
            template,
            object,
            depth: open.len(),
            total: zero,
            own: zero,
            failed: false,
        });
        open.push(OpenSpan {
            index: spans.len() - 1,
            started: Instant::now(),
            nested: zero,
        });
        Ok(())
    }

    fn unwinder(&self) -> Unwinder {
        Unwinder {
            tracer: self.clone(),
            depth: self.0.lock().open.len(),
        }
    }
}

// === impl Recording ===

impl Recording {
    /// Closes and returns the innermost span.
    fn close(&mut self) -> Option<&mut Span> {
        let OpenSpan { index, started, nested } = self.open.pop()?;
        let total = started.elapsed();
        if let Some(parent) = self.open.last_mut() {
            parent.nested += total;
        }
        let span = &mut self.spans[index];
        span.total = total;
        span.own = total.saturating_sub(nested);
        Some(span)
    }
}

impl Drop for Unwinder {
    fn drop(&mut self) {
        let mut recording = self.tracer.0.lock();
        while recording.open.len() > self.depth {
            if let Some(span) = recording.close() {
                span.failed = true;
            }
        }
    }
}
