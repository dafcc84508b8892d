//! Checks address and network patterns. HAProxy matches the most specific network that contains an address, and the
//! first of two identical networks.

use std::net::{Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

use crate::{
    Inspection,
    config::{FileFormat, Severity},
    duplicates,
    entries::Entry,
};

/// A parsed address pattern.
enum Pattern {
    Network(IpNet),
    /// A non-contiguous IPv4 netmask.
    NonContiguous,
    /// A host name, which HAProxy resolves when it loads a list.
    Name,
    /// An abbreviated or octal IPv4 address, which the resolver accepts when HAProxy loads a list.
    Legacy,
}

/// A network and its entry. Lists of these are sorted so that a network precedes its subnets.
type Ordered<N> = (N, Entry);

/// Reports invalid addresses, and duplicate or redundant networks.
pub(crate) fn check(inspection: &mut Inspection<'_>) {
    let mut v4: Vec<Ordered<Ipv4Net>> = Vec::new();
    let mut v6: Vec<Ordered<Ipv6Net>> = Vec::new();
    for entry in inspection.entries.list() {
        match pattern(inspection.entries.key(*entry)) {
            Ok(Pattern::Network(network)) => {
                if network.trunc() != network {
                    host_bits(inspection, *entry, network);
                }
                match network {
                    IpNet::V4(network) => v4.push((network.trunc(), *entry)),
                    IpNet::V6(network) => v6.push((network.trunc(), *entry)),
                }
            }
            Ok(Pattern::NonContiguous) => {
                inspection.warn(
                    *entry,
                    "this netmask is not contiguous; write the network as `ADDRESS/BITS`",
                );
            }
            Ok(Pattern::Name) if inspection.usage.kind == FileFormat::List => {
                let name = inspection.key_text(*entry);
                let advice = "resolves it only once and fails to start if it cannot; use its addresses instead";
                inspection.warn(*entry, format!("`{name}` is a host name: HAProxy {advice}"));
            }
            Ok(Pattern::Legacy) if inspection.usage.kind == FileFormat::List => {
                let key = inspection.key_text(*entry);
                let effect = "HAProxy fills in missing numbers and reads leading zeros as octal";
                inspection.warn(
                    *entry,
                    format!("`{key}` is ambiguous: {effect}; write four decimal numbers"),
                );
            }
            Ok(Pattern::Name | Pattern::Legacy) => {
                let name = inspection.key_text(*entry);
                inspection.error(
                    *entry,
                    format!("`{name}` is not an IP address or network; use e.g. 192.0.2.1 or 2001:db8::/32"),
                );
            }
            Err(error) => {
                let message = format!("`{}` {error}", inspection.key_text(*entry));
                inspection.error(*entry, message);
            }
        }
    }
    v4.sort_by_key(|(network, entry)| (network.network(), network.prefix_len(), entry.line()));
    nested(inspection, &v4, |outer, inner| outer.contains(inner));
    v6.sort_by_key(|(network, entry)| (network.network(), network.prefix_len(), entry.line()));
    nested(inspection, &v6, |outer, inner| outer.contains(inner));
}

fn host_bits(inspection: &mut Inspection<'_>, entry: Entry, network: IpNet) {
    let key = inspection.key_text(entry);
    let network = network.trunc();
    inspection.warn(
        entry,
        format!("`{key}` matches the whole network {network}; write that instead, or remove the prefix length"),
    );
}

/// Compares each network with the networks that contain it.
fn nested<N: PartialEq + Copy>(
    inspection: &mut Inspection<'_>,
    sorted: &[Ordered<N>],
    contains: impl Fn(&N, &N) -> bool,
) {
    let mut enclosing: Vec<Ordered<N>> = Vec::new();
    for (network, entry) in sorted {
        while enclosing.last().is_some_and(|(outer, _)| !contains(outer, network)) {
            enclosing.pop();
        }
        match enclosing.last() {
            Some((outer, first)) if outer == network => {
                duplicates::report(inspection, *entry, *first);
                continue;
            }
            Some((_, outer)) => redundant(inspection, *entry, *outer),
            None => {}
        }
        enclosing.push((*network, *entry));
    }
}

/// Reports a subnet that has the same value as its enclosing network. One with a different value is a valid override.
fn redundant(inspection: &mut Inspection<'_>, entry: Entry, outer: Entry) {
    let same_value =
        inspection.usage.kind == FileFormat::List || inspection.entries.value(entry) == inspection.entries.value(outer);
    if same_value && inspection.config.unreachable != Severity::Ignore {
        let key = inspection.key_text(entry);
        let line = outer.line();
        let other = inspection.key_text(outer);
        inspection.warn(
            entry,
            format!("`{key}` is redundant because `{other}` on line {line} contains it; remove it"),
        );
    }
}

fn pattern(key: &[u8]) -> Result<Pattern, &'static str> {
    let text =
        std::str::from_utf8(key).map_err(|_| "is not an IP address or network; use e.g. 192.0.2.1 or 2001:db8::/32")?;
    let (address, mask) = text
        .split_once('/')
        .map_or((text, None), |(address, mask)| (address, Some(mask)));
    if let Ok(address) = address.parse::<Ipv4Addr>() {
        return v4(address, mask);
    }
    if let Ok(address) = address.parse::<Ipv6Addr>() {
        let bits = mask.map_or(Some(128), |mask| bits(mask, 128));
        let bits = bits.ok_or("has an invalid prefix length; use 0 to 128")?;
        let network = Ipv6Net::new(address, bits).map_err(|_| "has an invalid prefix length; use 0 to 128")?;
        return Ok(Pattern::Network(network.into()));
    }
    if address.split('.').count() <= 4 && address.split('.').all(|part| bits(part, u8::MAX).is_some()) {
        return Ok(Pattern::Legacy);
    }
    let has_letter = address.bytes().any(|byte| byte.is_ascii_alphabetic());
    let is_name = address
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_'));
    if has_letter && is_name {
        return Ok(Pattern::Name);
    }
    Err("is not an IP address or network; use e.g. 192.0.2.1 or 2001:db8::/32")
}

fn v4(address: Ipv4Addr, mask: Option<&str>) -> Result<Pattern, &'static str> {
    const INVALID_PREFIX: &str = "has an invalid prefix length; use 0 to 32";
    let bits = match mask {
        None => 32,
        Some(mask) => match mask.parse::<Ipv4Addr>() {
            Ok(mask) => match ipnet::ipv4_mask_to_prefix(mask) {
                Ok(bits) => bits,
                Err(_) => return Ok(Pattern::NonContiguous),
            },
            Err(_) => bits(mask, 32).ok_or(INVALID_PREFIX)?,
        },
    };
    Ok(Pattern::Network(
        Ipv4Net::new(address, bits).map_err(|_| INVALID_PREFIX)?.into(),
    ))
}

fn bits(text: &str, max: u8) -> Option<u8> {
    text.parse().ok().filter(|bits| *bits <= max)
}
