//! Tests that the documented RBAC permissions are sufficient.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_kubernetes::{Api, ClusterAccess, InCluster, Limits, connect};
use http::Method;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    cluster::TestEnv,
    scene::{Fixture, eventually},
};

/// Parses the rules from the documented table.
fn rules() -> Result<Vec<Value>> {
    let text = include_str!("../../../../../docs/reference/conditions.md");
    let (_, table) = text
        .split_once("| API group | Resources | Verbs | Scope |")
        .context("the table exists")?;
    let rows = table.lines().skip(2).take_while(|line| line.starts_with('|'));
    let split_list = |cell: &str| -> Vec<String> { cell.split(',').map(|word| word.trim().to_owned()).collect() };
    let rules: Vec<_> = rows
        .filter_map(|row| {
            let cells: Vec<_> = row.split('|').map(str::trim).collect();
            let [_, group, resources, verbs, ..] = cells.as_slice() else {
                return None;
            };
            let group = group.trim_matches('"');
            Some(json!({ "apiGroups": [group], "resources": split_list(resources), "verbs": split_list(verbs) }))
        })
        .collect();
    ensure!(rules.len() > 5, "the table has rows");
    Ok(rules)
}

/// Returns a client for a ServiceAccount in this namespace that has exactly these rules.
///
/// The directory holds its token, which the client rereads every minute.
pub(crate) async fn account(env: &TestEnv, rules: Vec<Value>) -> Result<(Api, TempDir)> {
    let rbac = |resources| env.path("apis/rbac.authorization.k8s.io/v1", resources);
    let named = json!({ "metadata": { "name": "haptic" } });
    let accounts = env.path("api/v1", "serviceaccounts");
    env.send(Method::POST, &accounts, &named).await?;
    let role = json!({ "metadata": named["metadata"], "rules": rules });
    env.send(Method::POST, &rbac("roles"), &role).await?;
    let binding = json!({
        "metadata": named["metadata"],
        "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "haptic" },
        "subjects": [{ "kind": "ServiceAccount", "name": "haptic", "namespace": env.namespace }],
    });
    env.send(Method::POST, &rbac("rolebindings"), &binding).await?;
    let token = env
        .send(
            Method::POST,
            &format!("{accounts}/haptic/token"),
            &json!({ "spec": {} }),
        )
        .await?;

    let kubeconfig = haptic_api::yaml::read(&std::fs::read_to_string(&env.kubeconfig)?)?;
    let kubeconfig = kubeconfig
        .into_iter()
        .next()
        .context("the kubeconfig has a document")?
        .into_value();
    let cluster = &kubeconfig["clusters"][0]["cluster"];
    let ca = cluster["certificate-authority-data"]
        .as_str()
        .context("the kubeconfig has a CA")?;
    let server: http::Uri = cluster["server"]
        .as_str()
        .context("the kubeconfig has a server")?
        .parse()?;
    let directory = tempfile::tempdir()?;
    std::fs::write(directory.path().join("ca.crt"), BASE64_STANDARD.decode(ca)?)?;
    std::fs::write(directory.path().join("namespace"), &env.namespace)?;
    std::fs::write(
        directory.path().join("token"),
        token["status"]["token"].as_str().context("the response has a token")?,
    )?;
    let access = ClusterAccess::InCluster(InCluster {
        host: server.host().context("the server URL has a host")?.to_owned(),
        port: server.port_u16().context("the server URL has a port")?,
        directory: directory.path().to_owned(),
    });
    let api = Api::new(connect(&access, Duration::from_secs(10)).await?, Limits::default());
    Ok((api, directory))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn documented_permissions_are_sufficient() -> Result<()> {
    let mut fixture = Fixture::new(json!({ "ingressStatus": { "publishService": { "name": "haproxy" } } })).await?;
    let service = json!({
        "metadata": { "name": "haproxy" },
        "spec": { "clusterIP": "None", "externalIPs": ["192.0.2.9"], "ports": [{ "port": 80 }] },
    });
    fixture
        .room
        .send(Method::POST, &fixture.room.path("api/v1", "services"), &service)
        .await?;
    let web = fixture.ingress("web", "web.example").await?;
    let mut broken = fixture.ingress("broken", "broken.example").await?;
    broken["spec"]["rules"] = json!([]);
    let (api, _token) = account(&fixture.room, rules()?).await?;
    fixture.api = api;
    let term = fixture.lead(&["a"]);
    let first = fixture.render(1, &[web.clone(), broken.clone()]);
    term.deploy(&first, &["a"]);
    fixture.condition("Deployed", "True", "AllPodsServe").await?;
    eventually("the Ingress lists its address", || async {
        let ingress = fixture.object("apis/networking.k8s.io/v1", "ingresses", "web").await?;
        Ok((ingress["status"]["loadBalancer"]["ingress"] == json!([{ "ip": "192.0.2.9" }])).then_some(()))
    })
    .await?;
    eventually("the broken Ingress has an Event", || async {
        Ok(fixture.list("apis/events.k8s.io/v1", "events").await?.pop())
    })
    .await?;
    let second = fixture.render(2, &[broken]);
    term.deploy(&second, &["a"]);
    let plan = second.plan().to_string();
    eventually("only the newest render is published", || async {
        let all = fixture.published("haproxycfgs").await?;
        Ok((all.len() == 1 && all[0]["spec"]["plan"] == *plan && all[0].get("status").is_some()).then_some(()))
    })
    .await?;
    term.end().await
}
