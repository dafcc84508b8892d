//! Mutual TLS between controller and agent. Both use TLS 1.3 and present a certificate from a common CA, and neither
//! identity is ever accepted for the other.
//!
//! An agent certificate has the agent's DNS name as an exact subject alternative name, and the extended key usage
//! "server auth". A controller certificate has the controller's name and "client auth". A certificate without an
//! extended key usage is rejected. The address of the connection is not checked, because pod addresses change.
//!
//! Sessions are never resumed, because resumption would skip certificate verification.

mod credentials;
mod leaf;
mod peer;
mod reloader;
mod server_pair;

pub use credentials::{ClientIdentity, Credentials, CredentialsError, CredentialsPart, NotAfter};
pub use leaf::LeafSummary;
pub use peer::PeerName;
pub use reloader::{CertificateReloader, Expiry, Reload, TlsFilesError};
pub use server_pair::ServerPair;

#[cfg(feature = "client")]
pub(crate) use credentials::ActiveClientConfig;

/// DNS name in the controller's certificate, unless configured otherwise.
pub const CONTROLLER_NAME: &str = "haptic-controller";
/// DNS name in an agent's certificate, unless configured otherwise.
pub const AGENT_NAME: &str = "haptic-agent";
