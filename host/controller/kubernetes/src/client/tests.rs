#![allow(clippy::unwrap_used, reason = "tests")]

use http::Uri;
use rustix::net::sockopt;

use super::*;

fn pod(directory: &std::path::Path, host: &str) -> InCluster {
    InCluster {
        host: host.to_owned(),
        port: 443,
        directory: directory.to_owned(),
    }
}

#[tokio::test]
async fn in_cluster_config_reloads_service_account_files() {
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in [("token", "t"), ("ca.crt", "c"), ("namespace", "haptic\n")] {
        std::fs::write(directory.path().join(name), text).unwrap();
    }
    let config = pod(directory.path(), "fd00::1").config().await.unwrap();
    assert_eq!(config.cluster_url.to_string(), "https://[fd00::1]:443/");
    assert_eq!(config.default_namespace, "haptic");
    assert_eq!(
        config.root_cert_file.as_deref(),
        Some(&*directory.path().join("ca.crt"))
    );
    assert_eq!(
        config.auth_info.token_file.as_deref(),
        directory.path().join("token").to_str()
    );
    assert!(
        config.auth_info.token.is_none() && config.root_cert.is_none(),
        "rotated credentials must not be cached"
    );
}

#[tokio::test]
async fn reports_missing_file_and_invalid_url_with_a_hint() {
    let directory = tempfile::tempdir().unwrap();
    let access = ClusterAccess::InCluster(pod(directory.path(), "10.96.0.1"));
    let error = connect(&access, Duration::from_secs(1)).await.err().unwrap();
    let token = directory.path().join("token");
    let expected = format!(
        "failed to read service account file `{}`; mount a service account token into the pod",
        token.display()
    );
    assert_eq!(error.to_string(), expected);
    let access = ClusterAccess::Kubeconfig {
        path: directory.path().join("none"),
        context: None,
    };
    let error = connect(&access, Duration::from_secs(1)).await.err().unwrap();
    assert!(matches!(error, ConnectError::Kubeconfig { .. }), "{error}");
    let access = ClusterAccess::Plain {
        url: "http://a b".to_owned(),
    };
    let error = connect(&access, Duration::from_secs(1)).await.err().unwrap();
    assert!(matches!(error, ConnectError::Url { .. }), "{error}");
}

#[tokio::test]
async fn connections_use_tcp_keepalive() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address: Uri = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
    let socket = keepalive_connector().oneshot(address).await.unwrap().into_inner();
    assert!(sockopt::socket_keepalive(&socket).unwrap());
    assert_eq!(sockopt::tcp_keepidle(&socket).unwrap(), KEEPALIVE_IDLE);
    assert_eq!(sockopt::tcp_keepintvl(&socket).unwrap(), KEEPALIVE_INTERVAL);
    assert_eq!(sockopt::tcp_keepcnt(&socket).unwrap(), KEEPALIVE_RETRIES);
    assert_eq!(
        u128::from(sockopt::tcp_user_timeout(&socket).unwrap()),
        TCP_USER_TIMEOUT.as_millis()
    );
}
