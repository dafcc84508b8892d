//! The first-party checks of the request host.

pub mod jwt;
pub mod oidc;
pub mod rate_limit;
