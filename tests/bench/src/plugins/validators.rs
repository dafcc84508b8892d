//! Compares validator calls on a fresh Wasm instance with the same code run natively, in process and over protocol v1.

use std::{sync::Arc, time::Instant};

use anyhow::{Result, ensure};
use haptic_model::{
    File, FileKind, FilePath, FileSet,
    traits::{Now, OutputValidators as _},
};
use haptic_plugin_host::{PluginHost, PluginSet, PluginUse, ValidatorScope};
use serde_json::{Value, json};

use crate::{
    Subject,
    plugins::{native, plugin, validation_inputs},
    stats::{self, Samples},
};

const ROUNDS: usize = 5;
/// File size in bytes, calls per round, and target call duration.
const SIZES: [(usize, usize, &str); 3] = [(1 << 10, 400, "40 µs"), (100 << 10, 60, ""), (5 << 20, 6, "")];
const POLICY_CALLS: usize = 20;

/// A validator and its input.
struct Comparison {
    plugin: &'static str,
    label: &'static str,
    path: &'static str,
    config: Value,
    /// Generates a valid file of the given size in bytes.
    content: fn(usize) -> String,
}

pub(crate) fn measure(subject: &Subject, host: &PluginHost) -> Result<()> {
    let error_pages = json!({"bufferBytes": 16 << 20});
    let comparisons = [
        Comparison {
            plugin: "error-file",
            label: "file",
            path: "general/503.http",
            config: error_pages,
            content: error_file,
        },
        Comparison {
            plugin: "maps",
            label: "file",
            path: "maps/hosts.map",
            config: json!({}),
            content: map,
        },
        Comparison {
            plugin: "maps",
            label: "unsorted",
            path: "maps/hosts.map",
            config: json!({}),
            content: unsorted_map,
        },
    ];
    comparisons
        .iter()
        .try_for_each(|comparison| comparison.measure(subject, host))?;
    policy(subject, host)
}

fn error_file(bytes: usize) -> String {
    let head = "HTTP/1.1 503 Service Unavailable\r\nContent-Type: text/html\r\n\r\n";
    let line = "<p>The service is unavailable for the moment; please try again in a few minutes.</p>\n";
    format!("{head}{}", &line.repeat(bytes / line.len() + 1)[..bytes - head.len()])
}

fn map(bytes: usize) -> String {
    let line = |number: usize| format!("app-{number:07}.example backend-{number:07}\n");
    let length = line(0).len();
    (0..bytes / length).map(line).collect()
}

/// Returns the lines of `map` in a scrambled order.
fn unsorted_map(bytes: usize) -> String {
    let sorted = map(bytes);
    let lines: Vec<&str> = sorted.split_inclusive('\n').collect();
    // Stepping by a prime larger than the line count visits every line exactly once.
    (0..lines.len())
        .map(|number| lines[number * 1_000_003 % lines.len()])
        .collect()
}

fn policy(subject: &Subject, host: &PluginHost) -> Result<()> {
    let plugin = plugin(subject, host, "policy", json!({"minTlsVersion": "TLSv1.2"}))?;
    let section = "backend app from profile\n  server a 10.0.0.1:80 weight 100 check inter 5s\n";
    let config = section.repeat((3 << 19) / section.len());
    let file = File::new(FilePath::new("haproxy.cfg")?, FileKind::Config, config);
    let files = FileSet::from_iter([(file.path.clone(), file)]);
    let scopes = vec![ValidatorScope::default()];
    let set = PluginSet::new(vec![PluginUse {
        plugin: Arc::clone(&plugin),
        validators: scopes,
    }])?;
    let mut samples = Samples::default();
    for _ in 0..POLICY_CALLS {
        let start = Instant::now();
        let reports = set.validate_output(&files, Now(0));
        samples.push(start.elapsed());
        ensure!(reports.len() == 1 && reports[0].failure.is_none(), "{reports:?}");
    }
    samples.print("policy, configuration of 1.5 MiB, wasm, fresh instance", "");
    Ok(())
}

// === impl Comparison ===

impl Comparison {
    /// Alternates between Wasm and native calls, so that background load affects both equally. Each round makes several
    /// calls, so that neither side always starts with CPU caches that the other has filled.
    fn measure(&self, subject: &Subject, host: &PluginHost) -> Result<()> {
        let Self {
            plugin: name,
            label,
            path,
            ref config,
            content: make,
        } = *self;
        let plugin = plugin(subject, host, name, config.clone())?;
        let mut process = native::NativeProcess::start(name, config)?;
        for (bytes, calls, target) in SIZES {
            let content = make(bytes);
            let (set, files) = validation_inputs(&plugin, path, &content)?;
            let mut wasm = Samples::default();
            let mut socket = Samples::default();
            for _ in 0..ROUNDS {
                for _ in 0..calls {
                    let start = Instant::now();
                    let reports = set.validate_auxiliary(&files, Now(0));
                    wasm.push(start.elapsed());
                    ensure!(
                        reports.len() == 1 && !reports[0].is_blocking(),
                        "the valid file was rejected: {reports:?}"
                    );
                }
                for _ in 0..calls {
                    let start = Instant::now();
                    let response = process.validate(path, &content)?;
                    socket.push(start.elapsed());
                    ensure!(
                        response["result"] == "valid",
                        "the native process rejected the valid file: {response}"
                    );
                }
            }
            let size = if bytes < 1 << 20 {
                format!("{} KiB", bytes >> 10)
            } else {
                format!("{} MiB", bytes >> 20)
            };
            wasm.print(&format!("{name}, {label} of {size}, wasm, fresh instance"), target);
            let native = native::in_process(name, config, path, &content, ROUNDS * calls)?;
            stats::print(
                &format!("{name}, {label} of {size}, native, in process"),
                &stats::format_duration(native),
                "",
            );
            socket.print(
                &format!("{name}, {label} of {size}, native process, unix socket and JSON"),
                "",
            );
            let ratio = socket.median().as_secs_f64() / wasm.median().as_secs_f64();
            let target = if bytes >= 1 << 20 { "≥ 2" } else { "" };
            stats::print(
                &format!("{name}, {label} of {size}, native process ÷ wasm"),
                &format!("{ratio:.2}"),
                target,
            );
        }
        Ok(())
    }
}
