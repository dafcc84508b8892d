//! The map of direct hosts follows every change of the maps from which it is derived.

use haptic_model::{MinorVersion, Rendered, translation::SHORTCUT_MAP};
use haptic_pipeline::testing::raw;
use haptic_render::{Inputs, Memo, Quarantined};
use haptic_store::{RawChange, Store};
use serde_json::json;

use super::{Fixture, text};

/// Each ConfigMap adds the entries in its field `lines`, so the test needs no kind of route.
const ENTRY: &str = "{% for map, key, value in item.data.lines | fromjson %}{{ map_entry(map ~ '.map', key=key, value=value) }}{% endfor %}";

/// The entries that come and go.
const LINES: [[&str; 3]; 12] = [
    ["path-prefix", "a.test/", "shop_a_web_80|shop/a"],
    ["path-prefix", "b.test/", "shop_a_web_80|shop/b"],
    ["path-exact", "a.test/x", "shop_x_web_80|shop/x|plain=any&body=7"],
    ["path-regex", "b.test/x", "2:shop:ab"],
    ["closed-paths", "shop|a.test/x/y", "true"],
    ["closed-paths", "shop|shop/edge/http|", "true"],
    ["https-redirect", "shop_a_web_80", "true"],
    ["routes", "shop/edge/http|a.test|/", "shop_a_web_80|HTTPRoute/shop/a"],
    ["listeners", "routes:shop/edge:http|", "shop/edge/http"],
    ["listeners", "routes:shop/edge:http|*.test", "shop/edge/narrow"],
    ["shared-domains", "test", "shop/edge"],
    ["shared-hosts", "b.test", "-"],
];

#[test]
fn an_incremental_render_has_the_direct_hosts_of_a_cold_one() {
    let mut fixture = Fixture::with_library("gateway")
        .context(json!({ "shared_gateways": ["shop/edge"] }))
        .snippet("entry", ENTRY)
        .snippet(
            "units/80-entries",
            "{{ render_each('entry', resources.entries.list()) }}",
        );
    fixture.0["watchedResources"] = json!({ "entries": { "apiVersion": "v1", "resources": "configmaps" } });
    let renderer = fixture.renderer();
    let mut store = Store::new(fixture.candidate().resources().unwrap());
    let mut memo = Memo::default();

    let mut random = fastrand::Rng::with_seed(1);
    let mut seen = String::new();
    for _ in 0..60 {
        let changes = [(); 2].map(|()| {
            let index = random.usize(..LINES.len());
            let lines = Vec::from_iter(random.bool().then_some(LINES[index]));
            let metadata = json!({ "name": format!("line-{index}"), "namespace": "shop" });
            let data = json!({ "lines": json!(lines).to_string() });
            RawChange::Upsert(raw(
                &json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data }),
            ))
        });
        store.sync(&changes);
        let inputs = Inputs {
            snapshot: store.snapshot(),
            quarantined: Quarantined::default(),
            haproxy: MinorVersion::new(3, 4),
        };

        let warm = renderer.render(&inputs, &mut memo).unwrap();
        let cold = renderer.render(&inputs, &mut Memo::default()).unwrap();
        let direct = |rendered: &Rendered| (text(rendered, SHORTCUT_MAP), rendered.plan.files[SHORTCUT_MAP].clone());
        assert_eq!(direct(&warm), direct(&cold));
        seen += &text(&warm, SHORTCUT_MAP);
    }

    for start in ["a.test any|", "b.test https|", "a.test|http "] {
        assert!(seen.contains(start), "no render has had `{start}`:\n{seen}");
    }
}
