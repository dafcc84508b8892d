//! The unread body of a refused upload holds up no request of another client.

use std::{net::SocketAddr, time::Duration};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{Connection, HaproxyBuild, Haptic, on_haproxy};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    task::JoinSet,
    time::timeout,
};

use super::{PORT, address, apply, backends, http_listener, open, route};

const CLIENTS: usize = 8;
const REQUESTS: usize = 20_000;

on_haproxy!(refused_uploads_delay_no_other_client:
    #[ignore = "make test-proxy"] refused_uploads_delay_no_other_client_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] refused_uploads_delay_no_other_client_on_3_4 = "3.4",
);

async fn refused_uploads_delay_no_other_client(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open(http_listener()).await?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    let without_pods = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "name": "empty", "namespace": "shop" },
        "spec": { "ports": [{ "name": "http", "port": 80 }] },
    });
    let objects = [without_pods, route("down", rules("empty")), route("up", rules("web-1"))];
    apply(&shop, "routes", &objects).await?;

    let mut clients = JoinSet::new();
    for client in 0..CLIENTS {
        let path = if client < 6 { "/timed" } else { "/" };
        if client % 2 == 0 {
            clients.spawn(upload(address(&shop, PORT), path, haptic_e2e::seed()? + client as u64));
        } else {
            clients.spawn(read(address(&shop, PORT), path));
        }
    }
    let results = clients.join_all().await;
    let errors: Vec<_> = results
        .into_iter()
        .filter_map(Result::err)
        .map(|error| format!("{error:#}"))
        .collect();
    ensure!(errors.is_empty(), "{errors:?}");
    Ok(())
}

/// The rules with a timeout share their connections to the inner frontend.
fn rules(service: &str) -> Value {
    json!([
        { "matches": [{ "path": { "value": "/timed" } }], "timeouts": { "request": "20s" }, "backendRefs": backends(service) },
        { "backendRefs": backends(service) },
    ])
}

/// Reads only the status. HAProxy may never finish discarding the body, and then neither reuses nor closes this connection.
async fn upload(address: SocketAddr, path: &str, seed: u64) -> Result<()> {
    let mut random = fastrand::Rng::with_seed(seed);
    for _ in 0..REQUESTS / CLIENTS {
        let length = random.usize(50_000..250_000);
        let head = format!("POST {path} HTTP/1.1\r\nHost: down.test\r\nContent-Length: {length}\r\n\r\n");
        let mut connection = TcpStream::connect(address).await?;
        connection.write_all((head + &"x".repeat(length)).as_bytes()).await?;

        let mut start = [0; 12];
        let read = timeout(Duration::from_secs(10), connection.read_exact(&mut start)).await;
        read.with_context(|| format!("POST {path} hangs"))??;
        ensure!(&start == b"HTTP/1.1 503", "POST {path} gets {}", start.escape_ascii());
    }
    Ok(())
}

async fn read(address: SocketAddr, path: &str) -> Result<()> {
    let request = format!("GET {path} HTTP/1.1\r\nHost: up.test\r\n\r\n");
    let mut connection = Connection::open(address).await?;
    for _ in 0..REQUESTS / CLIENTS {
        let response = connection
            .request(&request)
            .await
            .with_context(|| format!("GET {path}"))?;
        ensure!(response.status == 200, "GET {path} gets {}", response.status);
    }
    Ok(())
}
