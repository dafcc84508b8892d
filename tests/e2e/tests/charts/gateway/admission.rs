//! The webhook's decisions on routes and policies.

use std::time::Duration;

use anyhow::Result;
use haptic_e2e::{cluster::TestEnv, within};
use serde_json::{Value, json};

use super::GROUP;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Decision {
    Admitted,
    Warned,
    Denied,
}

/// Applies routes and policies in turn. Needs the Gateway `edge` and the Service `web`.
pub(super) async fn check(env: &TestEnv) -> Result<()> {
    use Decision::{Admitted, Denied, Warned};

    let edge = json!({ "name": "edge" });
    let web = json!({ "backendRefs": [{ "name": "web", "port": 80 }] });
    let route = |parent: &Value, rule: &Value| ("HTTPRoute", json!({ "parentRefs": [parent], "rules": [rule] }));
    let regex = json!({ "matches": [{ "path": { "type": "RegularExpression", "value": "/(" } }] });
    let extension = |name: &str| {
        let reference = json!({ "group": "haptic.rs", "kind": "RoutePolicy", "name": name });
        json!({ "filters": [{ "type": "ExtensionRef", "extensionRef": reference }], "backendRefs": web["backendRefs"] })
    };
    let policy = |target: &str, field: &str, value: Value| {
        (
            "RoutePolicy",
            json!({ "targetRefs": [{ "group": GROUP, "kind": "HTTPRoute", "name": target }], field: value }),
        )
    };
    let backend_tls = |hostname: &str| {
        let authorities = json!([{ "group": "", "kind": "ConfigMap", "name": "absent" }]);
        let validation = json!({ "hostname": hostname, "caCertificateRefs": authorities });
        let targets = json!([{ "group": "", "kind": "Service", "name": "web" }]);
        (
            "BackendTLSPolicy",
            json!({ "targetRefs": targets, "validation": validation }),
        )
    };
    let listeners = json!([{ "name": "http", "protocol": "HTTP", "port": 80 }]);
    let ungranted = json!({ "backendRefs": [{ "namespace": "default", "name": "kubernetes", "port": 443 }] });
    let writes = [
        ("regex", route(&edge, &regex), Denied),
        ("valid", route(&edge, &web), Admitted),
        (
            "foreign",
            (
                "Gateway",
                json!({ "gatewayClassName": "foreign", "listeners": listeners }),
            ),
            Admitted,
        ),
        ("foreign", route(&json!({ "name": "foreign" }), &regex), Admitted),
        ("no-parent", route(&json!({ "name": "absent" }), &web), Warned),
        (
            "no-listener",
            route(&json!({ "name": "edge", "sectionName": "absent" }), &web),
            Warned,
        ),
        (
            "no-backend",
            route(&edge, &json!({ "backendRefs": [{ "name": "absent", "port": 80 }] })),
            Warned,
        ),
        ("no-grant", route(&edge, &ungranted), Warned),
        ("no-policy", route(&edge, &extension("absent")), Warned),
        ("value", policy("valid", "hashBy", json!("$unknown")), Denied),
        ("early-value", policy("absent", "hashBy", json!("$unknown")), Denied),
        ("no-target", policy("later", "basicAuthSecret", json!("absent")), Warned),
        ("later", route(&edge, &web), Warned),
        ("no-secret", policy("valid", "basicAuthSecret", json!("absent")), Warned),
        ("closed", route(&edge, &extension("no-secret")), Warned),
        ("no-authority", backend_tls("web.example"), Warned),
        ("origins", policy("later", "corsOriginPattern", json!("(")), Warned),
        (
            "restriction",
            policy("valid", "allowList", json!(["2001:db8::1::/64"])),
            Warned,
        ),
    ];
    for (name, (kind, spec), expected) in writes {
        let version = if kind == "RoutePolicy" {
            "haptic.rs/v1alpha1".to_owned()
        } else {
            format!("{GROUP}/v1")
        };
        let metadata = json!({ "name": name, "namespace": env.shop() });
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(
            &file,
            json!({ "apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec }).to_string(),
        )?;
        let file = file.path().to_string_lossy();
        let create = ["create", "--filename", &file];
        // The controller's cache may lack the objects of the previous writes.
        within(
            Duration::from_mins(1),
            &format!("{kind} {name} to be {expected:?}"),
            async || {
                let dry_run = [&create[..], &["--dry-run=server", "--warnings-as-errors"]].concat();
                let message = env
                    .cluster()
                    .kubectl(&dry_run)
                    .await
                    .err()
                    .map(|error| format!("{error:#}"));
                let found = match &message {
                    None => Some(Admitted),
                    Some(message) if message.contains("denied the request") => Some(Denied),
                    Some(message) => message.contains("Warning: ").then_some(Warned),
                };
                (found == Some(expected)).then_some(())
            },
        )
        .await;
        if expected != Denied {
            env.cluster().kubectl(&create).await?;
        }
    }
    for kind in ["routepolicies", "backendtlspolicies", "httproutes"] {
        env.cluster()
            .kubectl(&["delete", kind, "--all", "--namespace", env.shop()])
            .await?;
    }
    Ok(())
}
