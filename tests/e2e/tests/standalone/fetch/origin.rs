//! An HTTP server with scripted responses, which records its requests.

use std::{
    collections::BTreeMap,
    io::{self, BufRead as _, BufReader, Read, Write},
    net::TcpListener,
    sync::Arc,
    thread,
};

use anyhow::Result;
use haptic_e2e::Issued;
use parking_lot::Mutex;
use rustls::{
    ServerConfig, ServerConnection, StreamOwned,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};

/// A server on a free loopback port. It runs until the process exits.
pub(super) struct Origin {
    base: String,
    state: Arc<Mutex<State>>,
}

#[derive(Clone)]
pub(super) enum Reply {
    /// Status 200 with an entity tag, or 304 for a request with that tag.
    Text(String),
    /// Status 200 with this `Last-Modified`, or 304 for any `If-Modified-Since`, as for an older file.
    Dated(&'static str, &'static str),
    Status(u16),
    Redirect(String),
    /// These bytes, after which the connection is closed.
    Raw(Vec<u8>),
    /// Nothing, until the client closes the connection.
    Stall,
}

#[derive(Default)]
struct State {
    replies: BTreeMap<String, Reply>,
    /// The head of each request, with its path.
    requests: Vec<(String, String)>,
}

pub(super) fn text(text: &str) -> Reply {
    Reply::Text(text.to_owned())
}

// === impl Origin ===

impl Origin {
    /// Starts the server. With an identity, it speaks TLS as `localhost`.
    pub(super) fn start(identity: Option<&Issued>) -> Result<Self> {
        let tls = identity.map(tls_config).transpose()?;
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let port = listener.local_addr()?.port();
        let base = if tls.is_some() {
            format!("https://localhost:{port}")
        } else {
            format!("http://127.0.0.1:{port}")
        };
        let state = Arc::<Mutex<State>>::default();
        let shared = state.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let state = shared.clone();
                let tls = tls.clone();
                thread::spawn(move || match tls {
                    Some(tls) => serve(StreamOwned::new(ServerConnection::new(tls)?, stream), &state),
                    None => serve(stream, &state),
                });
            }
        });
        Ok(Self { base, state })
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("{}{path}", self.base)
    }

    pub(super) fn set(&self, path: &str, reply: Reply) {
        self.state.lock().replies.insert(path.to_owned(), reply);
    }

    /// Returns the heads of the requests for a path so far.
    pub(super) fn requests(&self, path: &str) -> Vec<String> {
        self.state
            .lock()
            .requests
            .iter()
            .filter(|(known, _)| known == path)
            .map(|(_, head)| head.clone())
            .collect()
    }
}

fn tls_config(identity: &Issued) -> Result<Arc<ServerConfig>> {
    let certificate = CertificateDer::from_pem_slice(identity.certificate.as_bytes())?;
    let builder = ServerConfig::builder_with_provider(Arc::new(haptic_x509::crypto_provider()));
    let builder = builder.with_safe_default_protocol_versions()?.with_no_client_auth();
    Ok(Arc::new(builder.with_single_cert(
        vec![certificate],
        PrivateKeyDer::from_pem_slice(identity.key.as_bytes())?,
    )?))
}

fn serve(stream: impl Read + Write, state: &Mutex<State>) -> Result<()> {
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    while stream.read_line(&mut head)? > "\r\n".len() {}
    let path = head.split([' ', '?']).nth(1).unwrap_or_default().to_owned();
    let reply = state.lock().replies.get(&path).cloned().unwrap_or(Reply::Status(404));
    state.lock().requests.push((path, head.clone()));
    let response = |status: u16, header: &str, body: &str| {
        format!(
            "HTTP/1.1 {status} X\r\nconnection: close\r\n{header}content-length: {}\r\n\r\n{body}",
            body.len()
        )
    };
    let bytes = match reply {
        Reply::Text(text) => {
            let tag = format!("\"{}\"", haptic_model::Digest::compute(text.as_bytes()));
            if head.contains(&tag) {
                response(304, "", "")
            } else {
                response(200, &format!("etag: {tag}\r\n"), &text)
            }
            .into_bytes()
        }
        Reply::Dated(..) if head.contains("if-modified-since") => response(304, "", "").into_bytes(),
        Reply::Dated(date, text) => response(200, &format!("last-modified: {date}\r\n"), text).into_bytes(),
        Reply::Status(status) => response(status, "", "").into_bytes(),
        Reply::Redirect(location) => response(302, &format!("location: {location}\r\n"), "").into_bytes(),
        Reply::Raw(bytes) => bytes,
        Reply::Stall => return Ok(io::copy(&mut stream, &mut io::sink()).map(drop)?),
    };
    stream.get_mut().write_all(&bytes)?;
    Ok(stream.get_mut().flush()?)
}
