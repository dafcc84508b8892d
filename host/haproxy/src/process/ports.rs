//! Finds the TCP ports on which a configuration listens.
//!
//! The text is the only complete source: a plan lacks the `bind` lines that templates write themselves, and HAProxy also
//! starts without a plan. Conditions are not evaluated, so the ports of every branch count.

use std::{
    collections::{BTreeSet, HashMap},
    iter::Peekable,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    ops::RangeInclusive,
    str::Chars,
};

/// The prefixes of TCP addresses, without their `4` or `6`.
const TCP_PREFIXES: [&str; 4] = ["ip", "ipv", "tcp", "mptcp"];

/// Returns the ports of the `bind`, `stats socket` and `peer` lines. `inherited` reads HAProxy's initial environment.
pub(super) fn listening(config: &str, inherited: impl Fn(&str) -> Option<String>) -> BTreeSet<u16> {
    sockets(config.lines(), inherited).into_iter().map(|(_, port)| port).collect()
}

/// Returns the addresses of the same lines for an HAProxy that this process starts, except those with a host name.
/// Peers are skipped, because all but one are other processes.
pub fn listening_addresses(config: &str) -> Vec<SocketAddr> {
    let lines = config.lines().filter(|line| !line.trim_start().starts_with("peer"));
    let sockets = sockets(lines, |name| std::env::var(name).ok());
    sockets.into_iter().filter_map(|(ip, port)| Some(SocketAddr::new(ip?, port))).collect()
}

fn sockets<'a>(
    lines: impl Iterator<Item = &'a str>,
    inherited: impl Fn(&str) -> Option<String>,
) -> BTreeSet<(Option<IpAddr>, u16)> {
    let (mut sockets, mut variables) = (BTreeSet::new(), HashMap::new());
    for line in lines.map(str::trim_start) {
        if !["bind", "stats", "peer", "setenv", "presetenv"].iter().any(|keyword| line.starts_with(keyword)) {
            continue;
        }
        let lookup = |name: &str| variables.get(name).cloned().or_else(|| inherited(name));
        let words = split(line, &lookup);
        match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
            ["bind", addresses, ..] | ["stats", "socket", addresses, ..] | ["peer", _, addresses, ..] => {
                for (ip, ports) in addresses.split(',').filter_map(tcp_sockets) {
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

fn tcp_sockets(address: &str) -> Option<(Option<IpAddr>, RangeInclusive<u16>)> {
    let address = address.strip_prefix("stream+").unwrap_or(address);
    let (prefix, address) = address.split_once('@').unwrap_or(("ip", address));
    if !TCP_PREFIXES.contains(&prefix.trim_end_matches(['4', '6'])) || address.starts_with('/') {
        return None;
    }
    let (host, ports) = address.rsplit_once(':')?;
    let ip = match host.trim_matches(['[', ']']) {
        "" | "*" if prefix.ends_with('6') => Some(Ipv6Addr::UNSPECIFIED.into()),
        "" | "*" => Some(Ipv4Addr::UNSPECIFIED.into()),
        host => host.parse().ok(),
    };
    let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
    Some((ip, first.parse().ok()?..=last.parse().ok()?))
}

/// Splits a line into words, removes quotes and the comment, and expands variables in double quotes.
fn split(line: &str, lookup: &impl Fn(&str) -> Option<String>) -> Vec<String> {
    let (mut words, mut word, mut quote) = (Vec::new(), String::new(), None);
    let mut characters = line.chars().peekable();
    while let Some(character) = characters.next() {
        match (character, quote) {
            ('#', None) => break,
            (' ' | '\t', None) => words.push(std::mem::take(&mut word)),
            ('"' | '\'', None) => quote = Some(character),
            _ if quote == Some(character) => quote = None,
            ('\\', None | Some('"')) => word.extend(characters.next()),
            ('$', Some('"')) => {
                let (value, is_list) = expand(&mut characters, lookup);
                for character in value.chars() {
                    if is_list && character.is_ascii_whitespace() {
                        words.push(std::mem::take(&mut word));
                    } else {
                        word.push(character);
                    }
                }
            }
            _ => word.push(character),
        }
    }
    words.push(word);
    words.retain(|word| !word.is_empty());
    words
}

/// Reads `NAME`, `{NAME}`, `{NAME-default}` or `{NAME[*]}`. Returns the value, and whether it is split into words.
fn expand(characters: &mut Peekable<Chars<'_>>, lookup: &impl Fn(&str) -> Option<String>) -> (String, bool) {
    let reference: String = if characters.next_if_eq(&'{').is_some() {
        characters.take_while(|character| *character != '}').collect()
    } else {
        std::iter::from_fn(|| characters.next_if(|next| next.is_ascii_alphanumeric() || *next == '_')).collect()
    };
    let (name, default) = reference.split_once('-').unwrap_or((&reference, ""));
    let list = name.strip_suffix("[*]");
    (lookup(list.unwrap_or(name)).unwrap_or_else(|| default.to_owned()), list.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ports(config: &str) -> Vec<u16> {
        listening(config, |name| (name == "INHERITED").then(|| "7".to_owned())).into_iter().collect()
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
        assert_eq!(haptic_util::join(addresses, " "), "0.0.0.0:1 127.0.0.1:6 [::]:3 [::]:4 [::1]:2");
    }

    #[test]
    fn skips_other_transports_and_other_lines() {
        let config = "bind quic4@:1,quic6@[::]:2\nbind /run/a:3\nbind unix@a:4\nbind abns@a:5\nbind dgram+ipv4@:6\n\
                      dgram-bind :7\n# bind :8\nserver a 127.0.0.1:9\nbind fd@10\nbind\nbind :65536\nstats auth a:11\n";
        assert!(ports(config).is_empty());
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
