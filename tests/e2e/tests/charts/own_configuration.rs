//! The result of `haptic init --from`, from the manual's first command to a rollback.

use std::{fs, os::unix::fs::symlink, path::Path};

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Guide, binary,
    cluster::{Cluster, test_images, tool},
};
use haptic_test_support::tools;
use serde_json::{Map, json};
use tempfile::NamedTempFile;

use crate::{
    helm::{Helm, chart, documents, root},
    quickstart::section,
};

const PAGE: &str = include_str!("../../../../docs/haproxy/own-configuration.md");
const STEPS: &str = "tests/cases/own-configuration.md";
const VERSION: &str = env!("CARGO_PKG_VERSION");
const REGISTRY: &str = "registry.example/team";

#[test]
#[ignore = "make test-cluster"]
fn an_imported_site_keeps_its_sessions_through_every_change() -> Result<()> {
    let built = test_images(&fs::canonicalize(binary())?)?;
    let cluster = Cluster::start_with(
        Map::from_iter([
            (format!("{REGISTRY}/haptic:{VERSION}"), built["haptic"].clone()),
            (
                format!("{REGISTRY}/haptic-haproxy:{VERSION}-3.4"),
                built["haptic-haproxy:3.4"].clone(),
            ),
        ]),
        &["--load-balancers"],
    )?;
    let directory = tempfile::tempdir()?;
    let home = directory.path();
    fs::create_dir(home.join("bin"))?;
    symlink(tool("kubectl"), home.join("bin/kubectl"))?;
    symlink(tool("helm4"), home.join("bin/helm"))?;
    symlink(fs::canonicalize(binary())?, home.join("bin/haptic"))?;
    symlink(root().join("charts"), home.join("charts"))?;
    fs::write(home.join(".curlrc"), format!("proxy = {}\n", cluster.proxy()))?;
    fs::write(home.join("manual.md"), PAGE)?;

    let mut steps = fs::read_to_string(root().join(STEPS))?;
    for title in ["Run it in a cluster", "Renew a certificate", "Undo a change"] {
        steps = steps.replace(&format!("Manual: {title}"), section(PAGE, title)?);
    }
    let result = Guide::parse(Path::new(STEPS), &steps)?.run(|shell| {
        shell
            .current_dir(home)
            .env_clear()
            .env("HOME", home)
            .env("REGISTRY", REGISTRY);
        shell.env("PATH", format!("{}/bin:{}", home.display(), tools::search_path()));
        shell.env("KUBECONFIG", cluster.kubeconfig());
    });
    result.with_context(|| {
        let arguments = "logs --namespace haproxy --selector app.kubernetes.io/instance=haptic --prefix --tail 20";
        let output = cluster.kubectl_command().args(arguments.split(' ')).output();
        output.map_or_default(|output| String::from_utf8_lossy(&output.stdout).into_owned())
    })
}

#[test]
#[ignore = "make test-cluster"]
fn a_library_among_the_extra_objects_keeps_its_jinja() -> Result<()> {
    let call = "{{ service_servers(\"shop/web\", 80) }}";
    let escaped = ["{{ `CALL` }}".replace("CALL", call), call.replace("{{", "{{ \"{{\" }}")];
    for template in [call, &escaped[0], &escaped[1]] {
        let library = json!({
            "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateLibrary", "metadata": { "name": "{{ .Release.Name }}-own" },
            "spec": { "revision": "1", "haproxyConfig": { "template": format!("backend app\n  {template}\n") } },
        });
        let values = NamedTempFile::new()?;
        fs::write(&values, json!({ "extraObjects": [library] }).to_string())?;
        let path = values.path().to_string_lossy();
        let objects = documents(&Helm::four()?.run(&["template", "haptic", &chart("haptic"), "--values", &path])?)?;
        let library = objects
            .iter()
            .find(|object| object["metadata"]["name"] == "haptic-own")
            .context("no library")?;
        assert_eq!(
            library["spec"]["haproxyConfig"]["template"],
            format!("backend app\n  {call}\n")
        );
    }
    Ok(())
}
