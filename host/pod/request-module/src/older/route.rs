//! The step that finds a route.

use std::rc::Rc;

use bstr::ByteSlice as _;
use mlua::{BString, Lua, LuaString, Result};
use request_engine::{Engine, Interrupt};

use super::facts;
use crate::{
    Txn, WorkerThread,
    host::EngineHost,
    lines::incomplete,
    session::{EngineSession, Wait},
    txn::SHORT_TEXT_BYTES,
};

const FAILED: &str = "haptic-invalid||";

/// The result of one run.
enum RouteOutcome {
    /// `BACKEND|ROUTE|PARAMETERS`, and the listener if the rules have not found it.
    Target(String, Option<Rc<str>>),
    Nothing,
    Pending(Wait),
}

/// Converts `PATH/HOST` into the path for the lookup. The host may be empty, and has no slash.
pub(super) fn routing_path(lua: &Lua, worker: &WorkerThread, key: BString) -> BString {
    let (path, host) = key.rsplit_once_str("/").unwrap_or((&key, &[]));
    let result =
        worker.engine.routing_path(&mut EngineHost::new(lua, worker, None, &mut EngineSession::new([])), host, path);
    result.unwrap_or_else(|_| path.to_vec()).into()
}

pub(super) fn find_wildcard_owner(lua: &Lua, worker: &WorkerThread, host: BString) -> Result<String> {
    let owner =
        Engine::find_wildcard_owner(&mut EngineHost::new(lua, worker, None, &mut EngineSession::new([])), &host);
    Ok(owner
        .map_err(|_| mlua::Error::runtime("shared-domains.map cannot be read"))?
        .as_deref()
        .unwrap_or_default()
        .to_owned())
}

/// Returns an empty text unless it finds a short target without waiting.
pub(super) fn convert(lua: &Lua, worker: &WorkerThread, facts: LuaString) -> String {
    match find(lua, worker, None, &mut EngineSession::new([]), &facts.as_bytes()) {
        Some(RouteOutcome::Target(target, None)) if target.len() <= SHORT_TEXT_BYTES => target,
        _ => String::new(),
    }
}

/// Sets `txn.backend`. Until then, the rules read its value as the backend `haptic-invalid`.
pub(super) fn step(lua: &Lua, worker: &WorkerThread, (txn, is_resumed): (Txn, bool)) -> Result<Wait> {
    let mut session = if is_resumed {
        EngineSession::from_transaction(&txn)?
    } else {
        EngineSession::new(facts::fetch_route(&txn)?).attach(lua, &txn)?
    };
    if let Some(sleep) = session.remaining_sleep(worker) {
        return Ok(sleep);
    }
    let text = session.facts.clone();
    match find(lua, worker, Some(&txn), &mut session, &text).ok_or_else(incomplete)? {
        RouteOutcome::Pending(wait) => return Ok(wait),
        RouteOutcome::Nothing => txn.unset("txn.backend")?,
        RouteOutcome::Target(target, listener) => {
            listener.map_or(Ok(()), |listener| txn.set("txn.listener", &*listener))?;
            txn.set_text("txn.backend", target.as_bytes()).inspect_err(|_| drop(txn.set("txn.backend", FAILED)))?;
        }
    }
    Ok(Wait::None)
}

fn find(
    lua: &Lua,
    worker: &WorkerThread,
    txn: Option<&Txn>,
    session: &mut EngineSession,
    text: &[u8],
) -> Option<RouteOutcome> {
    let query = facts::read_route(text)?;
    let mut host = EngineHost::new(lua, worker, txn, session);
    host.random = facts::read_random(text);
    let result = worker.engine.find_route(&mut host, &query);
    let is_unknown = query.listener.is_some_and(|listener| listener.name.is_none());
    let listener = result.as_ref().ok().filter(|_| is_unknown).and_then(|found| found.listener.clone());
    Some(match result.map(|found| found.target) {
        // A connection without a route is closed, and the default backend would take it for HTTP.
        Ok(Some(target)) if query.method.is_none() && target.starts_with("haptic-default") => {
            RouteOutcome::Target("none||".to_owned(), listener)
        }
        Ok(Some(target)) => {
            RouteOutcome::Target([&target, &"||"[target.matches('|').count().min(2)..]].concat(), listener)
        }
        Ok(None) => RouteOutcome::Nothing,
        Err(Interrupt::Pending) => RouteOutcome::Pending(host.wait),
        Err(Interrupt::Failed(error)) => {
            worker.warn(error);
            RouteOutcome::Target(FAILED.to_owned(), None)
        }
    })
}
