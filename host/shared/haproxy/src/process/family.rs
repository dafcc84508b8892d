//! Chooses the IP family for a name that has both. HAProxy connects to one address, and does not try the other family.

use std::{fs, net::IpAddr};

/// The flag `RTF_REJECT`, which `unreachable` and `prohibit` routes have.
const REJECT_FLAG: u32 = 0x200;

/// A version of IP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IpFamily {
    V4,
    V6,
}

// === impl IpFamily ===

impl IpFamily {
    /// Returns IPv4, unless only IPv6 has a default route in this process's network namespace.
    pub fn from_routes() -> Self {
        let ipv4 = fs::read_to_string("/proc/net/route").unwrap_or_default();
        let ipv6 = fs::read_to_string("/proc/net/ipv6_route").unwrap_or_default();
        Self::from_tables(&ipv4, &ipv6)
    }

    fn from_tables(ipv4: &str, ipv6: &str) -> Self {
        if !ipv4.lines().any(is_ipv4_default) && ipv6.lines().any(is_ipv6_default) {
            return Self::V6;
        }
        Self::V4
    }

    /// Returns the word for `resolve-prefer` and `do-resolve`.
    pub(super) fn keyword(self) -> &'static str {
        match self {
            Self::V4 => "ipv4",
            Self::V6 => "ipv6",
        }
    }

    pub(super) fn contains(self, address: IpAddr) -> bool {
        address.is_ipv6() == (self == Self::V6)
    }
}

fn is_ipv4_default(line: &str) -> bool {
    let columns: Vec<_> = line.split_whitespace().collect();
    let [interface, _, _, flags, _, _, _, mask, ..] = columns[..] else {
        return false;
    };
    mask == "00000000" && interface != "*" && is_usable(flags)
}

fn is_ipv6_default(line: &str) -> bool {
    let columns: Vec<_> = line.split_whitespace().collect();
    let [_, prefix_length, _, _, _, _, _, _, flags, ..] = columns[..] else {
        return false;
    };
    prefix_length == "00" && is_usable(flags)
}

fn is_usable(flags: &str) -> bool {
    u32::from_str_radix(flags, 16).is_ok_and(|flags| flags & REJECT_FLAG == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefers_ipv6_if_only_it_has_a_default_route() {
        let ipv4_default = "eth0 00000000 010200C0 0003 0 0 0 00000000 0 0 0";
        let ipv4_bridge = "docker0 000011AC 00000000 0001 0 0 0 0000FFFF 0 0 0";
        let ipv4_blackhole = "* 00000000 00000000 0001 0 0 0 00000000 0 0 0";
        let any = "0".repeat(32);
        let ipv6_default = format!("{any} 00 {any} 00 {any} 00000400 00000001 00000000 00000003 eth0");
        // The kernel lists this route in every namespace.
        let ipv6_reject = format!("{any} 00 {any} 00 {any} ffffffff 00000001 00000000 00200200 lo");

        assert_eq!(IpFamily::from_tables("", &ipv6_default), IpFamily::V6);
        assert_eq!(IpFamily::from_tables(ipv4_bridge, &ipv6_default), IpFamily::V6);
        assert_eq!(IpFamily::from_tables(ipv4_blackhole, &ipv6_default), IpFamily::V6);
        assert_eq!(IpFamily::from_tables(ipv4_default, &ipv6_default), IpFamily::V4);
        assert_eq!(IpFamily::from_tables(ipv4_bridge, &ipv6_reject), IpFamily::V4);
        assert_eq!(IpFamily::from_tables("", ""), IpFamily::V4);
    }
}
