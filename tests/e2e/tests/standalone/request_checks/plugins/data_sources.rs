//! Data files from a URL, through bad versions, outages and restarts.

use std::{fs, net::SocketAddr, process::Command};

use anyhow::{Result, ensure};
use haptic_e2e::{HaproxyBuild, Haptic, eventually, on_haproxy};
use haptic_test_support::repository_path;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
};

use super::{Site, ingress_with, select};

const TOKEN: &str = "open-sesame";
const DATABASE: &str = "plugins/handlers/country/data/country.mmdb";

on_haproxy!(refreshed:
    #[ignore = "make test-proxy"]
    a_refreshed_data_file_outlasts_bad_versions_outages_and_a_restart = "3.4",
);

async fn refreshed(haproxy: HaproxyBuild) -> Result<()> {
    let site = Site::open().await?;
    let server = FileServer::start(&site, None).await?;
    install(&site, &server, json!({ "refresh": "1s", "unpack": "TarGzip" }))?;
    // The outage holds up no other route, and the plugin's route is closed.
    let mut haptic = site.serve(&haproxy, Vec::new()).await?;
    wait_until_fetched_is(&haptic, "ServerError").await;
    assert_ne!(site.ingress("first", "/").source("127.0.0.2").send().await?.status, 200);

    server
        .content
        .send_replace(Some(archive(&fs::read(repository_path(DATABASE))?)?));
    assert_countries(&site, "first").await?;
    let failures = [
        (Some(archive(b"quota exceeded")?), "StartFailed"),
        (Some(b"quota exceeded".to_vec()), "WrongMediaType"),
        (None, "ServerError"),
    ];
    for (content, reason) in failures {
        server.content.send_replace(content);
        wait_until_fetched_is(&haptic, reason).await;
        assert_countries(&site, "first").await?;
    }
    assert!(haptic.lines_with(0, &[TOKEN]).is_empty() && !haptic.status_text("plugins").contains(TOKEN));

    haptic.stop().await;
    assert_restart_without_cache(&site, &haproxy).await
}

on_haproxy!(pinned:
    #[ignore = "make test-proxy"]
    a_pinned_data_file_outlasts_a_newer_one_at_its_url = "3.4",
);

async fn pinned(haproxy: HaproxyBuild) -> Result<()> {
    let site = Site::open().await?;
    let database = fs::read(repository_path(DATABASE))?;
    let sha256 = hex::encode(Sha256::digest(&database));
    let server = FileServer::start(&site, Some(database)).await?;
    install(&site, &server, json!({ "sha256": sha256 }))?;
    let mut haptic = site.serve(&haproxy, Vec::new()).await?;
    assert_countries(&site, "first").await?;
    haptic.stop().await;
    server.content.send_replace(Some(b"a newer file".to_vec()));
    assert_restart_without_cache(&site, &haproxy).await
}

/// Responds with its content to a request that has the token, and with 503 while it has none.
struct FileServer {
    address: SocketAddr,
    content: watch::Sender<Option<Vec<u8>>>,
    _task: JoinSet<()>,
}

impl FileServer {
    async fn start(site: &Site, content: Option<Vec<u8>>) -> Result<Self> {
        let address: SocketAddr = format!("{}:9001", site.shop.address(42)).parse()?;
        let listener = TcpListener::bind(address).await?;
        let mut task = JoinSet::new();
        let (content, current) = watch::channel(content);
        task.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let content = current.borrow().clone();
                // The controller may stop during a download.
                let _ = respond(BufReader::new(stream), content).await;
            }
        });
        Ok(Self {
            address,
            content,
            _task: task,
        })
    }
}

async fn respond(mut stream: BufReader<TcpStream>, content: Option<Vec<u8>>) -> Result<()> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        ensure!(stream.read_line(&mut head).await? > 0, "the connection is closed");
    }
    let (status, body) = match content {
        _ if !head.contains(&format!("Bearer {TOKEN}\r\n")) => ("401 Unauthorized", Vec::new()),
        Some(content) => ("200 OK", content),
        None => ("503 Service Unavailable", Vec::new()),
    };
    let head = format!(
        "HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
        body.len()
    );
    Ok(stream.write_all(&[head.into_bytes(), body].concat()).await?)
}

/// Installs `country` with a data file that has these fields, and the route `first`.
fn install(site: &Site, server: &FileServer, mut file: Value) -> Result<()> {
    file["name"] = json!("country.mmdb");
    file["http"] = json!({ "url": format!("http://{}/latest", server.address) });
    file["credentialsSecret"] = json!("download");
    let metadata = json!({ "name": "download", "namespace": "haptic" });
    let secret =
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": { "token": TOKEN } });
    site.shop.apply("download", &[secret])?;
    let request = json!({ "timeout": "5s", "grants": { "counters": 500, "logFields": ["country"] }, "data": [file] });
    site.shop.add_plugin_with(
        "country",
        &json!({ "module": { "builtin": { "name": "country" } }, "request": request }),
    )?;
    add_route(site, "first")
}

fn add_route(site: &Site, name: &str) -> Result<()> {
    site.shop.apply(
        name,
        &[ingress_with(name, &select("country", &json!({ "allow": ["DE"] })), &[])],
    )
}

/// Returns a `.tar.gz` archive with the database in a directory.
fn archive(database: &[u8]) -> Result<Vec<u8>> {
    let directory = tempfile::tempdir()?;
    fs::create_dir(directory.path().join("2027"))?;
    fs::write(directory.path().join("2027/country.mmdb"), database)?;
    let output = Command::new("tar")
        .args(["-czf", "-", "2027"])
        .current_dir(directory.path())
        .output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(output.stdout)
}

async fn assert_countries(site: &Site, route: &str) -> Result<()> {
    site.ingress(route, "/").source("127.0.0.2").until(200).await;
    assert_eq!(site.ingress(route, "/").source("127.0.0.3").send().await?.status, 403);
    Ok(())
}

async fn assert_restart_without_cache(site: &Site, haproxy: &HaproxyBuild) -> Result<()> {
    fs::remove_dir_all(site.shop.state().join("module-cache"))?;
    add_route(site, "second")?;
    let _haptic = site.serve(haproxy, Vec::new()).await?;
    assert_countries(site, "second").await
}

async fn wait_until_fetched_is(haptic: &Haptic, reason: &str) {
    eventually(&format!("the reason {reason}"), async || {
        let plugins = haptic.status("plugins").ok()?;
        let plugin = plugins.as_array()?.iter().find(|plugin| plugin["name"] == "country")?;
        let fetched = plugin["conditions"]
            .as_array()?
            .iter()
            .find(|condition| condition["type"] == "Fetched")?;
        (fetched["reason"] == reason).then_some(())
    })
    .await;
}
