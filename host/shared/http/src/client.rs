//! The defaults of every client for URLs that users configure.

use reqwest::{Client, ClientBuilder, redirect::Policy};

/// Returns a builder whose client follows no redirects, because only the caller can check that a new URL is allowed
/// and may receive its credentials.
pub fn client_builder() -> ClientBuilder {
    // The provider is process-wide. An error means that the same one is already installed.
    let _ = haptic_x509::crypto_provider().install_default();
    Client::builder()
        .redirect(Policy::none())
        .referer(false)
        .user_agent(concat!("haptic/", env!("CARGO_PKG_VERSION")))
}
