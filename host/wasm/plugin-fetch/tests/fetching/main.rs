//! Tests module sources against the real CNCF Distribution registry and cosign on loopback, and against misbehaving
//! HTTP servers.
#![allow(clippy::unwrap_used, reason = "tests")]

mod cloud;
mod distribution;
mod fixture;
mod refresh;
mod registry;
mod retry;
mod signatures;
mod web;
