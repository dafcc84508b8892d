//! Looks up addresses in the data file.
//!
//! The crate `maxminddb` needs a whole database in memory, which would be one copy for each instance. Most of a database
//! of countries is its search tree. This module therefore walks the tree in the pod's copy, and lets the crate decode the
//! records.

use std::{collections::HashMap, net::IpAddr};

use haptic_plugin_sdk::{PluginError, data};
use maxminddb::{LookupResult, MaxMindDbError, Metadata, PathElement::Key, Reader};

pub(crate) const FILE: &str = "country.mmdb";
const METADATA_MARKER: &[u8] = b"\xab\xcd\xefMaxMind.com";
/// The format's limit.
const MAX_METADATA_BYTES: u32 = 128 << 10;
/// The zeros between the tree and the records.
const SEPARATOR_BYTES: u32 = 16;
const MAX_CACHED_RECORDS: usize = 4096;
/// The size of a tree with one node, and its metadata in the format's encoding.
const ONE_NODE_BYTES: usize = 8;
const ONE_NODE_METADATA: &[u8] = b"\xe9\x5bbinary_format_major_version\xa1\x02\x5bbinary_format_minor_version\xa0\
    \x4bbuild_epoch\x00\x02\x4ddatabase_type\x40\x4bdescription\xe0\x4aip_version\xa1\x04\x49languages\x00\x04\
    \x4anode_count\xc1\x01\x4brecord_size\xa1\x20";

pub(crate) struct Database {
    tree: Tree,
    /// The node below which the IPv4 addresses are.
    ipv4_root: u32,
    has_ipv6: bool,
    records: Section,
    countries: HashMap<u32, Option<String>>,
}

struct Tree {
    node_count: u32,
    record_bits: u16,
}

/// A section of encoded values, as a database whose only node can point to any of them.
struct Section(Vec<u8>);

fn invalid(reason: impl std::fmt::Display) -> PluginError {
    PluginError::new(format!("the data file `{FILE}` is not a valid MaxMind DB file: {reason}"))
}

// === impl Database ===

impl Database {
    pub(crate) fn open() -> Result<Self, PluginError> {
        let size = u32::try_from(data::size(FILE)?).map_err(invalid)?;
        let tail_start = size.saturating_sub(MAX_METADATA_BYTES);
        let tail = data::read(FILE, tail_start.into(), MAX_METADATA_BYTES)?;
        let marker = tail.windows(METADATA_MARKER.len()).rposition(|window| window == METADATA_MARKER);
        let marker = marker.ok_or_else(|| invalid("it has no metadata; unpack it, if it is an archive"))?;
        let metadata = Section::new(&tail[marker + METADATA_MARKER.len()..]).decode(0, |it| it.decode::<Metadata>())?;
        let Some(Metadata { node_count, record_size: record_bits @ (24 | 28 | 32), ip_version, .. }) = metadata else {
            return Err(invalid("its record size is unknown"));
        };
        let start = u64::from(node_count) * u64::from(record_bits / 4) + u64::from(SEPARATOR_BYTES);
        let length = (u64::from(tail_start) + marker as u64).checked_sub(start).and_then(|it| u32::try_from(it).ok());
        let records = Section::new(&data::read(FILE, start, length.ok_or_else(|| invalid("its tree is incomplete"))?)?);
        let (tree, has_ipv6) = (Tree { node_count, record_bits }, ip_version == 6);
        let ipv4_root = tree.walk(0, 0, if has_ipv6 { 96 } else { 0 })?;
        Ok(Self { tree, ipv4_root, has_ipv6, records, countries: HashMap::new() })
    }

    pub(crate) fn country_of(&mut self, address: IpAddr) -> Result<Option<String>, PluginError> {
        let leaf = match address {
            IpAddr::V4(address) => self.tree.walk(self.ipv4_root, address.to_bits().into(), 32)?,
            IpAddr::V6(address) if self.has_ipv6 => self.tree.walk(0, address.to_bits(), 128)?,
            IpAddr::V6(_) => return Ok(None),
        };
        let Some(offset) = leaf.checked_sub(self.tree.node_count).and_then(|it| it.checked_sub(SEPARATOR_BYTES)) else {
            return Ok(None);
        };
        if let Some(code) = self.countries.get(&offset) {
            return Ok(code.clone());
        }
        let code: Option<String> = self.records.decode(offset, |record| {
            // IPinfo has the first field, and MaxMind and DB-IP have the others.
            let paths = [
                &[Key("country_code")][..],
                &[Key("country"), Key("iso_code")],
                &[Key("registered_country"), Key("iso_code")],
            ];
            paths.into_iter().find_map(|path| record.decode_path(path).transpose()).transpose()
        })?;
        if self.countries.len() >= MAX_CACHED_RECORDS {
            self.countries.clear();
        }
        self.countries.insert(offset, code.clone());
        Ok(code)
    }
}

// === impl Tree ===

impl Tree {
    /// Follows the lowest `count` bits of a number, the highest of them first, until they end or reach a leaf.
    fn walk(&self, mut node: u32, bits: u128, count: u32) -> Result<u32, PluginError> {
        let node_bytes = self.record_bits / 4;
        for position in (0..count).rev() {
            if node >= self.node_count {
                break;
            }
            let bytes = data::read(FILE, u64::from(node) * u64::from(node_bytes), node_bytes.into())?;
            let [left, right] = match bytes[..] {
                [l1, l2, l3, r1, r2, r3] => [[0, l1, l2, l3], [0, r1, r2, r3]],
                [l1, l2, l3, shared, r1, r2, r3] => [[shared >> 4, l1, l2, l3], [shared & 0xf, r1, r2, r3]],
                [l0, l1, l2, l3, r0, r1, r2, r3] => [[l0, l1, l2, l3], [r0, r1, r2, r3]],
                _ => return Err(invalid("its tree is incomplete")),
            };
            node = u32::from_be_bytes(if bits >> position & 1 == 0 { left } else { right });
        }
        Ok(node)
    }
}

// === impl Section ===

impl Section {
    fn new(values: &[u8]) -> Self {
        Self([&[0; ONE_NODE_BYTES + SEPARATOR_BYTES as usize], values, METADATA_MARKER, ONE_NODE_METADATA].concat())
    }

    fn decode<T>(
        &mut self,
        offset: u32,
        decode: impl FnOnce(LookupResult<'_, &[u8]>) -> Result<T, MaxMindDbError>,
    ) -> Result<T, PluginError> {
        self.0[..4].copy_from_slice(&offset.saturating_add(1 + SEPARATOR_BYTES).to_be_bytes());
        let reader = Reader::from_source(&self.0[..]).map_err(invalid)?;
        reader.lookup([0, 0, 0, 0].into()).and_then(decode).map_err(invalid)
    }
}
