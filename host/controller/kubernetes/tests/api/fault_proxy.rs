//! A fault-injecting proxy in front of the real API server.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::Result;
use axum::{
    Router,
    body::{Body, Bytes},
    extract::{Request, State},
    response::{IntoResponse as _, Response},
};
use futures_util::StreamExt as _;
use haptic_kubernetes::{Api, Client, ClusterAccess, Limits, connect};
use http::StatusCode;
use http_body_util::BodyExt as _;
use parking_lot::Mutex;
use tokio::{net::TcpListener, sync::watch, task::JoinHandle};

pub(crate) struct FaultProxy {
    url: String,
    shared: Arc<ProxyState>,
    server: JoinHandle<()>,
}

/// A fault to inject in place of the real response.
pub(crate) enum Fault {
    /// The connection breaks.
    Broken,
    /// An error status, with an optional `Retry-After` in seconds.
    Status(StatusCode, Option<u64>),
    /// A fixed response body, such as a stale list.
    Response(Bytes),
    /// One watch event, followed by a clean close.
    Event(String),
    /// The real response, truncated after this many bytes.
    CutAfter(usize),
    /// No response until the fault is cleared, at which point the connection breaks.
    Silence,
}

/// A request that the proxy received.
#[derive(Clone, Debug)]
pub(crate) struct RecordedRequest {
    pub(crate) at: Instant,
    /// Method, path and query.
    pub(crate) request_line: String,
}

struct ProxyState {
    upstream: Client,
    rule: Mutex<Option<Rule>>,
    recorded: Mutex<Vec<RecordedRequest>>,
    /// Incremented to break all in-flight responses.
    cut: watch::Sender<u64>,
}

type Rule = Box<dyn FnMut(&str) -> Option<Fault> + Send>;

// === impl FaultProxy ===

impl FaultProxy {
    /// Starts a proxy that forwards all requests with the credentials of `upstream`.
    pub(crate) async fn start(upstream: Client) -> Result<Self> {
        let shared = Arc::new(ProxyState {
            upstream,
            rule: Mutex::new(None),
            recorded: Mutex::new(Vec::new()),
            cut: watch::Sender::new(0),
        });
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}", listener.local_addr()?);
        let router = Router::new().fallback(forward).with_state(Arc::clone(&shared));
        let server = tokio::spawn(async move {
            axum::serve(listener, router).await.expect("the listener stays open");
        });
        Ok(Self { url, shared, server })
    }

    pub(crate) async fn api(&self, limits: Limits) -> Result<Api> {
        let access = ClusterAccess::Plain { url: self.url.clone() };
        Ok(Api::new(connect(&access, Duration::from_secs(5)).await?, limits))
    }

    /// Installs a rule that picks a fault from each request's method, path and query.
    pub(crate) fn rule(&self, rule: impl FnMut(&str) -> Option<Fault> + Send + 'static) {
        *self.shared.rule.lock() = Some(Box::new(rule));
    }

    /// Removes the rule and breaks all in-flight responses.
    pub(crate) fn heal(&self) {
        *self.shared.rule.lock() = None;
        self.cut();
    }

    /// Breaks all in-flight responses.
    pub(crate) fn cut(&self) {
        self.shared.cut.send_modify(|cut| *cut += 1);
    }

    /// Returns the requests whose method, path and query contain all of `parts`.
    pub(crate) fn recorded(&self, parts: &[&str]) -> Vec<RecordedRequest> {
        let recorded = self.shared.recorded.lock();
        recorded
            .iter()
            .filter(|recorded| parts.iter().all(|part| recorded.request_line.contains(part)))
            .cloned()
            .collect()
    }

    pub(crate) fn clear_recorded(&self) {
        self.shared.recorded.lock().clear();
    }
}

impl Drop for FaultProxy {
    fn drop(&mut self) {
        self.server.abort();
    }
}

async fn forward(State(shared): State<Arc<ProxyState>>, request: Request) -> Response {
    let request_line = format!("{} {}", request.method(), request.uri());
    shared.recorded.lock().push(RecordedRequest {
        at: Instant::now(),
        request_line: request_line.clone(),
    });
    let mut cut = shared.cut.subscribe();
    let fault = shared.rule.lock().as_mut().and_then(|rule| rule(&request_line));
    let keep = match fault {
        None => usize::MAX,
        Some(Fault::CutAfter(bytes)) => bytes,
        Some(Fault::Broken) => return broken().into_response(),
        Some(Fault::Status(status, retry_after)) => {
            let header = retry_after.map(|seconds| [("retry-after", seconds.to_string())]);
            return (status, header.map(axum::response::AppendHeaders), "a fault").into_response();
        }
        Some(Fault::Response(body)) => return body.into_response(),
        Some(Fault::Event(line)) => return (line + "\n").into_response(),
        Some(Fault::Silence) => {
            let _ = cut.changed().await;
            return broken().into_response();
        }
    };
    let (parts, body) = request.into_parts();
    let Ok(body) = body.collect().await else {
        return broken().into_response();
    };
    let request = http::Request::from_parts(parts, kube::client::Body::from(body.to_bytes()));
    let Ok(upstream_response) = shared.upstream.send(request).await else {
        return broken().into_response();
    };
    let (parts, body) = upstream_response.into_parts();
    let mut left = keep;
    let data = body.into_data_stream().map(move |data| {
        let data = data.map_err(std::io::Error::other)?;
        if data.len() > left {
            return Err(std::io::Error::other("cut"));
        }
        left -= data.len();
        Ok(data)
    });
    // End with an error, because a clean end would look like a complete response.
    let ended = async move {
        let _ = cut.changed().await;
    };
    let stopped = futures_util::stream::once(ended).map(|()| Err(std::io::Error::other("cut")));
    let stream = futures_util::stream::select(
        data.map(Some).chain(futures_util::stream::once(async { None })),
        stopped.map(Some),
    )
    .take_while(|item| std::future::ready(item.is_some()))
    .filter_map(std::future::ready);
    let mut response = Response::new(Body::from_stream(stream));
    *response.status_mut() = parts.status;
    for (name, value) in &parts.headers {
        // The body may be truncated, so omit the length.
        if name != http::header::CONTENT_LENGTH && name != http::header::TRANSFER_ENCODING {
            response.headers_mut().insert(name.clone(), value.clone());
        }
    }
    response
}

/// Returns a body that fails before its first byte.
fn broken() -> Body {
    Body::from_stream(futures_util::stream::once(async {
        Err::<Bytes, _>(std::io::Error::other("broken"))
    }))
}
