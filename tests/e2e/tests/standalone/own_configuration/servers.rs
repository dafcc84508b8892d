//! After endpoint changes, a worker selects the servers that a fresh one does.

use anyhow::Result;
use haptic_e2e::{HaproxyBuild, Shop, eventually, get, on_haproxy};
use serde_json::{Value, json};

use super::{DEFAULTS, bundled, serve, write_service};

const PODS: &str = r#"{{ service_servers("app", 80) }}"#;

fn spec(sections: &str) -> Value {
    let template = format!("{{% from 'service-servers' import service_servers %}}\n{sections}\n");
    json!({ "libraryRefs": bundled(&["service-servers"]), "haproxyConfig": { "template": template } })
}

async fn choices(shop: &Shop) -> Result<Vec<String>> {
    let mut chosen = Vec::new();
    for host in ["written", "declared", "first"] {
        for number in 0..40 {
            let response = get(shop.http(), host, &format!("/{number}")).await?;
            assert_eq!(response.status, 200, "{host}");
            chosen.push(format!("{host}/{number} {}", response.body));
        }
    }
    Ok(chosen)
}

async fn same_choices(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let spec = spec(&format!(
        "global\ndaemon\n{DEFAULTS}balance uri\nhash-type consistent\nfrontend web\nbind :8080\nuse_backend %[hdr(host)]\n\
         backend written\n{PODS}\nlisten first\nbind :8090\nstats auth admin:hidden\nbalance first\n{PODS}\n\
         {{% call backend('declared') %}}{PODS}{{% endcall %}}"
    ));
    write_service(&shop, "app", [80, 9002], &[])?;
    let mut haptic = serve(&shop, &haproxy, &spec).await?;
    let worker = haptic.processes()?.worker;
    for pods in [
        &[("c", 23), ("d", 22)][..],
        &[("a", 21), ("c", 23)],
        &[("a", 21), ("b", 23), ("c", 22)],
    ] {
        let previous = haptic.deployed_plan();
        write_service(&shop, "app", [80, 9002], pods)?;
        haptic.wait_until_deployed(previous.as_deref()).await;
    }
    assert_eq!(haptic.processes()?.worker, worker, "HAProxy has reloaded");
    let changed = choices(&shop).await?;

    let config = get(shop.debug(), "localhost", "/debug/haproxy.cfg").await?.body;
    assert!(
        config.contains("listen first") && !config.contains("hidden"),
        "{config}"
    );
    let page = get(shop.debug(), "localhost", "/").await?.body;
    assert_eq!(page.matches(">3 of 3<").count(), 3, "{page}");

    haptic.stop().await;
    let _fresh = serve(&shop, &haproxy, &spec).await?;
    assert_eq!(
        changed,
        eventually("a fresh HAProxy", async || choices(&shop).await.ok()).await
    );
    Ok(())
}

on_haproxy!(same_choices:
    #[ignore = "make test"] same_choices_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] same_choices_on_3_0 = "3.0",
);

/// Without a reset, the server would need a hundred checks to come up at its new address.
async fn health_is_reset(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let spec = spec(&format!(
        "{DEFAULTS}listen app\nbind :8080\ndefault-server check inter 1s rise 100\n{PODS}"
    ));
    write_service(&shop, "app", [80, 9002], &[("a", 99)])?;
    let haptic = serve(&shop, &haproxy, &spec).await?;
    eventually("a failed check", async || {
        haptic
            .worker("show stat")
            .ok()
            .filter(|statistics| statistics.contains(",DOWN,"))
    })
    .await;
    let worker = haptic.processes()?.worker;
    let previous = haptic.deployed_plan();
    write_service(&shop, "app", [80, 9002], &[("a", 21)])?;
    haptic.wait_until_deployed(previous.as_deref()).await;
    assert_eq!(get(shop.http(), "any", "/").await?.served_by(), Some("api-1"));
    assert_eq!(haptic.processes()?.worker, worker);
    Ok(())
}

on_haproxy!(health_is_reset:
    #[ignore = "make test-proxy"] health_is_reset_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] health_is_reset_on_3_0 = "3.0",
);

/// The second backend is added at run time where HAProxy can do that.
async fn backends_inherit(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let mut spec = spec(&format!(
        "{}option httpchk\nhttp-check expect string api-2\ndefault-server check inter 100ms\n\
         frontend web\nbind :8080\nuse_backend %[str(late)]\n{{{{ render_each('unit', resources.services.list()) }}}}",
        DEFAULTS.replace("http", "tcp")
    ));
    spec["templateSnippets"]["unit"]["template"] = "{% from 'service-servers' import service_servers %}\
        {% call backend(item.metadata.name) %}{{ service_servers(item.metadata.name, 80) }}{% endcall %}"
        .into();
    let haptic = serve(&shop, &haproxy, &spec).await?;
    let worker = haptic.processes()?.worker;
    write_service(&shop, "late", [80, 9002], &[("a", 21), ("b", 22)])?;
    let stat = eventually("the inherited check", async || {
        haptic
            .worker("show stat late 6 -1")
            .ok()
            .filter(|statistics| statistics.contains(",DOWN,"))
    })
    .await;
    assert!(stat.contains(",tcp,") && !stat.contains(",http,"), "{stat}");
    for _ in 0..8 {
        assert_eq!(get(shop.http(), "any", "/").await?.served_by(), Some("api-2"));
    }
    assert_eq!(haptic.processes()?.worker == worker, haproxy.has_dynamic_backends());
    Ok(())
}

on_haproxy!(backends_inherit:
    #[ignore = "make test-proxy"] backends_inherit_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] backends_inherit_on_3_0 = "3.0",
);

/// No resolver sends a query for a name with an empty label.
async fn names_need_not_resolve(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let servers = format!("server gone -gone.invalid:80\n{PODS}");
    let spec = spec(&format!(
        "global\nlog logs..invalid:5514 local0 emerg\n{DEFAULTS}listen app\nbind :8080\n{servers}"
    ));
    write_service(&shop, "app", [80, 9002], &[("a", 21)])?;
    let haptic = serve(&shop, &haproxy, &spec).await?;
    assert_eq!(get(shop.http(), "any", "/").await?.served_by(), Some("api-1"));
    for name in ["logs..invalid", "-gone.invalid"] {
        haptic.wait_for_message(0, &[name, "resolve"]).await;
    }
    Ok(())
}

on_haproxy!(names_need_not_resolve:
    #[ignore = "make test-proxy"] names_need_not_resolve_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] names_need_not_resolve_on_3_0 = "3.0",
);
