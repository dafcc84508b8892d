//! Finds the TCP ports on which a configuration listens.
//!
//! The text is the only complete source: a plan lacks the addresses that come from variables, and HAProxy also
//! starts without a plan. Conditions are not evaluated, so the ports of every branch count.

use std::{
    collections::{BTreeSet, HashMap},
    net::{IpAddr, SocketAddr},
};

use haptic_model::syntax::{self, ListenAddress};

use crate::file_uses::loaded_words;

/// Returns the ports of the `bind`, `stats socket` and `peer` lines. `inherited` reads HAProxy's initial environment.
pub(super) fn listening(config: &str, inherited: impl Fn(&str) -> Option<String>) -> BTreeSet<u16> {
    sockets(config.lines(), inherited)
        .into_iter()
        .map(|(_, port)| port)
        .collect()
}

/// Returns the addresses of the same lines for an HAProxy that this process starts, except those with a host name.
/// Peers are skipped, because all but one are other processes.
pub fn listening_addresses(config: &str) -> Vec<SocketAddr> {
    let lines = config.lines().filter(|line| !line.trim_start().starts_with("peer"));
    let sockets = sockets(lines, |name| std::env::var(name).ok());
    sockets
        .into_iter()
        .filter_map(|(ip, port)| Some(SocketAddr::new(ip?, port)))
        .collect()
}

fn sockets<'a>(
    lines: impl Iterator<Item = &'a str>,
    inherited: impl Fn(&str) -> Option<String>,
) -> BTreeSet<(Option<IpAddr>, u16)> {
    let mut sockets = BTreeSet::new();
    let mut variables = HashMap::new();
    for line in lines.map(str::trim_start) {
        if !["bind", "stats", "peer", "setenv", "presetenv"]
            .iter()
            .any(|keyword| line.starts_with(keyword))
        {
            continue;
        }
        let lookup = |name: &str| variables.get(name).cloned().or_else(|| inherited(name));
        let words = loaded_words(line, &lookup);
        match syntax::texts(&words)[..] {
            ["bind", addresses, ..] | ["stats", "socket", addresses, ..] | ["peer", _, addresses, ..] => {
                let addresses = addresses.split(',').filter_map(ListenAddress::parse);
                for ListenAddress { ip, ports, .. } in addresses.filter(|address| address.is_tcp) {
                    sockets.extend(ports.map(|port| (ip, port)));
                }
            }
            [keyword @ ("setenv" | "presetenv"), name, value] if keyword == "setenv" || lookup(name).is_none() => {
                variables.insert(name.to_owned(), value.to_owned());
            }
            _ => {}
        }
    }
    sockets
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ports(config: &str) -> Vec<u16> {
        listening(config, |name| (name == "INHERITED").then(|| "7".to_owned()))
            .into_iter()
            .collect()
    }

    #[test]
    fn finds_every_form_of_tcp_address() {
        let config = "  bind :1,[::]:2 v6only\n\tbind\t*:3-5#:99\nbind ipv6@::1:6\nbind 'tcp4@localhost:7'\n\
                      bind stream+ipv4@:8\nbind mptcp@:9\nstats socket 127.0.0.1:10 level admin\npeer a 10.0.0.1:11\n";
        assert_eq!(ports(config), (1..=11).collect::<Vec<_>>());
    }

    #[test]
    fn finds_the_addresses_that_are_not_names() {
        let addresses =
            listening_addresses("bind :1,[::1]:2,ipv6@:3,:::4,localhost:5\nstats socket 127.0.0.1:6\npeer a :7");
        assert_eq!(
            haptic_util::join(addresses, " "),
            "0.0.0.0:1 127.0.0.1:6 [::]:3 [::]:4 [::1]:2"
        );
    }

    #[test]
    fn skips_other_transports_and_other_lines() {
        let config = "bind quic4@:1,quic6@[::]:2\nbind /run/a:3\nbind unix@a:4\nbind abns@a:5\nbind dgram+ipv4@:6\n\
                      dgram-bind :7\n# bind :8\nserver a 127.0.0.1:9\nbind fd@10\nbind\nbind :65536\nstats auth a:11\n";
        assert_eq!(ports(config), [] as [u16; 0]);
    }

    #[test]
    fn expands_variables() {
        let config = r#"setenv A 1
            presetenv A 99
            presetenv INHERITED 99
            presetenv LIST ":3 ssl"
            bind ":$A,:${UNSET-2}"
            bind "${LIST[*]}"
            bind :"${INHERITED-99}""#;
        assert_eq!(ports(config), [1, 2, 3, 7]);
    }
}
