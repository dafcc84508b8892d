//! The entries of the route maps as the plugin `explain` gets them, for the route list and for the status page.

use std::{collections::HashMap, sync::Arc};

use haptic_model::{FilePath, ObjectRef, Rendered};
use serde_json::{Value, json};

use super::{
    declarations::{self, Declaration, Owner},
    metadata::ObjectFacts,
};
use crate::lookups::batches::BatchItem;

/// A declaration in the input of the plugin.
pub struct InputEntry {
    /// The number by which the plugin refers to it.
    pub number: usize,
    pub(super) owner_number: usize,
    pub(super) owner: Arc<Owner>,
    pub(super) declaration: Arc<Declaration>,
    /// Only the first entry of an owner has them.
    pub(super) facts: Option<Arc<ObjectFacts>>,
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
                facts: None,
            });
        }

        entries.sort_by_key(|entry| (entry.owner_number, Arc::clone(&entry.declaration.key)));
        entries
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

impl BatchItem for InputEntry {
    fn owner(&self) -> usize {
        self.owner_number
    }

    fn object(&self) -> Option<&ObjectRef> {
        self.owner.object.as_ref()
    }

    fn bytes(&self) -> usize {
        let field_bytes = self.facts.as_ref().map_or(0, |facts| facts.fields.to_string().len());
        self.declaration.key.len() + self.declaration.value.len() + field_bytes
    }

    fn to_json(&self) -> Value {
        let Declaration {
            key,
            map,
            value,
            is_lost,
        } = &*self.declaration;
        let fields = self.facts.as_ref().map(|facts| &facts.fields);
        json!([self.owner_number, map, &**key, &**value, self.number, is_lost, fields])
    }
}
