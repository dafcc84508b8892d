//! `haptic echo`, which runs one demo backend per `ADDRESS:PORT=NAME`.

use std::{net::SocketAddr, str::FromStr, time::Duration};

use anyhow::Context as _;
use axum::{
    Router,
    extract::{Request, State},
    http::{HeaderName, HeaderValue, header},
    response::{IntoResponse, Response},
};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::ports;

/// One backend to serve.
#[derive(Clone, Debug)]
pub(crate) struct EchoBackend {
    address: SocketAddr,
    name: String,
}

pub(crate) async fn serve(backends: Vec<EchoBackend>, stop: CancellationToken) -> anyhow::Result<()> {
    let mut servers = JoinSet::new();
    for backend in backends {
        let listener = haptic_util::listen(backend.address)
            .await
            .with_context(|| format!("listening on {} for `{}`", backend.address, backend.name));
        let listener = ports::explain_address_in_use(listener, backend.address, "the address")?;
        let router = Router::new().fallback(respond).with_state(backend.name.clone());
        let stop = stop.clone();
        tracing::info!(address = %backend.address, name = %backend.name, "echo backend listening");
        servers.spawn(async move {
            axum::serve(listener, router)
                .with_graceful_shutdown(stop.cancelled_owned())
                .await
        });
    }
    while let Some(result) = servers.join_next().await {
        result
            .context("an echo backend stopped unexpectedly")?
            .context("serving")?;
    }
    Ok(())
}

/// Responds with 200 and the backend's name. `?delay_ms=N` delays the response by up to ten seconds, and `?header=NAME`
/// adds a line for each request header of that name.
async fn respond(State(name): State<String>, request: Request) -> Response {
    let query = request.uri().query().unwrap_or_default();
    if let Some(delay) = query
        .split('&')
        .find_map(|pair| pair.strip_prefix("delay_ms=")?.parse::<u64>().ok())
    {
        tokio::time::sleep(Duration::from_millis(delay.min(10_000))).await;
    }
    let mut body = format!("{name} {} {}\n", request.method(), request.uri().path());
    if let Some(header) = query.split('&').find_map(|pair| pair.strip_prefix("header=")) {
        for value in request.headers().get_all(header) {
            body.push_str(&format!("{header}: {}\n", String::from_utf8_lossy(value.as_bytes())));
        }
    }
    let served_by = HeaderValue::from_str(&name).unwrap_or(HeaderValue::from_static("invalid"));
    let content_type = HeaderValue::from_static("text/plain");
    (
        [
            (HeaderName::from_static("x-served-by"), served_by),
            (header::CONTENT_TYPE, content_type),
        ],
        body,
    )
        .into_response()
}

// === impl EchoBackend ===

impl FromStr for EchoBackend {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (address, name) = text.split_once('=').ok_or("expected ADDRESS:PORT=NAME")?;
        let address = address
            .parse()
            .map_err(|error| format!("`{address}` is not ADDRESS:PORT: {error}"))?;
        Ok(Self {
            address,
            name: name.to_owned(),
        })
    }
}
