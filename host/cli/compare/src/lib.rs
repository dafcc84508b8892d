//! Sends the same safe requests to two ingress controllers and reports where their responses differ.
//!
//! [`RequestPlan`] derives the requests from Ingresses, and [`compare`] sends them. Connections go only to the two given
//! addresses: a host from an Ingress appears in the Host header and in SNI, and is never resolved.

mod address;
mod certificate;
mod client;
mod difference;
mod plan;
mod report;
mod request;
mod response;
mod run;
mod tls;

pub use self::{
    address::{Address, AddressError},
    client::ConnectError,
    plan::{RequestPlan, sample_paths},
    report::ComparisonReport,
    response::Aspect,
    run::{CompareError, ComparisonSettings, compare},
    tls::unverified_tls_config,
};
