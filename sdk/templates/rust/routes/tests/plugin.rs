//! Tests the plugin locally. Add your own tests here.

use example_routes::Validator;
use haptic_plugin_sdk::{RenderedOutputValidator as _, testing};

/// `haptic render --routes` prints such lines.
const ROUTE_LIST: &str = r#"{"action":"forward","access":{"login":true}}
{"action":"forward","access":{"networks":["10.0.0.0/8"]}}
{"action":"forward","owner":{"labels":{"example.com/public":"true"}}}
{"action":"forward","owner":{"kind":"Ingress"},"match":{"type":"prefix","path":"/.well-known/acme-challenge"}}
{"action":"error","owner":{"kind":"Ingress"},"match":{"type":"regex","path":"/.well-known/acme-challenge/|/admin"}}
{"action":"forward","owner":{"kind":"Ingress"},"rewrites":["path"],"match":{"type":"exact","path":"/.well-known/acme-challenge/a"}}
{"action":"forward","protocol":"tcp"}
"#;

#[test]
fn cases() {
    testing::check_rendered_output_cases::<Validator>(concat!(env!("CARGO_MANIFEST_DIR"), "/cases"));
}

#[test]
fn only_a_public_route_without_an_exemption_is_reported() {
    let report = Validator
        .validate(&testing::routes(ROUTE_LIST))
        .expect("the list is valid");
    assert_eq!(
        report.errors().iter().map(|error| error.line).collect::<Vec<_>>(),
        [5, 6]
    );
}
