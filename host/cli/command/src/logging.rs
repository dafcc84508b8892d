//! Sets up text or JSON logging. `HAPTIC_LOG` overrides the default filter.

use std::{
    env,
    io::{self, IsTerminal as _},
    sync::OnceLock,
};

use anyhow::Context as _;
use clap::Args;
use haptic_agent::Console;
use tracing::{Level, Metadata};
use tracing_subscriber::{
    EnvFilter, Layer as _,
    filter::filter_fn,
    fmt::{self, format},
    layer::SubscriberExt as _,
    util::SubscriberInitExt as _,
};

pub use crate::output::Format as LogFormat;
use crate::output::OutputOption;

/// The `--output` of a command that runs until it is stopped, which also selects the format of its log.
#[derive(Args, Clone, Copy, Debug)]
pub struct LogOptions {
    #[command(flatten)]
    pub output: OutputOption,
    /// Format of the log on standard error; `--output json` also selects JSON
    // The chart sets this flag, and users may set it again in `extraArgs`.
    #[arg(
        long,
        value_enum,
        default_value_t,
        value_name = "FORMAT",
        overrides_with = "log_format"
    )]
    log_format: LogFormat,
}

/// Targets whose messages already contain their field values. Text output omits the fields.
const MESSAGE_ONLY_TARGETS: &[&str] = &["haptic::reconciliation", "haptic::finding", "haptic::config"];

const DEFAULT: &str = "info";

/// The Kubernetes client logs every failed connection as an error. haptic logs the relevant failures itself, with their
/// consequences, so this target is off unless the filter names it.
const KUBE_CLIENT_TARGET: &str = "kube_client";

/// The crates whose names also select the crates that they consist of.
const TARGET_GROUPS: &[(&str, &[&str])] = &[
    (
        "haptic_controller",
        &[
            "haptic_controller",
            "haptic_stages",
            "haptic_pipeline",
            "haptic_status",
            "haptic_admin",
            "haptic_certificates",
            "haptic_admission",
            "haptic_plugin_loader",
        ],
    ),
    (
        "haptic_pipeline",
        &["haptic_pipeline", "haptic_admission", "haptic_plugin_loader"],
    ),
];

/// The queues for standard output and error, once [`never_block`] has been called.
static CONSOLE: OnceLock<Console> = OnceLock::new();
static FORMAT: OnceLock<LogFormat> = OnceLock::new();

/// Standard error, or its queue if there is one. Each write must consist of whole lines.
pub(crate) struct Stderr;

// === impl LogOptions ===

impl LogOptions {
    pub fn format(self) -> LogFormat {
        if self.output.is_json() {
            LogFormat::Json
        } else {
            self.log_format
        }
    }
}

// === impl Stderr ===

