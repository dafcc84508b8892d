//! Errors of the agent client, distinguished by the action that they require.

use std::{error::Error as StdError, fmt, io, net::SocketAddr, path::PathBuf, time::Duration};

use rustls::{AlertDescription, CertificateError};
use rustls_pki_types::ServerName;
use thiserror::Error;

use crate::{Conflict, MalformedBody, tls::NotAfter};

/// The address of an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AgentAddress {
    /// A local Unix socket.
    Unix(PathBuf),
    /// TLS over TCP.
    Tls(SocketAddr),
}

/// An apply that produced no result.
#[derive(Debug, Error)]
pub enum ApplyError {
    /// The fence rejected the apply. Nothing was written.
    #[error("the agent rejected the apply: {}", .0.message)]
    Conflict(Box<Conflict>),
    /// The request is invalid or too large, or the agent is not ready. Nothing was written.
    #[error("the agent rejected the apply with status {status}: {error}")]
    Rejected {
        /// HTTP status.
        status: u16,
        /// The agent's error message.
        error: String,
    },
    /// The outcome is unknown unless [`ClientError::is_unsent`] returns `true`. Fetch the state to find out.
    #[error(transparent)]
    Unreachable(#[from] ClientError),
}

/// A failure to reach the agent or to get a valid response from it.
#[derive(Debug, Error)]
pub enum ClientError {
    /// The connection failed or timed out.
    #[error("could not connect to the agent at {agent}; check that its pod is running and reachable")]
    Connect {
        /// The agent's address.
        agent: AgentAddress,
        /// The underlying error.
        #[source]
        source: io::Error,
    },
    /// The agent is reachable, but mTLS authentication failed.
    #[error("TLS handshake with the agent at {agent} failed")]
    Handshake {
        /// The agent's address.
        agent: AgentAddress,
        /// The side that rejected the handshake, and the reason.
        #[source]
        source: HandshakeError,
    },
    /// The connection failed during a request.
    #[error("{request} to the agent at {agent} failed")]
    Exchange {
        /// Method and path.
        request: String,
        /// The agent's address.
        agent: AgentAddress,
        /// The underlying error.
        #[source]
        source: hyper::Error,
    },
    /// The agent did not respond in time.
    #[error("the agent at {agent} did not respond to {request} within {limit:?}")]
    Timeout {
        /// Method and path.
        request: String,
        /// The agent's address.
        agent: AgentAddress,
        /// The timeout that expired.
        limit: Duration,
    },
    /// The response has an unexpected status.
    #[error("the agent responded to {request} with status {status}: {error}")]
    Status {
        /// Method and path.
        request: String,
        /// HTTP status.
        status: u16,
        /// The agent's error message.
        error: String,
    },
    /// The response body could not be decoded.
    #[error("invalid response from the agent to {request}")]
    Decode {
        /// Method and path.
        request: String,
        /// The underlying error.
        #[source]
        source: serde_json::Error,
    },
    /// The manifest could not be encoded.
    #[error("the apply could not be encoded: {0}")]
    Encode(MalformedBody),
}

/// The reason why an mTLS handshake failed, on either side.
#[derive(Debug, Error)]
pub enum HandshakeError {
    /// The peer's certificate is trusted but has a different identity.
    #[error("its certificate is for {presented:?}, not {expected}; check that an agent listens on this address")]
    WrongIdentity {
        /// The required DNS name.
        expected: String,
        /// The DNS names in the certificate.
        presented: Vec<String>,
    },
    /// The peer's certificate has the wrong extended key usage, e.g. that of a controller.
    #[error("its certificate is not valid for an agent; issue it with the extended key usage \"server auth\"")]
    WrongPurpose,
    /// The agent's certificate has expired.
    #[error(
        "its certificate expired at {not_after}; renew the Secret that its pod mounts, or correct the controller's \
         clock"
    )]
    AgentExpired {
        /// The expiry time.
        not_after: NotAfter,
    },
    /// The agent reports that the controller's certificate has expired.
    #[error("it rejected this controller's certificate as expired (valid until {not_after}); renew the credentials")]
    ControllerExpired {
        /// The expiry time in the controller's certificate.
        not_after: NotAfter,
    },
    /// The agent's certificate is from an unknown CA, not yet valid, or malformed.
    #[error(
        "its certificate is not trusted; check that the controller and the agent have certificates from the same CA"
    )]
    Untrusted {
        /// The underlying error.
        #[source]
        source: rustls::Error,
    },
    /// The agent rejected the controller's certificate.
    #[error("it rejected this controller: {}", describe_alert(*.alert))]
    RejectedByAgent {
        /// The TLS alert that the agent sent.
        alert: AlertDescription,
    },
    /// The peer does not support TLS 1.3.
    #[error("it does not support TLS 1.3; check that an agent listens on this address")]
    Protocol {
        /// The underlying error.
        #[source]
        source: io::Error,
    },
}

