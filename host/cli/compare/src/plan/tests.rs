use serde_json::json;

use super::*;

fn ingress(name: &str, host: &str, path: &str, annotations: Value) -> Value {
    let rule = json!({ "host": host, "http": { "paths": [{ "path": path, "pathType": "Prefix" }] } });
    json!({ "metadata": { "name": name, "annotations": annotations }, "spec": { "rules": [rule] } })
}

fn plan(ingresses: &[Value]) -> RequestPlan {
    let mut plan = RequestPlan::default();
    for ingress in ingresses {
        plan.add("shop", ingress);
    }
    plan
}

fn locations(plan: &RequestPlan) -> Vec<String> {
    plan.targets
        .keys()
        .map(|location| format!("{}{}", location.host, location.path))
        .collect()
}

#[test]
fn a_path_gets_its_neighbours_and_every_transport() {
    let plan = plan(&[ingress("web", "a.example", "/app", json!({}))]);
    let paths = ["/", "/app", "/app-haptic-compare", "/app/", "/app/haptic-compare"];
    assert_eq!(locations(&plan), paths.map(|path| format!("a.example{path}")));
    let requests = plan
        .requests()
        .map(|(request, _)| request)
        .filter(|request| request.path == "/app");
    assert_eq!(
        requests.map(|request| request.to_string()).collect::<Vec<_>>(),
        [
            "GET http://a.example/app HTTP/1.1",
            "GET https://a.example/app HTTP/1.1",
            "GET https://a.example/app HTTP/2",
            "HEAD http://a.example/app HTTP/1.1 with Origin https://origin.haptic-compare.invalid",
            "HEAD https://a.example/app HTTP/1.1 with Origin https://origin.haptic-compare.invalid",
            "HEAD https://a.example/app HTTP/2 with Origin https://origin.haptic-compare.invalid",
        ]
    );
}

#[test]
fn a_path_belongs_to_the_ingress_that_declares_it_in_any_order() {
    let web = ingress("web", "a.example", "/", json!({}));
    let admin = ingress("admin", "a.example", "/x", json!({}));
    for ingresses in [[web.clone(), admin.clone()], [admin, web]] {
        let plan = plan(&ingresses);
        for (request, owners) in plan.requests() {
            let expected = if request.path.starts_with("/x") {
                "shop/admin"
            } else {
                "shop/web"
            };
            assert_eq!(owners.iter().collect::<Vec<_>>(), [expected], "{request}");
        }
    }
}

#[test]
fn every_kind_of_host_gets_a_request() {
    let value = json!({
        "metadata": { "name": "web", "annotations": { "x/server-alias": "b.example, c.example", "x/from-to-www-redirect": "true" } },
        "spec": {
            "defaultBackend": {}, "tls": [{ "hosts": ["tls.example"] }],
            "rules": [{ "host": "*.example" }, { "host": "www.a.example" }],
        },
    });
    let hosts = [
        "a.example",
        "b.example",
        "c.example",
        "haptic-compare.example",
        UNKNOWN_HOST,
        "tls.example",
        "www.a.example",
    ];
    assert_eq!(locations(&plan(&[value])), hosts.map(|host| format!("{host}/")));
    assert!(locations(&plan(&[ingress("any", "", "/x", json!({}))])).contains(&format!("{UNKNOWN_HOST}/x")));
}

#[test]
fn regular_expressions_get_paths_that_match() {
    for (pattern, expected) in [
        ("/api(/|$)(.*)", &["/api/", "/api", "/api/a"][..]),
        (r"^/users/\d{3}/(edit|view)$", &["/users/000/edit", "/users/000/view"]),
        (r"/.+\.php", &["/a.php"]),
        (".*", &["/", "/a"]),
        ("/(a{2000}){2000}", &[]),
    ] {
        assert_eq!(
            SamplePaths::for_path(pattern, PathSyntax::Regex).matching,
            expected,
            "{pattern}"
        );
    }
    assert!(
        SamplePaths::for_path("/a(b)", PathSyntax::Either)
            .neighbours
            .contains(&"/a(b)".to_owned())
    );
}

#[test]
fn what_has_no_request_is_listed() {
    let plan = plan(&[
        ingress(
            "lookahead",
            "a.example",
            "/app/(?!admin).*",
            json!({ "x/use-regex": "true" }),
        ),
        ingress("relative", "a.example", "app", json!({})),
        ingress("host", "a.example\r\nCookie: x", "/", json!({})),
        json!({ "metadata": { "name": "empty" } }),
    ]);
    let skipped: Vec<_> = plan.skipped.iter().map(|skipped| &skipped.ingress).collect();
    assert_eq!(skipped, ["shop/empty", "shop/host", "shop/lookahead", "shop/relative"]);
    assert_eq!(locations(&plan), ["a.example/", "a.example/app/"]);
}

#[test]
fn a_path_cannot_add_a_query_or_a_header() {
    assert_eq!(
        SamplePaths::for_path("/ü?a#b c\r\n", PathSyntax::Literal).matching,
        ["/%C3%BC%3Fa%23b%20c%0D%0A"]
    );
}

#[test]
fn an_allowed_and_a_foreign_origin_are_sent() {
    let plan = plan(&[ingress(
        "web",
        "a.example",
        "/",
        json!({ "x/cors-allow-origin": "*, https://*.b.example" }),
    )]);
    let origins: BTreeSet<_> = plan.requests().filter_map(|(request, _)| request.origin).collect();
    assert_eq!(
        Vec::from_iter(origins),
        [
            "https://haptic-compare.b.example",
            "https://origin.haptic-compare.invalid"
        ]
    );
}
