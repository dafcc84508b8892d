use bstr::ByteSlice as _;
use route_model::{Filters, OuterPolicy};
use serde_json::json;

use super::*;

fn target(filters: Value, policy: Value) -> Target {
    serde_json::from_value(json!({ "backend": "web", "filters": filters, "policy": policy })).unwrap()
}

fn auth(fields: Value) -> Value {
    let mut auth = json!({ "destination": { "backend": "auth", "host": "auth.test", "path": "/check" } });
    auth.as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    auth
}

/// Returns the backend's target, or the status followed by the location or the body.
fn outcome(world: &mut TestEnvironment, target: &Target, request: &str) -> String {
    match world.decide(target, request).unwrap().action {
        Action::Forward(forward) => forward
            .target
            .map_or("unchanged".to_owned(), |target| target.to_str_lossy().into()),
        Action::Reply(Reply {
            status, headers, body, ..
        }) => {
            let location = headers
                .into_iter()
                .find(|(name, _)| name == b"location")
                .map(|(_, value)| value);
            let body = if let ReplyBody::Text(text) = body {
                text
            } else {
                b"page".to_vec()
            };
            format!("{status} {}", location.unwrap_or(body).trim_ascii().as_bstr())
        }
        Action::Close => "closed".to_owned(),
        Action::Upload { bytes } => format!("upload {bytes}"),
    }
}

fn assert_outcomes(target: &Target, cases: &[(&str, &str)]) {
    let world = &mut TestEnvironment::default();
    for (request, expected) in cases {
        assert_eq!(outcome(world, target, request), *expected, "{request}");
    }
}

fn forward(decision: Result<Decision, Pending>) -> Forward {
    let Action::Forward(forward) = decision.unwrap().action else {
        panic!("the request is not forwarded")
    };
    *forward
}

#[test]
fn a_rewrite_keeps_the_query_unless_its_target_ends_with_a_question_mark() {
    for (replacement, expected) in [("/$1", "/a&b?q=1"), ("/?p=$1", "/?p=a%26b&q=1"), ("/x?", "/x")] {
        let policy = json!({ "rules": [["rewrite", "^/app/(.*)", replacement, "break"]] });
        assert_outcomes(&target(json!({}), policy), &[("GET /app/a&b?q=1", expected)]);
    }
}

#[test]
fn a_rewrite_cannot_traverse_or_exceed_the_limit() {
    let rewriting = target(json!({}), json!({ "replace_path": [["^/files(.*)", "/public/$1"]] }));
    assert_outcomes(
        &rewriting,
        &[
            ("GET /files../admin", "400 page"),
            (&format!("GET /files{}", "a".repeat(64)), "414 URI too long"),
        ],
    );
    let prefix = target(json!({ "prefix": "/v1", "cut": 4 }), json!({}));
    assert_outcomes(
        &prefix,
        &[
            ("GET /app/a?b", "/v1/a?b"),
            ("GET /app/%2e%2e%2Fa", "400 page"),
            ("get /app", "400 page"),
        ],
    );
}

#[test]
fn locations_have_the_precedence_of_nginx() {
    let location = |kind, path, nested: Value| json!({ "match": kind, "path": path, "block": { "rules": [["return", 200, format!("{kind} {path}").replace('$', "$$")]], "locations": nested } });
    let locations = [
        location("prefix", "/a", json!([location("regex", "y$", json!([]))])),
        location("iregex", "[xy]$", json!([location("prefix", "/n", json!([]))])),
        location("priority", "/a/b", json!([])),
        location("exact", "/a/b/x", json!([])),
    ];
    let cases = [
        ("GET /a/", "200 prefix /a"),
        ("GET /a/X", "200 iregex [xy]$"),
        ("GET /a/y", "200 regex y$"),
        ("GET /n/x", "200 prefix /n"),
        ("GET /a/bx", "200 priority /a/b"),
        ("GET /a/b/x", "200 exact /a/b/x"),
        ("GET /b", "unchanged"),
    ];
    assert_outcomes(
        &target(json!({}), json!({ "server": { "locations": locations } })),
        &cases,
    );
}

