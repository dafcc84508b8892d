//! End-to-end tests that need more tools: an OCI registry, cosign, plugin toolchains, a browser, or gRPC
//! and HTTP/3 clients.

mod authors;
mod browser;
mod build_times;
mod firewall;
mod from_source;
mod new_user;
mod packaging;
mod protocols;
mod shared_target;
mod sources;
