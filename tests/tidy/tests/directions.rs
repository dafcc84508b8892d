//! Checks the allowed dependencies between crates. A forbidden dependency fails with the reason for the rule.

use std::collections::BTreeMap;

use anyhow::Result;
use haptic_tidy::{cargo_tree, packages, root};

/// Each host crate, the host crates that it may depend on besides `haptic-util`, and the reason for the restriction.
const HOST_CRATES: [(&str, &[&str], &str); 40] = [
    (
        "haptic-api",
        &["haptic-model"],
        "the CRD types must not depend on any stage, so that every stage can use them",
    ),
    (
        "haptic-model",
        &[],
        "every crate shares the model types, so the model cannot depend on any of them",
    ),
    (
        "haptic-agent-api",
        &["haptic-model", "haptic-x509"],
        "the messages are a contract between versions and must not depend on the controller or the agent",
    ),
    (
        "haptic-store",
        &["haptic-api", "haptic-model"],
        "the store holds objects and must not depend on how they are used",
    ),
    (
        "haptic-render",
        &["haptic-model", "haptic-store", "haptic-x509"],
        "templates read the store and call plugins through a model trait, so rendering cannot deploy anything",
    ),
    (
        "haptic-translator",
        &["haptic-model"],
        "the translator reads and declares only through a model trait",
    ),
    (
        "haptic-route-reader",
        &["haptic-model"],
        "the formats of the libraries' maps are read through a trait, and stay out of the pipeline",
    ),
    (
        "haptic-wasm-engine",
        &[],
        "the compiler of the built-in plugins is built before all other crates",
    ),
    (
        "haptic-plugin-host",
        &["haptic-request-api", "haptic-model", "haptic-wasm-engine"],
        "the Wasm host handles files and reports and must not depend on how they are used",
    ),
    (
        "haptic-plugin-metadata",
        &["haptic-api", "haptic-plugin-host", "haptic-wasm-engine"],
        "the controller and the tools for authors read a module's description in the same way",
    ),
    (
        "haptic-plugin-fetch",
        &["haptic-model", "haptic-http"],
        "fetching and verifying modules is independent of the Wasm host and of the objects that reference them",
    ),
    (
        "haptic-protocol-v1",
        &["haptic-model", "haptic-plugin-host"],
        "protocol v1 serves a plugin to other programs and must not depend on the controller",
    ),
    (
        "haptic-plugin-testing",
        &[
            "haptic-request-api",
            "haptic-request-checks",
            "haptic-api",
            "haptic-model",
            "haptic-plugin-host",
            "haptic-plugin-metadata",
            "haptic-protocol-v1",
        ],
        "plugin tests use the same host and limits as the controller, without depending on the controller",
    ),
    (
        "haptic-haproxy",
        &["haptic-model"],
        "both the controller and the agent use the HAProxy code, so it cannot depend on either",
    ),
    (
        "haptic-kubernetes",
        &["haptic-api", "haptic-model", "haptic-store"],
        "the Kubernetes client provides objects and leadership terms and must not depend on how they are used",
    ),
    (
        "haptic-agent",
        &[
            "haptic-request-api",
            "haptic-model",
            "haptic-haproxy",
            "haptic-agent-api",
            "haptic-http",
            "haptic-otlp",
        ],
        "the agent runs in every HAProxy pod, so it stays small and leaves decisions to the controller",
    ),
    (
        "haptic-request-api",
        &[],
        "the controller, the agent and the request host all share these types",
    ),
    (
        "haptic-request-checks",
        &["haptic-request-api", "haptic-http", "haptic-x509"],
        "a check decides on a request, and knows neither SPOP nor Wasm",
    ),
    (
        "haptic-request-host",
        &[
            "haptic-model",
            "haptic-request-api",
            "haptic-request-checks",
            "haptic-plugin-host",
        ],
        "the request host runs untrusted code, so it has no access to the agent's files or to the cluster",
    ),
    (
        "haptic-compare",
        &["haptic-x509"],
        "the comparison sees both controllers only as a client does, so it favours neither",
    ),
    (
        "haptic-convert",
        &["haptic-compare"],
        "the converter works on the results of renders, and runs none itself",
    ),
    (
        "haptic-http",
        &["haptic-x509"],
        "clients and servers of every process share these settings",
    ),
    (
        "haptic-otlp",
        &["haptic-http"],
        "both the controller and the agent export spans, so the exporter cannot depend on either",
    ),
    (
        "haptic-x509",
        &[],
        "the controller, the agent and the commands all read certificates",
    ),
    (
        "haptic-util",
        &[],
        "the helpers have no domain knowledge, so that every crate can use them",
    ),
    (
        "haptic-http-sources",
        &[
            "haptic-api",
            "haptic-haproxy",
            "haptic-http",
            "haptic-render",
            "haptic-store",
        ],
        "fetching content does not depend on how it is validated",
    ),
    (
        "haptic-config",
        &[
            "haptic-api",
            "haptic-haproxy",
            "haptic-http-sources",
            "haptic-model",
            "haptic-render",
            "haptic-store",
        ],
        "a candidate is built without loading a plugin or rendering",
    ),
    (
        "haptic-plugin-loader",
        &[
            "haptic-api",
            "haptic-config",
            "haptic-model",
            "haptic-plugin-fetch",
            "haptic-plugin-host",
            "haptic-plugin-metadata",
            "haptic-request-api",
            "haptic-request-checks",
            "haptic-store",
        ],
        "plugins are loaded before a render, and also without one",
    ),
    (
        "haptic-admission",
        &[
            "haptic-agent-api",
            "haptic-api",
            "haptic-haproxy",
            "haptic-model",
            "haptic-pipeline",
            "haptic-render",
            "haptic-store",
        ],
        "a review runs the pipeline, but knows neither the webhook server nor the cluster",
    ),
    (
        "haptic-explain",
        &[
            "haptic-config",
            "haptic-model",
            "haptic-pipeline",
            "haptic-render",
            "haptic-route-reader",
            "haptic-store",
        ],
        "an explanation only reads a render, in the controller and offline",
    ),
    (
        "haptic-pipeline",
        &[
            "haptic-agent-api",
            "haptic-api",
            "haptic-config",
            "haptic-haproxy",
            "haptic-http-sources",
            "haptic-model",
            "haptic-plugin-fetch",
            "haptic-plugin-host",
            "haptic-plugin-loader",
            "haptic-render",
            "haptic-request-api",
            "haptic-route-reader",
            "haptic-store",
        ],
        "the pipeline also runs offline, so it has no event bus and no Kubernetes client",
    ),
    (
        "haptic-stages",
        &[
            "haptic-admission",
            "haptic-config",
            "haptic-http-sources",
            "haptic-plugin-loader",
            "haptic-request-api",
            "haptic-api",
            "haptic-model",
            "haptic-agent-api",
            "haptic-store",
            "haptic-render",
            "haptic-plugin-host",
            "haptic-plugin-fetch",
            "haptic-haproxy",
            "haptic-otlp",
            "haptic-pipeline",
        ],
        "the stages run in both modes, so they cannot depend on Kubernetes or on a mode",
    ),
    (
        "haptic-status",
        &[
            "haptic-config",
            "haptic-plugin-loader",
            "haptic-api",
            "haptic-model",
            "haptic-store",
            "haptic-plugin-host",
            "haptic-kubernetes",
            "haptic-pipeline",
            "haptic-stages",
        ],
        "both modes keep status, so it cannot depend on either",
    ),
    (
        "haptic-admin",
        &[
            "haptic-explain",
            "haptic-plugin-loader",
            "haptic-model",
            "haptic-http",
            "haptic-kubernetes",
            "haptic-pipeline",
            "haptic-stages",
            "haptic-status",
        ],
        "the endpoints only show state, and start before any mode or iteration",
    ),
    (
        "haptic-certificates",
        &[
            "haptic-model",
            "haptic-agent-api",
            "haptic-kubernetes",
            "haptic-pipeline",
            "haptic-stages",
            "haptic-status",
            "haptic-x509",
        ],
        "certificates are issued regardless of the configuration and of leadership",
    ),
    (
        "haptic-controller",
        &[
            "haptic-admission",
            "haptic-config",
            "haptic-plugin-loader",
            "haptic-status",
            "haptic-admin",
            "haptic-certificates",
            "haptic-pipeline",
            "haptic-stages",
            "haptic-api",
            "haptic-model",
            "haptic-agent-api",
            "haptic-store",
            "haptic-render",
            "haptic-plugin-host",
            "haptic-plugin-fetch",
            "haptic-haproxy",
            "haptic-http",
            "haptic-kubernetes",
        ],
        "the controller and the agent share only the agent API, so that their versions can differ",
    ),
    (
        "haptic-command",
        &[
            "haptic-translator",
            "haptic-config",
            "haptic-http-sources",
            "haptic-plugin-loader",
            "haptic-api",
            "haptic-model",
            "haptic-store",
            "haptic-render",
            "haptic-plugin-host",
            "haptic-plugin-fetch",
            "haptic-haproxy",
            "haptic-agent",
            "haptic-pipeline",
        ],
        "every command uses it, so it cannot depend on one",
    ),
    (
        "haptic-migrate",
        &[
            "haptic-translator",
            "haptic-config",
            "haptic-explain",
            "haptic-plugin-loader",
            "haptic-command",
            "haptic-api",
            "haptic-model",
            "haptic-store",
            "haptic-render",
            "haptic-haproxy",
            "haptic-kubernetes",
            "haptic-pipeline",
            "haptic-compare",
            "haptic-convert",
        ],
        "a migration renders offline, and runs no controller",
    ),
    (
        "haptic-plugin-tools",
        &[
            "haptic-command",
            "haptic-api",
            "haptic-model",
            "haptic-request-api",
            "haptic-request-checks",
            "haptic-plugin-host",
            "haptic-plugin-fetch",
            "haptic-plugin-metadata",
            "haptic-plugin-testing",
            "haptic-protocol-v1",
            "haptic-http",
        ],
        "the tools for plugin authors need no cluster and no controller",
    ),
    (
        "haptic",
        &[
            "haptic-x509",
            "haptic-config",
            "haptic-explain",
            "haptic-command",
            "haptic-compare",
            "haptic-migrate",
            "haptic-plugin-tools",
            "haptic-api",
            "haptic-model",
            "haptic-request-api",
            "haptic-request-host",
            "haptic-request-checks",
            "haptic-agent-api",
            "haptic-store",
            "haptic-render",
            "haptic-plugin-host",
            "haptic-plugin-testing",
            "haptic-haproxy",
            "haptic-kubernetes",
            "haptic-agent",
            "haptic-otlp",
            "haptic-pipeline",
            "haptic-stages",
            "haptic-admin",
            "haptic-certificates",
            "haptic-controller",
        ],
        "the binary wires all crates together and nothing depends on it",
    ),
];

