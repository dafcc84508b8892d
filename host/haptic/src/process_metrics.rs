//! The standard Prometheus process metrics, and `haptic_build_info`.
//!
//! Values are read from `/proc` on each scrape. An unreadable value is omitted, because a zero would be mistaken for a
//! measurement.

use std::fmt;

use procfs::process::{LimitValue, Process};
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, NoLabelSet},
    metrics::{MetricType, family::Family, gauge::Gauge},
    registry::Registry,
};

#[derive(Debug)]
struct ProcessCollector;

pub(crate) fn register(registry: &mut Registry) {
    registry.register_collector(Box::new(ProcessCollector));
    let build: Family<Vec<(&str, &str)>, Gauge> = Family::default();
    build
        .get_or_create(&vec![("version", env!("CARGO_PKG_VERSION"))])
        .set(1);
    registry.register(
        "haptic_build_info",
        "Build information, with a constant value of 1",
        build,
    );
}

// === impl ProcessCollector ===

impl Collector for ProcessCollector {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let Ok(process) = Process::myself() else { return Ok(()) };
        let stat = process.stat().ok();
        let cpu = stat.as_ref().map(|stat| seconds(stat.utime + stat.stime));
        if let Some(cpu) = cpu {
            encoder
                .encode_descriptor(
                    "process_cpu_seconds",
                    "Total user and system CPU time in seconds",
                    None,
                    MetricType::Counter,
                )?
                .encode_counter::<NoLabelSet, _, u64>(&cpu, None)?;
        }
        let status = process.status().ok();
        let status = status.as_ref();
        let bytes = |kibibytes: Option<u64>| Some(float(kibibytes? * 1024));
        let max_fds = process
            .limits()
            .ok()
            .and_then(|limits| match limits.max_open_files.soft_limit {
                LimitValue::Value(limit) => Some(float(limit)),
                LimitValue::Unlimited => None,
            });
        let started = || Some(float(procfs::boot_time_secs().ok()?) + seconds(stat.as_ref()?.starttime));
        for (name, help, value) in [
            (
                "process_resident_memory_bytes",
                "Resident memory size in bytes",
                bytes(status.and_then(|status| status.vmrss)),
            ),
            (
                "process_virtual_memory_bytes",
                "Virtual memory size in bytes",
                bytes(status.and_then(|status| status.vmsize)),
            ),
            (
                "process_threads",
                "Number of OS threads",
                status.map(|status| float(status.threads)),
            ),
            (
                "process_open_fds",
                "Open file descriptors",
                process.fd_count().ok().map(|count| float(count as u64)),
            ),
            ("process_max_fds", "Maximum number of open file descriptors", max_fds),
            (
                "process_start_time_seconds",
                "Start time of the process in seconds since the Unix epoch",
                started(),
            ),
        ] {
            if let Some(value) = value {
                encoder
                    .encode_descriptor(name, help, None, MetricType::Gauge)?
                    .encode_gauge(&value)?;
            }
        }
        Ok(())
    }
}

fn seconds(ticks: u64) -> f64 {
    float(ticks) / float(procfs::ticks_per_second())
}

#[allow(clippy::cast_precision_loss, reason = "the values are far below 2^53")]
fn float(value: u64) -> f64 {
    value as f64
}

#[cfg(test)]
mod tests;
