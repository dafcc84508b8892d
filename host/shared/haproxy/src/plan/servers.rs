//! Finds the backends whose servers an old worker must update.

use haptic_model::{BackendRecord, BackendServers, Plan, ServerAddress, ServerRecord, servers::ServerDefaults};
use imbl::ordmap::DiffItem;

/// Returns the enabled servers of each backend whose servers differ from those in `old`, or of all if that is unknown.
pub fn server_changes(old: Option<&Plan>, next: &Plan) -> BackendServers {
    let changed: Vec<_> = match old {
        None => next.backends.values().collect(),
        Some(old) => {
            let differences = old.backends.diff(&next.backends).filter_map(|item| match item {
                DiffItem::Add(_, new) => Some(new),
                DiffItem::Update {
                    old: (_, old),
                    new: (_, new),
                } => (old.servers != new.servers).then_some(new),
                DiffItem::Remove(_, old) => old.is_written().then_some(old),
            });
            differences.collect()
        }
    };
    let listed = changed
        .into_iter()
        .filter(|backend| has_only_declared_addresses(backend));
    listed
        .map(|backend| (backend.name.clone(), enabled_servers(next, backend)))
        .collect()
}

/// Returns whether the records have the address of every server. An old worker's servers are matched by address.
fn has_only_declared_addresses(backend: &BackendRecord) -> bool {
    backend
        .servers
        .iter()
        .all(|server| matches!(server.address, ServerAddress::Ip(_)))
        && !backend.body.lines().any(|line| line.trim_start().starts_with("server"))
}

fn enabled_servers(plan: &Plan, backend: &BackendRecord) -> Vec<ServerRecord> {
    // A written backend loses its record with its last server.
    if !plan.backends.contains_key(&backend.name) {
        return Vec::new();
    }
    let defaults = ServerDefaults::new(plan, backend);
    let enabled = backend.servers.iter().filter(|server| !server.disabled);
    enabled
        .map(|server| ServerRecord {
            keywords: defaults.effective_keywords(server),
            ..server.clone()
        })
        .collect()
}