/// Crates that the agent must not link, and why.
const NOT_IN_AGENT: [(&str, &str); 5] = [
    ("wasmtime", "plugins run in the controller and in the request host"),
    ("minijinja", "rendering happens in the controller"),
    ("kube", "the agent has no access to the cluster"),
    ("kube-client", "the agent has no access to the cluster"),
    ("k8s-openapi", "the agent has no access to the cluster"),
];

#[test]
fn host_crates_use_only_allowed_dependencies() -> Result<()> {
    let rules: BTreeMap<_, _> = HOST_CRATES
        .iter()
        .map(|(name, allowed, reason)| (*name, (*allowed, *reason)))
        .collect();
    let mut violations = Vec::new();
    let mut seen = 0;
    for package in packages(&root())? {
        if !package.manifest_path.starts_with(root().join("host")) || !package.name.starts_with("haptic") {
            continue;
        }
        let Some((allowed, reason)) = rules.get(package.name.as_str()) else {
            violations.push(format!(
                "`{}` is an unknown host crate: add it to this test with its allowed dependencies",
                package.name
            ));
            continue;
        };
        seen += 1;
        for dependency in package.normal_dependencies().filter(|name| rules.contains_key(name)) {
            // The feature `testing` registers the translator for the tests of the bundled libraries.
            let is_optional = package
                .dependencies
                .iter()
                .any(|found| found.name == dependency && found.optional);
            if dependency == "haptic-translator" && is_optional {
                continue;
            }
            if dependency != "haptic-util" && !allowed.contains(&dependency) {
                violations.push(format!(
                    "`{}` must not depend on `{dependency}`: {reason}",
                    package.name
                ));
            }
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
    assert_eq!(seen, HOST_CRATES.len(), "a listed crate is missing from the workspace");
    Ok(())
}

#[test]
fn agent_does_not_link_template_engine_wasm_runtime_or_kubernetes_client() -> Result<()> {
    let tree = cargo_tree("haptic-agent")?;
    assert!(
        tree.iter().any(|name| name == "haptic-agent-api"),
        "this is not the agent's dependency tree: {tree:?}"
    );
    let violations: Vec<_> = NOT_IN_AGENT
        .iter()
        .filter(|(name, _)| tree.iter().any(|found| found == name))
        .map(|(name, reason)| {
            format!("the agent links `{name}`, but {reason}: see `cargo tree -p haptic-agent -i {name}`")
        })
        .collect();
    assert!(violations.is_empty(), "{}", violations.join("\n"));
    Ok(())
}

#[test]
fn plugins_do_not_depend_on_host_crates() -> Result<()> {
    let host: Vec<_> = HOST_CRATES.iter().map(|(name, ..)| *name).collect();
    let mut violations = Vec::new();
    for directory in [".", "plugins", "sdk"] {
        // The crates without the prefix are compiled into plugins or into HAProxy's module.
        let is_guest = |name: &str| directory != "." || !name.starts_with("haptic");
        for package in packages(&root().join(directory))?
            .into_iter()
            .filter(|package| is_guest(&package.name))
        {
            for dependency in &package.dependencies {
                if host.contains(&dependency.name.as_str()) {
                    violations.push(format!(
                        "`{}` must not depend on `{}`: a plugin may only use the contract in wit/ through the SDK, \
                         or it would be tied to one host version",
                        package.name, dependency.name
                    ));
                }
            }
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
    Ok(())
}