impl io::Write for Stderr {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        match CONSOLE.get() {
            Some(console) => console.stderr.push(lines),
            None => io::stderr().write_all(lines)?,
        }
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Makes logging drop lines instead of waiting for a slow reader. A process that manages HAProxy must not stall.
pub fn never_block() -> anyhow::Result<Console> {
    let console = Console::open().context("starting the threads that write the log")?;
    Ok(CONSOLE.get_or_init(|| console).clone())
}

/// Waits briefly for queued lines before the process exits.
pub fn flush() {
    if let Some(console) = CONSOLE.get() {
        console.flush();
    }
}

/// Returns whether logging has started, and writes errors as JSON.
pub fn logs_errors_as_json() -> bool {
    FORMAT.get() == Some(&LogFormat::Json) && tracing::enabled!(Level::ERROR)
}

pub fn start(format: LogFormat) {
    start_with_default(format, DEFAULT);
}

/// Starts logging for a single reconciliation. Its failure is not logged, because the command returns it.
pub fn start_for_one_reconciliation(format: LogFormat) {
    start_filtered(format, DEFAULT, |event| {
        let has_field = |name: &str| event.fields().field(name).is_some();
        let is_failure = event.target() == "haptic::reconciliation" && *event.level() == Level::ERROR;
        let is_rejected_apply = event.target().starts_with("haptic_agent") && has_field("seq") && has_field("reason");
        !is_failure && !is_rejected_apply
    });
}

/// Starts logging with the filter `default`, unless `HAPTIC_LOG` is set.
pub fn start_with_default(format: LogFormat, default: &str) {
    start_filtered(format, default, |_| true);
}

fn start_filtered(format: LogFormat, default: &str, is_logged: fn(&Metadata<'_>) -> bool) {
    FORMAT.get_or_init(|| format);
    let requested = env::var("HAPTIC_LOG")
        .ok()
        .and_then(|requested| EnvFilter::try_new(directives(&requested)).ok());
    let filter = requested.unwrap_or_else(|| EnvFilter::new(directives(default)));
    let registry = tracing_subscriber::registry().with(filter).with(filter_fn(is_logged));
    let ansi = io::stderr().is_terminal();
    match format {
        LogFormat::Json => {
            registry
                .with(
                    fmt::layer()
                        .json()
                        .flatten_event(true)
                        .with_span_list(false)
                        .with_writer(|| Stderr),
                )
                .init();
        }
        LogFormat::Text => {
            let message_only = format::debug_fn(|writer, field, value| {
                if field.name() == "message" {
                    write!(writer, "{value:?}")
                } else {
                    Ok(())
                }
            });
            let message_only_layer = fmt::layer()
                .with_writer(|| Stderr)
                .with_ansi(ansi)
                .with_target(false)
                .fmt_fields(message_only)
                .with_filter(filter_fn(|metadata| MESSAGE_ONLY_TARGETS.contains(&metadata.target())));
            let others = fmt::layer()
                .with_writer(|| Stderr)
                .with_ansi(ansi)
                .with_target(false)
                .with_filter(filter_fn(|metadata| !MESSAGE_ONLY_TARGETS.contains(&metadata.target())));
            registry.with(message_only_layer).with(others).init();
        }
    }
}

/// Expands groups, and turns off the Kubernetes client's logs unless the requested filter names it.
fn directives(requested: &str) -> String {
    let expanded: Vec<String> = requested.split(',').flat_map(expand_group).collect();
    let requested = expanded.join(",");
    if requested.contains(KUBE_CLIENT_TARGET) {
        requested
    } else {
        format!("{requested},{KUBE_CLIENT_TARGET}=off")
    }
}

/// Repeats a directive for one of the [`TARGET_GROUPS`] for each crate of the group.
fn expand_group(directive: &str) -> Vec<String> {
    let (name, rest) = directive.split_at(directive.find([':', '=', '[']).unwrap_or(directive.len()));
    match TARGET_GROUPS.iter().find(|(group, _)| *group == name) {
        Some((_, crates)) => crates.iter().map(|member| format!("{member}{rest}")).collect(),
        None => vec![directive.to_owned()],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silences_kube_client_unless_the_filter_names_it() {
        for (requested, filter) in [
            (DEFAULT, "info,kube_client=off"),
            ("haptic=debug,info", "haptic=debug,info,kube_client=off"),
            (
                "haptic_controller=debug",
                "haptic_controller=debug,haptic_stages=debug,haptic_pipeline=debug,haptic_status=debug,\
                 haptic_admin=debug,haptic_certificates=debug,haptic_admission=debug,\
                 haptic_plugin_loader=debug,kube_client=off",
            ),
            (
                "haptic_plugin_host::call=debug",
                "haptic_plugin_host::call=debug,kube_client=off",
            ),
            ("info,kube_client=debug", "info,kube_client=debug"),
        ] {
            assert_eq!(directives(requested), filter);
            assert!(EnvFilter::try_new(filter).is_ok(), "{filter}");
        }
    }
}
