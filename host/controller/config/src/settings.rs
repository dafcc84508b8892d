//! The settings of a configuration that are not templates.

use std::time::Duration;

use haptic_api::WatchedResource;

use crate::{BUNDLED_LIBRARIES, ConfigCheckBudget};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PipelineSettings {
    /// Applies per pod, after the diff. Every apply carries the reload interval, and the agent enforces it.
    pub pacing: Pacing,
    /// Default: 60 s.
    pub drift_prevention_interval: Duration,
    /// Minimum interval between render gate checks, so that a burst of changes does not occupy a CPU core. Default: 1
    /// s. The first check after an idle interval and the check of a held render start immediately.
    pub gate_interval: Duration,
    /// Default: true. Without the gate, only a successful reload promotes a plan to last known good.
    pub gate_enabled: bool,
    /// The resource limits of every `haproxy -c` run.
    pub check_budget: ConfigCheckBudget,
}

/// The timing and concurrency limits for deploying a render.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pacing {
    /// The minimum time between two reloads of a pod. Default: 2 s.
    pub reload_interval: Duration,
    /// The timeout for deploying to one pod. Default: 90 s.
    pub timeout: Duration,
    /// The maximum number of pods deployed to at once, or 0 for no limit. Default: 0.
    pub max_parallel: u32,
}

/// Settings for the output and status that the controller writes to the API server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reporting {
    /// Output larger than this many bytes is published compressed. `None` means 1 MiB.
    pub compression_threshold: Option<u64>,
    /// `None` disables Ingress status updates.
    pub ingress_status: Option<haptic_api::IngressStatus>,
    pub address_lists: Vec<AddressList>,
    /// The label selector of the HAProxy pods.
    pub pod_selector: String,
}

/// A list in the status of a watched resource that gets the controller's addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressList {
    /// The `NAME` in `resources.NAME`.
    pub watch: String,
    /// The plural name of the resource.
    pub resources: String,
    /// The path below `status`.
    pub fields: Vec<String>,
}

impl Default for PipelineSettings {
    fn default() -> Self {
        Self {
            pacing: Pacing::default(),
            drift_prevention_interval: Duration::from_mins(1),
            gate_interval: Duration::from_secs(1),
            gate_enabled: true,
            check_budget: ConfigCheckBudget::default(),
        }
    }
}

// === impl AddressList ===

impl AddressList {
    /// A watch replaces a library's as a whole, and may be older than the field. It therefore inherits the list.
    pub(crate) fn from_watch((name, watch): (&String, &WatchedResource)) -> Option<Self> {
        let libraries = BUNDLED_LIBRARIES
            .iter()
            .filter(|library| library.text().contains("addressList:"));
        let mut bundled = libraries.flat_map(|library| library.spec().watched_resources.values());
        let group = |watch: &WatchedResource| Some(watch.versions().next()?.split_once('/')?.0.to_owned());
        let inherited =
            bundled.find(|resource| resource.resources == watch.resources && group(resource) == group(watch));
        let list = watch
            .address_list
            .as_ref()
            .or_else(|| inherited?.address_list.as_ref())?;
        let fields = list.split('.').map(str::to_owned).collect();
        Some(Self {
            watch: name.clone(),
            resources: watch.resources.clone(),
            fields,
        })
    }
}

// === impl Pacing ===

impl Default for Pacing {
    fn default() -> Self {
        Self {
            reload_interval: Duration::from_secs(2),
            timeout: Duration::from_secs(90),
            max_parallel: 0,
        }
    }
}
