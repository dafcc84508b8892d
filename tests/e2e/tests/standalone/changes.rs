//! Changes under load: runtime changes cause no reload, and no change fails a request.

use std::fs;

use anyhow::Result;
use haptic_e2e::{
    CONFIG, Certificate, Connection, HaproxyBuild, Haptic, Load, RunOptions, SLICES, Shop, eventually, get, on_haproxy,
    tls::{self, Sni},
};

async fn new_route(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let host = "new.shop.localhost";
    assert_eq!(get(shop.http(), host, "/").await?.status, 404);
    let before = haptic.processes()?;
    let reloads = u64::from(!haproxy.has_dynamic_backends());
    let load = Load::start(shop.http(), &Shop::targets());
    load.wait_for_requests(300).await;

    let printed = haptic.lines().len();
    shop.write("standalone/new.yaml", &shop.route("new", host))?;
    eventually("the new route", async || {
        get(shop.http(), host, "/").await.ok()?.served_by().map(|_| ())
    })
    .await;
    for _ in 0..50 {
        let response = get(shop.http(), host, "/").await?;
        assert!(
            response.served_by().is_some_and(|name| name.starts_with("new-")),
            "the new route must keep working: {response:?}"
        );
    }
    load.wait_for_requests(600).await;
    let added = haptic.processes()?;
    assert_eq!(
        added.reloads - before.reloads,
        reloads,
        "a new route on {}",
        haproxy.version
    );
    if reloads == 0 {
        assert_eq!(added.worker, before.worker);
    } else {
        let reasons = haptic.lines_with(printed, &["reload", "backend"]);
        assert!(
            !reasons.is_empty(),
            "the reload reason must be logged:\n{}",
            haptic.lines()[printed..].join("\n")
        );
        assert!(
            haptic.status_text("pods").contains("backend"),
            "the status must give the reload reason: {}",
            haptic.status_text("pods")
        );
    }

    shop.remove("standalone/new.yaml")?;
    eventually("the route to be removed", async || {
        get(shop.http(), host, "/")
            .await
            .ok()
            .filter(|response| response.status == 404)
            .map(|_| ())
    })
    .await;
    let expected_reloads = added.reloads + reloads;
    eventually("the reload for the removal", async || {
        haptic.processes().ok().filter(|now| now.reloads >= expected_reloads)
    })
    .await;
    load.wait_for_requests(600).await;
    assert_eq!(
        haptic.processes()?.reloads,
        expected_reloads,
        "reloads after removing a route on {}",
        haproxy.version
    );
    assert!(
        !haptic.config()?.contains("shop_new"),
        "the removed route's backend must be gone"
    );
    load.finish().await.assert_clean();
    Ok(())
}

on_haproxy!(new_route:
    #[ignore = "make test"]
    adds_a_route_with_one_reload_and_no_failed_request_on_3_2 = "3.2",
    #[ignore = "make test"]
    adds_a_route_with_no_reload_and_no_failed_request_on_3_4 = "3.4",
);

async fn rotation(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let api = shop.issue("api-tls", "api.shop.localhost")?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let before = haptic.processes()?;
    let load = Load::start(shop.http(), &Shop::targets());
    load.wait_for_requests(300).await;

    let web = shop.issue("shop-tls", "shop.localhost")?;
    wait_for_certificate(&shop, Sni::Name("shop.localhost"), &web).await;
    let default = shop.issue("default-tls", "default.shop.localhost")?;
    wait_for_certificate(&shop, Sni::Absent, &default).await;
    wait_for_certificate(&shop, Sni::Name("nobody.localhost"), &default).await;
    wait_for_certificate(&shop, Sni::Name("api.shop.localhost"), &api).await;
    wait_for_certificate(&shop, Sni::Name("shop.localhost"), &web).await;

    load.wait_for_requests(300).await;
    load.finish().await.assert_clean();
    assert_eq!(haptic.processes()?, before, "a new certificate must not cause a reload");
    Ok(())
}

async fn wait_for_certificate(shop: &Shop, sni: Sni<'_>, expected: &Certificate) {
    eventually(&format!("the new certificate for {sni:?}"), async || {
        let (response, leaf) = tls::get(shop.https(), sni, "shop.localhost").await.ok()?;
        (response.served_by().is_some() && leaf == expected.der).then_some(())
    })
    .await;
}

on_haproxy!(rotation:
    #[ignore = "make test"]
    rotates_certificates_without_reload_on_3_2 = "3.2",
    #[ignore = "make test"]
    rotates_certificates_without_reload_on_3_4 = "3.4",
);

