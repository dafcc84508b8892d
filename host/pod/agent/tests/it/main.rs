//! Integration tests of the agent against real HAProxy 3.0, 3.2 and 3.4. They form one binary so that it is linked only
//! once.
#![allow(clippy::unwrap_used, reason = "tests")]

// The test CA and the mounted Secret layout are shared with the end-to-end tests.
#[path = "../../../../../tests/e2e/src/authority.rs"]
#[allow(unreachable_pub, reason = "the module is public in its own crate")]
mod authority;
mod common;
mod crash;
mod delta;
mod drift;
mod environment;
mod fence;
mod full_disk;
mod guards;
mod health;
mod large_files;
mod load;
mod metrics;
mod ops;
mod promotion;
mod request_engine;
mod rotation;
mod service;
mod tls;
