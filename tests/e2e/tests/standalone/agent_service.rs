//! Tests `haptic agent` as it runs in a pod: the real binary with mTLS, HAProxy, probes and signals.

mod container;
mod descriptors;
mod environment;
mod logs;
mod options;
pub(crate) mod pod;
mod query;
mod shutdown;
mod sizing;
mod tls;
