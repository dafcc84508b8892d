use super::*;

/// Lines of the form `MAP KEY VALUE`, without the suffix of the map's name.
struct Lines<'a>(&'a [&'a str]);

impl Lines<'_> {
    fn entries(&self, map: &str) -> impl Iterator<Item = (&str, &str)> {
        let prefix = map.replace(".map", " ");
        self.0
            .iter()
            .filter_map(move |line| line.strip_prefix(&prefix)?.split_once(' '))
    }
}

impl RouteMaps for Lines<'_> {
    fn get(&mut self, map: &str, key: &str) -> Option<Arc<str>> {
        assert!(INPUTS.contains(&map), "{map}");
        self.entries(map)
            .find(|entry| entry.0 == key)
            .map(|entry| entry.1.into())
    }

    fn starting_with(&mut self, map: &str, prefix: &str) -> Vec<Arc<str>> {
        let found = self.entries(map).filter(|entry| entry.0.starts_with(prefix));
        found.map(|entry| entry.1.into()).collect()
    }

    fn keys_of_listener(&mut self, listener: &str) -> Vec<Arc<str>> {
        let found = self.entries(LISTENERS).filter(|entry| entry.1 == listener);
        found.map(|entry| entry.0.into()).collect()
    }
}

const ROOT: &str = "path-prefix a.test/ shop_a_web_80|shop/a";

fn direct(subject: &str, lines: &[&str]) -> Vec<String> {
    let frontends = [true, false].map(|has_ingresses| DirectFrontend {
        has_ingresses,
        has_shared_gateways: true,
        ..DirectFrontend::default()
    });
    let found = entries(&frontends, subject, &mut Lines(lines));
    found.into_iter().map(|(key, value)| format!("{key} {value}")).collect()
}

#[test]
fn a_host_gets_the_strictest_settings_of_its_routes() {
    assert_eq!(direct("a.test", &[ROOT]), ["a.test any|any||"]);
    assert_eq!(
        direct("a.test", &[ROOT, "closed-paths shop|b.test/ true"]),
        ["a.test any|any||"]
    );

    let lines = [
        "path-prefix a.test/ b|shop/a|plain=any&body=100&hsts=max-age%3D1%3B%20preload",
        "path-exact a.test/x c|shop/a|plain=https&body=7&https=308",
        "hsts c max-age=1; preload",
    ];
    assert_eq!(direct("a.test", &lines), ["a.test https|7|max-age%3D1%3B%20preload|"]);
    assert_eq!(
        direct("a.test", &[ROOT, "https-redirect shop_a_web_80 true"]),
        ["a.test https|any||"]
    );
}

#[test]
fn anything_that_the_engine_could_apply_is_an_obstacle() {
    for (line, obstacle) in [
        ("path-regex a.test/x 2:shop:ab", Obstacle::Pattern),
        ("path-exact a.test/x ?0>1*b|shop/a!1*c|shop/a", Obstacle::Conditions),
        ("path-prefix-exact a.test/x b|shop/a|guard=1", Obstacle::AccessControl),
        ("path-prefix a.test/x/ haptic-closed", Obstacle::AccessControl),
        ("path-prefix a.test/x/ haptic-moved|shop/a_b_c_d", Obstacle::NoBackend),
        ("path-prefix a.test/x/ b|shop/a|path=/y", Obstacle::Options),
        ("path-prefix a.test/x/ b|shop/a|deadline=5", Obstacle::Options),
        (
            r#"path-prefix a.test/x/ b|shop/a|plain=any&policy={"silent":true}"#,
            Obstacle::Options,
        ),
        ("path-prefix a.test/x/ b|shop/a|unknown=1", Obstacle::Options),
        (
            "path-prefix a.test/x/ b|shop/a|hsts=max-age%3D1",
            Obstacle::DifferentHsts,
        ),
        ("closed-paths shop|a.test/x true", Obstacle::ClosedPaths),
        ("retried-backends shop_a_web_80 true", Obstacle::Retries),
    ] {
        let found = DirectFrontend::default().direct_host(None, "a.test", &mut Lines(&[ROOT, line]));
        assert_eq!(found, Err(obstacle), "{line}");
    }
}

#[test]
fn a_listeners_host_is_direct_only_on_the_sockets_that_select_that_listener() {
    let lines = [
        "routes edge|a.test|/ b|HTTPRoute/shop/a^?1>|shop/",
        "listeners routes:shop/edge:80| edge",
        "listeners routes:shop/edge:81| edge",
        "listeners routes:shop/edge:81|*.test narrow",
    ];
    assert_eq!(subject(ROUTES, "edge|a.test|/x|y/"), Some("edge|a.test"));
    assert_eq!(
        direct("edge|a.test", &lines),
        ["a.test|routes:shop/edge:80 any|any||edge"]
    );
}

#[test]
fn a_host_on_the_shared_ports_is_direct_only_for_its_holder() {
    let lines = [
        ROOT,
        "routes edge|a.test|/ b|HTTPRoute/shop/a",
        "listeners routes:shop/edge:https| edge",
        "shared-domains test shop/edge",
    ];
    assert_eq!(direct("a.test", &lines), [""; 0]);
    assert_eq!(direct("edge|a.test", &lines), ["a.test|https any|any||edge"]);

    assert_eq!(direct("a.test", &lines[..3]), ["a.test any|any||"]);
    assert_eq!(direct("edge|a.test", &lines[..3]), [""; 0]);
}
