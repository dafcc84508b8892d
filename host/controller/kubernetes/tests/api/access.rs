//! Tests for service account credentials and RBAC.

use std::{path::Path, time::Duration};

use anyhow::{Context as _, Result};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_kubernetes::{Api, ClusterAccess, InCluster, Limits, connect};
use http::Method;
use serde_json::{Value, json};

use crate::{
    cluster::{TestEnv, settings},
    test_source::{TestSource, config_maps, spec, watch_request},
};

/// Allows the service account `haptic` to read these core resources in the test's namespace.
async fn allow(env: &TestEnv, name: &str, resources: &[&str]) -> Result<()> {
    let role = json!({
        "metadata": { "name": name },
        "rules": [{ "apiGroups": [""], "resources": resources, "verbs": ["get", "list", "watch"] }],
    });
    env.send(
        Method::POST,
        &env.path("apis/rbac.authorization.k8s.io/v1", "roles"),
        &role,
    )
    .await?;
    let binding = json!({
        "metadata": { "name": name },
        "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name },
        "subjects": [{ "kind": "ServiceAccount", "name": "haptic", "namespace": env.namespace }],
    });
    env.send(
        Method::POST,
        &env.path("apis/rbac.authorization.k8s.io/v1", "rolebindings"),
        &binding,
    )
    .await?;
    Ok(())
}

/// Writes the service account files that the kubelet would mount into a pod.
async fn mount(env: &TestEnv, directory: &Path) -> Result<()> {
    let account = json!({ "metadata": { "name": "haptic" } });
    env.send(Method::POST, &env.path("api/v1", "serviceaccounts"), &account)
        .await?;
    let path = format!("{}/haptic/token", env.path("api/v1", "serviceaccounts"));
    let token = env.send(Method::POST, &path, &json!({ "spec": {} })).await?;
    std::fs::write(
        directory.join("token"),
        token["status"]["token"].as_str().context("the response has no token")?,
    )?;
    std::fs::write(directory.join("namespace"), &env.namespace)?;
    std::fs::write(directory.join("ca.crt"), env.ca_certificate()?)?;
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn watches_permitted_resources_and_reports_forbidden_ones() -> Result<()> {
    let env = TestEnv::new().await?;
    env.create_config_map("a", "1").await?;
    let directory = tempfile::tempdir()?;
    mount(&env, directory.path()).await?;
    allow(&env, "config", &["configmaps"]).await?;
    let address = env.address()?;
    let pod = InCluster {
        host: address.0,
        port: address.1,
        directory: directory.path().to_owned(),
    };
    let client = connect(&ClusterAccess::InCluster(pod), Duration::from_secs(5)).await?;
    assert_eq!(client.default_namespace(), env.namespace);

    let all = vec![
        config_maps(&env.namespace),
        watch_request(&spec("v1", "secrets", &env.namespace)),
    ];
    let mut watched = TestSource::start(Api::new(client, Limits::default()), all, settings());
    let update = watched.next().await?;
    assert_eq!(
        (&*update.resource, update.synced, update.changes.len()),
        ("configmaps", true, 1)
    );
    let state = watched.state("secrets", |state| state.api_error().is_some()).await?;
    let error = state.api_error().context("expected a watch error")?;
    assert!(
        error.is_forbidden() && error.to_string().contains("cannot watch resource \"secrets\""),
        "{error}"
    );

    allow(&env, "secret", &["secrets"]).await?;
    let update = watched.next().await?;
    assert_eq!((&*update.resource, update.synced), ("secrets", true));
    assert!(
        watched
            .state("secrets", |state| state.api_error().is_none())
            .await?
            .is_synced()
    );
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn rejects_server_certificate_from_another_ca() -> Result<()> {
    let env = TestEnv::new().await?;
    let directory = tempfile::tempdir()?;
    mount(&env, directory.path()).await?;
    let other = rcgen::generate_simple_self_signed(vec!["other".to_owned()])?;
    std::fs::write(directory.path().join("ca.crt"), other.cert.pem())?;
    let address = env.address()?;
    let pod = InCluster {
        host: address.0,
        port: address.1,
        directory: directory.path().to_owned(),
    };
    let client = connect(&ClusterAccess::InCluster(pod), Duration::from_secs(5)).await?;
    let watched = TestSource::start(
        Api::new(client, Limits::default()),
        vec![config_maps(&env.namespace)],
        settings(),
    );
    let state = watched.state("configmaps", |state| state.api_error().is_some()).await?;
    assert!(!state.is_synced() && state.served().is_none());
    Ok(())
}

impl TestEnv {
    /// Returns the cluster's CA certificate in PEM.
    fn ca_certificate(&self) -> Result<Vec<u8>> {
        let encoded = self.kubeconfig()?;
        let encoded = encoded["clusters"][0]["cluster"]["certificate-authority-data"].as_str();
        Ok(BASE64_STANDARD.decode(encoded.context("the kubeconfig has no CA")?)?)
    }

    /// Returns the host and port of the API server.
    pub(crate) fn address(&self) -> Result<(String, u16)> {
        let config = self.kubeconfig()?;
        let server = config["clusters"][0]["cluster"]["server"]
            .as_str()
            .context("the kubeconfig has no server")?;
        let uri: http::Uri = server.parse()?;
        Ok((
            uri.host().context("the server URL has no host")?.to_owned(),
            uri.port_u16().context("the server URL has no port")?,
        ))
    }

    pub(crate) fn kubeconfig(&self) -> Result<Value> {
        let text = std::fs::read_to_string(&self.kubeconfig)?;
        let documents = haptic_api::yaml::read(&text)?;
        Ok(documents
            .into_iter()
            .next()
            .context("the kubeconfig is empty")?
            .into_value())
    }
}
