//! Routes that change a path to that of an Ingress.

use anyhow::Result;
use haptic_e2e::{Curl, HaproxyBuild, Haptic, on_haproxy};
use serde_json::json;

use super::{CLOSED, CONFIG, PORT, address, object, open_shared, result, route_for, site};

const OPERATOR_RULE: &str = r"  templateSnippets:
    routed/50-alias:
      template: |
        http-request replace-path ^/app/alias/(.*) /old/\1
";

async fn only_moved_paths_get_the_guards_of_ingresses(haproxy: HaproxyBuild) -> Result<()> {
    let (shop, _) = open_shared(&json!({})).await?;
    shop.add_libraries(&["annotations"])?;
    shop.add_plugin("nginx")?;
    shop.edit(CONFIG, "  templateSnippets:\n", OPERATOR_RULE)?;
    let mut route = route_for("app", "half.test", &json!({ "value": "/app" }), false);
    route["spec"]["parentRefs"] = json!([{ "name": "shared" }, { "name": "edge" }]);
    let spec = json!({
        "targetRefs": [{ "group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "app" }],
        "nginxServerSnippet": "rewrite /old/(.*)$ /$1 last;",
    });
    let mut policy = object("RoutePolicy", "rewrite", spec);
    policy["apiVersion"] = "haptic.rs/v1alpha1".into();
    let root = site("root", "half.test", "/", &[])?;
    let admin = site("admin", "half.test", "/admin", &[CLOSED])?;
    shop.apply("objects", &[route, policy, root, admin])?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;

    for prefix in ["/app/alias", "/app/old"] {
        let open = format!("{prefix}/help");
        let guarded = format!("{prefix}/admin");
        assert_eq!(result(&shop, "half.test", &open).await?, "new-1", "{open}");
        assert_eq!(result(&shop, "half.test", &guarded).await?, "403", "{guarded}");
        let over_http2 = shop
            .curl_tls("half.test", &guarded)
            .arguments(&["--http2"])
            .send()
            .await?;
        assert_eq!(over_http2.status, 403, "{guarded}");
        let on_own_address = Curl::new(address(&shop, PORT), &format!("http://half.test{guarded}"))
            .send()
            .await?;
        assert_eq!(on_own_address.served_by(), Some("new-1"), "{guarded}");
    }
    Ok(())
}

on_haproxy!(only_moved_paths_get_the_guards_of_ingresses:
    #[ignore = "make test-proxy, long"]
    only_moved_paths_get_the_guards_of_ingresses_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    only_moved_paths_get_the_guards_of_ingresses_on_3_4 = "3.4",
);
