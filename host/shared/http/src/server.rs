//! Serves HTTP/1.1 on one connection. The caller accepts, limits and authenticates the connections.

use std::{pin::pin, time::Duration};

use axum::Router;
use hyper::server::conn::http1;
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use tokio::io::{AsyncRead, AsyncWrite};

/// The limits of a server's connections.
#[derive(Clone, Copy, Debug)]
pub struct ServerSettings {
    /// The server's name in the log.
    pub name: &'static str,
    /// Timeout for reading a request's headers. It starts when the previous response ends, so it also limits idle time.
    pub header_timeout: Duration,
    /// Maximum size of a request's headers, at least 8 KiB. It is also the size of the connection's buffers. `None`
    /// keeps hyper's limit of about 400 KiB.
    pub max_header_bytes: Option<usize>,
    pub reuse: ConnectionReuse,
}

/// The number of requests on one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionReuse {
    KeepAlive,
    OneRequest,
}

// === impl ServerSettings ===

impl ServerSettings {
    /// Serves a connection until it closes. After `shutdown`, only the request in flight is finished.
    pub async fn serve(
        self,
        stream: impl AsyncRead + AsyncWrite + Unpin,
        router: Router,
        shutdown: impl Future<Output = ()>,
    ) {
        let mut builder = http1::Builder::new();
        builder
            .timer(TokioTimer::new())
            .header_read_timeout(self.header_timeout);
        builder.keep_alive(self.reuse == ConnectionReuse::KeepAlive);
        if let Some(limit) = self.max_header_bytes {
            builder.max_buf_size(limit);
        }
        let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), TowerToHyperService::new(router)));
        let result = tokio::select! {
            result = connection.as_mut() => result,
            () = shutdown => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        if let Err(error) = result {
            tracing::debug!(server = self.name, %error, "connection closed with an error");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{future::pending, sync::Arc};

    use axum::routing::get;
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _, duplex},
        sync::Notify,
        time::{Instant, sleep},
    };

    use super::*;

    const SETTINGS: ServerSettings = ServerSettings {
        name: "test",
        header_timeout: Duration::from_secs(5),
        max_header_bytes: Some(8 << 10),
        reuse: ConnectionReuse::KeepAlive,
    };
    const REQUEST: &str = "GET / HTTP/1.1\r\nhost: test\r\n\r\n";

    /// Returns the status codes that the server sends until it closes the connection. `/stop` starts the shutdown.
    async fn statuses(settings: ServerSettings, requests: &str) -> Vec<String> {
        let shutdown = Arc::new(Notify::new());
        let trigger = shutdown.clone();
        let stop = async move || {
            trigger.notify_one();
            sleep(Duration::from_secs(1)).await;
        };
        let router = Router::new().route("/", get(async || ())).route("/stop", get(stop));
        let (mut client, server) = duplex(1 << 20);
        client.write_all(requests.as_bytes()).await.unwrap();
        settings.serve(server, router, shutdown.notified()).await;

        let mut responses = String::new();
        client.read_to_string(&mut responses).await.unwrap();
        responses
            .lines()
            .filter_map(|line| Some(line.strip_prefix("HTTP/1.1 ")?[..3].to_owned()))
            .collect()
    }

    #[tokio::test(start_paused = true)]
    async fn only_keep_alive_allows_a_second_request() {
        let requests = REQUEST.repeat(2);
        assert_eq!(statuses(SETTINGS, &requests).await, ["200", "200"]);
        let settings = ServerSettings {
            reuse: ConnectionReuse::OneRequest,
            ..SETTINGS
        };
        assert_eq!(statuses(settings, &requests).await, ["200"]);
    }

    #[tokio::test(start_paused = true)]
    async fn headers_past_the_limit_are_rejected() {
        let request = format!(
            "GET / HTTP/1.1\r\nhost: test\r\ncookie: {}\r\n\r\n",
            "a".repeat(32 << 10)
        );
        assert_eq!(statuses(SETTINGS, &request).await, ["431"]);
        assert_eq!(
            statuses(
                ServerSettings {
                    max_header_bytes: None,
                    ..SETTINGS
                },
                &request
            )
            .await,
            ["200"]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_shutdown_finishes_only_the_request_in_flight() {
        let requests = format!("GET /stop HTTP/1.1\r\nhost: test\r\n\r\n{REQUEST}");
        assert_eq!(statuses(SETTINGS, &requests).await, ["200"]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_connection_closes_after_the_header_timeout() {
        let (mut client, server) = duplex(1 << 10);
        client.write_all(REQUEST.as_bytes()).await.unwrap();
        let start = Instant::now();
        SETTINGS.serve(server, Router::new(), pending()).await;
        assert_eq!(start.elapsed().as_secs(), SETTINGS.header_timeout.as_secs());
    }
}
