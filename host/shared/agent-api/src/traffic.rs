//! The health and the traffic of single backends, for the status page.

use std::collections::BTreeMap;

use haptic_model::ServerFault;
use serde::{Deserialize, Serialize};

/// Maximum number of names in the body of `POST /v1/backends`, which is a JSON list.
pub const MAX_TRAFFIC_BACKENDS: usize = 200;

/// The response to `POST /v1/backends`.
#[derive(Clone, Debug, PartialEq)]
pub enum TrafficReport {
    /// The named backends that the worker has, and the backends that have failing servers.
    Backends(Vec<BackendTraffic>),
    /// The worker is stopped or hung. The agent responds with 504.
    WorkerUnresponsive,
    /// The agent is too old for the request.
    Unsupported,
}

/// The figures of a backend in the current worker.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct BackendTraffic {
    /// The name of the backend.
    pub name: String,
    /// The number of servers that can take new requests, without backup servers.
    pub healthy: u64,
    /// The requests, or in TCP mode the connections, since the worker has had the backend.
    pub requests: u64,
    /// Those with a status of 500 to 599, or in TCP mode those that failed.
    pub errors: u64,
    /// `None` until the backend has been read twice within a minute.
    pub rates: Option<TrafficRates>,
    /// The first of the servers that fail now.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failing_servers: BTreeMap<String, ServerFault>,
    /// Whether it has servers, and each of them fails.
    #[serde(default)]
    pub all_servers_fail: bool,
}

/// The mean rates between two readings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TrafficRates {
    /// The time between the readings.
    pub seconds: f64,
    /// Requests per second.
    pub requests: f64,
    /// Errors per second.
    pub errors: f64,
}
