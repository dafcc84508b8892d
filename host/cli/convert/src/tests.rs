//! Tests of the converter on small outlines. `tests/e2e` tests the command with real renders.

mod check;
mod envoy;
mod fields;
mod fixtures;
mod gateways;
mod metadata;
mod policies;
mod routes;
