//! The observable state of a worker: its responses, its certificates, and the content of its memory.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    path::PathBuf,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use haptic_e2e::{
    get,
    tls::{self, Sni},
};
use sha2::{Digest, Sha256};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::UnixStream,
};

use super::policies::GATEWAY_PORT;

const SOCKET_TIMEOUT: Duration = Duration::from_secs(5);
const HASHED_PATHS: usize = 16;

pub(crate) struct Probes {
    /// Host and path.
    pub(crate) requests: Vec<(String, String)>,
    /// Host and path, for the Gateway's listener.
    pub(crate) gateway_requests: Vec<(String, String)>,
    pub(crate) server_names: Vec<String>,
}

/// The addresses of one HAProxy.
pub(crate) struct Instance {
    pub(crate) http: SocketAddr,
    pub(crate) https: SocketAddr,
    pub(crate) socket: PathBuf,
}

/// Named observations of a worker, excluding those that differ between any two processes.
#[derive(Default)]
pub(crate) struct View(BTreeMap<String, String>);

// === impl View ===

impl View {
    pub(crate) async fn observe(instance: &Instance, probes: &Probes) -> Result<Self> {
        let mut view = Self::default();
        let gateway = SocketAddr::new(instance.http.ip(), GATEWAY_PORT);
        let requests = probes.requests.iter().map(|request| (instance.http, request));
        for (address, (host, path)) in requests.chain(probes.gateway_requests.iter().map(|request| (gateway, request)))
        {
            let response = get(address, host, path).await?;
            let seen = match (response.served_by(), response.status) {
                // Load balancing decides between `web-1` and `web-2`.
                (Some(server), _) => format!("200 {}", server.split('-').next().unwrap_or_default()),
                (None, 403) => format!("403 {}", response.body.trim()),
                (None, status) => status.to_string(),
            };
            view.0.insert(format!("GET {host}{path}"), seen);
        }
        for number in 0..HASHED_PATHS {
            let response = get(instance.http, "hashed.test", &format!("/{number}")).await?;
            let chosen = response.header("x-chosen");
            ensure!(chosen.is_some() || response.status == 503, "{response:?}");
            view.0.insert(format!("server for /{number}"), format!("{chosen:?}"));
        }
        for name in &probes.server_names {
            let (_, leaf) = tls::get(instance.https, Sni::Name(name), "unrouted.test").await?;
            view.0.insert(format!("TLS {name}"), fingerprint(&leaf));
        }
        view.read_patterns(instance).await?;
        view.read_crt_lists(instance).await?;
        view.read_servers(instance).await?;
        Ok(view)
    }

    pub(crate) fn get(&self, fact: &str) -> Option<&str> {
        self.0.get(fact).map(String::as_str)
    }

    pub(crate) fn differences(&self, fresh: &Self) -> Vec<String> {
        let facts: BTreeSet<_> = self.0.keys().chain(fresh.0.keys()).collect();
        let differing = facts.into_iter().filter(|fact| self.get(fact) != fresh.get(fact));
        differing
            .map(|fact| {
                format!(
                    "{fact}: {:?}, but a fresh worker has {:?}",
                    self.get(fact),
                    fresh.get(fact)
                )
            })
            .collect()
    }

    async fn read_patterns(&mut self, instance: &Instance) -> Result<()> {
        for kind in ["map", "acl"] {
            for file in loaded_files(instance, kind).await? {
                let entries = instance.command(&format!("show {kind} {file}")).await?;
                // Each line starts with a memory address.
                let entries = entries
                    .lines()
                    .filter_map(|line| line.split_once(' '))
                    .map(|(_, entry)| entry);
                self.0.insert(format!("{kind} {file}"), sorted(entries, "\n"));
            }
        }
        Ok(())
    }

    async fn read_crt_lists(&mut self, instance: &Instance) -> Result<()> {
        for list in instance.command("show ssl crt-list").await?.split_whitespace() {
            let entries = instance.command(&format!("show ssl crt-list {list}")).await?;
            self.0.insert(format!("crt-list {list}"), sorted(entries.lines(), "\n"));
        }
        Ok(())
    }

    /// Skips unpublished backends and servers in maintenance: they take no requests, and may be waiting for deletion.
    async fn read_servers(&mut self, instance: &Instance) -> Result<()> {
        let text = instance.command("show stat -1 6 -1").await?;
        let mut rows = text
            .lines()
            .filter(|line| !line.is_empty())
            .map(|line| line.split(',').collect::<Vec<_>>());
        let header = rows.next().context("`show stat` has no header")?;
        let column = |name: &str| {
            header
                .iter()
                .position(|column| *column == name)
                .with_context(|| format!("no column {name}"))
        };
        let status = column("status")?;
        let address = column("addr")?;
        let weight = column("uweight")?;
        let mut addresses = Vec::new();
        // The row of a backend follows those of its servers.
        for row in rows {
            match row[1] {
                "BACKEND" if row[status].contains("UNPUB") => addresses.clear(),
                "BACKEND" => drop(
                    self.0
                        .insert(format!("backend {}", row[0]), sorted(addresses.drain(..), " ")),
                ),
                _ if row[status].starts_with("MAINT") => {}
                server => {
                    addresses.push(row[address]);
                    self.0.insert(
                        format!("server {}/{server}", row[0]),
                        format!("{} {}", row[address], row[weight]),
                    );
                }
            }
        }
        Ok(())
    }
}

// === impl Instance ===

impl Instance {
    pub(crate) async fn command(&self, command: &str) -> Result<String> {
        send(&self.socket, command).await
    }
}

/// Sends one command to a worker's or master's socket.
pub(crate) async fn send(socket: &std::path::Path, command: &str) -> Result<String> {
    let exchange = async {
        let mut stream = UnixStream::connect(socket).await?;
        stream.write_all(format!("{command}\n").as_bytes()).await?;
        stream.shutdown().await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await.map(|_| response)
    };
    let response = tokio::time::timeout(SOCKET_TIMEOUT, exchange).await;
    response
        .map_err(std::io::Error::from)
        .and_then(|result| result)
        .with_context(|| format!("run `{command}`"))
}

/// Lists the files in the output of `show map` or `show acl`.
pub(crate) async fn loaded_files(instance: &Instance, kind: &str) -> Result<Vec<String>> {
    let listing = instance.command(&format!("show {kind}")).await?;
    let names = listing
        .lines()
        .skip(1)
        .filter_map(|line| Some(line.split_once('(')?.1.split_once(')')?.0));
    Ok(names.filter(|name| !name.is_empty()).map(str::to_owned).collect())
}

pub(crate) fn fingerprint(certificate: &[u8]) -> String {
    hex::encode(&Sha256::digest(certificate)[..8])
}

fn sorted<'a>(items: impl Iterator<Item = &'a str>, separator: &str) -> String {
    let mut items: Vec<_> = items.collect();
    items.sort_unstable();
    items.join(separator)
}
