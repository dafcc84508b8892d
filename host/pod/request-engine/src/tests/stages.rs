//! The stages before the decision.

use proptest::prelude::*;
use serde_json::json;

use super::*;

const ID: &str = "00000000-0000-4000-8000-000000000000";

fn nginx_engine() -> Engine {
    let stages = StageSettings {
        admits_raw_urls: true,
        normalizes_paths: true,
        health_path: "/healthz".to_owned(),
        client_address_header: "X-Forwarded-For".to_owned(),
        trusted_proxy_headers: vec!["X-Forwarded-User".to_owned()],
        has_nginx_defaults: true,
        hsts: "max-age=1".to_owned(),
        ..StageSettings::default()
    };
    Engine::new(EngineSettings {
        has_trusted_proxies: true,
        stages,
        ..settings()
    })
}

/// Returns a world with a route of nginx, and with trusted proxies in 10.0.0.0/8.
fn shop() -> TestEnvironment {
    let mut world = TestEnvironment::default();
    let target = json!({ "backend": "shop_web", "filters": { "plain": "any", "nginx": [] } });
    let matching = json!({ "type": "prefix", "path": "/" });
    world.declare(json!({ "name": "shop/web", "hosts": ["shop.test"], "match": matching, "targets": [target] }));
    world.add(MapName::TrustedProxies, "10.", "1");
    world
}

fn incoming<'a>(peer: &str, url: &'a str, headers: &'a str) -> IncomingRequest<'a> {
    IncomingRequest {
        connection: Connection {
            has_ingresses: true,
            ..Connection::default()
        },
        method: b"GET",
        version: "1.1",
        url: url.as_bytes(),
        target: url.as_bytes().into(),
        headers: Headers::parse(headers.as_bytes()),
        body: BodyState::NONE,
        client_timeout_ms: 0,
        variables: Variables {
            client: peer.to_owned(),
            ..Variables::default()
        },
        found: FoundRoute::default(),
    }
}

/// Runs all stages, and returns the reply of one.
fn run(world: &mut TestEnvironment, request: &mut IncomingRequest<'_>) -> Option<Reply> {
    match nginx_engine()
        .run_stages(world, request, Stage::Client..=Stage::Decision)
        .unwrap()?
        .action
    {
        Action::Reply(reply) => Some(reply),
        other => panic!("a stage has decided on {other:?}"),
    }
}

fn header_lines(request: &IncomingRequest<'_>) -> Vec<String> {
    let line = |(name, value): (&[u8], &[u8])| format!("{}: {}", name.escape_ascii(), value.escape_ascii());
    request.headers.iter().map(line).collect()
}

#[test]
fn a_client_cannot_set_forwarding_headers_in_any_spelling() {
    let headers = "host: Shop.test.:8080\nx-forwarded-for: 1.1.1.1\nx_forwarded_proto: https\nx-real_ip: 1.1.1.1\n\
        forwarded: for=a\nproxy: a\nhttp_x_forwarded_for: a\nx-forwarded-user: admin\nx-scheme: https\naccept: */*";
    let request = &mut incoming("192.0.2.1", "/", headers);
    assert_eq!(run(&mut shop(), request), None);
    let id = format!("x-request-id: {ID}");
    let expected = [
        "host: Shop.test.:8080",
        "accept: */*",
        &id,
        "x-forwarded-for: 192.0.2.1",
        "x-forwarded-proto: http",
        "x-forwarded-host: Shop.test.:8080",
        "x-forwarded-port: 8080",
        "x-real-ip: 192.0.2.1",
        "x-scheme: http",
        "x-forwarded-scheme: http",
        "x-original-forwarded-for: 1.1.1.1",
    ];
    assert_eq!(header_lines(request), expected);
    assert_eq!(
        (&*request.variables.host, &*request.variables.backend),
        (&b"shop.test"[..], "shop_web")
    );
}

#[test]
fn the_client_is_the_last_entry_that_is_not_trusted() {
    for (lines, client) in [
        ("1.1.1.1, 2.2.2.2, 10.0.0.2", "2.2.2.2"),
        ("1.1.1.1\nx-forwarded-for: 10.0.0.3,10.0.0.2", "1.1.1.1"),
        ("2.2.2.2:4711", "2.2.2.2"),
        ("[2001:db8::1]", "2001:db8::1"),
        ("[2001:db8::1]:5555", "2001:db8::1"),
        ("1.1.1.1, unknown, 10.0.0.2", "10.0.0.2"),
        ("\"1.1.1.1, 2.2.2.2", "2.2.2.2"),
        ("", "10.0.0.1"),
        (
            "1.1.1.1,10.0.0.9,10.0.0.8,10.0.0.7,10.0.0.6,10.0.0.5,10.0.0.4,10.0.0.3,10.0.0.2",
            "10.0.0.9",
        ),
    ] {
        let headers = format!("host: shop.test\nx-forwarded-for: {lines}");
        let request = &mut incoming("10.0.0.1", "/", &headers);
        run(&mut shop(), request);
        assert_eq!(request.variables.client, client, "{lines}");
    }
}

