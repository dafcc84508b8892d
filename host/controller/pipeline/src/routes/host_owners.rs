//! The owners of the hosts that have guests, which the bundled libraries declare for the route list.

use std::{collections::HashMap, sync::Arc};

use haptic_model::{Digest, Entries, HOST_OWNERS_MAP, ObjectRef, Rendered};
use route_list::Route;

#[derive(Default)]
pub(super) struct HostOwners {
    digest: Option<Digest>,
    /// The namespace of each host. `*` stands for the routes without one.
    namespaces: HashMap<Arc<str>, Arc<str>>,
}

impl HostOwners {
    /// Reads the owners of a render. Returns whether they have changed.
    pub(super) fn update(&mut self, rendered: &Rendered) -> bool {
        let map = rendered.plan.files.get(format!("maps/{HOST_OWNERS_MAP}").as_str());
        let digest = map.map(|map| map.digest);
        if digest == self.digest {
            return false;
        }

        self.digest = digest;
        self.namespaces.clear();
        if let Some(Entries::Map { entries, .. }) = map.map(|map| &map.entries) {
            for entry in entries.iter() {
                self.namespaces.insert(Arc::clone(&entry.key), Arc::clone(&entry.value));
            }
        }
        true
    }

    /// Returns the namespace whose guest a route is.
    pub(super) fn host_of(&self, object: Option<&ObjectRef>, route: &Route) -> Option<&Arc<str>> {
        let listener = route.listener.as_ref();
        let is_on_own_port = listener.is_some_and(|listener| listener.port != "http" && listener.port != "https");
        if is_on_own_port {
            return None;
        }

        let host = if route.host.is_empty() { "*" } else { &route.host };
        let own_namespace = &object?.namespace;
        self.namespaces.get(host).filter(|owner| *owner != own_namespace)
    }
}
