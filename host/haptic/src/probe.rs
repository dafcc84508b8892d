//! `haptic probe`, which polls an HTTP URL until it responds. Used by `helm test` and in containers without curl.

use std::{process::ExitCode, time::Duration};

use anyhow::{Context as _, bail};
use axum::http::{Request, Uri, header};
use bytes::Bytes;
use clap::Args;
use haptic_command::{failure::NegativeResult, output::OutputOption};
use http_body_util::Empty;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use serde_json::json;
use tokio::{
    net::TcpStream,
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval, timeout, timeout_at},
};

#[derive(Args, Debug)]
pub(crate) struct ProbeOptions {
    /// URL to request, e.g. `http://haproxy:8080/`
    url: Uri,
    /// Expected status code [default: any below 500]
    #[arg(long, value_name = "CODE")]
    status: Option<u16>,
    /// Host header to send [default: the host of the URL]
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    /// Seconds to keep retrying
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    within: u64,
    #[command(flatten)]
    output: OutputOption,
}

/// Interval between attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout of one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

// === impl ProbeOptions ===

impl ProbeOptions {
    pub(crate) async fn run(self) -> anyhow::Result<ExitCode> {
        let target = self.target()?;
        let deadline = Instant::now() + Duration::from_secs(self.within);
        let mut attempts = interval(RETRY_INTERVAL);
        attempts.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut last = "no attempt was made".to_owned();
        while timeout_at(deadline, attempts.tick()).await.is_ok() {
            match timeout(ATTEMPT_TIMEOUT, self.attempt(&target)).await {
                Ok(Ok(status)) if self.accepts(status) => {
                    let result = json!({ "url": self.url.to_string(), "status": status });
                    self.output
                        .print(&result, || format!("{} responded with {status}\n", self.url))?;
                    return Ok(ExitCode::SUCCESS);
                }
                Ok(Ok(status)) => last = format!("unexpected status {status}"),
                Ok(Err(error)) => last = format!("{error:#}"),
                Err(_) => last = format!("no response within {} s", ATTEMPT_TIMEOUT.as_secs()),
            }
        }
        Err(NegativeResult::new(format!("{} was not ready within {} s: {last}", self.url, self.within)).into())
    }

    /// Returns the host and port to connect to.
    fn target(&self) -> anyhow::Result<String> {
        if self.url.scheme_str() != Some("http") {
            bail!(
                "`{}` is not an http:// URL; use one such as http://127.0.0.1:8080/readyz",
                self.url
            );
        }
        let host = self.url.host().with_context(|| format!("`{}` has no host", self.url))?;
        Ok(format!("{host}:{}", self.url.port_u16().unwrap_or(80)))
    }

    async fn attempt(&self, target: &str) -> anyhow::Result<u16> {
        let stream = TcpStream::connect(target)
            .await
            .with_context(|| format!("connecting to {target}"))?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream))
            .await
            .context("performing the HTTP handshake")?;
        // Dropping the set closes the connection at the end of this attempt.
        let mut connections = JoinSet::new();
        connections.spawn(connection);
        let path = self.url.path_and_query().map_or("/", |path| path.as_str());
        let request = Request::get(path).header(header::HOST, self.host.as_deref().unwrap_or(target));
        let request = request.body(Empty::<Bytes>::new()).context("building the request")?;
        let response = sender.send_request(request).await.context("sending the request")?;
        Ok(response.status().as_u16())
    }

    fn accepts(&self, status: u16) -> bool {
        self.status.map_or(status < 500, |wanted| status == wanted)
    }
}
