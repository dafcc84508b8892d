//! Resolves the [host names](haptic_model::host_names) whose failure would prevent HAProxy from loading.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    net::{IpAddr, Ipv4Addr},
    time::Duration,
};

use haptic_model::host_names;
use tokio::{net::lookup_host, task::JoinSet, time::timeout};
use tracing::warn;

use crate::process::IpFamily;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the lines of `agent.cfg` that set the addresses for `config`. `previous` is that file's current content.
pub(super) async fn assignments(config: &str, previous: &str, preferred: IpFamily) -> String {
    let hosts: BTreeSet<String> = host_names::referenced(config).map(str::to_owned).collect();
    let lookups: JoinSet<_> = hosts
        .into_iter()
        .map(|host| async move { (resolve(&host, preferred).await, host) })
        .collect();
    lines(
        &lookups
            .join_all()
            .await
            .into_iter()
            .map(|(address, host)| (host, address))
            .collect(),
        previous,
    )
}

async fn resolve(host: &str, preferred: IpFamily) -> Option<IpAddr> {
    let addresses = timeout(LOOKUP_TIMEOUT, lookup_host((host, 0))).await.ok()?.ok()?;
    addresses
        .map(|address| address.ip())
        .min_by_key(|address| !preferred.contains(*address))
}

fn lines(resolved: &BTreeMap<String, Option<IpAddr>>, previous: &str) -> String {
    let mut lines = String::new();
    for (host, address) in resolved {
        let start = format!("    setenv {} ", host_names::variable(host));
        let address = address.unwrap_or_else(|| {
            let known = previous
                .lines()
                .find_map(|line| line.strip_prefix(&start)?.trim_matches(['[', ']']).parse().ok());
            let address = known.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST));
            warn!(host, %address, "a host name does not resolve; HAProxy uses this address until its next reload");
            address
        });
        let _ = writeln!(lines, "{start}{}", haptic_model::ServerAddress::Ip(address));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_stops_resolving_keeps_its_address() {
        let result = |address: &str| BTreeMap::from([("logs.test".to_owned(), address.parse().ok())]);
        for address in ["192.0.2.1", "2001:db8::1"] {
            let first = lines(&result(address), "");
            assert!(first.contains(address));
            assert_eq!(lines(&result(""), &first), first);
            assert!(lines(&result("192.0.2.2"), &first).ends_with(" 192.0.2.2\n"));
        }
        assert!(lines(&result(""), "").ends_with(" 127.0.0.1\n"));
    }
}
