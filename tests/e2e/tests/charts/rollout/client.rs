//! A client that repeats one request on a kept connection. It reconnects only after `Connection: close` or GOAWAY, so
//! every other closed connection is a failure.

use std::{net::SocketAddr, time::Duration};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{Connection, HttpResponse};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use tokio_util::sync::CancellationToken;

use super::{http2::Http2Connection, request::Request};

/// The time between two requests, far shorter than the drain.
const PERIOD: Duration = Duration::from_millis(250);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const START_TIMEOUT: Duration = Duration::from_mins(2);
/// The Service selects a pod for each connection. This many successes in a row show that all pods have the route.
const START_CONNECTIONS: usize = 8;
const MAX_FAILURES: usize = 5;

#[derive(Clone, Copy, Debug)]
pub(super) enum Protocol {
    Http1,
    /// HTTP/2 over TLS.
    Http2,
}

pub(super) struct Client {
    address: SocketAddr,
    protocol: Protocol,
    request: Request,
    connection: Option<KeptConnection>,
    opened_connections: usize,
}

/// The results of one client.
#[derive(Debug)]
pub(super) struct ClientReport {
    pub(super) client: String,
    pub(super) requests: usize,
    pub(super) reconnects: usize,
    /// The first failures.
    pub(super) failures: Vec<String>,
}

enum KeptConnection {
    Http1(Connection),
    Http2(Box<Http2Connection>),
}

// === impl Client ===

impl Client {
    pub(super) fn new(address: SocketAddr, protocol: Protocol, request: Request) -> Self {
        Self {
            address,
            protocol,
            request,
            connection: None,
            opened_connections: 0,
        }
    }

    /// Waits until every pod serves the route, and keeps the last connection.
    pub(super) async fn wait_until_served(&mut self) -> Result<()> {
        let start = Instant::now();
        let mut retries = interval(PERIOD);
        let mut successes = 0;
        while successes < START_CONNECTIONS {
            self.connection = None;
            match self.send().await {
                Ok(()) => successes += 1,
                Err(error) if start.elapsed() > START_TIMEOUT => return Err(error.context(self.name())),
                Err(_) => {
                    successes = 0;
                    retries.tick().await;
                }
            }
        }
        Ok(())
    }

    /// Repeats the request until `stop` is cancelled, and once more after that.
    pub(super) async fn run(mut self, stop: CancellationToken) -> ClientReport {
        let start = Instant::now();
        let opened_before = self.opened_connections;
        let mut requests = 0;
        let mut failures = Vec::new();
        let mut is_last = false;
        let mut ticks = interval(PERIOD);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while !is_last {
            ticks.tick().await;
            is_last = stop.is_cancelled();
            requests += 1;
            if let Err(error) = self.send().await {
                failures.push(format!("after {:.1?}: {error:#}", start.elapsed()));
            }
        }
        failures.truncate(MAX_FAILURES);
        ClientReport {
            client: self.name(),
            requests,
            reconnects: self.opened_connections - opened_before,
            failures,
        }
    }

    fn name(&self) -> String {
        format!("{} over {:?}", self.request.host, self.protocol)
    }

    async fn send(&mut self) -> Result<()> {
        let response = timeout(REQUEST_TIMEOUT, self.exchange())
            .await
            .context("wait for the response")??;
        ensure!(
            response.status == 200 && response.body.contains(&self.request.expected),
            "expected 200 with `{}`: {response:?}",
            self.request.expected
        );
        Ok(())
    }

    async fn exchange(&mut self) -> Result<HttpResponse> {
        loop {
            let mut kept = match self.connection.take() {
                Some(kept) => kept,
                None => self.connect().await?,
            };
            let response = match &mut kept {
                KeptConnection::Http1(connection) => Some(connection.request(&self.request.http1_text()).await?),
                KeptConnection::Http2(connection) => connection.request(&self.request).await?,
            };
            if let Some(response) = response {
                self.connection = (!response.wants_close()).then_some(kept);
                return Ok(response);
            }
        }
    }

    async fn connect(&mut self) -> Result<KeptConnection> {
        self.opened_connections += 1;
        Ok(match self.protocol {
            Protocol::Http1 => KeptConnection::Http1(Connection::open(self.address).await?),
            Protocol::Http2 => {
                KeptConnection::Http2(Box::new(Http2Connection::open(self.address, &self.request.host).await?))
            }
        })
    }
}
