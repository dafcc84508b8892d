//! Prometheus metrics for plugins.

use std::{
    fmt::{self, Debug, Formatter},
    sync::Arc,
    time::Duration,
};

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeGaugeValue, MetricEncoder, NoLabelSet},
    metrics::MetricType,
};

use crate::totals::{AllTotals, BOUNDS_NANOS, CONTRACTS, ContractTotals, Totals};

/// A collector for all plugins of a [`crate::PluginHost`]. A plugin appears with its first load attempt.
#[derive(Clone)]
pub struct PluginMetrics(pub(crate) AllTotals);

type Labels<'a> = Vec<(&'static str, &'a str)>;

// === impl PluginMetrics ===

impl Collector for PluginMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let all = self.0.all();
        let mut counter = |name, help, values: &dyn Fn(&Totals) -> Vec<(Labels<'_>, u64)>| {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
            each(&all, |totals| {
                for (labels, value) in values(totals) {
                    // Skip zero counters, which would add forty series per plugin.
                    if value > 0 {
                        family
                            .encode_family(&labels)?
                            .encode_counter::<NoLabelSet, _, u64>(&value, None)?;
                    }
                }
                Ok(())
            })
        };
        counter("haptic_plugin_calls", "Plugin calls by verdict", &calls)?;
        counter("haptic_plugin_failures", "Failed plugin calls by reason", &failures)?;
        counter(
            "haptic_plugin_loads",
            "Plugin loads by origin of the compiled module",
            &loads,
        )?;
        counter(
            "haptic_plugin_load_failures",
            "Failed plugin loads by reason",
            &load_failures,
        )?;
        counter(
            "haptic_plugin_notes_dropped",
            "Plugin log messages dropped by rate limiting",
            &|totals| vec![(named(totals), totals.dropped())],
        )?;

        let mut histogram = encoder.encode_descriptor(
            "haptic_plugin_call_duration_seconds",
            "Duration of a plugin call, from instantiation to the validated result",
            None,
            MetricType::Histogram,
        )?;
        each(&all, |totals| {
            write_contract_metrics(totals, |labels, contract| {
                encode_histogram(&mut histogram, &labels, contract)
            })
        })?;

        gauge(
            &mut encoder,
            &all,
            "haptic_plugin_memory_peak_bytes",
            "Peak memory of a single plugin instance",
            Totals::memory_peak,
        )?;
        gauge(
            &mut encoder,
            &all,
            "haptic_plugin_load_seconds",
            "Duration of the latest plugin load, including the trial call",
            |totals| totals.load_time().as_secs_f64(),
        )?;
        gauge(
            &mut encoder,
            &all,
            "haptic_plugin_compile_seconds",
            "Time that the latest plugin load spent compiling or reading the cache",
            |totals| totals.compile_time().as_secs_f64(),
        )
    }
}

impl Debug for PluginMetrics {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_tuple("PluginMetrics").finish_non_exhaustive()
    }
}

fn calls(totals: &Totals) -> Vec<(Labels<'_>, u64)> {
    by_contract(totals, "verdict", |contract| contract.verdicts().collect())
}

fn failures(totals: &Totals) -> Vec<(Labels<'_>, u64)> {
    by_contract(totals, "reason", |contract| contract.failures().collect())
}

fn loads(totals: &Totals) -> Vec<(Labels<'_>, u64)> {
    totals
        .loads()
        .map(|(origin, count)| (with(named(totals), "module", origin), count))
        .collect()
}

fn load_failures(totals: &Totals) -> Vec<(Labels<'_>, u64)> {
    totals
        .load_failures()
        .into_iter()
        .map(|(reason, count)| (with(named(totals), "reason", reason), count))
        .collect()
}

fn by_contract<'a>(
    totals: &'a Totals,
    label: &'static str,
    counts: impl Fn(&ContractTotals) -> Vec<(&'static str, u64)>,
) -> Vec<(Labels<'a>, u64)> {
    let mut all = Vec::new();
    let done = write_contract_metrics(totals, |labels, contract| {
        all.extend(
            counts(contract)
                .into_iter()
                .map(|(value, count)| (with(labels.clone(), label, value), count)),
        );
        Ok(())
    });
    done.expect("the callback cannot fail");
    all
}

/// Visits each contract of a plugin that has been called at least once.
fn write_contract_metrics<'a>(
    totals: &'a Totals,
    mut work: impl FnMut(Labels<'a>, &'a ContractTotals) -> fmt::Result,
) -> fmt::Result {
    for (contract, label) in CONTRACTS.into_iter().zip(CONTRACT_LABELS) {
        let counted = totals.contract(contract);
        if counted.calls() > 0 {
            work(with(named(totals), "contract", label), counted)?;
        }
    }
    Ok(())
}

/// Contract names as in `wit/` and reports, in the order of [`CONTRACTS`].
const CONTRACT_LABELS: [&str; CONTRACTS.len()] = ["auxiliary-file", "rendered-output", "template-filter", "request"];

fn encode_histogram(family: &mut MetricEncoder<'_>, labels: &Labels<'_>, contract: &ContractTotals) -> fmt::Result {
    let bounds = BOUNDS_NANOS
        .into_iter()
        .map(|nanos| Duration::from_nanos(nanos).as_secs_f64())
        .chain([f64::INFINITY]);
    let buckets: Vec<_> = bounds.zip(contract.buckets()).collect();
    // Sum the buckets instead of the verdicts, so that a concurrent call cannot make the count and buckets disagree.
    let count = buckets.iter().map(|(_, count)| count).sum();
    let sum = contract.time().as_secs_f64();
    family
        .encode_family(labels)?
        .encode_histogram::<NoLabelSet>(sum, count, &buckets, None)
}

fn gauge<V: EncodeGaugeValue>(
    encoder: &mut DescriptorEncoder<'_>,
    all: &[Arc<Totals>],
    name: &str,
    help: &str,
    value: impl Fn(&Totals) -> V,
) -> fmt::Result {
    let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
    each(all, |totals| {
        family.encode_family(&named(totals))?.encode_gauge(&value(totals))
    })
}

fn each(all: &[Arc<Totals>], mut work: impl FnMut(&Totals) -> fmt::Result) -> fmt::Result {
    all.iter().try_for_each(|totals| work(totals))
}

fn named(totals: &Totals) -> Labels<'_> {
    vec![("plugin", &totals.name)]
}

fn with<'a>(mut labels: Labels<'a>, name: &'static str, value: &'a str) -> Labels<'a> {
    labels.push((name, value));
    labels
}
