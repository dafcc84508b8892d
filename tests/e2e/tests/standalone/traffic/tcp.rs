//! TCP services.

use std::net::SocketAddr;

use anyhow::Result;
use haptic_e2e::{CONFIG, Curl, HaproxyBuild, Haptic, SLICES, Shop, eventually, on_haproxy, service};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

use super::logged;

async fn tcp_services(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let endpoint = SocketAddr::new(shop.address(70).parse()?, 9000);
    let listener = TcpListener::bind(endpoint).await?;
    shop.apply("mail", &[service("mail", endpoint, None)])?;
    shop.edit(
        CONFIG,
        "  libraryRefs:\n",
        "  libraryRefs:\n    - {name: tcp, revision: '1'}\n",
    )?;
    let entry =
        |port: u16, service: &str| json!({ "port": port, "namespace": "shop", "service": service, "service_port": 80 });
    let mut services = json!({ "web": entry(9100, "web"), "mail": entry(9101, "mail"), "gone": entry(9102, "gone") });
    services["mail"]["send_proxy"] = true.into();
    services["mail"]["service_port"] = "http".into();
    shop.configure(&json!({ "tcp_services": services, "proxy_protocol_sources": [shop.address(60)] }))?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let address = |port| SocketAddr::new(shop.http().ip(), port);
    haptic.wait_for_message(0, &["Service shop/gone does not exist"]).await;

    // The server speaks first, and learns the client's address.
    let mut client = TcpStream::connect(address(9101)).await?;
    let (mut server, _) = listener.accept().await?;
    let mut header = [0; 28];
    server.read_exact(&mut header).await?;
    assert!(header.starts_with(b"\r\n\r\n\0\r\nQUIT\n"));
    assert_eq!(header[24..26], client.local_addr()?.port().to_be_bytes());
    server.write_all(b"220 ready").await?;
    client.write_all(b"QUIT").await?;
    server.read_exact(&mut [0; 4]).await?;
    drop(server);
    let mut greeting = String::new();
    client.read_to_string(&mut greeting).await?;
    assert_eq!(greeting, "220 ready");
    drop(client);
    let line = logged(&haptic, "tcp:mail").await?;
    assert_eq!((&line["service"], &line["bytes_sent"]), (&json!("mail"), &json!(9)));

    let request = Curl::new(address(9100), "http://any.test/");
    let response = request
        .clone()
        .source(&shop.address(60))
        .arguments(&["--haproxy-protocol"])
        .send()
        .await?;
    assert!(response.served_by().is_some_and(|name| name.starts_with("web-")));
    let processes = haptic.processes()?;
    shop.edit(SLICES, &shop.address(11), &shop.address(12))?;
    eventually("traffic to one endpoint", async || {
        for _ in 0..4 {
            request.send().await.ok()?.served_by().filter(|name| *name == "web-2")?;
        }
        Some(())
    })
    .await;
    assert_eq!(haptic.processes()?, processes);

    // An address list and a connection limit need no reload either.

    services["web"]["allow_list"] = json!([shop.address(61)]);
    services["mail"]["connection_limit"] = 1.into();
    shop.configure(&json!({ "tcp_services": services }))?;
    eventually("the address list", async || request.send().await.is_err().then_some(())).await;
    let request = request.source(&shop.address(61));
    assert_eq!(request.send().await?.status, 200);

    let _first = TcpStream::connect(address(9101)).await?;
    let _accepted = listener.accept().await?;
    let mut second = TcpStream::connect(address(9101)).await?;
    assert_eq!(second.read(&mut [0; 1]).await.unwrap_or(0), 0);
    assert_eq!(haptic.processes()?, processes);

    shop.configure(&json!({ "tcp_services": { "web": entry(8080, "web") } }))?;
    haptic
        .wait_for_message(0, &["spec.extraContext.tcp_services.web.port is 8080"])
        .await;
    assert_eq!(request.send().await?.status, 200);
    Ok(())
}

on_haproxy!(tcp_services:
    #[ignore = "make test-proxy, long"]
    proxies_tcp_services_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    proxies_tcp_services_on_3_4 = "3.4",
);
