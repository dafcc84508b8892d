use std::{ffi::OsString, net::SocketAddr};

use anyhow::{Context as _, Result, ensure};
use tokio::process::Command;

use crate::{HttpResponse, eventually};

/// A request that curl sends to a fixed address, whatever the URL's host is. Certificates are not verified.
#[derive(Clone, Debug)]
pub struct Curl {
    arguments: Vec<OsString>,
}

// === impl Curl ===

impl Curl {
    pub fn new(address: SocketAddr, url: &str) -> Self {
        let common = [
            "--disable",
            "--silent",
            "--show-error",
            "--include",
            "--insecure",
            "--globoff",
            "--path-as-is",
        ];
        let target = [
            "--noproxy",
            "*",
            "--max-time",
            "10",
            "--connect-to",
            &format!("::{address}"),
            url,
        ];
        Self {
            arguments: common.into_iter().chain(target).map(OsString::from).collect(),
        }
    }

    #[must_use]
    pub fn arguments(mut self, arguments: &[&str]) -> Self {
        self.arguments.extend(arguments.iter().map(OsString::from));
        self
    }

    #[must_use]
    pub fn header(self, line: &str) -> Self {
        self.arguments(&["--header", line])
    }

    /// Connects from this local address.
    #[must_use]
    pub fn source(self, address: &str) -> Self {
        self.arguments(&["--interface", address])
    }

    pub async fn send(&self) -> Result<HttpResponse> {
        let output = Command::new("curl")
            .args(&self.arguments)
            .output()
            .await
            .context("run curl")?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let text = String::from_utf8_lossy(&output.stdout);
        let text = text.strip_prefix("HTTP/1.1 100 Continue\r\n\r\n").unwrap_or(&text);
        let (head, body) = text.split_once("\r\n\r\n").context("the response has no head")?;
        let status = head
            .split(' ')
            .nth(1)
            .and_then(|status| status.parse().ok())
            .context("no status line")?;
        Ok(HttpResponse {
            status,
            headers: headers(head),
            body: body.to_owned(),
        })
    }

    /// Repeats the request until it returns this status.
    pub async fn until(&self, status: u16) -> HttpResponse {
        let description = format!("status {status} from curl {:?}", &self.arguments[11..]);
        eventually(&description, async || {
            self.send().await.ok().filter(|response| response.status == status)
        })
        .await
    }

    /// Returns the request as an [`Echo`](crate::Echo) backend received it: a response with the request's headers.
    pub async fn reflect(self) -> Result<HttpResponse> {
        let response = self.header("X-Reflect: 1").send().await?;
        ensure!(response.status == 200, "{response:?}");
        Ok(HttpResponse {
            headers: headers(&response.body),
            ..response
        })
    }
}

fn headers(head: &str) -> Vec<(String, String)> {
    let fields = head.lines().skip(1).filter_map(|line| line.split_once(':'));
    fields
        .map(|(name, value)| (name.to_ascii_lowercase(), value.trim().to_owned()))
        .collect()
}
