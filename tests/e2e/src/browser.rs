//! A headless Chromium, controlled through ChromeDriver with the WebDriver protocol.

use std::{
    io::{BufRead as _, BufReader},
    net::SocketAddr,
    process::{Child, Command, Stdio},
    thread,
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};

use crate::http::parse_response;

/// A browser session. The browser exits on drop.
pub struct Browser {
    driver: Child,
    address: SocketAddr,
    session: String,
    profile: TempDir,
}

/// Whether JavaScript is enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scripts {
    On,
    Off,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColorScheme {
    Light,
    Dark,
}

/// Generous, because a browser starts slowly on a busy machine.
const TIMEOUT: Duration = Duration::from_mins(1);
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";
/// Chromium flags. They disable all network traffic other than that of the page.
const ARGUMENTS: [&str; 13] = [
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-default-apps",
    "--disable-extensions",
    "--disable-dev-shm-usage",
    "--no-proxy-server",
    "--window-size=1280,1600",
];

/// Starts chromedriver and returns its port. It picks a free IPv6 port, and exits if that number is in use for IPv4.
fn start_driver() -> Result<(Child, u16)> {
    let mut attempts = 1..=10;
    loop {
        let mut driver = Command::new("chromedriver")
            .arg("--port=0")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .context("start chromedriver (`make browser` installs it)")?;
        let mut lines = BufReader::new(driver.stdout.take().context("chromedriver has no stdout")?).lines();
        let mut last = String::new();
        while let Some(Ok(line)) = lines.next() {
            if let Some(port) = line.strip_prefix("ChromeDriver was started successfully on port ") {
                // Drain the remaining output.
                thread::spawn(move || lines.for_each(drop));
                return Ok((driver, port.trim_end_matches('.').parse()?));
            }
            last = line;
        }
        let status = driver.wait()?;
        ensure!(
            last.contains("port not available") && attempts.next().is_some(),
            "chromedriver: {last} ({status})"
        );
    }
}

// === impl Browser ===

impl Browser {
    /// Starts a browser with a new profile.
    pub async fn start(scripts: Scripts) -> Result<Self> {
        let profile = tempfile::tempdir().context("create a temporary directory")?;
        let (driver, port) = tokio::task::spawn_blocking(start_driver)
            .await
            .context("wait for chromedriver")??;
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        let mut browser = Self {
            driver,
            address,
            session: String::new(),
            profile,
        };
        let mut arguments: Vec<String> = ARGUMENTS.map(str::to_owned).into();
        arguments.push(format!("--user-data-dir={}", browser.profile.path().display()));
        let allowed = if scripts == Scripts::On { 1 } else { 2 };
        let options = json!({
            "args": arguments,
            "prefs": { "profile.managed_default_content_settings.javascript": allowed },
        });
        let capabilities =
            json!({ "capabilities": { "alwaysMatch": { "browserName": "chrome", "goog:chromeOptions": options } } });
        let session = browser
            .request("POST", "/session", Some(&capabilities))
            .await
            .context("start chromium")?;
        session["sessionId"]
            .as_str()
            .context("the session has no ID")?
            .clone_into(&mut browser.session);
        Ok(browser)
    }

    pub async fn open(&self, url: &str) -> Result<()> {
        self.post("/url", &json!({ "url": url })).await.map(|_| ())
    }

    pub async fn url(&self) -> Result<String> {
        text(self.get("/url").await?)
    }

    pub async fn title(&self) -> Result<String> {
        text(self.get("/title").await?)
    }

    /// Returns the current document as HTML.
    pub async fn source(&self) -> Result<String> {
        text(self.get("/source").await?)
    }

    /// Returns the visible text of the first matching element.
    pub async fn text(&self, selector: &str) -> Result<String> {
        let element = self.element(selector).await?;
        text(self.get(&format!("/element/{element}/text")).await?)
    }

    /// Counts the matching elements.
    pub async fn count(&self, selector: &str) -> Result<usize> {
        Ok(self.elements(selector).await?.len())
    }

    /// Replaces the content of an input field by typing into it.
    pub async fn fill(&self, selector: &str, input: &str) -> Result<()> {
        let element = self.element(selector).await?;
        self.post(&format!("/element/{element}/clear"), &json!({})).await?;
        self.post(&format!("/element/{element}/value"), &json!({ "text": input }))
            .await
            .map(|_| ())
    }

    pub async fn click(&self, selector: &str) -> Result<()> {
        let element = self.element(selector).await?;
        self.post(&format!("/element/{element}/click"), &json!({}))
            .await
            .map(|_| ())
    }

    /// Runs a function body in the page and returns its result.
    pub async fn execute(&self, script: &str) -> Result<Value> {
        self.post("/execute/sync", &json!({ "script": script, "args": [] }))
            .await
    }

