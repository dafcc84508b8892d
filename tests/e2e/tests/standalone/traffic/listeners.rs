//! Both IP families, and the socket types of `bind()`.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

use anyhow::Result;
use haptic_e2e::{CONFIG, Curl, HaproxyBuild, Haptic, RunOptions, Shop, on_haproxy};
use serde_json::json;

use super::SHOP;

async fn both_families(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let reserved = [TcpListener::bind("0.0.0.0:0")?, TcpListener::bind("0.0.0.0:0")?];
    let [http, https] = reserved.map(|listener| listener.local_addr().map_or(0, |address| address.port()));
    shop.configure(&json!({ "bind_address": "", "http_port": http, "https_port": https }))?;
    let haptic = Haptic::start(&shop, &haproxy, RunOptions::default())?;
    for (scheme, port) in [("http", http), ("https", https)] {
        let request = |address| Curl::new(SocketAddr::new(address, port), &format!("{scheme}://{SHOP}/"));
        request(Ipv4Addr::LOCALHOST.into()).until(200).await;
        let received = request(Ipv4Addr::LOCALHOST.into()).reflect().await?;
        assert_eq!(received.header("x-forwarded-for"), Some("127.0.0.1"));
        if TcpListener::bind("[::1]:0").is_ok() {
            assert_eq!(
                request(Ipv6Addr::LOCALHOST.into())
                    .reflect()
                    .await?
                    .header("x-forwarded-for"),
                Some("::1")
            );
        }
    }
    assert!(
        !haptic.status_text("config").contains("arning"),
        "{}",
        haptic.status_text("config")
    );
    Ok(())
}

on_haproxy!(both_families:
    #[ignore = "make test-proxy, long"]
    listens_on_ipv4_and_ipv6_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    listens_on_ipv4_and_ipv6_on_3_4 = "3.4",
);

async fn socket_types(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let path = shop.state().join("extra.sock");
    let name = format!("haptic-test-{}", shop.address(1));
    let path = path.to_string_lossy();
    let template = format!(
        "frontend extra from haptic\n{{{{ bind('extra', '9100-9102', address=bind_address) }}}}\n\
         {{{{ bind('extra', address='unix@{path}', mode=600) }}}}\n{{{{ bind('extra', address='abnsz@{name}') \
         }}}}\nhttp-request return status 204\n"
    );
    let snippet = format!(
        "  templateSnippets:\n    frontends/60-extra: {}\n",
        json!({ "template": template })
    );
    shop.edit(CONFIG, "  templateSnippets:\n", &snippet)?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    let request = |port| Curl::new(SocketAddr::new(shop.http().ip(), port), "http://extra.test/");
    for port in 9100..=9102 {
        assert_eq!(request(port).send().await?.status, 204);
    }
    assert_eq!(
        request(9).arguments(&["--unix-socket", &path]).send().await?.status,
        204
    );
    assert_eq!(
        request(9)
            .arguments(&["--abstract-unix-socket", &name])
            .send()
            .await?
            .status,
        204
    );
    Ok(())
}

on_haproxy!(socket_types:
    #[ignore = "make test-proxy, long"]
    binds_ranges_and_local_sockets_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    binds_ranges_and_local_sockets_on_3_4 = "3.4",
);
