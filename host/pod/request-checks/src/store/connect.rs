//! Connects to a single server, to the primary that a Sentinel names, or to a cluster. The server shows which it is.

use std::{env, fs, io, path::PathBuf, time::Duration};

use redis::{
    AsyncConnectionConfig, Client, ClientTlsConfig, Cmd, ConnectionAddr, ConnectionInfo, ErrorKind,
    IntoConnectionInfo as _, Pipeline, RedisConnectionInfo, RedisError, RedisFuture, RedisResult, ServerErrorKind,
    TlsCertificates, Value,
    aio::{ConnectionLike, MultiplexedConnection},
    cluster::ClusterClient,
    cluster_async::ClusterConnection,
    io::tcp::TcpSettings,
};
use tokio::time::timeout;
use url::Url;

use super::node::{self, Node};
use crate::{trimmed, trust};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The time for all steps at one address.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(8);

/// The operator's settings. It has no `Debug`, because it contains a password.
#[derive(Clone, Default)]
pub struct StoreSettings {
    /// URLs that are separated by commas, and are tried in order.
    pub urls: Option<String>,
    pub password: Option<String>,
    /// A directory with `tls.crt` and `tls.key`, or `ca.crt`, or all three. It is read for each new connection.
    pub tls_directory: Option<PathBuf>,
}

/// One URL with one password.
#[derive(Clone)]
pub(super) struct Address {
    /// The position of the URL in the settings, from 1.
    pub(super) position: usize,
    info: ConnectionInfo,
    /// The primary's name at a Sentinel.
    primary: Option<String>,
    tls_directory: Option<PathBuf>,
}

/// A connection that has passed a probe, and how it was found.
pub(super) struct ProbedConnection {
    pub(super) connection: Connection,
    pub(super) address: Address,
    pub(super) sentinel: Option<Sentinel>,
}

/// A Sentinel, and the primary that it has named.
pub(super) struct Sentinel {
    connection: MultiplexedConnection,
    name: String,
    primary: (String, u16),
}

#[derive(Clone)]
pub(super) struct Connection {
    transport: Transport,
    /// Whether the keys of one command must have the same hash tag.
    pub(super) has_slots: bool,
}

#[derive(Clone)]
enum Transport {
    Server(MultiplexedConnection),
    Cluster(ClusterConnection<Node>),
}

/// Returns whether the key of a command belongs to another node of a cluster.
fn is_misrouted(error: &RedisError) -> bool {
    matches!(
        error.kind(),
        ErrorKind::Server(ServerErrorKind::CrossSlot | ServerErrorKind::Moved)
    )
}

fn invalid(detail: String) -> RedisError {
    (ErrorKind::InvalidClientConfig, "invalid settings", detail).into()
}

// === impl StoreSettings ===

impl StoreSettings {
    pub fn from_environment() -> Self {
        let variable = |name| env::var(name).ok().filter(|value| !value.is_empty());
        Self {
            urls: variable("HAPTIC_RATE_LIMIT_STORE"),
            password: variable("HAPTIC_RATE_LIMIT_STORE_PASSWORD"),
            tls_directory: variable("HAPTIC_RATE_LIMIT_STORE_TLS_DIR").map(PathBuf::from),
        }
    }

    /// Returns the addresses to try, or `None` if a URL is invalid.
    pub(super) fn addresses(&self) -> Option<Vec<Address>> {
        // A server that reads the same Secret may have the line break in its password too.
        let mut passwords = vec![self.password.as_deref().map(trimmed), self.password.as_deref()];
        passwords.dedup();
        let mut addresses = Vec::new();
        for (position, text) in (1..).zip(split_urls(self.urls.as_deref().unwrap_or_default())) {
            let url = Url::parse(text).ok()?;
            let primary = url
                .query_pairs()
                .find(|(name, _)| name == "primary")
                .map(|(_, name)| name.into_owned());
            let info = text
                .into_connection_info()
                .ok()?
                .set_tcp_settings(TcpSettings::default().set_nodelay(true));
            for password in &passwords {
                let settings = password
                    .iter()
                    .fold(info.redis_settings().clone(), RedisConnectionInfo::set_password);
                let info = info.clone().set_redis_settings(settings);
                let tls_directory = self.tls_directory.clone();
                addresses.push(Address {
                    position,
                    info,
                    primary: primary.clone(),
                    tls_directory,
                });
            }
        }
        Some(addresses)
    }
}

/// Splits only before another URL, because a password in a URL may have a comma.
fn split_urls(list: &str) -> Vec<&str> {
    let mut urls = Vec::new();
    let mut start = 0;
    for (comma, _) in list.match_indices(',') {
        if list[comma + 1..]
            .trim_start()
            .split_once("://")
            .is_some_and(|(scheme, _)| matches!(scheme, "redis" | "rediss"))
        {
            urls.push(&list[start..comma]);
            start = comma + 1;
        }
    }
    urls.into_iter()
        .chain([&list[start..]])
        .map(trimmed)
        .filter(|url| !url.is_empty())
        .collect()
}

