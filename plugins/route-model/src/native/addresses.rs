//! An address list as the hexadecimal prefixes of its networks.

use std::{collections::BTreeSet, net::IpAddr};

use super::hex;
use crate::Access;

/// Each request searches the whole list.
const MAX_BYTES: usize = 600;

/// Returns `,ITEM,ITEM,`. An item starts with `a` (allow) or `d` (deny), in upper case for IPv6. A client needs an
/// item that allows it, and none that denies it.
pub(super) fn encode(rules: &[(Access, String)]) -> Option<String> {
    let (denied, rules) = match rules {
        [(Access::Deny, denied), rest @ ..] => (Some(denied), rest),
        _ => (None, rules),
    };
    let allowed = match rules {
        [] => "all",
        [(Access::Allow, allowed), (Access::Deny, others)] if others == "all" => allowed,
        _ => return None,
    };
    let mut items = BTreeSet::new();
    for (tags, list) in denied.map(|list| (['d', 'D'], list.as_str())).into_iter().chain([(['a', 'A'], allowed)]) {
        for network in if list == "all" { "0.0.0.0/0,::/0" } else { list }.split(',') {
            items.extend(prefixes(network, tags)?);
            if items.len() > MAX_BYTES {
                return None;
            }
        }
    }
    Some(items.iter().fold(",".to_owned(), |all, item| all + item + ",")).filter(|all| all.len() <= MAX_BYTES)
}

/// A network that ends within a digit needs up to eight prefixes.
fn prefixes(network: &str, tags: [char; 2]) -> Option<Vec<String>> {
    let (address, length) = network.split_once('/').unwrap_or((network, ""));
    let (tag, digits) = match address.parse().ok()? {
        IpAddr::V4(address) => (tags[0], hex(&address.octets())),
        IpAddr::V6(address) => (tags[1], hex(&address.octets())),
    };
    let bits = if length.is_empty() { digits.len() * 4 } else { length.parse().ok()? };
    let (whole, free_bits) = (digits.get(..bits / 4)?, 4 - bits % 4);
    if free_bits == 4 {
        return Some(vec![format!("{tag}{whole}")]);
    }
    let fixed = u8::from_str_radix(digits.get(bits / 4..=bits / 4)?, 16).ok()? >> free_bits;
    Some((0..16).filter(|digit| digit >> free_bits == fixed).map(|digit| format!("{tag}{whole}{digit:X}")).collect())
}
