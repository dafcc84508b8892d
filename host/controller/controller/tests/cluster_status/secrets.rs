//! Plants a private key and passwords in a render, then searches for them in everything the controller wrote.

use std::sync::Arc;

use anyhow::Result;
use haptic_model::{CONFIG_PATH, File, FileKind, FilePath};
use serde_json::{Value, json};

use crate::scene::{CONFIG, Fixture, INGRESS, eventually};

/// Unique markers that occur nowhere else.
const SECRETS: [&str; 5] = [
    "kEYmATERIAL0001",
    "sENSITIVE0005",
    "pASSWORD0002",
    "hASH0003",
    "tOKEN0004",
];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn no_written_object_contains_a_key_or_password() -> Result<()> {
    let config = format!(
        "{CONFIG}userlist people\n  user ann insecure-password pASSWORD0002\n  user bob password $6$salt$hASH0003\n\
         frontend admin\n  stats auth ann:pASSWORD0002\n  http-request set-header Authorization \"Bearer tOKEN0004\"\n"
    );
    let fixture = Fixture::with(
        json!({ "ingressStatus": { "addresses": ["192.0.2.1"] } }),
        &config,
        INGRESS,
    )
    .await?;
    let web = fixture.ingress("web", "web.example").await?;
    let mut broken = fixture.ingress("broken", "broken.example").await?;
    broken["spec"]["rules"] = json!([]);
    let mut render = (*fixture.render(1, &[web, broken])).clone();
    let key = "-----BEGIN EC PRIVATE KEY-----\nkEYmATERIAL0001\n-----END EC PRIVATE KEY-----\n";
    let mut files = (*render.output.rendered.files).clone();
    for (path, kind) in [
        ("certs/web.pem", FileKind::Cert),
        ("general/signer.txt", FileKind::General),
        ("maps/keys.map", FileKind::Map),
        ("general/ca.pem", FileKind::Ca),
    ] {
        let path = FilePath::new(path)?;
        files.insert(path.clone(), File::new(path, kind, key.to_owned()));
    }
    for (path, kind) in [("general/token", FileKind::General), ("maps/tokens.map", FileKind::Map)] {
        let path = FilePath::new(path)?;
        files.insert(
            path.clone(),
            File {
                sensitive: true,
                ..File::new(path, kind, "sENSITIVE0005 a\n")
            },
        );
    }
    let rendered = String::from_utf8_lossy(&files[CONFIG_PATH].content).into_owned();
    assert!(
        SECRETS[2..].iter().all(|secret| rendered.contains(secret)),
        "the render contains the secrets: {rendered}"
    );
    render.output.rendered.files = Arc::new(files);
    let render = Arc::new(render);

    let term = fixture.lead(&["a"]);
    term.deploy(&render, &["a"]);
    fixture.condition("Deployed", "True", "AllPodsServe").await?;
    let cfg = eventually("everything is published", || async {
        let cfg = fixture.published("haproxycfgs").await?.pop();
        Ok(cfg.filter(|cfg| {
            cfg["status"]["withheldFiles"]
                .as_array()
                .is_some_and(|files| files.len() == 6)
        }))
    })
    .await?;
    eventually("the broken Ingress has an Event", || async {
        Ok(fixture.list("apis/events.k8s.io/v1", "events").await?.pop())
    })
    .await?;
    let content = cfg["spec"]["content"].as_str().unwrap_or_default();
    assert!(
        content.contains("insecure-password ***") && content.contains("backend b_web"),
        "{content}"
    );
    assert!(cfg["status"]["withheldFiles"].to_string().contains("certs/web.pem"));
    term.end().await?;

    let config = fixture.config().await?["status"].clone();
    let mut written = vec![config];
    for resources in [
        "haproxycfgs",
        "haproxymapfiles",
        "haproxygeneralfiles",
        "haproxycrtlistfiles",
    ] {
        written.extend(fixture.published(resources).await?);
    }
    written.extend(fixture.list("apis/events.k8s.io/v1", "events").await?);
    written.extend(fixture.list("apis/networking.k8s.io/v1", "ingresses").await?);
    let text = Value::Array(written).to_string();
    for secret in SECRETS {
        assert!(!text.contains(secret), "{secret} was written");
    }
    Ok(())
}
