#![allow(clippy::unwrap_used, reason = "tests")]

use super::*;

/// The tests of all SDKs read this file.
const FIXTURE: &str = include_str!("../../../../sdk/templates/cases/routes/every-field/files/routes.v1.jsonl");

fn metadata(name: &str, value: &str) -> Metadata {
    Metadata::from([(name.to_owned(), value.to_owned())])
}

/// The literals name every field, so a new one does not compile until the fixture has it.
#[test]
fn the_fixture_of_the_sdks_has_every_field() {
    let owner = Owner {
        kind: "HTTPRoute".into(),
        namespace: "shop".into(),
        name: "admin".into(),
        created: "2026-01-02T03:04:05Z".into(),
        labels: metadata("team", "payments"),
        annotations: Some(metadata("example.com/ticket", "say \"7\"")),
        namespace_labels: Some(metadata("example.com/domain", "shop.example")),
        namespace_annotations: Some(metadata("example.com/contact", "shop")),
    };
    let route = Route {
        listener: Some(Listener {
            name: "shop/edge/web".into(),
            gateway: "shop/edge".into(),
            port: "8443".into(),
        }),
        class: "public".into(),
        host: "shop.example".into(),
        protocol: Protocol::Http,
        matching: Match {
            kind: MatchType::Regex,
            path: r"/a\.b".into(),
            ignore_case: true,
            conditions: vec!["method POST".into()],
        },
        backends: vec![Backend {
            name: "shop_admin_web_80".into(),
            namespace: "shop".into(),
            service: "web".into(),
            port: "80".into(),
            port_number: Some(80),
            role: Some(BackendRole::Mirror),
            weight: Some(3),
            verified: true,
        }],
        action: Action::Forward,
        access: Access {
            login: true,
            networks: vec!["10.0.0.0/8".into()],
            methods: vec![LoginMethod::Password, LoginMethod::ApiKey],
            plugins: vec!["ban".into()],
            firewalls: vec!["crs".into()],
        },
        limits: Limits {
            rates: vec![Rate {
                per_second: 0.5,
                burst: 5,
            }],
            shared_rate: true,
            connections: Some(2),
            body_bytes: Some(1024),
            bytes_per_second: Some(4096),
        },
        rewrites: vec![Rewrite::Path, Rewrite::Host],
        options: serde_json::from_str(r#"{"jwtIssuer":"https://login.example","maxBodySize":1024}"#).unwrap(),
        skipped: true,
    };
    let tls = Tls {
        certificate: Some(Certificate::Default),
        valid: true,
        hosts: vec!["shop.example".into()],
        pending: true,
        required: true,
        passthrough: true,
    };
    let line = serde_json::to_string(&Line {
        host_namespace: None,
        owner: Some(&owner),
        tls,
        route: &route,
    })
    .unwrap();
    assert_eq!(line, FIXTURE.trim_end());
}