    /// Emulates a mobile screen of this size in CSS pixels.
    pub async fn resize(&self, width: u32, height: u32) -> Result<()> {
        let screen = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": true });
        let command = json!({ "cmd": "Emulation.setDeviceMetricsOverride", "params": screen });
        self.post("/goog/cdp/execute", &command).await.map(|_| ())
    }

    /// Sets `prefers-color-scheme`.
    pub async fn prefer(&self, scheme: ColorScheme) -> Result<()> {
        let scheme = if scheme == ColorScheme::Dark { "dark" } else { "light" };
        let features = json!([{ "name": "prefers-color-scheme", "value": scheme }]);
        let command = json!({ "cmd": "Emulation.setEmulatedMedia", "params": { "features": features } });
        self.post("/goog/cdp/execute", &command).await.map(|_| ())
    }

    /// Accepts the certificates that the tests issue.
    pub async fn ignore_certificate_errors(&self) -> Result<()> {
        let command = json!({ "cmd": "Security.setIgnoreCertificateErrors", "params": { "ignore": true } });
        self.post("/goog/cdp/execute", &command).await.map(|_| ())
    }

    pub async fn back(&self) -> Result<()> {
        self.post("/back", &json!({})).await.map(|_| ())
    }

    /// Switches to a new tab, and returns the handle of the previous one.
    pub async fn open_tab(&self) -> Result<String> {
        let previous = text(self.get("/window").await?)?;
        let opened = self.post("/window/new", &json!({ "type": "tab" })).await?;
        self.switch_to_tab(&text(opened["handle"].clone())?).await?;
        Ok(previous)
    }

    pub async fn switch_to_tab(&self, handle: &str) -> Result<()> {
        self.post("/window", &json!({ "handle": handle })).await.map(|_| ())
    }

    /// Returns the page's cookies as the value of a `Cookie` header, also those that scripts cannot read.
    pub async fn cookies(&self) -> Result<String> {
        let cookies = self.get("/cookie").await?;
        let pair = |cookie: &Value| Some(format!("{}={}", cookie["name"].as_str()?, cookie["value"].as_str()?));
        Ok(cookies
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(pair)
            .collect::<Vec<_>>()
            .join("; "))
    }

    async fn element(&self, selector: &str) -> Result<String> {
        self.elements(selector)
            .await?
            .into_iter()
            .next()
            .with_context(|| format!("no element matches `{selector}`"))
    }

    async fn elements(&self, selector: &str) -> Result<Vec<String>> {
        let found = self
            .post("/elements", &json!({ "using": "css selector", "value": selector }))
            .await?;
        let found = found.as_array().context("the elements are not a list")?;
        found.iter().map(|element| text(element[ELEMENT].clone())).collect()
    }

    async fn get(&self, path: &str) -> Result<Value> {
        self.request("GET", &format!("/session/{}{path}", self.session), None)
            .await
    }

    async fn post(&self, path: &str, body: &Value) -> Result<Value> {
        self.request("POST", &format!("/session/{}{path}", self.session), Some(body))
            .await
    }

    async fn request(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Value> {
        let pending = timeout(TIMEOUT, self.exchange(method, path, body));
        pending
            .await
            .with_context(|| format!("no response to {method} {path} within {TIMEOUT:?}"))?
    }

    async fn exchange(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Value> {
        let body = body.map_or_default(Value::to_string);
        let mut stream = TcpStream::connect(self.address)
            .await
            .context("connect to chromedriver")?;
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: {}\r\nContent-Type: application/json; charset=utf-8\r\n\
             Content-Length: {}\r\nConnection: close\r\n\r\n{body}",
            self.address,
            body.len()
        );
        stream
            .write_all(request.as_bytes())
            .await
            .context("send a request to chromedriver")?;
        let mut bytes = Vec::new();
        let response = loop {
            let read = stream
                .read_buf(&mut bytes)
                .await
                .context("read chromedriver's response")?;
            if let Some(response) = parse_response(&mut bytes, read == 0)? {
                break response;
            }
        };
        let parsed: Value = serde_json::from_str(&response.body).context("read chromedriver's response")?;
        ensure!(
            response.status == 200,
            "{method} {path}: {}",
            parsed["value"]["message"]
        );
        Ok(parsed["value"].clone())
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Use SIGTERM, because chromedriver only stops its browser on a graceful shutdown.
        if let Ok(pid) = i32::try_from(self.driver.id())
            && let Some(pid) = rustix::process::Pid::from_raw(pid)
        {
            let _ = rustix::process::kill_process(pid, rustix::process::Signal::TERM);
        }
        let _ = self.driver.wait();
        crate::stop_directory_processes(self.profile.path());
    }
}

fn text(value: Value) -> Result<String> {
    match value {
        Value::String(text) => Ok(text),
        other => bail!("`{other}` is not a string"),
    }
}
