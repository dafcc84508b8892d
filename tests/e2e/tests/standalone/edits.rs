//! An edit takes effect although more follow, and fails no request that it overtakes.

use std::{net::SocketAddr, time::Duration};

use anyhow::{Result, ensure};
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, Shop, eventually, get, ingress, on_haproxy, service};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
    time::interval,
};

on_haproxy!(waiting_request_keeps_its_backend:
    #[ignore = "make test-proxy"] a_waiting_request_survives_an_edit_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] a_waiting_request_survives_an_edit_on_3_4 = "3.4",
);

async fn waiting_request_keeps_its_backend(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations"])?;
    let address = SocketAddr::new(shop.address(41).parse()?, 9000);
    let login = TcpListener::bind(address).await?;
    let write_route = |option: (&str, &str)| {
        let annotations = [("haptic.rs/auth-url", "http://login.shop.svc/verify"), option];
        let route = ingress("edited", "edited.localhost", "/", &annotations, "web");
        shop.apply("edited", &[service("login", address, None), route])
    };
    write_route(("haptic.rs/hsts", "max-age=1"))?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;

    // The request has selected its backend once the login service sees it.
    let response = tokio::spawn(get(shop.http(), "edited.localhost", "/"));
    let (mut verification, _) = login.accept().await?;
    ensure!(verification.read(&mut [0; 4096]).await? > 0);
    let backends = haptic.worker("show backend")?;
    let previous = haptic.wait_until_deployed(None).await;
    write_route(("haptic.rs/connect-timeout", "3s"))?;
    haptic.wait_until_deployed(Some(&previous)).await;
    verification.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await?;

    let response = response.await??;
    ensure!(response.served_by().is_some(), "{response:?}");
    let is_replaced = async || {
        let current = haptic.worker("show backend").ok()?;
        backends.lines().find(|name| !current.lines().any(|own| own == *name))
    };
    eventually("the old backend is removed", is_replaced).await;
    Ok(())
}

on_haproxy!(continuous_edits:
    #[ignore = "make test-proxy"] continuous_edits_of_the_configuration_take_effect = "3.4",
);

async fn continuous_edits(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["gateway", "annotations"])?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    let original = shop.read(CONFIG)?;

    // Each edit comes before the validation of the last one has ended.
    let edit = async {
        let mut ticks = interval(Duration::from_millis(200));
        for number in 0.. {
            ticks.tick().await;
            let rule = format!("http-response set-header X-Edit {number}\n        errorfile 503");
            shop.write(CONFIG, &original.replace("errorfile 503", &rule))?;
        }
        anyhow::Ok(())
    };
    let has_edit = async || {
        let response = get(shop.http(), "shop.localhost", "/").await.ok()?;
        response.header("x-edit").map(drop)
    };
    tokio::select! {
        edited = edit => edited,
        () = eventually("an edit takes effect", has_edit) => Ok(()),
    }
}
