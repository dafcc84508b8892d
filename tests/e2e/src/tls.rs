//! An HTTPS client that returns the server certificate instead of verifying it.

use std::{
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result};
use rustls::{
    ClientConfig, ClientConnection, DigitallySignedStruct, SignatureScheme, StreamOwned,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{CryptoProvider, aws_lc_rs, verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject as _},
};

use crate::{
    Issued,
    http::{HttpResponse, Persistence, parse_response, request_text},
};

const TIMEOUT: Duration = Duration::from_secs(5);

/// The server name that a client sends.
#[derive(Clone, Copy, Debug)]
pub enum Sni<'a> {
    Name(&'a str),
    Absent,
}

/// Fetches `/` from `host` over TLS. Also returns the server's leaf certificate.
pub async fn get(address: SocketAddr, sni: Sni<'_>, host: &str) -> Result<(HttpResponse, CertificateDer<'static>)> {
    let (name, enable_sni) = match sni {
        Sni::Name(name) => (
            ServerName::try_from(name.to_owned()).context("parse the server name")?,
            true,
        ),
        Sni::Absent => (ServerName::from(address.ip()), false),
    };
    let text = request_text(host, "/", Persistence::Close);
    let exchange = move || exchange(address, name, enable_sni, None, &text);
    tokio::task::spawn_blocking(exchange).await.context("run a request")?
}

/// Fetches `path` over mTLS, with `identity` as the client certificate.
pub async fn get_as(address: SocketAddr, identity: &Issued, path: &str) -> Result<HttpResponse> {
    let name = ServerName::from(address.ip());
    let identity = identity.clone();
    let text = request_text("localhost", path, Persistence::Close);
    let exchange = move || exchange(address, name, false, Some(&identity), &text);
    tokio::task::spawn_blocking(exchange)
        .await
        .context("run a request")?
        .map(|(response, _)| response)
}

/// Returns the leaf certificate of a server that requires mTLS.
pub async fn server_certificate(address: SocketAddr, identity: &Issued) -> Result<CertificateDer<'static>> {
    let name = ServerName::from(address.ip());
    let identity = identity.clone();
    let text = request_text("localhost", "/v1/state", Persistence::Close);
    let exchange = move || exchange(address, name, false, Some(&identity), &text);
    tokio::task::spawn_blocking(exchange)
        .await
        .context("run a request")?
        .map(|(_, leaf)| leaf)
}

/// Returns a client configuration that accepts any server certificate and presents `identity`.
pub fn client_config(identity: Option<&Issued>) -> Result<ClientConfig> {
    // A system's OpenSSL configuration can make HAProxy prefer P-384, which takes several times as much CPU time.
    let kx_groups = vec![aws_lc_rs::kx_group::X25519, aws_lc_rs::kx_group::SECP256R1];
    let provider = Arc::new(CryptoProvider {
        kx_groups,
        ..haptic_x509::crypto_provider()
    });
    let config = ClientConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .context("choose TLS versions")?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyCertificate(provider)));
    Ok(match identity {
        None => config.with_no_client_auth(),
        Some(pair) => {
            let certificate =
                CertificateDer::from_pem_slice(pair.certificate.as_bytes()).context("parse the client certificate")?;
            let key = PrivateKeyDer::from_pem_slice(pair.key.as_bytes()).context("parse the client key")?;
            config
                .with_client_auth_cert(vec![certificate], key)
                .context("configure the client certificate")?
        }
    })
}

fn exchange(
    address: SocketAddr,
    name: ServerName<'static>,
    enable_sni: bool,
    identity: Option<&Issued>,
    text: &str,
) -> Result<(HttpResponse, CertificateDer<'static>)> {
    let mut config = client_config(identity)?;
    config.enable_sni = enable_sni;
    let tcp = TcpStream::connect_timeout(&address, TIMEOUT).with_context(|| format!("connect to {address}"))?;
    tcp.set_nodelay(true).context("set TCP_NODELAY")?;
    tcp.set_read_timeout(Some(TIMEOUT)).context("set the read timeout")?;
    let session = ClientConnection::new(Arc::new(config), name).context("start a TLS session")?;
    let mut stream = StreamOwned::new(session, tcp);
    stream.write_all(text.as_bytes()).context("send a request over TLS")?;
    let mut bytes = Vec::new();
    let mut chunk = [0; 4096];
    let response = loop {
        let read = stream.read(&mut chunk).context("read the response over TLS")?;
        bytes.extend_from_slice(&chunk[..read]);
        if let Some(response) = parse_response(&mut bytes, read == 0)? {
            break response;
        }
    };
    let leaf = stream
        .conn
        .peer_certificates()
        .and_then(<[_]>::first)
        .context("the server presented no certificate")?;
    Ok((response, leaf.clone().into_owned()))
}

/// A verifier that accepts any certificate as long as the handshake signature is valid.
#[derive(Debug)]
struct AnyCertificate(Arc<CryptoProvider>);

// === impl AnyCertificate ===

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(
            message,
            certificate,
            signature,
            &self.0.signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(
            message,
            certificate,
            signature,
            &self.0.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