#[test]
fn a_500_has_its_reason() {
    let location = json!({ "match": "prefix", "path": "/", "block": { "rules": [["rewrite", "^", "/a", "last"]] } });
    let authenticated = json!({ "auth": auth(json!({})) });
    for (policy, request, error) in [
        (
            json!({ "server": { "locations": [location] } }),
            "GET /",
            EngineError::RewriteCycle,
        ),
        (authenticated.clone(), "GET /", EngineError::AuthStatus(502)),
        (
            authenticated,
            "GET /\nx-haptic-depth: MARKMARKMARK",
            EngineError::AuthCycle,
        ),
    ] {
        let world = &mut TestEnvironment::default();
        world.responses.push_back(Subresponse {
            status: 502,
            ..Subresponse::default()
        });
        assert_eq!(
            world.decide(&target(json!({}), policy), request).unwrap().error,
            Some(error)
        );
    }
}

#[test]
fn a_cycle_of_rewrites_stops_with_500() {
    let location = json!({ "match": "prefix", "path": "/", "block": { "rules": [["rewrite", "^", "/a", "last"]] } });
    assert_outcomes(
        &target(json!({}), json!({ "server": { "locations": [location] } })),
        &[("GET /", "500 internal error")],
    );
}

#[test]
fn variables_are_expanded_once_and_cannot_end_a_header() {
    let policy = json!({ "request": [["X-A", "$$ ${uri}! $arg_id $cookie_b $http_x_b"]] });
    let edits = forward(TestEnvironment::default().decide(
        &target(json!({}), policy),
        "GET /$args%0D%0A?x&ID=7\ncookie: a=1; B=2\nx_b: c\nx_a: forged",
    ));
    assert_eq!(
        edits.headers,
        HeaderEdits {
            removed: vec!["x_a".into()],
            added: vec![field("x-a", "$ /$args%0D%0A! 7 2 c")]
        }
    );
}

#[test]
fn with_satisfy_any_one_kind_of_access_control_suffices() {
    let world = &mut TestEnvironment::default();
    world.add(MapName::Credentials, "shop/users|ann", "%7BPLAIN%7Dsecret");
    let policy = |network: &str, satisfy_any: bool| {
        let addresses = json!([["allow", network], ["deny", "all"]]);
        let basic = json!({ "secret": "shop/users", "realm": "a" });
        target(
            json!({}),
            json!({ "addresses": addresses, "basic": basic, "satisfy_any": satisfy_any }),
        )
    };
    let login = "GET /\nauthorization: Basic YW5uOnNlY3JldA==";
    for (network, satisfy_any, request, expected) in [
        ("10.0.0.0/8", true, "GET /", "unchanged"),
        ("10.0.0.0/8", false, "GET /", "401 authentication required"),
        ("192.0.2.0/24", true, login, "unchanged"),
        ("192.0.2.0/24", true, "GET /", "401 authentication required"),
        ("192.0.2.0/24", false, login, "403 forbidden"),
    ] {
        assert_eq!(
            outcome(world, &policy(network, satisfy_any), request),
            expected,
            "{network} {satisfy_any} {request}"
        );
    }
}

#[test]
fn an_outer_login_decides_first_and_keeps_its_headers() {
    let inner = json!({ "rules": [["rewrite", "^", "/home/$http_x_user", "break"]], "request": [["X-User", "root"]] });
    let mut route = target(json!({ "response_add": [["X-Team", "shop"]] }), inner);
    let access =
        serde_json::from_value(json!({ "auth": auth(json!({ "copy": ["X-User"], "signin": "/in" })) })).unwrap();
    route.enclose(&[OuterPolicy {
        access,
        filters: Filters::default(),
        ..OuterPolicy::default()
    }]);
    let world = &mut TestEnvironment::default();
    let request = "GET /\nx-user: bob\nx_user: bob";

    assert_eq!(world.decide(&route, request).err(), Some(Pending));
    assert!(!world.subrequests[0].headers.iter().any(|(_, value)| value == b"bob"));

    world.responses.push_back(Subresponse {
        status: 401,
        ..Subresponse::default()
    });
    let denied = world.decide(&route, request).unwrap();
    let Action::Reply(reply) = &denied.action else {
        panic!("the request is not denied")
    };
    assert_eq!(
        denied.response.edits_of_reply(reply).added,
        [field("location", "http://shop.test/in")]
    );

    world.responses.push_back(Subresponse {
        status: 200,
        headers: vec![field("x-user", "ann")],
        body: None,
        refusal: None,
    });
    let admitted = forward(world.decide(&route, request));
    assert_eq!(
        (admitted.target.unwrap(), admitted.headers.added),
        (b"/home/ann".to_vec(), vec![field("x-user", "ann")])
    );
    assert_eq!(admitted.headers.removed, [b"x-user", b"x_user"]);
}