// === impl ClientError ===

impl ClientError {
    /// Returns whether the request was never sent, which means that the agent did not act on it.
    pub fn is_unsent(&self) -> bool {
        matches!(self, Self::Connect { .. } | Self::Handshake { .. } | Self::Encode(_))
    }
}

// === impl HandshakeError ===

impl HandshakeError {
    /// Classifies the error of a TLS connection. `own` is the expiry time of this client's certificate. Returns the
    /// original error if it is unrelated to TLS, such as a peer that disconnected.
    pub(super) fn classify(error: io::Error, own: NotAfter) -> Result<Self, io::Error> {
        let Some(reason) = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) else {
            return Err(error);
        };
        Ok(match reason {
            rustls::Error::AlertReceived(alert) => Self::from_alert(*alert, own),
            rustls::Error::InvalidCertificate(CertificateError::NotValidForNameContext { expected, presented }) => {
                Self::WrongIdentity {
                    expected: name_to_string(expected),
                    presented: presented.clone(),
                }
            }
            rustls::Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. }) => {
                Self::AgentExpired {
                    not_after: NotAfter::new(*not_after),
                }
            }
            rustls::Error::InvalidCertificate(CertificateError::InvalidPurpose) => Self::WrongPurpose,
            rustls::Error::InvalidCertificate(_) => Self::Untrusted { source: reason.clone() },
            _ => Self::Protocol { source: error },
        })
    }

    pub(super) fn from_alert(alert: AlertDescription, own: NotAfter) -> Self {
        match alert {
            AlertDescription::CertificateExpired => Self::ControllerExpired { not_after: own },
            AlertDescription::ProtocolVersion | AlertDescription::HandshakeFailure => {
                let source = rustls::Error::AlertReceived(alert);
                Self::Protocol {
                    source: io::Error::new(io::ErrorKind::InvalidData, source),
                }
            }
            alert => Self::RejectedByAgent { alert },
        }
    }
}

impl fmt::Display for AgentAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unix(socket) => socket.display().fmt(f),
            Self::Tls(address) => address.fmt(f),
        }
    }
}

/// Returns the TLS alert with which the peer closed the connection, if any.
pub(super) fn alert_in(error: &(dyn StdError + 'static)) -> Option<AlertDescription> {
    let mut next = Some(error);
    while let Some(error) = next {
        // `io::Error::source` skips the error that it wraps, so unwrap it explicitly.
        let wrapped = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        let reason = wrapped
            .and_then(|inner| inner.downcast_ref())
            .or_else(|| error.downcast_ref());
        if let Some(rustls::Error::AlertReceived(alert)) = reason {
            return Some(*alert);
        }
        next = error.source();
    }
    None
}

fn describe_alert(alert: AlertDescription) -> String {
    match alert {
        AlertDescription::UnknownCA => "its CA file does not contain the CA of the controller's certificate".to_owned(),
        AlertDescription::BadCertificate => {
            "the controller's certificate does not have the expected DNS name".to_owned()
        }
        AlertDescription::UnsupportedCertificate => {
            "the controller's certificate lacks the extended key usage \"client auth\"".to_owned()
        }
        AlertDescription::CertificateRequired => "the controller presented no certificate".to_owned(),
        alert => format!("{alert:?}; see the agent's log for details"),
    }
}

fn name_to_string(name: &ServerName<'_>) -> String {
    name.to_str().into_owned()
}
