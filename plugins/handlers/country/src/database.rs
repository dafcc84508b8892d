//! Looks up addresses in the data file.
//!
//! The crate `maxminddb` needs a whole database in memory, which would be tens of megabytes in each instance for one with
//! cities. This module reads only the bytes of a lookup from the pod's copy. The tests compare it with that crate.

use std::{
    collections::{HashMap, HashSet},
    net::IpAddr,
};

use haptic_plugin_sdk::{PluginError, data};

use crate::{
    code::CountryCode,
    value::{FILE, Section, damaged, unusable},
};

const METADATA_MARKER: &[u8] = b"\xab\xcd\xefMaxMind.com";
/// The format's limit.
const MAX_METADATA_BYTES: u32 = 128 << 10;
/// The zeros between the tree and the records.
const SEPARATOR_BYTES: u32 = 16;
const MAX_CACHED_RECORDS: usize = 4096;
/// The nodes and leaves among which a database must have a country.
const MAX_SEARCHED_NODES: usize = 10_000;
/// IPinfo has one of the first two, and MaxMind and DB-IP have the others.
const COUNTRY_FIELDS: [&[&str]; 4] = [
    &["country_code"],
    &["country"],
    &["country", "iso_code"],
    &["registered_country", "iso_code"],
];

pub(crate) struct Database {
    tree: Tree,
    /// The node below which the IPv4 addresses are.
    ipv4_root: u32,
    has_ipv6: bool,
    records: Section,
    /// The results by leaf.
    countries: HashMap<u32, CountryCode>,
}

struct Tree {
    node_count: u32,
    node_bytes: u32,
}

/// Returns the metadata, which follows the last marker.
fn find_metadata() -> Result<Section, PluginError> {
    let tail_start = data::size(FILE)?.saturating_sub(MAX_METADATA_BYTES.into());
    let tail = data::read(FILE, tail_start, MAX_METADATA_BYTES)?;
    let marker = tail
        .windows(METADATA_MARKER.len())
        .rposition(|window| window == METADATA_MARKER)
        .ok_or_else(|| {
            unusable("is not a MaxMind DB file; check whether it is an error page, an archive or incomplete")
        })?;
    Ok(Section {
        start: tail_start + (marker + METADATA_MARKER.len()) as u64,
    })
}

// === impl Database ===

impl Database {
    pub(crate) fn open() -> Result<Self, PluginError> {
        let metadata = find_metadata()?;
        let number = |key| {
            metadata
                .value(0)?
                .find(&[key])?
                .ok_or_else(damaged)?
                .number()?
                .ok_or_else(damaged)
        };
        let node_count = number("node_count")?;
        let record_bits = number("record_size")?;
        let tree = Tree {
            node_count,
            node_bytes: record_bits / 4,
        };
        let records = Section {
            start: tree.node_offset(node_count) + u64::from(SEPARATOR_BYTES),
        };
        if !matches!(record_bits, 24 | 28 | 32) || records.start > metadata.start {
            return Err(damaged());
        }
        let has_ipv6 = number("ip_version")? == 6;
        let ipv4_root = tree.walk(0, 0, if has_ipv6 { 96 } else { 0 })?;
        let database = Self {
            tree,
            ipv4_root,
            has_ipv6,
            records,
            countries: HashMap::new(),
        };
        // A deny list would otherwise admit everyone.
        if !database.has_countries()? {
            return Err(unusable("has no countries; use a database of countries or cities"));
        }
        Ok(database)
    }

    pub(crate) fn find_country(&mut self, address: IpAddr) -> Result<CountryCode, PluginError> {
        let leaf = match address {
            IpAddr::V4(address) => self.tree.walk(self.ipv4_root, address.to_bits().into(), 32)?,
            IpAddr::V6(address) if self.has_ipv6 => self.tree.walk(0, address.to_bits(), 128)?,
            IpAddr::V6(_) => return Ok(CountryCode::UNKNOWN),
        };
        if let Some(code) = self.countries.get(&leaf) {
            return Ok(*code);
        }
        let code = self.country_at(leaf)?;
        if self.countries.len() >= MAX_CACHED_RECORDS {
            self.countries.clear();
        }
        self.countries.insert(leaf, code);
        Ok(code)
    }

    fn country_at(&self, leaf: u32) -> Result<CountryCode, PluginError> {
        let Some(offset) = leaf
            .checked_sub(self.tree.node_count)
            .and_then(|offset| offset.checked_sub(SEPARATOR_BYTES))
        else {
            return Ok(CountryCode::UNKNOWN);
        };
        let record = self.records.value(offset.into())?;
        for keys in COUNTRY_FIELDS {
            if let Some(value) = record.find(keys)?
                && let Some(text) = value.text_of_length(2)?
                && let Some(code) = CountryCode::new(&text)
            {
                return Ok(code);
            }
        }
        Ok(CountryCode::UNKNOWN)
    }

    /// Searches from the lowest address on. In a usable database, one of the first records ends the search.
    fn has_countries(&self) -> Result<bool, PluginError> {
        let mut pending = vec![0];
        let mut seen = HashSet::new();
        while let Some(node) = pending.pop().filter(|_| seen.len() < MAX_SEARCHED_NODES) {
            if !seen.insert(node) {
                continue;
            }
            if node < self.tree.node_count {
                pending.extend(self.tree.children(node)?.into_iter().rev());
            } else if self.country_at(node)? != CountryCode::UNKNOWN {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

// === impl Tree ===

impl Tree {
    /// Follows the lowest `count` bits of a number, the highest of them first, until they end or reach a leaf.
    fn walk(&self, mut node: u32, bits: u128, count: u32) -> Result<u32, PluginError> {
        for position in (0..count).rev() {
            if node >= self.node_count {
                break;
            }
            let [left, right] = self.children(node)?;
            node = if bits >> position & 1 == 0 { left } else { right };
        }
        Ok(node)
    }

    fn children(&self, node: u32) -> Result<[u32; 2], PluginError> {
        let children = match data::read(FILE, self.node_offset(node), self.node_bytes)?[..] {
            [l1, l2, l3, r1, r2, r3] => [[0, l1, l2, l3], [0, r1, r2, r3]],
            [l1, l2, l3, shared, r1, r2, r3] => [[shared >> 4, l1, l2, l3], [shared & 0xf, r1, r2, r3]],
            [l0, l1, l2, l3, r0, r1, r2, r3] => [[l0, l1, l2, l3], [r0, r1, r2, r3]],
            _ => return Err(damaged()),
        };
        Ok(children.map(u32::from_be_bytes))
    }

    fn node_offset(&self, node: u32) -> u64 {
        u64::from(node) * u64::from(self.node_bytes)
    }
}
