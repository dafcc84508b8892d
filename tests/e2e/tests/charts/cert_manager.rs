//! The real cert-manager issues the chart's own certificates. Only `make test-recipes` runs this test.

use std::time::Duration;

use anyhow::Result;
use haptic_e2e::{
    cluster::{SECRET, TestEnv, tool},
    within,
};
use haptic_test_support::tools;
use serde_json::{Map, Value, json};

use crate::{
    helm::{Helm, chart},
    install::check_admission,
    release::{HTTP, Release},
};

/// In the order of their renewal. After the second, only the controller's Secret has the renewed CA certificate.
const SECRETS: [&str; 4] = [
    "haptic-authority",
    "haptic-controller",
    "haptic-agent",
    "haptic-webhook",
];

/// Returns the entry for the cluster's image table.
pub(crate) fn image() -> Value {
    let program = tools::program("cert-manager", "cert-manager").join("cert-manager");
    json!({ "entrypoint": ["/cert-manager"], "user": 65532, "binds": { "/cert-manager": program } })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-recipes"]
async fn issues_and_renews_the_certificates_of_the_chart() -> Result<()> {
    let env = TestEnv::open_with("issued", Map::from_iter([("cert-manager".to_owned(), image())]), &[]).await?;
    for (directory, name) in [
        ("gateway-conformance", "crds"),
        ("cert-manager", "crds"),
        ("cert-manager", "deploy.yaml"),
    ] {
        env.cluster()
            .kubectl(&[
                "apply",
                "--server-side",
                "-f",
                &tool(directory).join(name).to_string_lossy(),
            ])
            .await?;
        env.cluster()
            .kubectl(&["wait", "--for=condition=Established", "crd", "--all"])
            .await?;
    }
    let mut release = Release::prepare_in(env, Helm::four()?, &chart("haptic-crds")).await?;
    release.set(&json!({ "certificates": { "mode": "cert-manager" } }));
    release.deploy(&chart("haptic"), &json!({}))?;
    release.check_routes().await?;
    check_admission(&release).await?;

    let env = &release.env;
    for name in SECRETS {
        let certificate =
            async || Some(env.objects.get(SECRET, env.system(), name).await.ok()?["data"]["tls.crt"].clone());
        let old = certificate().await;
        // `cmctl renew` sets the same condition.
        let issuing = json!([{
            "op": "add", "path": "/status/conditions/-", "value": { "type": "Issuing", "status": "True" },
        }]);
        let patch = [
            "patch",
            "certificate",
            name,
            "--namespace",
            env.system(),
            "--subresource=status",
            "--type=json",
        ];
        env.cluster()
            .kubectl(&[&patch[..], &["--patch", &issuing.to_string()]].concat())
            .await?;
        let is_renewed = async || certificate().await.filter(|new| Some(new) != old.as_ref());
        within(Duration::from_mins(2), "a renewed certificate", is_renewed).await;
        let snippet = json!({ "template": format!("http-response set-header X-Renewed {name}\n") });
        let values = json!({ "config": { "templateSnippets": { "frontend/90-renewed": snippet } } });
        release.deploy(&chart("haptic"), &values)?;
        release.wait_for_header(HTTP, "x-renewed", Some(name)).await?;
    }
    check_admission(&release).await?;
    release.env.close().await
}
