//! With older rules too, a user's `http-request allow` takes no request past access control.

use anyhow::Result;
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, Shop, get, ingress, on_haproxy};
use serde_json::{Value, json};

use super::{FIFTH_RELEASE, FOURTH_RELEASE, THIRD_RELEASE, fixture};
use crate::product::read;

#[derive(Clone, Copy, Debug)]
enum OlderRules {
    Edition(&'static str),
    /// An edited copy of the library `routing` from this release.
    Routing(&'static str),
}

/// The snippets that allow the paths under their own name.
const SNIPPETS: [&str; 5] =
    ["frontend/40-own", "routing-path/10-own", "routed/00-own", "routed/40-own", "filters/50-own"];
const ALLOWED: &str = "127.0.0.9";

on_haproxy!(own_rules:
    #[ignore = "make test-proxy, long"] own_rules_skip_no_access_control_on_3_0 = "3.0",
    #[ignore = "make test-proxy"] own_rules_skip_no_access_control_on_3_4 = "3.4",
);

async fn own_rules(haproxy: HaproxyBuild) -> Result<()> {
    for rules in [
        OlderRules::Edition("v1"),
        OlderRules::Edition("v2"),
        OlderRules::Routing(THIRD_RELEASE),
        OlderRules::Routing(FOURTH_RELEASE),
        OlderRules::Routing(FIFTH_RELEASE),
    ] {
        let shop = shop_with(rules).await?;
        let _haptic = Haptic::serve(&shop, &haproxy).await?;
        for snippet in SNIPPETS {
            // The second path has the open route, but a backend may read it as the protected one.
            for (host, path) in [("closed.test", format!("/{snippet}")), ("mixed.test", format!("/admin;x/{snippet}"))]
            {
                assert_eq!(get(shop.http(), host, &path).await?.served_by(), None, "{rules:?}: {host}{path}");
            }
        }
        for path in ["/", "/routed/40-own", "/filters/50-own"] {
            assert_eq!(get(shop.http(), "shop.localhost", path).await?.status, 200, "{rules:?}: {path}");
        }
        assert_eq!(get(shop.http(), "shop.localhost", "/a//b").await?.status, 200, "{rules:?}");
        assert_eq!(get(shop.http(), "closed.test", "/").await?.status, 403, "{rules:?}");
        assert_eq!(shop.curl("closed.test", "/").source(ALLOWED).send().await?.status, 200, "{rules:?}");
    }
    Ok(())
}

async fn shop_with(rules: OlderRules) -> Result<Shop> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["routing", "annotations"])?;
    let mut config: Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
    for snippet in SNIPPETS {
        let rule = format!("http-request allow if {{ path_end /{snippet} }}");
        config["spec"]["templateSnippets"][snippet]["template"] = rule.into();
    }
    match rules {
        OlderRules::Edition(name) => config["spec"]["templating"]["libraryEdition"] = name.into(),
        OlderRules::Routing(release) => {
            let mut copy: Value = serde_norway::from_str(&read(&fixture(release, "libraries/routing.yaml"))?)?;
            copy["spec"]["templateSnippets"]["frontend/41-edited"] = json!({ "template": "# edited" });
            shop.write("common/libraries/routing.yaml", &copy.to_string())?;
            let references = config["spec"]["libraryRefs"].as_array_mut().into_iter().flatten();
            for reference in references.filter(|reference| reference["name"] == "routing") {
                reference["bundled"] = false.into();
            }
        }
    }
    shop.write(CONFIG, &serde_norway::to_string(&config)?)?;
    let protection = [("haptic.rs/allow-list", ALLOWED)];
    let routes = [
        ingress("closed", "closed.test", "/", &protection, "web"),
        ingress("open", "mixed.test", "/", &[], "web"),
        ingress("admin", "mixed.test", "/admin", &protection, "web"),
    ];
    shop.apply("routes", &routes)?;
    Ok(shop)
}
