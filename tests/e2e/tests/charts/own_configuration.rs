//! The result of `haptic init --from`, installed with Helm.

use std::{fs, process::Command, time::Duration};

use anyhow::{Context as _, Result};
use haptic_e2e::{
    CommandOutput, binary,
    cluster::SERVICE,
    tls::{self, Sni},
    within,
};
use serde_json::json;

use crate::{
    helm::{Helm, chart, documents},
    release::Release,
};

const CONFIG: &str = "global\n  user haproxy\n  chroot /var/lib/haproxy\n  stats socket /run/haproxy/admin.sock\n\
    defaults\n  mode http\n  timeout connect 5s\n  timeout client 30s\n  timeout server 30s\n\
    listen web\n  bind :80\n  bind :443 ssl crt site.pem\n  http-response set-header X-Token \"$SITE_TOKEN\"\n  SERVERS\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn an_imported_file_serves_a_service_on_its_own_ports() -> Result<()> {
    let release = Release::prepare(Helm::four()?, "own").await?;
    let (env, directory) = (&release.env, tempfile::tempdir()?);
    let path = |name: &str| directory.path().join(name);
    let haptic = |arguments: &[&str]| -> Result<String> {
        let output = CommandOutput::of(
            Command::new(binary()).args(arguments).env("SITE_TOKEN", "hidden").current_dir(&directory),
        )?;
        assert_eq!(output.code, 0, "{}", output.err);
        Ok(output.out)
    };
    let issued = rcgen::generate_simple_self_signed(["a.test".to_owned()])?;
    fs::write(path("site.pem"), issued.cert.pem() + &issued.signing_key.serialize_pem())?;
    fs::write(path("haproxy.cfg"), CONFIG)?;
    haptic(&["init", ".", "--from", "haproxy.cfg", "--namespace", env.system()])?;
    let (template, call) =
        (path("haproxy/haproxy.cfg.j2"), format!("{{{{ service_servers('{}/web', 80) }}}}", env.shop()));
    fs::write(&template, fs::read_to_string(&template)?.replace("SERVERS", &call))?;
    for text in [fs::read_to_string(path("secrets.yaml"))?, haptic(&["library", "pack", "haproxy"])?] {
        let mut object = documents(&text)?.remove(0);
        object["metadata"]["namespace"] = env.system().into();
        env.objects.apply(&object).await?;
    }
    release.deploy(&chart("haptic"), &documents(&fs::read_to_string(path("helm/values.yaml"))?)?[0])?;

    let services = env.objects.list(SERVICE, env.system(), "").await?;
    let service = services.iter().find(|it| it["metadata"]["name"] == "haptic-haproxy").context("no Service")?;
    let ports: Vec<_> = service["spec"]["ports"].as_array().into_iter().flatten().map(|port| &port["port"]).collect();
    assert_eq!(json!(ports), json!([443, 80]));
    for (_, forward) in release.port_forwards(443).await? {
        let ((response, certificate), _) = within(Duration::from_mins(2), "a pod of the Service", async || {
            tls::get(forward.address(), Sni::Name("a.test"), "a.test").await.ok().filter(|(it, _)| it.pod().is_some())
        })
        .await;
        assert_eq!((response.header("x-token"), &certificate), (Some("hidden"), issued.cert.der()));
    }
    release.helm(&["uninstall", "haptic", "--wait", "--timeout", "300s"])?;
    release.env.close().await
}
