//! Finds the route of a TCP or TLS connection.

use fastrand::Rng;
use mlua::{Lua, Result};
use request_engine::{Interrupt, TargetText};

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
