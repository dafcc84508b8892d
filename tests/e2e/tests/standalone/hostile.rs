//! Invalid and malicious input is reported and does not affect other objects.

use std::{collections::BTreeSet, fs, os::unix::fs::symlink};

use anyhow::Result;
use haptic_e2e::{HaproxyBuild, Haptic, Shop, eventually, get, ingress, on_haproxy};

/// A marker that must not appear in any file that HAProxy loads.
const MARK: &str = "evilmark";

/// Suffixes that would end a token, a line or a string, start a comment, or be evaluated.
const PAYLOADS: [(&str, &str); 5] = [
    ("newline", "evilmark\n  http-request deny"),
    ("quote", "evilmark\" \"http-request deny"),
    ("comment", "evilmark# rest"),
    ("environment", "evilmark%[env(HOME)]"),
    ("brace", "evilmark{ always_true }"),
];

async fn hostile_ingress(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let before = haptic.file_set()?;
    let processes = haptic.processes()?;

    let mut names = Vec::new();
    for (kind, payload) in PAYLOADS {
        let good = format!("{kind}.shop.localhost");
        let path = format!("/{payload}");
        let host = format!("{payload}.shop.localhost");
        let annotation = [("haptic.rs/backend-protocol", payload)];
        for (part, manifest) in [
            ("path", ingress(&format!("path-{kind}"), &good, &path, &[], "web")),
            ("host", ingress(&format!("host-{kind}"), &host, "/", &[], "web")),
            (
                "annotation",
                ingress(&format!("annotation-{kind}"), &good, "/", &annotation, "web"),
            ),
        ] {
            shop.write(&format!("common/hostile/{part}-{kind}.yaml"), &manifest)?;
            names.push(format!("{part}-{kind}"));
        }
    }
    for name in &names {
        eventually(&format!("the status of Ingress shop/{name}"), async || {
            haptic.status_text("objects").contains(name.as_str()).then_some(())
        })
        .await;
    }

    // A valid object created alongside them still works.
    let host = "good.shop.localhost";
    assert_eq!(haptic.file_set()?, before, "skipped objects must not change any file");
    shop.write("common/good.yaml", &ingress("good", host, "/", &[], "web"))?;
    eventually("the good route", async || {
        get(shop.http(), host, "/").await.ok()?.served_by().map(|_| ())
    })
    .await;
    for target in Shop::targets() {
        let response = get(shop.http(), &target.host, "/").await?;
        assert!(response.served_by().is_some(), "{}: {response:?}", target.host);
    }
    let after = haptic.file_set()?;
    for (path, content) in &after {
        assert!(
            !String::from_utf8_lossy(content).contains(MARK),
            "{} contains a hostile value",
            path.display()
        );
    }
    let old = directives(&String::from_utf8_lossy(
        &before["haproxy.cfg".as_ref() as &std::path::Path],
    ));
    let new = directives(&haptic.config()?);
    assert_eq!(
        new.difference(&old).collect::<Vec<_>>(),
        Vec::<&String>::new(),
        "no new directive may appear"
    );
    if haproxy.has_dynamic_backends() {
        assert_eq!(haptic.processes()?, processes);
    }
    Ok(())
}

/// Returns the first word of each line.
fn directives(config: &str) -> BTreeSet<String> {
    config
        .lines()
        .filter_map(|line| line.split_whitespace().next())
        .map(str::to_owned)
        .collect()
}

on_haproxy!(hostile_ingress:
    #[ignore = "make test-proxy, long"]
    skips_hostile_objects_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    skips_hostile_objects_on_3_4 = "3.4",
);

async fn bad_manifests(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let directory = shop.manifests().join("common/bad");
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let processes = haptic.processes()?;

    shop.write(
        "common/bad/syntax.yaml",
        "apiVersion: v1\nkind: Service\nmetadata: {name: [\n",
    )?;
    haptic.wait_for_message(0, &["syntax.yaml:"]).await;
    shop.write("common/bad/field.yaml", UNKNOWN_FIELD)?;
    let message = haptic.wait_for_message(0, &["field.yaml:", "failurePolicyy"]).await;
    assert!(
        message.contains("failurePolicy`") || message.contains("failurePolicy "),
        "the error must suggest the closest field name: {message}"
    );
    shop.write(
        "common/bad/kind.yaml",
        "apiVersion: haptic.rs/v1alpha1\nkind: HAProxyTemplateConfigg\nmetadata: {name: x}\n",
    )?;
    haptic
        .wait_for_message(0, &["kind.yaml:", "HAProxyTemplateConfigg"])
        .await;
    // If two files define the same object, the first one wins.
    shop.write(
        "common/zz/twice.yaml",
        &ingress("web", "stolen.localhost", "/", &[], "api"),
    )?;
    haptic.wait_for_message(0, &["twice.yaml:", "web"]).await;
    assert_eq!(get(shop.http(), "stolen.localhost", "/").await?.status, 404);
    let big = format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: big}}\ndata:\n  text: {}\n",
        "x".repeat(10 << 20)
    );
    shop.write("common/bad/big.yaml", &big)?;
    haptic.wait_for_message(0, &["big.yaml"]).await;
    symlink(&directory, directory.join("loop"))?;
    haptic.wait_for_message(0, &["loop"]).await;
    assert_eq!(
        haptic.processes()?,
        processes,
        "invalid manifests must not cause a reload"
    );
    // Create and delete a file while it is being read. Re-adding a backend before the old one is fully removed needs a
    // reload, so reloads are allowed from here on.
    for round in 0..50 {
        shop.write("common/bad/flicker.yaml", &shop.route("flicker", "flicker.localhost"))?;
        if round % 2 == 0 {
            shop.remove("common/bad/flicker.yaml")?;
        }
    }

    // Changes are still applied after all of the above.
    shop.write(
        "common/good.yaml",
        &ingress("good", "good.shop.localhost", "/", &[], "web"),
    )?;
    eventually("the good route", async || {
        get(shop.http(), "good.shop.localhost", "/")
            .await
            .ok()?
            .served_by()
            .map(|_| ())
    })
    .await;
    eventually("the re-created route", async || {
        get(shop.http(), "flicker.localhost", "/")
            .await
            .ok()?
            .served_by()
            .map(|_| ())
    })
    .await;
    for target in Shop::targets() {
        let response = get(shop.http(), &target.host, "/").await?;
        assert!(response.served_by().is_some(), "{}: {response:?}", target.host);
    }
    fs::remove_file(directory.join("loop"))?;
    Ok(())
}

const UNKNOWN_FIELD: &str = "apiVersion: haptic.rs/v1alpha1
kind: HAProxyPlugin
metadata: {name: unknown-field, namespace: haptic}
spec:
  module: {builtin: {name: network}}
  failurePolicyy: Ignore
";

on_haproxy!(bad_manifests:
    #[ignore = "make test-proxy"]
    reports_bad_manifests_and_continues = "3.4",
);