// === impl Address ===

impl Address {
    pub(super) async fn connect(&self) -> RedisResult<ProbedConnection> {
        let connecting = async {
            let tls = self.certificates()?;
            match self.connect_to_server(tls.as_ref()).await {
                Err(error) if !error.is_io_error() => self.connect_by_sentinel(tls.as_ref()).await?.ok_or(error),
                result => result.map(|connection| ProbedConnection {
                    connection,
                    address: self.clone(),
                    sentinel: None,
                }),
            }
        };
        timeout(ADDRESS_TIMEOUT, connecting)
            .await
            .map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
    }

    async fn connect_to_server(&self, tls: Option<&TlsCertificates>) -> RedisResult<Connection> {
        let mut server = open(self.info.clone(), tls).await?;
        let mut connection = Connection {
            transport: Transport::Server(server.clone()),
            has_slots: false,
        };
        match connection.probe().await {
            Err(error) if is_misrouted(&error) => connection.has_slots = true,
            result => return result.map(|()| connection),
        }

        // Some managed services have slots, but route the commands themselves.
        let Ok(slots) = redis::cmd("CLUSTER").arg("SLOTS").query_async(&mut server).await else {
            return connection.probe().await.map(|()| connection);
        };
        match self.connect_to_cluster(tls).await {
            Ok(connection) => Ok(connection),
            Err(error) => Err(self.find_node_error(&slots, tls).await.unwrap_or(error)),
        }
    }

    async fn connect_to_cluster(&self, tls: Option<&TlsCertificates>) -> RedisResult<Connection> {
        let mut builder = ClusterClient::builder([node::cluster_seed(&self.info)])
            .connection_timeout(CONNECT_TIMEOUT)
            .response_timeout(RESPONSE_TIMEOUT)
            .tcp_settings(self.info.tcp_settings().clone())
            .retries(2)
            .min_retry_wait(10)
            .max_retry_wait(100);
        if let Some(tls) = tls {
            builder = builder.certs(tls.clone());
        }

        let mut connection = Connection {
            transport: Transport::Cluster(builder.build()?.get_async_generic_connection().await?),
            has_slots: true,
        };
        connection.probe().await.map(|()| connection)
    }

    /// Returns the error of the first primary that accepts no connection. The cluster client discards those errors.
    async fn find_node_error(&self, slots: &Value, tls: Option<&TlsCertificates>) -> Option<RedisError> {
        for primary in node::primaries(slots) {
            if let Err(error) = self.open_announced(&primary, tls).await {
                return Some(error);
            }
        }
        None
    }

    /// Connects to a server that a Sentinel or a cluster announces.
    async fn open_announced(
        &self,
        (host, port): &(String, u16),
        tls: Option<&TlsCertificates>,
    ) -> RedisResult<MultiplexedConnection> {
        let client = client(node::with_host(&self.info, host, *port), tls)?;
        let result = node::open(client.get_connection_info(), node::tls_host(&self.info), config()).await;
        result.map_err(|error| {
            let detail = format!("{host}, port {port}: {error}");
            (error.kind(), "cannot connect to an announced server", detail).into()
        })
    }

    /// Returns `None` if the server is no Sentinel.
    async fn connect_by_sentinel(&self, tls: Option<&TlsCertificates>) -> RedisResult<Option<ProbedConnection>> {
        // A Sentinel has no databases, and often no password.
        for login in [
            self.info.redis_settings().clone().set_db(0),
            RedisConnectionInfo::default(),
        ] {
            let Ok(mut server) = open(self.info.clone().set_redis_settings(login), tls).await else {
                continue;
            };
            let role = redis::cmd("ROLE")
                .query_async::<(String, Vec<String>)>(&mut server)
                .await;
            let Some((_, names)) = role.ok().filter(|(role, _)| role == "sentinel") else {
                continue;
            };
            let ((Some(name), _) | (None, [name])) = (&self.primary, names.as_slice()) else {
                return Err(invalid(format!(
                    "the Sentinel monitors {names:?}; add `?primary=NAME` to the URL"
                )));
            };
            let primary = find_primary(&mut server, name).await?;
            let mut announced = self.open_announced(&primary, tls).await?;
            if is_replica(&mut announced).await {
                let detail = format!("{}, port {}", primary.0, primary.1);
                return Err((ErrorKind::Client, "the Sentinel names a replica as its primary", detail).into());
            }

            let transport = Transport::Server(announced);
            let mut connection = Connection {
                transport,
                has_slots: false,
            };
            connection.probe().await?;
            let sentinel = Some(Sentinel {
                connection: server,
                name: name.clone(),
                primary,
            });
            return Ok(Some(ProbedConnection {
                connection,
                sentinel,
                address: self.clone(),
            }));
        }
        Ok(None)
    }