#[test]
fn whatever_has_no_result_closes_the_route() {
    let check = |name: &str| Target {
        checks: vec![route_model::Check {
            id: "a".into(),
            name: name.into(),
            ..Default::default()
        }],
        ..Target::new("web")
    };
    assert_outcomes(&check("jwt"), &[("GET /", "503 page")]);
    assert_outcomes(&check("firewall"), &[("GET /", "403 page")]);
    let slow = target(json!({}), json!({ "rules": [["rewrite", "^/(a|aa)+$", "/", "break"]] }));
    assert_outcomes(&slow, &[(&format!("GET /{}b", "a".repeat(100)), "500 page")]);
    assert_eq!(
        engine().target("policy={\"adresses\":[]}").err(),
        Some(EngineError::InvalidTarget)
    );
    assert_eq!(
        engine()
            .target(&format!("policy={}", "{\"server\":{\"rules\":[[".repeat(10_000)))
            .err(),
        Some(EngineError::InvalidTarget)
    );
}

#[test]
fn limits_respond_with_their_status_unless_the_client_is_exempt() {
    let limited = |limits: Value| target(json!({ "body": 4 }), json!({ "limits": limits }));
    let rated = limited(json!({ "status": 429, "rates": "1000:0" }));
    assert_outcomes(
        &rated,
        &[
            ("GET /", "unchanged"),
            ("GET /", "429 too many requests"),
            ("PUT /\ncontent-length: 5", "413 page"),
        ],
    );
    assert_outcomes(
        &limited(json!({ "status": 503, "connections": 1 })),
        &[("GET /", "503 service unavailable")],
    );
    assert_outcomes(
        &limited(json!({ "status": 503, "connections": 2 })),
        &[("GET /", "unchanged")],
    );
    assert_outcomes(
        &limited(json!({ "status": 503, "connections": 1, "exempt": "10.0.0.1" })),
        &[("GET /", "unchanged")],
    );
}

#[test]
fn limits_count_an_ipv6_network_as_one_client() {
    let limits = json!({ "status": 429, "rates": "1000:0", "connections": 2, "exempt": "2001:db8::7" });
    let route = target(json!({}), json!({ "limits": limits }));
    let world = &mut TestEnvironment::default();

    for (client, is_admitted) in [
        ("2001:db8::1", true),
        ("2001:db8::ffff:0:0:2", false),
        ("2001:db8::7", true),
        ("2001:db8:0:1::1", true),
        ("::ffff:192.0.2.1", true),
        ("::ffff:192.0.2.2", true),
    ] {
        world.client = client.parse().ok();
        let action = world.decide(&route, "GET /").unwrap().action;
        assert_eq!(matches!(action, Action::Forward(_)), is_admitted, "{client}");
    }
    assert_eq!(world.connections[0], world.connections[1]);
    assert_ne!(world.connections[0], world.connections[2]);
}

#[test]
fn a_connection_limit_counts_only_what_an_outer_login_admits_and_reads_its_headers() {
    let mut route = target(
        json!({}),
        json!({ "address_header": "x-client", "limits": { "status": 503, "connections": 2 } }),
    );
    let access = serde_json::from_value(json!({ "auth": auth(json!({ "copy": ["X-Client"] })) })).unwrap();
    route.enclose(&[OuterPolicy {
        access,
        ..OuterPolicy::default()
    }]);
    let world = &mut TestEnvironment::default();
    let request = "GET /\nx-client: 192.0.2.66";

    assert_eq!(world.decide(&route, request).err(), Some(Pending));
    assert_eq!(world.connections, [""; 0]);

    world.responses.push_back(Subresponse {
        status: 200,
        headers: vec![field("x-client", "192.0.2.1")],
        body: None,
        refusal: None,
    });
    forward(world.decide(&route, request));
    assert!(
        matches!(&world.connections[..], [key] if key.ends_with("|192.0.2.1")),
        "{:?}",
        world.connections
    );
}

