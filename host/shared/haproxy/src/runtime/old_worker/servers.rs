//! Brings the servers of an old worker up to date.
//!
//! A stopping worker accepts `add server`, but rejects the commands that change a server, and never completes a change
//! of address (seen on 3.0, 3.2 and 3.4). Servers are therefore matched by address. A missing one is added under a new
//! name, and the agent's own command `haptic set-server` sets weights and states.

use std::collections::HashMap;

use haptic_model::{BackendServers, Op, ServerAddress, ServerRecord, ServerState};
use tracing::warn;

use super::relay::Relay;
use crate::{
    inspect::servers::{Server, parse_state},
    runtime::{RuntimeError, RuntimeResponse, check_token, command::simple},
};

/// The command of `process/agent.lua`. Without arguments, it prints its usage.
const SET_SERVER: &str = "haptic set-server";

/// The commands for one backend.
#[derive(Default)]
struct Changes {
    additions: Vec<String>,
    removals: Vec<String>,
    /// Whether a wanted server is ready already.
    is_served: bool,
}

/// Makes the worker use exactly the `wanted` servers in those of the backends that it has.
///
/// A rejected command is only logged. Stopping the worker instead would close the streams of all other backends.
pub(super) async fn update(relay: &Relay, wanted: &BackendServers) -> Result<(), RuntimeError> {
    let mut queries: Vec<_> = wanted
        .keys()
        .filter_map(|name| check_token(name).ok())
        .map(show_servers)
        .collect();
    if queries.is_empty() {
        return Ok(());
    }
    queries.push(SET_SERVER.to_owned());
    let mut responses = relay.attempt(&queries).await?;
    if !responses
        .pop()
        .is_some_and(|response| response.text.starts_with("usage:"))
    {
        warn!(
            worker = relay.pid,
            "an old worker keeps its servers, because it lacks Lua or an earlier agent started HAProxy"
        );
        return Ok(());
    }
    // The response for a missing backend has another format.
    let queried = wanted
        .iter()
        .filter(|(name, _)| check_token(name).is_ok())
        .zip(&responses);
    let known = queried.filter_map(|(backend, response)| Some((backend, parse_state(&response.text)?)));
    let changes: Vec<_> = known
        .map(|((backend, servers), held)| Changes::between(backend, &held, servers))
        .collect();
    let additions: Vec<_> = changes.iter().flat_map(|change| change.additions.clone()).collect();
    let mut responses = relay.attempt(&additions).await?;
    let mut rest = responses.as_slice();
    let mut removals = Vec::new();
    for Changes {
        additions,
        removals: own,
        is_served,
    } in changes
    {
        let (results, later) = rest.split_at(additions.len());
        rest = later;
        // Servers that the worker cannot replace, for example for lack of their CA, are better than none.
        if is_served || additions.is_empty() || results.iter().any(RuntimeResponse::is_empty) {
            removals.extend(own);
        }
    }
    responses.extend(relay.attempt(&removals).await?);
    if let Some(response) = responses
        .iter()
        .find(|response| !response.is_empty() && !response.text.ends_with("New server registered."))
    {
        warn!(
            worker = relay.pid,
            response = response.text,
            "an old worker rejected a change of its servers"
        );
    }
    Ok(())
}

fn show_servers(backend: &str) -> String {
    format!("show servers state {backend}")
}

// === impl Changes ===

impl Changes {
    fn between(backend: &str, held: &[(&str, Server)], wanted: &[ServerRecord]) -> Self {
        let set = |name: &str, weight, state: ServerState| format!("{SET_SERVER} {backend} {name} {weight} {state}");
        let mut unused = HashMap::<_, Vec<_>>::new();
        for (_, server) in held {
            unused
                .entry((server.address.map(|address| address.to_canonical()), server.port))
                .or_default()
                .push(server);
        }
        // The worker deletes no servers, so their number makes a name unique.
        let mut changes = Self::default();
        let mut count = held.len();
        for server in wanted {
            let ServerRecord {
                address: ServerAddress::Ip(address),
                port,
                weight,
                ..
            } = *server
            else {
                continue;
            };
            match unused.get_mut(&(Some(address.to_canonical()), port)).and_then(Vec::pop) {
                Some(known) if (known.weight, known.state) == (weight, ServerState::Ready) => changes.is_served = true,
                Some(known) => changes.additions.push(set(&known.name, weight, ServerState::Ready)),
                None => {
                    count += 1;
                    let name = format!("{}.{count}", server.name);
                    let keywords = server.keywords.clone();
                    let add = Op::ServerAdd {
                        backend: backend.into(),
                        server: name.as_str().into(),
                        address,
                        port,
                        weight,
                        keywords,
                    };
                    // A server that no command can express is reported as missing by the second one.
                    changes
                        .additions
                        .extend(simple(&add).into_iter().flatten().flatten().map(|command| command.line));
                    changes
                        .additions
                        .push(set(check_token(&name).unwrap_or("-"), weight, ServerState::Ready));
                }
            }
        }
        let removed = unused
            .into_values()
            .flatten()
            .filter(|server| server.state != ServerState::Maint);
        changes.removals = removed
            .map(|server| set(&server.name, server.weight, ServerState::Maint))
            .collect();
        changes
    }
}
