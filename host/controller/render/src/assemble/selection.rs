//! Makes the choice of a server independent of the order in which the servers were added.
//!
//! HAProxy numbers servers by their position in the file, but gives one that is added at run time the lowest free number.
//! Consistent hashes and `balance first` use these numbers unless a keyword replaces them.

use std::collections::HashSet;

use haptic_model::{
    Digest, Keyword, ServerAddress, ServerRecord,
    servers::{Selection, ServerDefaults},
};

/// The lowest derived ID. Other servers keep the numbers below it.
const FIRST_ID: u32 = 1 << 20;

/// Returns the `hash-key` or `id` keyword to add to each server, with the server's index. `is_ordered` means that the
/// template chose the order of the servers, which `balance first` must then keep.
pub(super) fn stable_keywords(
    defaults: &ServerDefaults,
    servers: &[ServerRecord],
    is_ordered: bool,
) -> Vec<(usize, Keyword)> {
    let lacks = |server: &ServerRecord, name| defaults.find(&server.keywords, name).is_none();
    let numbered = servers.iter().enumerate().filter(|(_, server)| lacks(server, "id"));
    match defaults.selection {
        Selection::ConsistentHash => numbered
            .filter(|(_, server)| matches!(server.address, ServerAddress::Ip(_)) && lacks(server, "hash-key"))
            .map(|(index, _)| (index, Keyword::with("hash-key", "addr-port")))
            .collect(),
        Selection::First if !is_ordered => {
            let mut taken = HashSet::new();
            numbered
                .map(|(index, server)| (index, derived_id(&server.name, &mut taken)))
                .collect()
        }
        Selection::First | Selection::ByLoad | Selection::Static => Vec::new(),
    }
}

fn derived_id(name: &str, taken: &mut HashSet<u32>) -> Keyword {
    let [a, b, c, d, ..] = *Digest::compute(name.as_bytes()).as_bytes();
    let mut id = FIRST_ID + (u32::from_be_bytes([a, b, c, d]) >> 2);
    while !taken.insert(id) {
        id += 1;
    }
    Keyword::with("id", &id.to_string())
}