#[test]
fn only_a_grpc_call_gets_a_denial_as_a_grpc_status() {
    let route = target(json!({}), json!({ "addresses": [["deny", "all"]] }));
    for (kind, expected) in [
        ("grpc", Some("7")),
        ("grpc+proto", Some("7")),
        ("grpc-web", None),
        ("json", None),
    ] {
        let decision = TestEnvironment::default()
            .decide(&route, &format!("POST /\ncontent-type: application/{kind}"))
            .unwrap();
        let Action::Reply(reply) = decision.action else {
            panic!("the request is not denied")
        };
        let code = reply
            .headers
            .iter()
            .find(|(name, _)| name == b"grpc-status")
            .map(|(_, code)| &code[..]);
        assert_eq!(
            (reply.status, code),
            (if expected.is_some() { 200 } else { 403 }, expected.map(str::as_bytes))
        );
    }
}

#[test]
fn a_grpc_error_is_no_approval_and_an_authentication_request_gets_none() {
    let denied = target(json!({}), json!({ "addresses": [["deny", "all"]] }));
    let requests = [
        "GET /\ncontent-type: application/grpc",
        "POST /\ncontent-type: application/grpc\nx-haptic-depth: 1",
    ];
    assert_outcomes(&denied, &requests.map(|request| (request, "403 forbidden")));

    let world = &mut TestEnvironment::default();
    world.responses.push_back(Subresponse {
        status: 200,
        headers: vec![field("grpc-status", "7")],
        body: None,
        refusal: None,
    });
    assert_eq!(
        outcome(world, &target(json!({}), json!({ "auth": auth(json!({})) })), "GET /"),
        "403 forbidden"
    );
}

#[test]
fn cors_grants_only_listed_origins_and_answers_preflights() {
    let route = target(
        json!({ "cors": ["https://*.a.test"], "cors_methods": ["*"] }),
        json!({}),
    );
    let added = |request| {
        TestEnvironment::default()
            .decide(&route, request)
            .unwrap()
            .response
            .fixed_edits()
            .unwrap()
            .added
    };
    let origin = field("access-control-allow-origin", "https://B.c.a.test");
    let vary = field("vary", "Origin");
    assert_eq!(
        added("GET /\norigin: https://B.c.a.test"),
        [origin.clone(), vary.clone()]
    );
    assert_eq!(added("GET /\norigin: https://b/.a.test"), std::slice::from_ref(&vary));
    let preflight = "OPTIONS /\norigin: https://B.c.a.test\naccess-control-request-method: PUT";
    assert_eq!(
        added(preflight),
        [origin, field("access-control-allow-methods", "PUT"), vary]
    );
    assert_outcomes(&route, &[(preflight, "204 ")]);
}

#[test]
fn the_backends_cookies_and_redirects_are_rewritten() {
    let replace =
        json!({ "location": [["^http://in(/.*)", "https://$host$1"]], "path": [["^/a", "/b"]], "variables": ["host"] });
    let policy =
        json!({ "replace": replace, "affinity": { "name": "s", "attributes": "" }, "response": [["add", "X-A", "1"]] });
    let world = &mut TestEnvironment::default();
    let decision = world.decide(&target(json!({}), policy), "GET /\ncookie: s=0a").unwrap();
    let headers = b"location: http://in/x\nset-cookie: a=1; Path=/a\nset-cookie: haptic-affinity=1b; path=/";
    let cookies = [
        field("set-cookie", "a=1; Path=/b"),
        field("set-cookie", "s=1b-0a; HttpOnly"),
    ];
    let edits = decision
        .response
        .edits_of_response(world, 500, Headers::parse(headers))
        .unwrap();
    assert_eq!(
        edits.added,
        [&cookies[..], &[field("location", "https://shop.test/x")]].concat()
    );
    assert_eq!(
        decision
            .response
            .edits_of_response(world, 200, Headers::default())
            .unwrap()
            .added,
        [field("x-a", "1")]
    );
}
