//! Writes to standard output and standard error.

use std::{
    env,
    io::{self, IsTerminal as _, Write as _},
    sync::{
        LazyLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use clap::{Args, ValueEnum};
use indicatif::{MultiProgress, ProgressBar, ProgressFinish, ProgressStyle};
use serde::Serialize;
use serde_json::{Value, json};

use crate::logging::Stderr;

static PROGRESS: LazyLock<MultiProgress> = LazyLock::new(MultiProgress::new);
static HAS_PRINTED: AtomicBool = AtomicBool::new(false);

/// The `--output` of a command that has no formats besides text and JSON.
#[derive(Args, Clone, Copy, Debug, Default)]
pub struct OutputOption {
    /// Output format
    #[arg(long, short, value_enum, default_value_t, value_name = "FORMAT")]
    output: Format,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    #[default]
    Text,
    Json,
}

// === impl OutputOption ===

impl OutputOption {
    pub fn is_json(self) -> bool {
        self.output == Format::Json
    }

    /// Prints a command's result, as JSON or as the text that `text` returns.
    pub fn print(self, result: &impl Serialize, text: impl FnOnce() -> String) -> anyhow::Result<()> {
        match self.output {
            Format::Text => print(&text()),
            Format::Json => print_json(result)?,
        }
        Ok(())
    }
}

/// Writes one JSON document to standard output.
pub fn print_json(result: &impl Serialize) -> anyhow::Result<()> {
    print(&format!("{}\n", serde_json::to_string_pretty(result)?));
    Ok(())
}

/// Returns Kubernetes objects as one JSON object that `kubectl apply` accepts.
pub fn to_json_list(items: &[impl Serialize]) -> Value {
    json!({ "apiVersion": "v1", "kind": "List", "items": items })
}

/// Returns whether anything was written to standard output.
pub(crate) fn has_printed() -> bool {
    HAS_PRINTED.load(Ordering::Relaxed)
}

/// Writes to standard output. Ignores errors, because the reader may close the pipe early.
pub fn print(text: &str) {
    HAS_PRINTED.store(true, Ordering::Relaxed);
    let mut out = io::stdout().lock();
    let _ = PROGRESS.suspend(|| out.write_all(text.as_bytes()).and_then(|()| out.flush()));
}

/// Writes a line to standard error.
pub fn print_error(text: &str) {
    let _ = PROGRESS.suspend(|| Stderr.write_all(format!("{text}\n").as_bytes()));
}

/// Shows a step with its elapsed time on standard error, if that is a terminal, until the result is dropped.
#[must_use]
pub fn progress(step: &'static str) -> ProgressBar {
    let style = ProgressStyle::with_template("{spinner} {msg} ({elapsed})").expect("the template is valid");
    let bar = PROGRESS.add(
        ProgressBar::new_spinner()
            .with_style(style)
            .with_finish(ProgressFinish::AndClear),
    );
    if !bar.is_hidden() {
        bar.set_message(step);
        bar.enable_steady_tick(Duration::from_millis(100));
    }
    bar
}

/// Returns whether standard error may use colour.
pub(crate) fn has_colour() -> bool {
    let is_disabled = env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    io::stderr().is_terminal() && !is_disabled && env::var_os("TERM").is_none_or(|terminal| terminal != "dumb")
}
