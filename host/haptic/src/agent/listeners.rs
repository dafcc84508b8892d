//! The agent's TCP listeners. Rejects options that would expose the API to unauthenticated network clients.

use std::{collections::BTreeSet, io, net::SocketAddr, path::PathBuf};

use anyhow::{Context as _, bail};
use clap::Args;
use haptic_agent::{Agent, ServerCertificates, TlsFiles};
use haptic_agent_api::tls::{CONTROLLER_NAME, PeerName};
use tokio::{net::TcpListener, task::JoinSet};
use tokio_util::sync::CancellationToken;

use crate::ports;

#[derive(Args, Debug)]
pub(super) struct ListenOptions {
    /// Also serve the API on this TCP address; requires --tls-cert, --tls-key and --client-ca, or --insecure-loopback
    #[arg(long, value_name = "ADDRESS:PORT")]
    listen: Option<SocketAddr>,
    /// Server certificate and chain (PEM), with the extended key usage "server auth" and the DNS name haptic-agent
    #[arg(long, value_name = "FILE")]
    tls_cert: Option<PathBuf>,
    /// Private key of the server certificate (PEM)
    #[arg(long, value_name = "FILE")]
    tls_key: Option<PathBuf>,
    /// One or more CA certificates (PEM) that verify the controller; all three TLS files are reloaded when they change
    #[arg(long, value_name = "FILE")]
    client_ca: Option<PathBuf>,
    /// DNS name required in the controller's client certificate
    #[arg(long, value_name = "NAME", default_value = CONTROLLER_NAME)]
    client_name: PeerName,
    /// Serve --listen without TLS, on a loopback address only; any local user can then change the configuration
    #[arg(long)]
    insecure_loopback: bool,
    /// Serve only /healthz, /readyz and /metrics on this address, without TLS, for the kubelet and Prometheus
    #[arg(long, value_name = "ADDRESS:PORT")]
    probe_listen: Option<SocketAddr>,
}

/// Listeners that are bound but not serving yet, so that a bind error is reported before HAProxy starts.
pub(super) struct Listeners {
    api: Option<(TcpListener, ApiSecurity)>,
    probes: Option<TcpListener>,
}

/// The transport security of the TCP API.
enum ApiSecurity {
    Tls(Box<ServerCertificates>),
    /// TLS, once the certificate files exist.
    TlsPending(TlsFiles, PeerName),
    Loopback,
}

// === impl ListenOptions ===

impl ListenOptions {
    pub(super) async fn open(self) -> anyhow::Result<Listeners> {
        let api = match self.listen {
            Some(address) => {
                let security = self.security(address)?;
                Some((bind("--listen", address).await?, security))
            }
            None if self.files()?.is_some() || self.insecure_loopback => {
                bail!("TLS options have no effect without a TCP listener; add --listen ADDRESS:PORT")
            }
            None => None,
        };
        let probes = match self.probe_listen {
            Some(address) => Some(bind("--probe-listen", address).await?),
            None => None,
        };
        Ok(Listeners { api, probes })
    }

    fn security(&self, address: SocketAddr) -> anyhow::Result<ApiSecurity> {
        match (self.files()?, self.insecure_loopback) {
            (Some(_), true) => {
                bail!("--insecure-loopback cannot be combined with the certificate files; remove one or the other")
            }
            (Some(files), false) => match ServerCertificates::load(files.clone(), self.client_name.clone()) {
                Ok(certificates) => Ok(ApiSecurity::Tls(Box::new(certificates))),
                // The pod may start before its certificate is issued. HAProxy then runs but is not ready.
                Err(error) if error.is_unpopulated() => Ok(ApiSecurity::TlsPending(files, self.client_name.clone())),
                Err(error) => Err(error).context("reading the agent's certificate"),
            },
            (None, true) if address.ip().is_loopback() => Ok(ApiSecurity::Loopback),
            (None, true) => bail!(
                "--insecure-loopback requires a loopback address, but --listen is {address}; use --tls-cert, \
                 --tls-key and --client-ca instead"
            ),
            (None, false) => bail!(
                "--listen {address} needs --tls-cert, --tls-key and --client-ca: without mTLS, any client could \
                 change the configuration (to allow that on a loopback address, use --insecure-loopback)"
            ),
        }
    }

    /// Returns the TLS files. Fails if only some of the three are set.
    fn files(&self) -> anyhow::Result<Option<TlsFiles>> {
        let given = [
            ("--tls-cert", &self.tls_cert),
            ("--tls-key", &self.tls_key),
            ("--client-ca", &self.client_ca),
        ];
        let missing: Vec<_> = given
            .iter()
            .filter(|(_, file)| file.is_none())
            .map(|(name, _)| *name)
            .collect();
        match (&self.tls_cert, &self.tls_key, &self.client_ca) {
            (Some(certificate), Some(key), Some(client_ca)) => Ok(Some(TlsFiles {
                certificate: certificate.clone(),
                key: key.clone(),
                client_ca: client_ca.clone(),
            })),
            (None, None, None) => Ok(None),
            _ => bail!(
                "TLS needs all three certificate files; {} is missing",
                missing.join(" and ")
            ),
        }
    }
}

// === impl Listeners ===

impl Listeners {
    pub(super) fn ports(&self) -> io::Result<BTreeSet<u16>> {
        let listeners = self.api.iter().map(|(listener, _)| listener).chain(&self.probes);
        listeners.map(|listener| Ok(listener.local_addr()?.port())).collect()
    }

    /// Serves the API until `stop`, and the probes until `shutdown`.
    pub(super) fn serve(
        self,
        agent: &Agent,
        api: &mut JoinSet<anyhow::Result<()>>,
        probes: &mut JoinSet<anyhow::Result<()>>,
        stop: &CancellationToken,
        shutdown: &CancellationToken,
    ) {
        if let Some((listener, security)) = self.api {
            let agent = agent.clone();
            let stop = stop.clone();
            api.spawn(async move {
                match security {
                    ApiSecurity::Tls(certificates) => agent.serve_tls(listener, &certificates, stop).await,
                    ApiSecurity::TlsPending(files, client_name) => {
                        if let Some(certificates) = ServerCertificates::await_files(files, client_name, &stop).await {
                            agent.serve_tls(listener, &certificates, stop).await;
                        }
                    }
                    ApiSecurity::Loopback => agent.serve_loopback(listener, stop).await?,
                }
                Ok(())
            });
        }
        if let Some(listener) = self.probes {
            let agent = agent.clone();
            let shutdown = shutdown.clone();
            probes.spawn(async move {
                agent.serve_probes(listener, shutdown).await;
                Ok(())
            });
        }
    }
}

async fn bind(option: &str, address: SocketAddr) -> anyhow::Result<TcpListener> {
    let listener = haptic_util::listen(address)
        .await
        .with_context(|| format!("listening on {option} {address}"));
    let listener = ports::explain_address_in_use(listener, address, option)?;
    tracing::info!(option, address = %listener.local_addr()?, "listening");
    Ok(listener)
}