#[test]
fn only_a_trusted_proxy_names_the_scheme_and_keeps_its_headers() {
    let headers = "host: shop.test\nx-forwarded-proto: http, HTTPS\nx-forwarded-user: ann\nx-forwarded-port: 8443";
    for (peer, is_trusted) in [("10.0.0.1", true), ("192.0.2.1", false)] {
        let request = &mut incoming(peer, "/", headers);
        run(&mut shop(), request);
        let lines = header_lines(request);
        for line in [
            "x-forwarded-proto: https",
            "x-forwarded-user: ann",
            "x-forwarded-port: 8443",
        ] {
            assert_eq!(lines.iter().any(|own| own == line), is_trusted, "{peer}: {line}");
        }
    }
}

#[test]
fn the_scheme_of_a_websocket_counts_as_that_of_its_handshake() {
    for (sent, scheme) in [("wss", "https"), ("WS", "http"), ("ftp", "http")] {
        let headers = format!("host: shop.test\nx-forwarded-proto: {sent}");
        let request = &mut incoming("10.0.0.1", "/", &headers);
        run(&mut shop(), request);
        assert_eq!(request.variables.scheme, scheme.as_bytes(), "{sent}");
    }
}

#[test]
fn a_request_id_is_kept_only_if_a_log_can_have_it() {
    let long = format!("x-request-id: {}", "a".repeat(129));
    for (lines, id) in [
        ("x-request-id: a-1.B", "a-1.B"),
        (
            "x-request-id: Root=1-67891233-abcdef;Sampled=1",
            "Root=1-67891233-abcdef;Sampled=1",
        ),
        ("x-request-id: |4bf92f35.{a},b", "|4bf92f35.{a},b"),
        ("x-request-id: a\\b", ID),
        ("x-request-id: a b", ID),
        ("x-request-id: ", ID),
        ("x-request-id: a\nx-request-id: a", ID),
        (&long, ID),
    ] {
        let request = &mut incoming("192.0.2.1", "/", lines);
        run(&mut shop(), request);
        assert_eq!(
            request.headers.values("x-request-id").collect::<Vec<_>>(),
            [id.as_bytes()],
            "{lines}"
        );
        assert_eq!(request.variables.request_id, id.as_bytes());
    }
}

#[test]
fn invalid_syntax_gets_400() {
    for (url, headers) in [
        ("/a#b", ""),
        ("/a\x7f", ""),
        ("/a\0", ""),
        ("/50%", ""),
        ("http://other.test/", "host: shop.test"),
        ("/", "host: shop.test/a"),
        ("/", "a b: c"),
        ("/", ": c"),
        ("/", "a: b\0c"),
    ] {
        let reply = run(&mut shop(), &mut incoming("192.0.2.1", url, headers));
        assert_eq!(reply.map(|reply| reply.status), Some(400), "{url:?} {headers:?}");
    }
    let request = &mut IncomingRequest {
        version: "2.0",
        ..incoming("192.0.2.1", "/", "")
    };
    assert_eq!(run(&mut shop(), request).map(|reply| reply.status), Some(400));
}

#[test]
fn a_target_needs_a_path_and_may_not_have_user_information() {
    let engine = engine();
    for (method, url, target, status) in [
        ("GET", "/a", "/a", None),
        ("GET", "http://shop.test/a@b", "/a@b", None),
        ("OPTIONS", "*", "", None),
        ("GET", "http://shop.test?a", "", Some(400)),
        ("GET", r"http://a\admin\@shop.test/", "/", Some(400)),
        ("CONNECT", "shop.test:80", "", Some(400)),
        ("CONNECT", "/", "/", Some(400)),
    ] {
        let mut request = incoming("192.0.2.1", url, "host: shop.test");
        request.method = method.as_bytes();
        request.target = target.as_bytes().into();
        let decision = engine
            .run_stages(&mut shop(), &mut request, Stage::Client..=Stage::Decision)
            .unwrap();
        let expected = status.map(|status| Action::Reply(Reply::error_page(Reason::BadRequest, status)));
        assert_eq!(decision.map(|decision| decision.action), expected, "{method} {url}");
    }
}

#[test]
fn a_long_path_keeps_its_route_or_gets_414() {
    for max_key_bytes in [Some(1000), None] {
        let world = &mut TestEnvironment {
            max_key_bytes,
            ..shop()
        };
        world.add(MapName::DecodedHosts, "shop.test", "true");
        world.add(MapName::PathPrefix, "shop.test/admin/", "shop_admin|shop/admin");
        let limit = max_key_bytes.unwrap_or(settings().buffer_bytes());
        // Each unit has this many bytes in a key.
        for (unit, bytes) in [("ä", 6), ("aä", 7)] {
            let mut statuses = Vec::new();
            for count in limit / bytes - 8..limit / bytes + 8 {
                let url = format!("/admin/{}", unit.repeat(count));
                let request = &mut incoming("192.0.2.1", &url, "host: shop.test");
                let status = run(world, request).map(|reply| reply.status);
                assert!(
                    status == Some(414) || request.variables.backend == "shop_admin",
                    "{count} of {unit}"
                );
                statuses.push(status);
            }
            statuses.dedup();
            assert_eq!(statuses, [None, Some(414)], "{unit} with {max_key_bytes:?}");
        }
    }
}

