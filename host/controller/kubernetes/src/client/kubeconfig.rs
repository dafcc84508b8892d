//! Loads kubeconfig files. Where kube differs from kubectl, kubectl's rules apply.

use std::path::PathBuf;

use kube::{
    Config,
    config::{AuthInfo, KubeConfigOptions, Kubeconfig, KubeconfigError},
};

use crate::client::{ConnectError, proxy::Proxy};

/// Returns the settings and the proxy of a context, or of the current one.
pub(super) async fn load(paths: &[PathBuf], context: Option<&str>) -> Result<(Config, Option<Proxy>), ConnectError> {
    let kubeconfig = read_merged(paths)?;
    let proxy_url = proxy_url(&kubeconfig, context);

    let options = KubeConfigOptions {
        context: context.map(str::to_owned),
        ..KubeConfigOptions::default()
    };
    let loaded = Config::from_custom_kubeconfig(kubeconfig, &options).await;
    let mut config = loaded.map_err(|source| load_error(paths, source))?;

    if config.cluster_url.scheme_str() == Some("http") {
        remove_credentials(&mut config.auth_info);
    }

    // kube's own choice, `config.proxy_url`, does not compare `NO_PROXY` with the server.
    let proxy = Proxy::select(&config.cluster_url, proxy_url, |name| std::env::var(name).ok())?;
    Ok((config, proxy))
}

/// Merges the files. A missing one is an error only if all are missing.
fn read_merged(paths: &[PathBuf]) -> Result<Kubeconfig, ConnectError> {
    let has_file = paths.iter().any(|path| path.exists());

    let mut merged = Kubeconfig::default();
    for path in paths {
        if has_file && !path.exists() {
            continue;
        }

        let failed = |source| load_error(std::slice::from_ref(path), source);
        let mut file = Kubeconfig::read_from(path).map_err(failed)?;
        // kubectl writes an empty name for "none", which must not hide the context of a later file.
        file.current_context.take_if(|name| name.is_empty());
        merged = merged.merge(file).map_err(failed)?;
    }
    Ok(merged)
}

fn load_error(paths: &[PathBuf], source: KubeconfigError) -> ConnectError {
    let path = std::env::join_paths(paths).unwrap_or_default().into();
    ConnectError::Kubeconfig { path, source }
}

/// Removes the credentials that would otherwise be sent without TLS.
fn remove_credentials(user: &mut AuthInfo) {
    user.token = None;
    user.token_file = None;
    user.username = None;
    user.password = None;
    user.auth_provider = None;
    user.exec = None;
}

/// Returns the `proxy-url` of the context's cluster.
fn proxy_url(kubeconfig: &Kubeconfig, context: Option<&str>) -> Option<String> {
    let name = context.or(kubeconfig.current_context.as_deref())?;
    let context = kubeconfig
        .contexts
        .iter()
        .find(|context| context.name == name)?
        .context
        .as_ref()?;
    kubeconfig
        .clusters
        .iter()
        .find(|cluster| cluster.name == context.cluster)?
        .cluster
        .as_ref()?
        .proxy_url
        .clone()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use serde_json::json;

    use super::*;

    /// Loads a list of a missing file, a file with the cluster, and a file with the user and the context.
    async fn load_list(server: &str) -> Config {
        let directory = tempfile::tempdir().unwrap();
        let paths = ["missing", "first", "second"].map(|name| directory.path().join(name));
        let first = json!({ "current-context": "", "clusters": [{ "name": "c", "cluster": { "server": server } }] });
        let second = json!({
            "current-context": "shop",
            "clusters": [{ "name": "c", "cluster": { "server": "https://127.0.0.1:2" } }],
            "users": [{ "name": "u", "user": { "token": "secret" } }],
            "contexts": [{ "name": "shop", "context": { "cluster": "c", "user": "u" } }],
        });
        std::fs::write(&paths[1], first.to_string()).unwrap();
        std::fs::write(&paths[2], second.to_string()).unwrap();

        load(&paths, None).await.unwrap().0
    }

    #[tokio::test]
    async fn files_of_a_list_are_merged_and_the_first_definition_wins() {
        let config = load_list("https://127.0.0.1:1").await;

        assert_eq!(config.cluster_url.port_u16(), Some(1));
        assert!(config.auth_info.token.is_some());
    }

    #[tokio::test]
    async fn credentials_are_not_sent_without_tls() {
        let config = load_list("http://127.0.0.1:1").await;

        assert!(config.auth_info.token.is_none());
    }
}
