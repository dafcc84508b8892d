//! Measures filter calls, both in isolation and in a render.

use std::{
    collections::BTreeMap,
    hint::black_box,
    net::IpAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Result, anyhow, ensure};
use haptic_model::traits::{FilterCall, TemplateFilters};
use haptic_plugin_host::{PluginHost, PluginSet, PluginUse};
use haptic_render::{FileTemplate, Inputs, Memo, Quarantined, RawText, Renderer, Template, TemplateSet};
use haptic_store::Store;
use serde_json::json;

use crate::{
    Subject,
    plugins::plugin,
    stats::{self, Samples},
};

const CALLS: usize = 20_000;
/// Number of calls timed together, because a single call is too short to time. Small enough that most batches are not
/// preempted.
const BATCH: u32 = 100;
const MEMOISED: usize = 500;
const ROUNDS: usize = 15;

/// Number of filter calls in one render.
const RENDERED_CALLS: usize = 100_000;

pub(crate) fn measure(subject: &Subject, host: &PluginHost) -> Result<()> {
    let plugin = plugin(subject, host, "network", json!({}))?;
    let set = Arc::new(PluginSet::new(vec![PluginUse {
        plugin,
        validators: Vec::new(),
    }])?);
    calls(&set)?;
    render(subject, &set)
}

/// Reports the mean call time per batch.
fn calls(set: &PluginSet) -> Result<()> {
    let values: Vec<String> = (0..CALLS)
        .map(|n| format!("\"10.{}.{}.1\"", n / 250, n % 250))
        .collect();
    let mut new = Samples::default();
    let mut native = Samples::default();
    let mut session = set.session();
    let mut call = |value: &String| {
        session
            .call(FilterCall {
                filter: "ip_version",
                value,
                positional: &[],
                named: &[],
            })
            .map(drop)
    };
    for batch in values.as_chunks::<{ BATCH as usize }>().0 {
        new.push(time_per_call(|| batch.iter().try_for_each(&mut call))?);
    }
    let parse = |value: &String| {
        black_box(value).trim_matches('"').parse().map(|address: IpAddr| {
            black_box(if address.is_ipv4() { "4" } else { "6" }.to_owned());
        })
    };
    for batch in values.as_chunks::<{ BATCH as usize }>().0 {
        native.push(time_per_call(|| batch.iter().try_for_each(parse))?);
    }
    new.print("filter ip_version, distinct values", "0.6 µs");
    native.print("native equivalent", "");
    Ok(())
}

/// Returns the mean duration of one call in a batch.
fn time_per_call<E>(batch: impl FnOnce() -> Result<(), E>) -> Result<Duration, E> {
    let start = Instant::now();
    batch()?;
    Ok(start.elapsed() / BATCH)
}

/// Alternates between rendering a template with a plugin filter and with a native filter.
fn render(subject: &Subject, set: &Arc<PluginSet>) -> Result<()> {
    // The baselines are what an author would write without the plugin, and a filter that does almost nothing.
    let wasm = renderer("ip_version", set)?;
    for native in ["regex_match(':')", "length"] {
        let with_native = renderer(native, set)?;
        let mut wasm_samples = Samples::default();
        let mut native_samples = Samples::default();
        for _ in 0..ROUNDS {
            wasm_samples.push(time_render(subject, &wasm)?);
            native_samples.push(time_render(subject, &with_native)?);
        }
        let calls = RENDERED_CALLS / 1000;
        wasm_samples.print(
            &format!("render with {calls},000 calls of ip_version, {MEMOISED} values"),
            "",
        );
        native_samples.print(&format!("render with {calls},000 calls of the native {native}"), "");
        let ratio = wasm_samples.median().as_secs_f64() / native_samples.median().as_secs_f64();
        stats::print(
            &format!("render with ip_version ÷ with {native}"),
            &format!("{ratio:.2}"),
            "≤ 1.5",
        );
    }
    Ok(())
}

fn renderer(filter: &str, plugins: &Arc<PluginSet>) -> Result<Renderer> {
    let rounds = RENDERED_CALLS / MEMOISED;
    let source = format!(
        "{{% for round in range({rounds}) %}}{{% for value in addresses %}}{{{{ value | {filter} }}}}\n{{% endfor %}}{{% endfor %}}"
    );
    let template = |name: &str, source: &str| Template {
        name: name.into(),
        source: source.into(),
    };
    let file = FileTemplate {
        template: template("calls", &source),
        reload_on_change: false,
        sensitive: false,
    };
    let addresses: Vec<String> = (0..MEMOISED).map(|n| format!("10.{}.{}.1", n / 250, n % 250)).collect();
    let set = TemplateSet {
        config: template("main", "global\n"),
        snippets: BTreeMap::new(),
        maps: BTreeMap::new(),
        files: BTreeMap::from([("calls".to_owned(), file)]),
        certificates: BTreeMap::new(),
        crt_lists: BTreeMap::new(),
        extra_context: json!({"addresses": addresses}),
        tracer: None,
        write_access: haptic_render::WriteAccess::default(),
        raw_text: RawText::Refused,
        unit_failure: haptic_render::UnitFailure::LeaveOut,
        line_breaks: haptic_render::LineBreaks::Kept,
    };
    let filters: Arc<dyn TemplateFilters> = Arc::clone(plugins) as _;
    Renderer::compile(set, filters).map_err(|findings| anyhow!("{findings:?}"))
}

/// Times a render with an empty memo and a new session.
fn time_render(subject: &Subject, renderer: &Renderer) -> Result<Duration> {
    let inputs = Inputs {
        snapshot: Store::new(Vec::new()).snapshot(),
        quarantined: Quarantined::default(),
        haproxy: subject.haproxy.minor,
    };
    let start = Instant::now();
    let rendered = renderer.render(&inputs, &mut Memo::default())?;
    let time = start.elapsed();
    let file = rendered
        .files
        .values()
        .find(|file| file.path.as_str() == "general/calls");
    let lines = file.map_or(0, |file| file.content.split(|byte| *byte == b'\n').count() - 1);
    ensure!(lines == RENDERED_CALLS, "expected one line per call, got {lines}");
    Ok(time)
}
