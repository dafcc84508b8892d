//! An agent behind mTLS without a running HAProxy, for authentication tests.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::{net::SocketAddr, sync::Arc};

use haptic_agent::{Agent, AgentConfig, AgentError, ServerCertificates, TlsFiles};
use haptic_agent_api::{
    AgentClient,
    tls::{ClientIdentity, Credentials},
};
use rustls::{
    ClientConfig, RootCertStore, SupportedProtocolVersion,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject as _},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    task::JoinHandle,
};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tokio_util::sync::CancellationToken;

use crate::{
    authority::{Authority, Issued, SecretVolume, Subject},
    common::binary,
};

pub(crate) struct Service {
    pub(crate) address: SocketAddr,
    pub(crate) volume: SecretVolume,
    shutdown: CancellationToken,
    work: JoinHandle<Result<(), AgentError>>,
    server: JoinHandle<()>,
    _directory: tempfile::TempDir,
}

// === impl Service ===

impl Service {
    /// Starts an agent with a certificate from `ca` that accepts controllers of the same CA.
    pub(crate) async fn with_ca(ca: &Authority) -> Self {
        Self::start(
            &ca.issue(&Subject::agent()).unwrap(),
            ca.pem(),
            "127.0.0.1:0".parse().unwrap(),
        )
        .await
    }

    pub(crate) async fn start(pair: &Issued, client_ca: &str, address: SocketAddr) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let volume = SecretVolume::mount(&path("tls"), pair, client_ca).unwrap();
        let certificates = ServerCertificates::load(files(&volume), "haptic-controller".parse().unwrap()).unwrap();
        let config = AgentConfig::new(&path("base"), &path("state"), &path("run"), binary("3.4"));
        let (agent, task) = Agent::open(config).await.unwrap();
        let shutdown = CancellationToken::new();
        let listener = TcpListener::bind(address).await.unwrap();
        let address = listener.local_addr().unwrap();
        let server_shutdown = shutdown.clone();
        let work = tokio::spawn(task.run(shutdown.clone()));
        let server = tokio::spawn(async move { agent.serve_tls(listener, &certificates, server_shutdown).await });
        Self {
            address,
            volume,
            shutdown,
            work,
            server,
            _directory: directory,
        }
    }

    pub(crate) async fn stop(mut self) {
        self.shutdown.cancel();
        (&mut self.work).await.unwrap().unwrap();
        (&mut self.server).await.unwrap();
    }

    pub(crate) fn client(&self, identity: Arc<ClientIdentity>) -> AgentClient {
        AgentClient::tls(self.address, identity)
    }

    /// Connects with a plain TLS client that has exactly the given settings.
    pub(crate) async fn raw(&self, client: RawClient<'_>) -> std::io::Result<TlsStream<TcpStream>> {
        let connector = TlsConnector::from(Arc::new(client.config()));
        let stream = TcpStream::connect(self.address).await?;
        connector
            .connect(ServerName::try_from("haptic-agent").unwrap(), stream)
            .await
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

/// A plain rustls client, without haptic's identity checks.
#[derive(Clone, Copy)]
pub(crate) struct RawClient<'a> {
    /// The CA that the server's certificate must chain to.
    pub(crate) trusts: &'a str,
    pub(crate) presents: Option<&'a Issued>,
    pub(crate) version: &'static SupportedProtocolVersion,
}

// === impl RawClient ===

impl RawClient<'_> {
    fn config(self) -> ClientConfig {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(self.trusts.as_bytes()).map(Result::unwrap));
        let provider = Arc::new(haptic_x509::crypto_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[self.version])
            .unwrap()
            .with_root_certificates(roots);
        match self.presents {
            Some(pair) => config.with_client_auth_cert(chain(pair), key(pair)).unwrap(),
            None => config.with_no_client_auth(),
        }
    }
}

pub(crate) fn files(volume: &SecretVolume) -> TlsFiles {
    TlsFiles {
        certificate: volume.path("tls.crt"),
        key: volume.path("tls.key"),
        client_ca: volume.path("ca.crt"),
    }
}

pub(crate) fn credentials(pair: &Issued, ca: &str) -> Credentials {
    Credentials::from_pem(pair.certificate.as_bytes(), pair.key.as_bytes(), ca.as_bytes()).unwrap()
}

pub(crate) fn identity(pair: &Issued, ca: &str) -> Arc<ClientIdentity> {
    Arc::new(ClientIdentity::new(&credentials(pair, ca)).unwrap())
}

pub(crate) fn controller_identity(ca: &Authority) -> Arc<ClientIdentity> {
    identity(&ca.issue(&Subject::controller()).unwrap(), ca.pem())
}

pub(crate) fn chain(pair: &Issued) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pair.certificate.as_bytes())
        .map(Result::unwrap)
        .collect()
}

pub(crate) fn key(pair: &Issued) -> PrivateKeyDer<'static> {
    PrivateKeyDer::from_pem_slice(pair.key.as_bytes()).unwrap()
}

/// Sends `GET path` and returns the complete response.
pub(crate) async fn http_get(stream: &mut TlsStream<TcpStream>, path: &str) -> std::io::Result<String> {
    stream
        .write_all(format!("GET {path} HTTP/1.1\r\nHost: agent\r\n\r\n").as_bytes())
        .await?;
    let mut response = Vec::new();
    let mut buffer = [0; 4096];
    loop {
        let read = stream.read(&mut buffer).await?;
        response.extend_from_slice(&buffer[..read]);
        let text = String::from_utf8_lossy(&response);
        // Every response in these tests is short, and its body ends with a newline.
        if read == 0
            || text
                .split_once("\r\n\r\n")
                .is_some_and(|(_, body)| body.ends_with('\n'))
        {
            return Ok(text.into_owned());
        }
    }
}
