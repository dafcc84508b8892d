//! No connection hangs after an early response or a half close, and a slow handshake succeeds.

use std::{net::SocketAddr, time::Duration};

use anyhow::{Result, ensure};
use haptic_e2e::{CONFIG, Connection, HaproxyBuild, Haptic, Shop, eventually, get, ingress, on_haproxy, service};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional},
    net::{TcpListener, TcpStream},
    time::sleep,
};

/// Adds the route `HOST.localhost` to a Service whose only pod is the returned listener.
async fn add_route(shop: &Shop, name: &str, annotations: &[(&str, &str)]) -> Result<TcpListener> {
    let address = SocketAddr::new(shop.address(41).parse()?, 9000);
    let route = ingress(name, &format!("{name}.localhost"), "/", annotations, name);
    shop.apply(name, &[service(name, address, None), route])?;
    Ok(TcpListener::bind(address).await?)
}

async fn read_head(stream: &mut TcpStream) -> Result<String> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await?);
    }
    Ok(String::from_utf8(head)?.to_lowercase())
}

on_haproxy!(early_responses:
    #[ignore = "make test-proxy"] only_an_early_response_closes_its_connection_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] only_an_early_response_closes_its_connection_on_3_4 = "3.4",
);

async fn early_responses(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    // The pod closes each connection, and HAProxy could reuse one before it notices that.
    shop.configure(&json!({ "backend_idle_seconds": 0 }))?;
    let pod = add_route(&shop, "early", &[]).await?;
    let guarded = [
        ingress(
            "listed",
            "listed.localhost",
            "/",
            &[("haptic.rs/allow-list", "192.0.2.1")],
            "web",
        ),
        ingress(
            "small",
            "small.localhost",
            "/",
            &[("haptic.rs/max-body-size", "1k")],
            "web",
        ),
    ];
    shop.apply("guarded", &guarded)?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    let upload = |host: &str, headers: &str| {
        format!("POST / HTTP/1.1\r\nHost: {host}.localhost\r\n{headers}Content-Length: 49000\r\n\r\nstart")
    };

    for (host, status) in [("listed", 403), ("small", 413), ("unknown", 404)] {
        let response = Connection::open(shop.http()).await?.request(&upload(host, "")).await?;
        ensure!(
            response.status == status && response.wants_close(),
            "{host}: {response:?}"
        );
    }

    // The pod responds before, or after, the rest of the body.
    for (headers, rest, wants_close) in [
        ("", 0, true),
        ("", 48_995, false),
        ("Authorization: NTLM a\r\n", 0, false),
    ] {
        let mut client = TcpStream::connect(shop.http()).await?;
        client.write_all(upload("early", headers).as_bytes()).await?;
        let (mut server, _) = tokio::time::timeout(Duration::from_secs(10), pod.accept()).await??;
        read_head(&mut server).await?;
        client.write_all(&vec![b'x'; rest]).await?;
        server.read_exact(&mut vec![0; "start".len() + rest]).await?;
        server
            .write_all(b"HTTP/1.1 401 No\r\nContent-Length: 0\r\n\r\n")
            .await?;

        let head = read_head(&mut client).await?;
        ensure!(
            head.contains("connection: close") == wants_close,
            "{headers}{rest}: {head}"
        );
    }
    Ok(())
}

on_haproxy!(half_closed_tunnels:
    #[ignore = "make test-proxy"] a_half_closed_tunnel_ends_once_it_is_idle_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] a_half_closed_tunnel_ends_once_it_is_idle_on_3_4 = "3.4",
);

async fn half_closed_tunnels(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.configure(&json!({ "half_closed_seconds": 1 }))?;
    let pod = add_route(&shop, "socket", &[]).await?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let upgrade = async || {
        let headers = "Connection: upgrade\r\nUpgrade: chat\r\n\r\n";
        let mut client = TcpStream::connect(shop.http()).await?;
        let request = format!("GET / HTTP/1.1\r\nHost: socket.localhost\r\n{headers}");
        client.write_all(request.as_bytes()).await?;
        let (mut server, _) = pod.accept().await?;
        read_head(&mut server).await?;
        server
            .write_all(format!("HTTP/1.1 101 Switching\r\n{headers}").as_bytes())
            .await?;
        read_head(&mut client).await?;
        anyhow::Ok((client, server))
    };

    // The pod ignores the close of a client whose worker a reload has replaced.
    let (client, _server) = upgrade().await?;
    let old_worker = haptic.processes()?.worker;
    let previous = haptic.wait_until_deployed(None).await;
    shop.edit(CONFIG, "X-Shop-Network", "X-Other-Network")?;
    haptic.wait_until_deployed(Some(&previous)).await;
    let (mut quiet_client, mut quiet_server) = upgrade().await?;
    let (mut reader, mut writer) = upgrade().await?;
    reader.shutdown().await?;
    drop(client);

    // A half-closed tunnel with data outlasts several sweeps, and so does an idle one that is open.
    for byte in 0..20 {
        writer.write_u8(byte).await?;
        ensure!(reader.read_u8().await? == byte);
        sleep(Duration::from_millis(200)).await;
    }
    let has_exited = async || (!haptic_e2e::is_alive(old_worker)).then_some(());
    eventually("the old worker exits", has_exited).await;
    ensure!(
        tokio::time::timeout(Duration::from_secs(30), reader.read_u8())
            .await?
            .is_err()
    );
    quiet_client.write_u8(7).await?;
    ensure!(quiet_server.read_u8().await? == 7);
    Ok(())
}

on_haproxy!(slow_handshake:
    #[ignore = "make test-proxy"] a_slow_tls_handshake_succeeds_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] a_slow_tls_handshake_succeeds_on_3_4 = "3.4",
);

async fn slow_handshake(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations"])?;
    let annotations = [
        ("haptic.rs/backend-protocol", "https"),
        ("haptic.rs/backend-server-name", "shop.localhost"),
        ("haptic.rs/upstream-host", "shop.localhost"),
    ];
    let pod = add_route(&shop, "slow", &annotations).await?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;

    // The pod delays each connection, and passes it on to the shop's own TLS port.
    let https = shop.https();
    tokio::spawn(async move {
        while let Ok((mut connection, _)) = pod.accept().await {
            tokio::spawn(async move {
                sleep(Duration::from_millis(1300)).await;
                copy_bidirectional(&mut connection, &mut TcpStream::connect(https).await?).await
            });
        }
    });

    let response = get(shop.http(), "slow.localhost", "/").await?;
    ensure!(response.status == 200, "{response:?}");
    Ok(())
}
