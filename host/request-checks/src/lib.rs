//! The first-party checks of the request host.

mod cache;
mod claims;
pub mod http;
pub mod jwt;
pub mod oidc;
mod provider;
mod providers;
pub mod rate_limit;
mod response;
mod token;

pub use providers::Providers;
