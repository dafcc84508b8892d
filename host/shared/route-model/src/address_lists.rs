//! Long address lists, which the route tables store as a search tree of fragments.
//!
//! A leaf page has sorted networks. An index page has the first address and the digest of each of its child pages. A
//! lookup reads one page of each level, so its cost does not depend on what is cached.
//!
//! The networks are sorted, and those that another one contains are dropped. A page has 2,000 to 7,000 bytes, and the
//! form `networks:NETWORK,NETWORK` or `index:FIRST_ADDRESS=DIGEST,FIRST_ADDRESS=DIGEST`. If a page is missing, the
//! request gets 500.

use std::{
    fmt::{self, Display, Formatter},
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use crate::{Fragments, fragments::FRAGMENT_BYTES};

/// The number of networks that one list may have.
pub const MAX_NETWORKS: usize = 50_000;

const NETWORKS_PREFIX: &str = "networks:";
const INDEX_PREFIX: &str = "index:";
/// No page but the last one of a level is shorter. This limits the depth of the tree.
const MIN_PAGE_BYTES: usize = 2_000;
/// The average number of bytes by which a page exceeds that minimum.
const MEAN_EXTRA_BYTES: u64 = 1_500;

/// A reference to a stored list, as it appears in the `addresses` of a policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListReference<'a> {
    /// The digest of the list's first page.
    pub digest: &'a str,
    /// Whether it matches the addresses that are not in the list.
    pub is_inverted: bool,
}

/// One fragment of a stored list.
#[derive(Debug)]
pub struct AddressPage(PageEntries);

#[derive(Debug)]
enum PageEntries {
    Networks(Vec<Network>),
    /// The first address and the digest of each page of the next level.
    Index(Vec<(IpAddr, String)>),
}

/// The result of looking up an address in one page.
#[derive(Debug, PartialEq, Eq)]
pub enum PageResult<'a> {
    Included,
    Excluded,
    /// The lookup continues in the page with this digest.
    Next(&'a str),
}

/// A network without host bits. A network sorts before those that it contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Network {
    first: IpAddr,
    length: u8,
}

/// An item of a page, with the first address that it covers.
struct PageItem {
    first: IpAddr,
    text: String,
}

/// Adds the pages of a list to `fragments`, and returns its reference. Returns `None` if a text is not a network.
pub fn store_networks<'a>(networks: impl IntoIterator<Item = &'a str>, fragments: &mut Fragments) -> Option<String> {
    let mut networks: Vec<Network> = networks.into_iter().map(Network::parse).collect::<Option<_>>()?;
    networks.sort_unstable();
    // Two networks are disjoint unless one contains the other.
    networks.dedup_by(|later, earlier| earlier.contains(later.first));
    let mut items: Vec<_> = networks
        .iter()
        .map(|network| PageItem {
            first: network.first,
            text: network.to_string(),
        })
        .collect();
    let mut prefix = NETWORKS_PREFIX;
    loop {
        let pages = paginate(&items);
        let mut store = |page: &[PageItem]| {
            let texts: Vec<_> = page.iter().map(|item| item.text.as_str()).collect();
            fragments.insert(format!("{prefix}{}", texts.join(",")))
        };
        if pages.len() <= 1 {
            return Some(
                ListReference {
                    digest: &store(&items),
                    is_inverted: false,
                }
                .to_string(),
            );
        }
        let index: Vec<_> = pages
            .into_iter()
            .map(|page| PageItem {
                first: page[0].first,
                text: format!("{}={}", page[0].first, store(page)),
            })
            .collect();
        items = index;
        prefix = INDEX_PREFIX;
    }
}

/// Splits the items into pages. A hash of an item's address decides whether the item ends a page, so editing the list
/// changes only the pages near the edit.
fn paginate(items: &[PageItem]) -> Vec<&[PageItem]> {
    let mut pages = Vec::new();
    let mut start = 0;
    let mut bytes = NETWORKS_PREFIX.len();
    for (position, item) in items.iter().enumerate() {
        bytes += item.text.len() + 1;
        let is_boundary = bytes >= MIN_PAGE_BYTES && scramble(item.first) % MEAN_EXTRA_BYTES < item.text.len() as u64;
        let has_room = items
            .get(position + 1)
            .is_some_and(|next| bytes + next.text.len() <= FRAGMENT_BYTES);
        if is_boundary || !has_room {
            pages.push(&items[start..=position]);
            start = position + 1;
            bytes = NETWORKS_PREFIX.len();
        }
    }
    pages
}

