//! Compares the path normaliser with HAProxy's `normalize-uri` rules, as an independent implementation. A path that it
//! gets wrong could bypass the access control of its route.

use std::{
    fs,
    os::{fd::OwnedFd, unix::net::UnixListener},
    path::Path,
    time::Duration,
};

use anyhow::{Context as _, Result};
use haptic_e2e::builds;
use route_model::text::normalize_path;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::UnixStream,
    process::Command,
    time::timeout,
};

const STEPS: [&str; 5] = [
    "percent-decode-unreserved strict",
    "percent-to-uppercase strict",
    "path-merge-slashes",
    "path-strip-dot",
    "path-strip-dotdot full",
];
const SEGMENTS: [&str; 10] = ["", ".", "..", "a", "..a", "%2e", "%2E%2e", "%2f", "%7e", "%252e"];

#[tokio::test]
#[ignore = "make test-proxy"]
async fn haproxy_and_the_normaliser_agree_on_every_short_path() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let config = directory.path().join("haproxy.cfg");
    fs::write(&config, echo_config())?;

    // HAProxy inherits the listener, so a request can connect before it has started.
    let socket = directory.path().join("http.sock");
    let listener = OwnedFd::from(UnixListener::bind(&socket)?);
    let haproxy = builds(&["3.4"]).remove(0);
    let _process = Command::new(&haproxy.path)
        .arg("-f")
        .arg(&config)
        .stdin(listener)
        .kill_on_drop(true)
        .spawn()?;

    for path in short_paths() {
        let echoed = timeout(Duration::from_secs(30), echo(&socket, &path)).await??;
        assert_eq!(normalize_path(&path), echoed, "{path}");
    }
    Ok(())
}

/// Returns a configuration that applies the steps, and responds with the resulting path.
fn echo_config() -> String {
    let mut config = String::from("global\nexpose-experimental-directives\nmaxconn 10\n");
    config += "frontend echo\nmode http\ntimeout client 30s\nbind fd@0\n";
    for step in STEPS {
        config += &format!("http-request normalize-uri {step}\n");
    }
    config += "http-request return content-type text/plain lf-string %[path]\n";
    config
}

fn short_paths() -> Vec<String> {
    let mut paths = Vec::new();
    for first in SEGMENTS {
        paths.push(format!("/{first}"));
        for second in SEGMENTS {
            paths.push(format!("/{first}/{second}"));
            paths.extend(SEGMENTS.map(|third| format!("/{first}/{second}/{third}")));
        }
    }
    paths
}

async fn echo(socket: &Path, path: &str) -> Result<String> {
    let mut stream = UnixStream::connect(socket).await?;
    stream
        .write_all(format!("GET {path} HTTP/1.1\r\nHost: a.test\r\nConnection: close\r\n\r\n").as_bytes())
        .await?;

    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    let (_, body) = response.split_once("\r\n\r\n").context("the response has no body")?;
    Ok(body.to_owned())
}