    /// Returns `None` for a URL without TLS.
    fn certificates(&self) -> RedisResult<Option<TlsCertificates>> {
        let read = |name: &str| {
            self.tls_directory
                .as_ref()
                .and_then(|directory| fs::read(directory.join(name)).ok())
        };
        let problem = |text: &str| Err(invalid(format!("HAPTIC_RATE_LIMIT_STORE_TLS_DIR {text}")));
        if !matches!(self.info.addr(), ConnectionAddr::TcpTls { .. }) {
            return if self.tls_directory.is_some() {
                problem("needs a rediss:// URL")
            } else {
                Ok(None)
            };
        }
        // The provider is process-wide. An error means that the same one is already installed.
        let _ = haptic_x509::crypto_provider().install_default();
        let ca = read("ca.crt").filter(|pem| !pem.is_empty());
        let client_tls = match (read("tls.crt"), read("tls.key")) {
            (Some(client_cert), Some(client_key)) => Some(ClientTlsConfig {
                client_cert,
                client_key,
            }),
            (None, None) if self.tls_directory.is_none() || ca.is_some() => None,
            _ => return problem("must have `tls.crt` with `tls.key`, or `ca.crt`"),
        };
        let Some(private_cas) = ca.map_or(Some(Vec::new()), |pem| trust::parse_pem(&pem)) else {
            return problem("has a `ca.crt` that is not a list of PEM certificates");
        };
        Ok(Some(TlsCertificates {
            client_tls,
            root_cert: Some(trust::pem_bundle(&private_cas)),
        }))
    }
}

async fn open(info: ConnectionInfo, tls: Option<&TlsCertificates>) -> RedisResult<MultiplexedConnection> {
    client(info, tls)?
        .get_multiplexed_async_connection_with_config(&config())
        .await
}

fn client(info: ConnectionInfo, tls: Option<&TlsCertificates>) -> RedisResult<Client> {
    match tls {
        Some(tls) => Client::build_with_tls(info, tls.clone()),
        None => Client::open(info),
    }
}

/// A replica may be writable, and then passes the probe. Without permission for `ROLE`, only the probe decides.
async fn is_replica(server: &mut MultiplexedConnection) -> bool {
    let role = redis::cmd("ROLE").query_async::<Vec<Value>>(server).await;
    matches!(role.as_deref(), Ok([Value::BulkString(name), ..]) if name == b"slave")
}

fn config() -> AsyncConnectionConfig {
    AsyncConnectionConfig::new()
        .set_connection_timeout(Some(CONNECT_TIMEOUT))
        .set_response_timeout(Some(RESPONSE_TIMEOUT))
}

// === impl Sentinel ===

impl Sentinel {
    pub(super) async fn names_another_primary(&mut self) -> RedisResult<bool> {
        Ok(find_primary(&mut self.connection, &self.name).await? != self.primary)
    }
}

/// This command names a replica as soon as it is promoted. `SENTINEL MASTERS` names the old primary until the failover ends.
async fn find_primary(sentinel: &mut MultiplexedConnection, name: &str) -> RedisResult<(String, u16)> {
    let mut command = redis::cmd("SENTINEL");
    let primary: Option<(String, u16)> = command
        .arg("GET-MASTER-ADDR-BY-NAME")
        .arg(name)
        .query_async(sentinel)
        .await?;
    primary.ok_or_else(|| {
        invalid(format!(
            "the Sentinel does not monitor {name:?}; fix `?primary=NAME` in the URL"
        ))
    })
}

// === impl Connection ===

impl ConnectionLike for Connection {
    fn req_packed_command<'a>(&'a mut self, command: &'a Cmd) -> RedisFuture<'a, Value> {
        match &mut self.transport {
            Transport::Server(server) => server.req_packed_command(command),
            Transport::Cluster(cluster) => cluster.req_packed_command(command),
        }
    }

    fn req_packed_commands<'a>(
        &'a mut self,
        all: &'a Pipeline,
        offset: usize,
        count: usize,
    ) -> RedisFuture<'a, Vec<Value>> {
        match &mut self.transport {
            Transport::Server(server) => server.req_packed_commands(all, offset, count),
            Transport::Cluster(cluster) => cluster.req_packed_commands(all, offset, count),
        }
    }

    fn get_db(&self) -> i64 {
        match &self.transport {
            Transport::Server(server) => server.get_db(),
            Transport::Cluster(cluster) => cluster.get_db(),
        }
    }
}