/// Returns a hash that is the same in every release, with the finalizer of SplitMix64.
fn scramble(address: IpAddr) -> u64 {
    let address = match address {
        IpAddr::V4(address) => address.to_ipv6_mapped(),
        IpAddr::V6(address) => address,
    };
    address.segments().into_iter().fold(0, |hash: u64, segment| {
        let hash = hash
            .wrapping_add(u64::from(segment))
            .wrapping_add(0x9e37_79b9_7f4a_7c15);
        let hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        hash ^ (hash >> 31)
    })
}

// === impl ListReference ===

impl<'a> ListReference<'a> {
    /// Parses `list:DIGEST` or `outside:DIGEST`. Neither has an `@`, so it is not expanded like other fragments.
    pub fn parse(text: &'a str) -> Option<Self> {
        let (digest, is_inverted) = match text.strip_prefix("list:") {
            Some(digest) => (digest, false),
            None => (text.strip_prefix("outside:")?, true),
        };
        let is_digest = digest.len() == Fragments::DIGITS && digest.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_digest.then_some(Self { digest, is_inverted })
    }
}

impl Display for ListReference<'_> {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "{}:{}",
            if self.is_inverted { "outside" } else { "list" },
            self.digest
        )
    }
}

// === impl AddressPage ===

impl AddressPage {
    /// The maximum number of pages that one lookup reads. A list of [`MAX_NETWORKS`] has at most four levels.
    pub const MAX_DEPTH: usize = 6;

    pub fn parse(text: &str) -> Option<Self> {
        if let Some(networks) = text.strip_prefix(NETWORKS_PREFIX) {
            let networks = networks
                .split_terminator(',')
                .map(Network::parse)
                .collect::<Option<_>>()?;
            return Some(Self(PageEntries::Networks(networks)));
        }
        let entry = |item: &str| -> Option<(IpAddr, String)> {
            let (first, digest) = item.split_once('=')?;
            Some((first.parse().ok()?, digest.to_owned()))
        };
        let entries = text
            .strip_prefix(INDEX_PREFIX)?
            .split(',')
            .map(entry)
            .collect::<Option<_>>()?;
        Some(Self(PageEntries::Index(entries)))
    }

    /// Returns the networks of the page, or `None` if it lists further pages.
    pub fn networks(&self) -> Option<Vec<String>> {
        match &self.0 {
            PageEntries::Networks(networks) => Some(networks.iter().map(Network::to_string).collect()),
            PageEntries::Index(_) => None,
        }
    }

    pub fn find(&self, address: IpAddr) -> PageResult<'_> {
        match &self.0 {
            PageEntries::Networks(networks) => {
                let before = &networks[..networks.partition_point(|network| network.first <= address)];
                let is_included = before.last().is_some_and(|network| network.contains(address));
                if is_included {
                    PageResult::Included
                } else {
                    PageResult::Excluded
                }
            }
            PageEntries::Index(pages) => {
                let before = &pages[..pages.partition_point(|(first, _)| *first <= address)];
                before
                    .last()
                    .map_or(PageResult::Excluded, |(_, digest)| PageResult::Next(digest))
            }
        }
    }
}

// === impl Network ===

impl Network {
    fn parse(text: &str) -> Option<Self> {
        let (address, length) = match text.split_once('/') {
            Some((address, length)) => (address, Some(length.parse::<u8>().ok()?)),
            None => (text, None),
        };
        let address: IpAddr = address.parse().ok()?;
        Self::around(address, length.unwrap_or(address_bits(address)))
    }

    /// Returns the network of this length that contains the address, or `None` if its family has fewer bits.
    fn around(address: IpAddr, length: u8) -> Option<Self> {
        let host_bits = u32::from(address_bits(address).checked_sub(length)?);
        let first = match address {
            IpAddr::V4(address) => IpAddr::V4(Ipv4Addr::from_bits(
                address.to_bits() & u32::MAX.checked_shl(host_bits).unwrap_or(0),
            )),
            IpAddr::V6(address) => IpAddr::V6(Ipv6Addr::from_bits(
                address.to_bits() & u128::MAX.checked_shl(host_bits).unwrap_or(0),
            )),
        };
        Some(Self { first, length })
    }

    fn contains(self, address: IpAddr) -> bool {
        Self::around(address, self.length) == Some(self)
    }
}

impl Display for Network {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        if self.length == address_bits(self.first) {
            write!(formatter, "{}", self.first)
        } else {
            write!(formatter, "{}/{}", self.first, self.length)
        }
    }
}

fn address_bits(address: IpAddr) -> u8 {
    if address.is_ipv4() { 32 } else { 128 }
}
