//! Finds the route of a TCP or TLS connection, and applies its policy.

use bstr::ByteSlice as _;
use fastrand::Rng;
use mlua::{Lua, Result};
use request_engine::{ConnectionLimit, ConnectionVerdict, Interrupt, TargetText};
use sha2::{Digest as _, Sha256};

use crate::{
    Txn, WorkerThread,
    host::EngineHost,
    session::{EngineSession, Wait},
};

/// Sets the variables of the route for the name in `txn.host`. Without `txn.backend`, the rules close the connection.
pub(crate) fn step(lua: &Lua, worker: &WorkerThread, (txn, is_resumed): (Txn, bool)) -> Result<Wait> {
    let mut session = if is_resumed {
        EngineSession::from_transaction(&txn)?
    } else {
        EngineSession::new([]).attach(lua, &txn)?
    };
    if let Some(sleep) = session.remaining_sleep(worker) {
        return Ok(sleep);
    }
    let socket = txn.fetch("so_name", ())?;
    let mut host = EngineHost::new(lua, worker, Some(&txn), &mut session);
    host.random = Rng::with_seed(worker.random.next());
    let found =
        match worker
            .engine
            .route_connection(&mut host, &String::from_utf8_lossy(&socket), &txn.text("txn.host")?)
        {
            Ok(found) => found,
            Err(Interrupt::Pending) => return Ok(host.wait),
            Err(Interrupt::Failed(error)) => return Err(mlua::Error::runtime(error)),
        };
    let target = TargetText::split(found.target.as_deref().unwrap_or_default());
    let variables = [
        ("txn.route", target.route),
        ("txn.filters", target.parameters),
        ("txn.backend", target.backend),
    ];
    for (name, value) in variables.into_iter().filter(|(_, value)| !value.is_empty()) {
        txn.set_text(name, value.as_bytes())?;
    }
    Ok(Wait::None)
}

/// Sets `txn.is_admitted` if the policy in `txn.filters` admits the client, and the variables of its limit.
pub(crate) fn admit(lua: &Lua, worker: &WorkerThread, txn: Txn) -> Result<()> {
    let route = txn.text("txn.route")?;
    let parameters = txn.text("txn.filters")?;
    let target = TargetText {
        backend: "",
        route: &route.to_str_lossy(),
        parameters: &parameters.to_str_lossy(),
    };
    let client = txn.fetch("src", ())?.to_str_lossy().parse().ok();

    let mut session = EngineSession::new([]);
    let mut host = EngineHost::new(lua, worker, Some(&txn), &mut session);
    match worker.engine.admit_connection(&mut host, target, client) {
        Ok(ConnectionVerdict::Admitted(limit)) => {
            if let Some(ConnectionLimit { key, connections }) = limit {
                txn.set_text("txn.connection_key", &Sha256::digest(key)[..20])?;
                txn.set("txn.connection_limit", connections)?;
            }
            txn.set("txn.is_admitted", 1)
        }
        // A lookup in a map never waits.
        Ok(ConnectionVerdict::Denied) | Err(Interrupt::Pending) => Ok(()),
        Err(Interrupt::Failed(error)) => Err(mlua::Error::runtime(error)),
    }
}
