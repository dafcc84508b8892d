//! A thin client for the agent's API, over a Unix socket or mTLS.

mod error;
mod pool;

use std::{net::SocketAddr, path::Path, sync::Arc, time::Duration};

use bytes::Bytes;
use haptic_model::{Digest, PlanId};
use http_body_util::{BodyExt as _, Full};
use hyper::{
    Method, Request, StatusCode,
    header::{CONTENT_TYPE, HOST},
};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::{
    APPLY_CONTENT_TYPE, AgentState, ApplyBody, ApplyManifest, ApplyResult, CheckTotals, ErrorBody, KeyExchange,
    Serving, TrafficReport,
    client::pool::{ConnectionAge, Pool, PooledConnection, Transport},
    tls::ClientIdentity,
};

pub use error::{AgentAddress, ApplyError, ClientError, HandshakeError};

/// A client for one agent. It keeps a few connections alive, and reconnects when the agent closes them or the
/// credentials are rotated. Each connection carries one request at a time. Dropping a request's future closes its
/// connection, so a later request never reads a stale response.
#[derive(Debug)]
pub struct AgentClient {
    pool: Pool,
    timeouts: ClientTimeouts,
}

/// Timeouts for requests, which include the time to connect.
#[derive(Clone, Copy, Debug)]
pub struct ClientTimeouts {
    /// Timeout for establishing a connection, including the TLS handshake.
    pub connect: Duration,
    /// Timeout for `GET /v1/state`, `PUT /v1/plan` and probes.
    pub read: Duration,
    /// Timeout for `POST /v1/apply`, modules and the verified state. It must be longer than a reload.
    pub apply: Duration,
}

impl Default for ClientTimeouts {
    /// Returns 5 s to connect, 10 s to read and 90 s to apply.
    fn default() -> Self {
        Self {
            connect: Duration::from_secs(5),
            read: Duration::from_secs(10),
            apply: Duration::from_secs(90),
        }
    }
}

// === impl AgentClient ===

impl AgentClient {
    /// Creates a Unix socket client with the default timeouts. It connects on the first request.
    pub fn unix(socket: &Path) -> Self {
        Self::with_timeouts(socket, ClientTimeouts::default())
    }

    /// Creates a Unix socket client with custom timeouts.
    pub fn with_timeouts(socket: &Path, timeouts: ClientTimeouts) -> Self {
        Self {
            pool: Pool::new(Transport::Unix(socket.to_owned()), timeouts.connect),
            timeouts,
        }
    }

    /// Creates an mTLS client with the default timeouts. It connects on the first request. The agent is identified by
    /// its certificate, independently of `address`.
    pub fn tls(address: SocketAddr, identity: Arc<ClientIdentity>) -> Self {
        Self::tls_with_timeouts(address, identity, ClientTimeouts::default())
    }

    /// Creates an mTLS client with custom timeouts.
    pub fn tls_with_timeouts(address: SocketAddr, identity: Arc<ClientIdentity>, timeouts: ClientTimeouts) -> Self {
        Self {
            pool: Pool::new(Transport::Tls(address, identity), timeouts.connect),
            timeouts,
        }
    }

    /// Returns the agent's address.
    pub fn address(&self) -> AgentAddress {
        self.pool.address()
    }

    /// Fetches `GET /v1/state`, including the stored plan document if `with_plan` is set.
    ///
    /// # Errors
    ///
    /// Fails if the agent is unreachable or its response is unexpected.
    pub async fn state(&self, with_plan: bool) -> Result<AgentState, ClientError> {
        let path = if with_plan { "/v1/state" } else { "/v1/state?plan=0" };
        self.read(path, self.timeouts.read).await
    }

    /// Fetches `GET /v1/state?verify=1`, which makes the agent hash its files and inspect the worker. The plan document
    /// is omitted.
    ///
    /// # Errors
    ///
    /// Fails if the agent is unreachable or its response is unexpected.
    pub async fn verified_state(&self) -> Result<AgentState, ClientError> {
        self.read("/v1/state?plan=0&verify=1", self.timeouts.apply).await
    }

    /// Fetches `GET /v1/serving`.
    ///
    /// # Errors
    ///
    /// Fails if the agent is unreachable or its response is unexpected.
    pub async fn serving(&self) -> Result<Serving, ClientError> {
        self.read("/v1/serving", self.timeouts.read).await
    }

