//! The chart values with which a terminating pod waits as long as one of ingress-nginx.

use super::form::nginx_seconds;
use crate::controller::NginxInstallation;

/// The default of `worker-shutdown-timeout`.
const WORKER_SHUTDOWN_SECONDS: u64 = 240;
/// The grace period in the chart of ingress-nginx.
const GRACE_PERIOD_SECONDS: u64 = 300;
/// The defaults of haptic's chart.
const PRE_STOP_SECONDS: u64 = 15;
const DRAIN_SECONDS: u64 = 30;

/// A value under `haproxy` in the chart.
pub(super) struct ShutdownValue {
    pub(super) name: &'static str,
    pub(super) seconds: u64,
    /// The key or flag of ingress-nginx that determines it.
    pub(super) source: &'static str,
}

/// Returns the values that must be longer than the chart's defaults.
pub(super) fn values(controller: &NginxInstallation) -> Vec<ShutdownValue> {
    let mut values = Vec::new();
    if !controller.is_found() {
        return values;
    }
    let source = "--shutdown-grace-period";
    let delay = controller.get(source).and_then(|text| text.parse().ok()).unwrap_or(0);
    if delay > PRE_STOP_SECONDS {
        values.push(ShutdownValue {
            name: "preStopSeconds",
            seconds: delay,
            source,
        });
    }

    let source = "worker-shutdown-timeout";
    let until_kill = controller
        .grace_period
        .unwrap_or(GRACE_PERIOD_SECONDS)
        .saturating_sub(delay);
    let drain = match controller
        .get(source)
        .and_then(nginx_seconds)
        .unwrap_or(WORKER_SHUTDOWN_SECONDS)
    {
        0 => until_kill,
        timeout if controller.grace_period.is_some() => timeout.min(until_kill),
        timeout => timeout,
    };
    if drain > DRAIN_SECONDS {
        values.push(ShutdownValue {
            name: "drainSeconds",
            seconds: drain,
            source,
        });
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_drains_for_as_long_as_nginx_and_its_grace_period_allow() {
        for (timeout, delay, grace_period, expected) in [
            ("", "", None, vec![("drainSeconds", 240)]),
            ("10m", "", None, vec![("drainSeconds", 600)]),
            (
                "600",
                "20",
                Some(300),
                vec![("preStopSeconds", 20), ("drainSeconds", 280)],
            ),
            ("0", "", Some(900), vec![("drainSeconds", 900)]),
            ("", "", Some(30), vec![]),
            ("", "10", Some(30), vec![]),
        ] {
            let mut controller = NginxInstallation::default();
            controller.config_map = Some("edge/settings".to_owned());
            controller.grace_period = grace_period;
            controller
                .settings
                .insert("worker-shutdown-timeout".to_owned(), timeout.to_owned());
            controller
                .settings
                .insert("--shutdown-grace-period".to_owned(), delay.to_owned());
            let found: Vec<_> = values(&controller)
                .iter()
                .map(|value| (value.name, value.seconds))
                .collect();
            assert_eq!(found, expected, "{timeout} {delay} {grace_period:?}");
        }
    }
}
