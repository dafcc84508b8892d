//! Connects to the servers that a cluster or a Sentinel announces. Most announce IP addresses, while their certificates
//! have only the name in the URL.

use std::{
    collections::BTreeSet,
    iter,
    net::{IpAddr, SocketAddr},
};

use redis::{
    AsyncConnectionConfig, Client, Cmd, ConnectionAddr, ConnectionInfo, IntoConnectionInfo, Pipeline, RedisFuture,
    RedisResult, Value,
    aio::{ConnectionLike, MultiplexedConnection},
    cluster_async::Connect,
    io::AsyncDNSResolver,
};

/// A connection of the cluster client to one node.
#[derive(Clone)]
pub(super) struct Node(MultiplexedConnection);

/// A resolver that returns the same address for every name.
struct FixedAddress(IpAddr);

/// Connects to `server`. If it has an IP address and TLS, its certificate must have `url_host` or that address.
pub(super) async fn open(
    server: &ConnectionInfo,
    url_host: Option<&str>,
    config: AsyncConnectionConfig,
) -> RedisResult<MultiplexedConnection> {
    let (Some(url_host), Some(address)) = (url_host, tls_address(server)) else {
        return connect(server.clone(), &config).await;
    };

    let named = with_host(server, url_host, address.port());
    let resolving = config.clone().set_dns_resolver(FixedAddress(address.ip()));
    match connect(named, &resolving).await {
        // A rejected certificate is an I/O error.
        Err(error) if error.is_io_error() && !error.is_timeout() && !error.is_connection_refusal() => {
            match connect(server.clone(), &config).await {
                Err(second) if second.is_io_error() => Err(error),
                result => result,
            }
        }
        result => result,
    }
}

async fn connect(server: ConnectionInfo, config: &AsyncConnectionConfig) -> RedisResult<MultiplexedConnection> {
    Client::open(server)?
        .get_multiplexed_async_connection_with_config(config)
        .await
}

/// Returns the settings of the cluster client's first node. That client passes no state of its caller to [`Node`], but
/// copies the library's version to every node, so that field carries the URL's host.
pub(super) fn cluster_seed(url: &ConnectionInfo) -> ConnectionInfo {
    let Some(host) = tls_host(url) else {
        return url.clone();
    };
    let settings = url.redis_settings().clone().set_lib_name("haptic", host);
    url.clone().set_redis_settings(settings.set_skip_set_lib_name())
}

/// Returns the same settings for another server.
pub(super) fn with_host(info: &ConnectionInfo, new_host: &str, new_port: u16) -> ConnectionInfo {
    let mut address = info.addr().clone();
    if let ConnectionAddr::TcpTls { host, port, .. } = &mut address {
        new_host.clone_into(host);
        *port = new_port;
    } else {
        address = ConnectionAddr::Tcp(new_host.to_owned(), new_port);
    }
    info.clone().set_addr(address)
}

/// Returns the host of a server that has TLS.
pub(super) fn tls_host(info: &ConnectionInfo) -> Option<&str> {
    match info.addr() {
        ConnectionAddr::TcpTls { host, .. } => Some(host),
        _ => None,
    }
}

/// Returns the address of a server that has TLS and no name.
fn tls_address(info: &ConnectionInfo) -> Option<SocketAddr> {
    match info.addr() {
        ConnectionAddr::TcpTls { host, port, .. } => Some(SocketAddr::new(host.parse().ok()?, *port)),
        _ => None,
    }
}

/// Returns the hosts and ports of the primaries in a response to `CLUSTER SLOTS`.
pub(super) fn primaries(slots: &Value) -> BTreeSet<(String, u16)> {
    slots
        .as_sequence()
        .unwrap_or_default()
        .iter()
        .filter_map(primary)
        .collect()
}

fn primary(range: &Value) -> Option<(String, u16)> {
    let [Value::BulkString(host), Value::Int(port), ..] = range.as_sequence()?.get(2)?.as_sequence()? else {
        return None;
    };
    // An empty host stands for the node that responded.
    if host.is_empty() {
        return None;
    }
    Some((String::from_utf8_lossy(host).into_owned(), u16::try_from(*port).ok()?))
}

// === impl Node ===

impl Connect for Node {
    fn connect_with_config<'a, T>(info: T, config: AsyncConnectionConfig) -> RedisFuture<'a, Self>
    where
        T: IntoConnectionInfo + Send + 'a,
    {
        Box::pin(async move {
            let server = info.into_connection_info()?;
            let url_host = server.redis_settings().lib_ver();
            open(&server, url_host, config).await.map(Self)
        })
    }
}

impl ConnectionLike for Node {
    fn req_packed_command<'a>(&'a mut self, command: &'a Cmd) -> RedisFuture<'a, Value> {
        self.0.req_packed_command(command)
    }

    fn req_packed_commands<'a>(
        &'a mut self,
        all: &'a Pipeline,
        offset: usize,
        count: usize,
    ) -> RedisFuture<'a, Vec<Value>> {
        self.0.req_packed_commands(all, offset, count)
    }

    fn get_db(&self) -> i64 {
        self.0.get_db()
    }
}

// === impl FixedAddress ===

impl AsyncDNSResolver for FixedAddress {
    fn resolve<'a, 'b: 'a>(
        &'a self,
        _host: &'b str,
        port: u16,
    ) -> RedisFuture<'a, Box<dyn Iterator<Item = SocketAddr> + Send + 'a>> {
        let addresses: Box<dyn Iterator<Item = SocketAddr> + Send> =
            Box::new(iter::once(SocketAddr::new(self.0, port)));
        Box::pin(async move { Ok(addresses) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_each_announced_primary_once() {
        let node = |host: &str| Value::Array(vec![Value::BulkString(host.into()), Value::Int(6379)]);
        let range = |host| Value::Array(vec![Value::Int(0), Value::Int(1), node(host), node("replica")]);
        let slots = Value::Array(vec![range("192.0.2.1"), range(""), range("192.0.2.1")]);
        assert_eq!(primaries(&slots), BTreeSet::from([("192.0.2.1".to_owned(), 6379)]));
    }
}
