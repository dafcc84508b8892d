//! Builds a Kubernetes client from explicit settings, and for a kubeconfig from the proxy variables.

mod kubeconfig;
mod proxy;
mod token_file;

use std::{io, path::PathBuf, time::Duration};

use futures_util::{FutureExt as _, TryFutureExt as _};
use http::{HeaderValue, header};
use hyper_timeout::TimeoutConnector;
use hyper_util::{
    client::legacy::{self, connect::HttpConnector},
    rt::TokioExecutor,
};
use kube::{
    Client, Config,
    client::{Body, ConfigExt as _},
    config::{AuthInfo, KubeconfigError},
};
use thiserror::Error;
use tower::{BoxError, ServiceBuilder, ServiceExt as _, service_fn};

use crate::client::{proxy::Proxy, token_file::TokenFile};

/// The address of the API server and the credentials to use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterAccess {
    /// The pod's service account.
    InCluster(InCluster),
    /// A kubeconfig file. If `context` is `None`, the current context is used.
    Kubeconfig { path: PathBuf, context: Option<String> },
    /// The files of a `KUBECONFIG` list. The first definition of a name wins, and missing files are skipped.
    KubeconfigList {
        paths: Vec<PathBuf>,
        context: Option<String>,
    },
    /// Plain HTTP without credentials, for example to a local proxy that adds them.
    Plain { url: String },
}

/// The settings for connecting from inside a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InCluster {
    /// `KUBERNETES_SERVICE_HOST`: a hostname or an IP address without brackets.
    pub host: String,
    /// `KUBERNETES_SERVICE_PORT`.
    pub port: u16,
    /// The directory that holds `token`, `ca.crt` and `namespace`. The token and the CA are reloaded at least once a
    /// minute, because the kubelet rotates them.
    pub directory: PathBuf,
}

#[derive(Debug, Error)]
pub enum ConnectError {
    #[error("failed to read service account file `{path}`; mount a service account token into the pod")]
    ServiceAccount {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("failed to load kubeconfig `{path}`; check that the file exists and contains the context")]
    Kubeconfig {
        path: PathBuf,
        #[source]
        source: KubeconfigError,
    },
    #[error("failed to read the token file `{path}`")]
    TokenFile {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("`{url}` is not a valid API server URL; use http:// or https:// with a host and a port")]
    Url {
        url: String,
        #[source]
        source: http::uri::InvalidUri,
    },
    /// The message omits the URL, which may contain a password.
    #[error("{setting} is not a supported proxy URL; use http://HOST:PORT or socks5://HOST:PORT")]
    Proxy { setting: &'static str },
    #[error("failed to create the API server client; check the CA certificate and the user's credentials")]
    Client(#[source] kube::Error),
}

/// Creates a client without sending a request. `connect_timeout` covers both the TCP connect and the TLS handshake.
pub async fn connect(access: &ClusterAccess, connect_timeout: Duration) -> Result<Client, ConnectError> {
    let (mut config, proxy) = match access {
        ClusterAccess::InCluster(pod) => (pod.config().await?, None),
        ClusterAccess::Kubeconfig { path, context } => {
            kubeconfig::load(std::slice::from_ref(path), context.as_deref()).await?
        }
        ClusterAccess::KubeconfigList { paths, context } => kubeconfig::load(paths, context.as_deref()).await?,
        ClusterAccess::Plain { url } => (Config::new(uri(url)?), None),
    };
    let token_file = TokenFile::take_from(&mut config.auth_info)?;

    config
        .headers
        .push((header::USER_AGENT, HeaderValue::from_static(USER_AGENT)));
    config.connect_timeout = Some(connect_timeout);
    config.write_timeout = Some(connect_timeout);
    // Responses and idle watches have their own timeouts.
    config.read_timeout = None;
    // kube's retries would hide errors from the callers that must handle them.
    config.default_retry = false;
    client(config, proxy, token_file).map_err(ConnectError::Client)
}

/// Builds the same client as kube does, but with TCP keepalive. Without it, a dead peer would look like an idle server.
fn client(config: Config, proxy: Option<Proxy>, token_file: Option<TokenFile>) -> Result<Client, kube::Error> {
    let tcp = service_fn(move |server: http::Uri| match &proxy {
        Some(proxy) => proxy.connect(keepalive_connector(), server),
        None => keepalive_connector().oneshot(server).err_into().boxed(),
    });
    let mut connector = TimeoutConnector::new(config.rustls_https_connector_with_connector(tcp)?);
    connector.set_connect_timeout(config.connect_timeout);
    connector.set_read_timeout(config.read_timeout);
    connector.set_write_timeout(config.write_timeout);
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_request(move |mut request: http::Request<Body>| {
            if let Some(file) = &token_file {
                request
                    .headers_mut()
                    .insert(header::AUTHORIZATION, file.authorization());
            }
            request
        })
        .map_err(|error: legacy::Error| {
            // Use kube's log target, so that one filter covers this message and kube's own.
            tracing::error!(target: "kube_client", error = &error as &dyn std::error::Error, "request failed");
            BoxError::from(error)
        })
        .service(legacy::Client::builder(TokioExecutor::new()).build(connector));
    Ok(Client::new(service, config.default_namespace))
}

/// Returns a connector whose connections detect a dead peer before a Lease expires or a watch hits its idle timeout.
fn keepalive_connector() -> HttpConnector {
    let mut connector = HttpConnector::new();
    // TLS is layered on top.
    connector.enforce_http(false);
    connector.set_keepalive(Some(KEEPALIVE_IDLE));
    connector.set_keepalive_interval(Some(KEEPALIVE_INTERVAL));
    connector.set_keepalive_retries(Some(KEEPALIVE_RETRIES));
    connector.set_tcp_user_timeout(Some(TCP_USER_TIMEOUT));
    connector
}

// === impl InCluster ===

impl InCluster {
    /// The standard mount path of the service account.
    pub const DIRECTORY: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

    async fn config(&self) -> Result<Config, ConnectError> {
        let host = if self.host.contains(':') {
            format!("[{}]", self.host)
        } else {
            self.host.clone()
        };
        let mut config = Config::new(uri(&format!("https://{host}:{}", self.port))?);
        // Read the files now only to report a missing one early.
        for name in ["token", "ca.crt"] {
            self.read(name).await?;
        }
        self.read("namespace")
            .await?
            .trim()
            .clone_into(&mut config.default_namespace);
        config.root_cert_file = Some(self.directory.join("ca.crt"));
        let token_file = self.directory.join("token").to_string_lossy().into_owned();
        config.auth_info = AuthInfo {
            token_file: Some(token_file),
            ..AuthInfo::default()
        };
        Ok(config)
    }

    async fn read(&self, name: &str) -> Result<String, ConnectError> {
        let path = self.directory.join(name);
        match tokio::fs::read_to_string(&path).await {
            Ok(text) => Ok(text),
            Err(source) => Err(ConnectError::ServiceAccount { path, source }),
        }
    }
}

fn uri(url: &str) -> Result<http::Uri, ConnectError> {
    url.parse().map_err(|source| ConnectError::Url {
        url: url.to_owned(),
        source,
    })
}

/// Identifies haptic in audit logs. Some proxies reject requests without it.
const USER_AGENT: &str = concat!("haptic/", env!("CARGO_PKG_VERSION"));
/// The idle time before the first keepalive probe.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(15);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_RETRIES: u32 = 3;
/// The connection is closed if sent data or a probe is not acknowledged within this time.
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(20);

#[cfg(test)]
mod tests;
