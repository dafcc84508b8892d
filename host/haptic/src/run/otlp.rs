//! Trace export setup for `--otlp-endpoint`.

use haptic_otlp::{Endpoint, Exporter};
use haptic_pipeline::clock::WallClock;
use haptic_stages::telemetry::traces::Traces;
use prometheus_client::registry::Registry;

/// Creates the trace sink and, if an endpoint is set, an exporter that the caller must run.
pub(super) fn traces(
    endpoint: Option<&str>,
    identity: &str,
    registry: &mut Registry,
) -> anyhow::Result<(Traces, Option<Exporter>)> {
    let Some(endpoint) = endpoint else {
        return Ok((Traces::disabled(registry), None));
    };
    let endpoint = Endpoint::json(endpoint, "--otlp-endpoint")?;
    let (traces, exporter) = Traces::with_endpoint(endpoint, identity, &WallClock::system(), registry)?;
    Ok((traces, Some(exporter)))
}