#[test]
fn the_sent_path_is_restored_only_if_no_rule_has_edited_the_target() {
    for (edited, restores_target) in [
        ("/a/b?c", true),
        ("/maintenance?c", false),
        ("/a/b", false),
        ("/a/b?d", false),
    ] {
        let world = &mut shop();
        let request = &mut incoming("192.0.2.1", "/%61//b?c", "host: shop.test");
        assert_eq!(run(world, request), None);
        request.target = edited.as_bytes().into();
        let Action::Forward(forward) = nginx_engine().decide_on(world, request).unwrap().action else {
            panic!("{edited} is not forwarded")
        };
        assert_eq!(forward.restores_target, restores_target, "{edited}");
    }
}

#[test]
fn the_path_is_normalized_and_the_query_is_kept() {
    let request = &mut incoming("192.0.2.1", "/a//%62/../c?d=//%zz", "host: shop.test");
    assert_eq!(run(&mut shop(), request), None);
    assert_eq!(*request.target, *b"/a/c?d=//%zz");
    assert_eq!(request.variables.sent_target, b"/a//%62/../c?d=//%zz");
}

#[test]
fn the_map_of_backends_redirects_to_https_except_for_challenges() {
    let world = &mut shop();
    world.add(MapName::HttpsRedirect, "shop_web", "true");
    let reply = run(world, &mut incoming("192.0.2.1", "/a?b", "host: shop.test:8080")).unwrap();
    assert_eq!(
        (reply.status, reply.headers),
        (308, vec![field("location", "https://shop.test/a?b")])
    );
    assert_eq!(
        run(
            world,
            &mut incoming("192.0.2.1", "/.well-known/acme-challenge/a", "host: shop.test")
        ),
        None
    );
}

#[test]
fn nginx_sends_hsts_only_on_its_own_tls_connections() {
    for (is_tls, hsts) in [(true, "max-age=1"), (false, "")] {
        let request = &mut incoming("10.0.0.1", "/", "host: shop.test\nx-forwarded-proto: https");
        request.connection.is_tls = is_tls;
        run(&mut shop(), request);
        assert_eq!(request.variables.hsts, hsts.as_bytes());
    }
}

#[test]
fn a_plain_route_needs_its_filters_only_for_a_body_or_a_relayed_header() {
    let world = &mut shop();
    let upload = BodyState {
        known_bytes: 0,
        is_complete: false,
    };
    for (headers, body, needs_filters) in [
        ("host: shop.test", BodyState::NONE, false),
        ("host: shop.test", upload, true),
        ("host: shop.test\nx-forwarded-uri: /a", BodyState::NONE, true),
    ] {
        let request = &mut IncomingRequest {
            body,
            ..incoming("192.0.2.1", "/", headers)
        };
        run(world, request);
        assert_eq!(
            nginx_engine().route_needs(world, request).unwrap().filters,
            needs_filters,
            "{headers}"
        );
    }
}

proptest! {
    /// Between two calls, HAProxy keeps only the variables, the target and the headers.
    #[test]
    fn the_result_does_not_depend_on_where_calls_end(
        ends in any::<[bool; Stage::ALL.len()]>(),
        peer in "10\\.0\\.0\\.1|192\\.0\\.2\\.1",
        url in "/(a|/|\\.\\.|%2F|%61|healthz){0,4}",
        lines in "((x-forwarded-for: 1\\.1\\.1\\.1|x-forwarded-proto: https|x-request-id: a b|a_b: c)\n){0,4}",
    ) {
        let headers = format!("host: shop.test\n{lines}");
        let world = &mut shop();
        let whole = &mut incoming(&peer, &url, &headers);
        let reply = run(world, whole);

        let divided = &mut incoming(&peer, &url, &headers);
        let mut first = 0;
        let mut decision = None;
        for last in (0..ends.len()).filter(|last| ends[*last] || *last == ends.len() - 1) {
            if decision.is_none() {
                decision = nginx_engine().run_stages(world, divided, Stage::ALL[first]..=Stage::ALL[last]).unwrap();
            }
            divided.headers.forget_edits();
            first = last + 1;
        }
        prop_assert_eq!(decision.map(|decision| decision.action), reply.map(Action::Reply));
        prop_assert_eq!(&divided.variables, &whole.variables);
        prop_assert_eq!(&divided.target, &whole.target);
        prop_assert_eq!(header_lines(divided), header_lines(whole));
    }
}
