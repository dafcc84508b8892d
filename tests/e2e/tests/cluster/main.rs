//! Tests of haptic in a real Kubernetes cluster, with controllers, agents and HAProxy deployed from a user's manifests.
//!
//! Tests share one cluster, each in its own namespaces. A test that would disturb the others starts its own cluster.

mod agent;
mod bad_input;
mod certificates;
mod changes;
mod fetch;
mod leader;
mod library_guide;
mod lifecycle;
mod many;
mod metrics;
mod migrate;
mod old_workers;
mod on_demand;
mod outage;
mod parts;
mod preflight;
mod retained;
mod scale;
mod secrets;
mod serving;
mod soak;
mod status_page;
mod versions;
mod webhook;
