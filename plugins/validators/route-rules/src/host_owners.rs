//! Finds the object that owns each host: the oldest one that is no guest there.

use std::{borrow::Cow, cell::OnceCell, collections::HashMap};

use haptic_plugin_sdk::{PluginError, RenderedOutput, Route, Routes, routes::Owner};
use serde_json::{Value, json};

/// For each host, the oldest owner among the routes that are neither skipped nor those of guests.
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
            let Some(owner) = route
                .owner
                .as_ref()
                .filter(|_| !route.skipped && route.host_namespace.is_empty())
            else {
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

    /// Returns the fields of the owner of a route's host, unless that is the route's own object.
    pub(crate) fn find(&self, route: &Route<'_>, owner: &Owner<'_>) -> Option<Cow<'_, Value>> {
        let oldest = self.0.get(&*route.host);
        if route.host_namespace.is_empty() {
            return oldest
                .filter(|oldest| oldest.rank < Rank::new(owner))
                .map(HostOwner::fields);
        }

        // The operator can declare an owner that has no route.
        let present = oldest.filter(|oldest| oldest.rank.namespace == route.host_namespace);
        let declared = || Cow::Owned(json!({ "namespace": route.host_namespace }));
        Some(present.map_or_else(declared, HostOwner::fields))
    }
}

impl HostOwner {
    fn fields(&self) -> Cow<'_, Value> {
        let line = self
            .fields
            .get_or_init(|| serde_json::from_str(&self.line).unwrap_or_default());
        Cow::Borrowed(&line["owner"])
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
