//! The entries of the route maps with their objects, for the status page.

use std::{collections::HashMap, sync::Arc};

use haptic_model::{FilePath, ObjectRef, Rendered};
use haptic_route_reader::DeclaredEntry;

use super::declarations::{self, Declaration, Owner};

/// An entry of a map, or one object's part of a joined entry.
pub struct InputEntry {
    /// The number by which a route refers to it.
    pub number: usize,
    /// A number that is equal for the entries of one object.
    pub owner_number: usize,
    owner: Arc<Owner>,
    declaration: Arc<Declaration>,
}

impl InputEntry {
    /// Returns all entries of the maps by object and key. Their numbers count up in the order of the maps.
    pub fn read_all(maps: &[FilePath], rendered: &Rendered) -> Vec<Self> {
        let mut owner_numbers = HashMap::new();
        let mut entries = Vec::new();
        for (owner, declaration) in maps.iter().flat_map(|map| declarations::read_entries(map, rendered)) {
            let unused_number = owner_numbers.len();
            let owner_number = *owner_numbers.entry(owner.object.clone()).or_insert(unused_number);
            entries.push(Self {
                number: entries.len(),
                owner_number,
                owner,
                declaration,
            });
        }

        entries.sort_by_key(|entry| (entry.owner_number, Arc::clone(&entry.declaration.key)));
        entries
    }

    pub fn object(&self) -> Option<&ObjectRef> {
        self.owner.object.as_ref()
    }

    pub fn to_declared(&self) -> DeclaredEntry {
        self.declaration.to_entry(self.number)
    }

    /// Returns whether this is the entry with this key in this map, or a part of it.
    pub fn is_at(&self, map: &str, key: &str) -> bool {
        self.declaration.map.as_str() == map && *self.declaration.key == *key
    }

    /// Returns whether this is a later part of the same joined entry.
    pub fn follows(&self, other: &Self) -> bool {
        self.number > other.number
            && self.declaration.key == other.declaration.key
            && self.declaration.map == other.declaration.map
    }
}
