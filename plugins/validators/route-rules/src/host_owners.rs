//! Finds the oldest owner of each host.

use std::{cell::OnceCell, collections::HashMap};

use haptic_plugin_sdk::{PluginError, RenderedOutput, Routes, routes::Owner};
use serde_json::Value;

/// For each host, the oldest owner among the routes that are not skipped.
#[derive(Default)]
pub(crate) struct HostOwners(HashMap<String, HostOwner>);

struct HostOwner {
    rank: Rank,
    /// A line of the owner. Most hosts have no other owner, so it is rarely parsed.
    line: String,
    fields: OnceCell<Value>,
}

/// The order of owners, the oldest first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// An object without a time has not been stored yet.
    is_new: bool,
    created: String,
    namespace: String,
    name: String,
    kind: String,
}

impl HostOwners {
    pub(crate) fn read(request: &RenderedOutput) -> Result<Self, PluginError> {
        let mut owners: HashMap<String, HostOwner> = HashMap::new();
        let mut routes = Routes::changed(request)?;
        while let Some(route) = routes.next_route()? {
            let Some(owner) = route.owner.as_ref().filter(|_| !route.skipped) else {
                continue;
            };

            let rank = Rank::new(owner);
            if owners.get(&*route.host).is_none_or(|oldest| rank < oldest.rank) {
                let oldest = HostOwner {
                    rank,
                    line: route.json().to_owned(),
                    fields: OnceCell::new(),
                };
                owners.insert(route.host.into_owned(), oldest);
            }
        }
        Ok(Self(owners))
    }

    /// Returns the fields of the host's owner, if that is older than `owner`.
    pub(crate) fn older_than(&self, owner: &Owner<'_>, host: &str) -> Option<&Value> {
        let oldest = self.0.get(host).filter(|oldest| oldest.rank < Rank::new(owner))?;
        let fields = oldest
            .fields
            .get_or_init(|| serde_json::from_str(&oldest.line).unwrap_or_default());
        Some(&fields["owner"])
    }
}

impl Rank {
    fn new(owner: &Owner<'_>) -> Self {
        Self {
            is_new: owner.created.is_empty(),
            created: owner.created.to_string(),
            namespace: owner.namespace.to_string(),
            name: owner.name.to_string(),
            kind: owner.kind.to_string(),
        }
    }
}