    /// Returns whether `GET /readyz` responds with status 200.
    ///
    /// # Errors
    ///
    /// Fails if the agent is unreachable.
    pub async fn ready(&self) -> Result<bool, ClientError> {
        let (status, _) = self
            .request(&Method::GET, "/readyz", "", Bytes::new(), self.timeouts.read)
            .await?;
        Ok(status == StatusCode::OK)
    }

    /// Sends `POST /v1/apply`. `parts` holds the contents of `manifest.parts`, in the same order.
    ///
    /// # Errors
    ///
    /// [`ApplyError::Conflict`] and [`ApplyError::Rejected`] mean that nothing was written.
    pub async fn apply(&self, manifest: &ApplyManifest, parts: &[Bytes]) -> Result<ApplyResult, ApplyError> {
        let body = ApplyBody::encode(manifest, parts).map_err(ClientError::Encode)?;
        let path = "/v1/apply";
        let (status, response) = self
            .request(&Method::POST, path, APPLY_CONTENT_TYPE, body, self.timeouts.apply)
            .await?;
        match status {
            StatusCode::OK => Ok(decode("POST", path, &response)?),
            StatusCode::CONFLICT => Err(ApplyError::Conflict(Box::new(decode("POST", path, &response)?))),
            status => Err(ApplyError::Rejected {
                status: status.as_u16(),
                error: error_message(&response),
            }),
        }
    }

    /// Stores the document of the applied plan with `PUT /v1/plan`. Returns `false` if a different plan has been
    /// applied in the meantime.
    ///
    /// # Errors
    ///
    /// Fails if the agent is unreachable or rejects the document.
    pub async fn put_plan(&self, plan_id: PlanId, document: Bytes) -> Result<bool, ClientError> {
        let path = format!("/v1/plan?plan_id={plan_id}");
        let (status, response) = self
            .request(&Method::PUT, &path, "application/json", document, self.timeouts.read)
            .await?;
        match status {
            StatusCode::OK | StatusCode::NO_CONTENT => Ok(true),
            StatusCode::CONFLICT => Ok(false),
            status => Err(unexpected("PUT", &path, status, &response)),
        }
    }

    /// Stores a Wasm module with `PUT /v1/modules/DIGEST`.
    ///
    /// # Errors
    ///
    /// Fails if the agent is unreachable or rejects the module.
    pub async fn put_module(&self, digest: Digest, module: Bytes) -> Result<(), ClientError> {
        let path = format!("/v1/modules/{digest}");
        match self
            .request(&Method::PUT, &path, "application/wasm", module, self.timeouts.apply)
            .await?
        {
            (StatusCode::NO_CONTENT, _) => Ok(()),
            (status, response) => Err(unexpected("PUT", &path, status, &response)),
        }
    }

    /// Stores the machine code of a module with `PUT /v1/modules/DIGEST/image`.
    ///
    /// # Errors
    ///
    /// Fails if the agent is unreachable or too old for it.
    pub async fn put_module_image(&self, digest: Digest, image: Bytes) -> Result<(), ClientError> {
        let path = format!("/v1/modules/{digest}/image");
        match self
            .request(
                &Method::PUT,
                &path,
                "application/octet-stream",
                image,
                self.timeouts.apply,
            )
            .await?
        {
            (StatusCode::NO_CONTENT, _) => Ok(()),
            (status, response) => Err(unexpected("PUT", &path, status, &response)),
        }
    }

    /// Sends `POST /v1/keys`. Returns `None` if the agent is too old for it.
    ///
    /// # Errors
    ///
    /// Fails if the agent is unreachable or its response is unexpected.
    pub async fn exchange_keys(&self, request: &KeyExchange) -> Result<Option<KeyExchange>, ClientError> {
        let path = "/v1/keys";
        let body = serde_json::to_vec(request).expect("a digest is a valid key");
        match self
            .request(&Method::POST, path, "application/json", body.into(), self.timeouts.read)
            .await?
        {
            (StatusCode::OK, response) => decode("POST", path, &response).map(Some),
            (StatusCode::NOT_FOUND, _) => Ok(None),
            (status, response) => Err(unexpected("POST", path, status, &response)),
        }
    }

    /// Fetches `GET /v1/checks`.
    ///
    /// # Errors
    ///
    /// Fails if the agent is unreachable or its response is unexpected.
    pub async fn check_totals(&self) -> Result<Vec<CheckTotals>, ClientError> {
        self.read("/v1/checks", self.timeouts.read).await
    }

