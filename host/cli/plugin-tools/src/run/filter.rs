//! One filter call of `haptic plugin run`.

use std::sync::Arc;

use anyhow::{Context as _, ensure};
use clap::Args;
use haptic_model::{
    Finding, FindingCode,
    traits::{FilterCall, FilterError, FilterSession as _},
};
use haptic_plugin_host::LoadedPlugin;
use serde_json::Value;

use crate::run::{CallOutcome, failure_finding};

#[derive(Args, Debug)]
pub(super) struct CallOptions {
    /// Call this template filter instead of a validator, and print its result as JSON
    #[arg(long, value_name = "NAME", requires = "value")]
    pub(super) filter: Option<String>,
    /// The filter's input as JSON; other text is passed as a string
    #[arg(
        long,
        value_name = "JSON",
        requires = "filter",
        conflicts_with = "files",
        allow_negative_numbers = true
    )]
    value: Option<String>,
    /// A positional argument of the filter, read like --value; can be repeated
    #[arg(
        long,
        value_name = "JSON",
        requires = "filter",
        conflicts_with = "files",
        allow_negative_numbers = true
    )]
    arg: Vec<String>,
    /// A named argument of the filter, read like --value; can be repeated
    #[arg(long, value_name = "NAME=JSON", requires = "filter", conflicts_with = "files", value_parser = named)]
    named: Vec<(String, String)>,
}

// === impl CallOptions ===

impl CallOptions {
    pub(super) fn run(&self, plugin: &Arc<LoadedPlugin>, filter: &str) -> anyhow::Result<CallOutcome> {
        let name = plugin.name();
        let mut filters = plugin
            .direct_filters()
            .with_context(|| format!("plugin `{name}` exports no filters; specify a file instead of --filter"))?;
        let declared: Vec<&str> = plugin.filters().iter().map(|filter| &*filter.name).collect();
        ensure!(
            declared.contains(&filter),
            "plugin `{name}` has no filter `{filter}`; use {}",
            declared.join(", ")
        );
        let value = json(self.value.as_deref().expect("--filter requires --value"));
        let positional: Vec<String> = self.arg.iter().map(|text| json(text)).collect();
        let finding = match filters.call(FilterCall {
            filter,
            value: &value,
            positional: &positional,
            named: &self.named,
        }) {
            Ok(result) => {
                let value = serde_json::from_str(&result).context("reading the filter's result")?;
                return Ok(CallOutcome {
                    value: Some(value),
                    ..CallOutcome::default()
                });
            }
            Err(FilterError::Failed(failure)) => failure_finding(&failure),
            Err(rejected) => Finding::error(FindingCode::TemplateFailed, rejected.to_string()),
        };
        Ok(CallOutcome {
            findings: vec![finding],
            ..CallOutcome::default()
        })
    }
}

/// Encodes an argument as JSON text. Text that is not JSON becomes a string, which saves quoting it twice in a shell.
fn json(text: &str) -> String {
    serde_json::from_str(text)
        .unwrap_or_else(|_| Value::from(text))
        .to_string()
}

fn named(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=JSON")?;
    Ok((name.to_owned(), json(value)))
}