/// Two Ingresses each have a Secret. One Secret has the wrong key at startup, and again later at run time.
async fn wrong_key(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let web = shop.issue("shop-tls", "shop.localhost")?;
    let corrupt = || {
        let wrong = Certificate::issue("api.shop.localhost")?.with_key_from(&web);
        shop.write("common/generated/api-tls.yaml", &wrong.manifest("api-tls"))
    };
    corrupt()?;
    let haptic = Haptic::start(&shop, &haproxy, RunOptions::default())?;
    wait_for_certificate(&shop, Sni::Name("shop.localhost"), &web).await;
    haptic.wait_for_message(0, &["ssl/shop_api-tls.pem", "next step"]).await;
    let objects = eventually("the Ingress in the status", async || {
        Some(haptic.status_text("objects")).filter(|text| text.contains("api"))
    })
    .await;
    assert!(!objects.contains(web.key()), "{objects}");

    // Fixing only the Secret is enough for its certificate to be served.
    let api = shop.issue("api-tls", "api.shop.localhost")?;
    wait_for_certificate(&shop, Sni::Name("api.shop.localhost"), &api).await;

    corrupt()?;
    let renewed = shop.issue("shop-tls", "shop.localhost")?;
    wait_for_certificate(&shop, Sni::Name("shop.localhost"), &renewed).await;
    wait_for_certificate(&shop, Sni::Name("api.shop.localhost"), &api).await;
    assert!(get(shop.http(), "api.shop.localhost", "/").await?.served_by().is_some());
    assert!(get(shop.http(), "shop.localhost", "/").await?.served_by().is_some());
    Ok(())
}

on_haproxy!(wrong_key:
    #[ignore = "make test"]
    wrong_key_affects_only_its_own_certificate_on_3_2 = "3.2",
    #[ignore = "make test"]
    wrong_key_affects_only_its_own_certificate_on_3_4 = "3.4",
);

async fn flapping(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let before = haptic.processes()?;
    // Open a WebSocket-like tunnel to each of the two pods.
    let mut tunnels = Vec::new();
    for _ in 0..2 {
        let mut connection = Connection::open(shop.http()).await?;
        connection
            .request("GET / HTTP/1.1\r\nHost: shop.localhost\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n")
            .await?;
        tunnels.push(connection);
    }
    let slices = shop.read(SLICES)?;
    let pod = "\n    targetRef: {kind: Pod, namespace: shop, name: web-2}";
    for _ in 0..3 {
        shop.edit(
            SLICES,
            &format!("{{ready: true}}{pod}"),
            &format!("{{ready: false}}{pod}"),
        )?;
        eventually("web-2 to be in maintenance with an open connection", async || {
            let stat = haptic.worker("show stat -1 4 -1").ok()?;
            stat.lines()
                .any(|line| line.contains(",web-2,0,0,1,") && line.contains(",MAINT,"))
                .then_some(())
        })
        .await;
        shop.write(SLICES, &slices)?;
        eventually("a response from web-2", async || {
            (get(shop.http(), "shop.localhost", "/").await.ok()?.served_by()? == "web-2").then_some(())
        })
        .await;
    }
    assert_eq!(
        haptic.processes()?,
        before,
        "a pod that becomes ready again must not cause a reload"
    );
    assert!(!tunnels.iter().any(Connection::closed_while_idle));
    Ok(())
}

on_haproxy!(flapping:
    #[ignore = "make test"]
    flapping_pod_with_an_open_connection_causes_no_reload_on_3_2 = "3.2",
    #[ignore = "make test"]
    flapping_pod_with_an_open_connection_causes_no_reload_on_3_4 = "3.4",
);

async fn drift(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let deployment = "deployment: {driftPreventionInterval: 200ms, minDeploymentInterval: 0s}";
    shop.edit(CONFIG, "\nspec:\n", &format!("\nspec:\n  {deployment}\n"))?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let set = haptic.file_set()?;
    let before = haptic.processes()?;
    let load = Load::start(shop.http(), &Shop::targets());
    load.wait_for_requests(500).await;
    assert_eq!(
        haptic.processes()?,
        before,
        "a drift check without drift must not cause a reload"
    );

    let edits = [
        ("maps/path-prefix.map", Some("edited by hand\n")),
        ("general/503.http", None),
        ("maps/stray.map", Some("")),
    ];
    for (name, content) in edits {
        let path = shop.state().join("haproxy").join(name);
        let skip = haptic.lines().len();
        match content {
            Some(content) => fs::write(path, content)?,
            None => fs::remove_file(path)?,
        }
        // HAProxy reads whatever is on disk, so the next edit must not coincide with the reload that repairs this one.
        haptic
            .wait_for_message(skip, &["drift prevention", r#""mode":"reload""#])
            .await;
        assert!(haptic.file_set()? == set, "{name} was not restored");
    }
    load.wait_for_requests(500).await;
    load.finish().await.assert_clean();
    Ok(())
}

on_haproxy!(drift:
    #[ignore = "make test"]
    drift_prevention_restores_modified_files = "3.4",
);