    /// Reads the figures of these backends with `POST /v1/backends`.
    ///
    /// # Errors
    ///
    /// Fails if the agent is unreachable or cannot query its worker.
    pub async fn backend_traffic(&self, names: &[String]) -> Result<TrafficReport, ClientError> {
        let path = "/v1/backends";
        let body = serde_json::Value::from(names).to_string();
        match self
            .request(&Method::POST, path, "application/json", body.into(), self.timeouts.read)
            .await?
        {
            (StatusCode::OK, response) => decode("POST", path, &response).map(TrafficReport::Backends),
            (StatusCode::GATEWAY_TIMEOUT, _) => Ok(TrafficReport::WorkerUnresponsive),
            (StatusCode::NOT_FOUND, _) => Ok(TrafficReport::Unsupported),
            (status, response) => Err(unexpected("POST", path, status, &response)),
        }
    }

    async fn read<T: DeserializeOwned>(&self, path: &str, limit: Duration) -> Result<T, ClientError> {
        let (status, response) = self.request(&Method::GET, path, "", Bytes::new(), limit).await?;
        if status != StatusCode::OK {
            return Err(unexpected("GET", path, status, &response));
        }
        decode("GET", path, &response)
    }

    async fn request(
        &self,
        method: &Method,
        path: &str,
        content_type: &str,
        body: Bytes,
        limit: Duration,
    ) -> Result<(StatusCode, Bytes), ClientError> {
        let mut request = Request::builder().method(method).uri(path).header(HOST, "agent");
        if !content_type.is_empty() {
            request = request.header(CONTENT_TYPE, content_type);
        }
        let request = request
            .body(Full::new(body))
            .expect("the method, path and headers above are valid");
        let response = timeout(limit, async {
            let _permit = self.pool.acquire().await;
            let (conn, age) = self.pool.take().await?;
            // The agent may have just closed a reused connection. Retry once on a new one if the request was not sent
            // or is idempotent.
            let retry = (age == ConnectionAge::Reused).then(|| request.clone());
            match self.exchange(conn, request).await {
                Err(FailedRequest { unsent, .. }) if retry.is_some() && (unsent || *method == Method::GET) => {
                    let retry = retry.expect("checked by the match guard");
                    let conn = self.pool.connect().await?;
                    self.exchange(conn, retry).await.map_err(|failed| failed.error)
                }
                response => response.map_err(|failed| failed.error),
            }
        });
        let description = || format!("{method} {path}");
        let expired = |_| ClientError::Timeout {
            request: description(),
            agent: self.address(),
            limit,
        };
        response.await.map_err(expired)?
    }

    async fn exchange(
        &self,
        mut conn: PooledConnection,
        request: Request<Full<Bytes>>,
    ) -> Result<(StatusCode, Bytes), FailedRequest> {
        let description = format!("{} {}", request.method(), request.uri());
        let mut unsent = false;
        let exchanged = async {
            let response = conn.sender.try_send_request(request).await.map_err(|mut error| {
                unsent = error.take_message().is_some();
                error.into_error()
            })?;
            let status = response.status();
            Ok((status, response.into_body().collect().await?.to_bytes()))
        };
        let failure: hyper::Error = match exchanged.await {
            Ok(reply) => {
                self.pool.put(conn);
                return Ok(reply);
            }
            Err(failure) => failure,
        };
        let agent = self.address();
        let error = match conn.rejection(&failure).await {
            Some(source) => ClientError::Handshake { agent, source },
            None => ClientError::Exchange {
                request: description,
                agent,
                source: failure,
            },
        };
        Err(FailedRequest { unsent, error })
    }
}

/// A request that got no response.
struct FailedRequest {
    /// Whether the request failed before it was sent.
    unsent: bool,
    error: ClientError,
}

fn decode<T: DeserializeOwned>(method: &str, path: &str, response: &[u8]) -> Result<T, ClientError> {
    serde_json::from_slice(response).map_err(|source| ClientError::Decode {
        request: format!("{method} {path}"),
        source,
    })
}

fn unexpected(method: &str, path: &str, status: StatusCode, response: &[u8]) -> ClientError {
    ClientError::Status {
        request: format!("{method} {path}"),
        status: status.as_u16(),
        error: error_message(response),
    }
}

fn error_message(response: &[u8]) -> String {
    match serde_json::from_slice::<ErrorBody>(response) {
        Ok(body) => body.error,
        Err(_) => String::from_utf8_lossy(response).chars().take(500).collect(),
    }
}
