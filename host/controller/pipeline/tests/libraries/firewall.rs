//! The name of a firewall's agent keeps working after HAProxy's resolver has taken over from libc.

use serde_json::json;

use super::{Fixture, text};

#[test]
fn a_short_name_is_completed_or_left_to_libc() {
    let objects = "services: [{metadata: {name: coraza, namespace: security}, spec: {ports: [{port: 9000}]}}]";
    for (name, expected) in [
        (
            "coraza.security.svc",
            "coraza.security.svc.cluster.local:9000 resolvers",
        ),
        ("coraza.security", "coraza.security.svc.cluster.local:9000 resolvers"),
        ("waf.example", "waf.example:9000 resolvers"),
        ("coraza", "coraza:9000 init-addr"),
    ] {
        let agent = json!({ "address": format!("{name}:9000"), "applications": ["shop"] });
        let fixture = Fixture::with_library("annotations").context(json!({ "firewall_agents": { "main": agent } }));

        let config = text(&fixture.render(objects), "haproxy.cfg");

        let line = config.lines().find(|line| line.contains("server agent "));
        assert!(line.is_some_and(|line| line.contains(expected)), "{name}: {line:?}");
    }
}
