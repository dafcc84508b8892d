//! The Lua functions for interface versions 1 and 2. Their HAProxy rules do the plain lookups themselves, and call the
//! engine for each remaining step. Those rules are frozen in `host/controller/editions/libraries`, so these formats
//! cannot change.

mod decide;
mod facts;
mod inspect;
mod output;
mod route;

use mlua::{Lua, Result, Table};
use request_engine::MapName;

use crate::{bind, start_worker};

/// The maps that the scripts of these interfaces do not name, and that may therefore be missing.
const LATER_MAPS: [MapName; 6] = [
    MapName::SharedHosts,
    MapName::SharedParents,
    MapName::HttpsRedirect,
    MapName::Hsts,
    MapName::RetriedBackends,
    MapName::TrustedProxies,
];
/// The libraries of 0.3.0 set this limit, but do not pass it.
const DEFAULT_MAX_HEADERS: usize = 512;

/// Loads the maps, and returns the functions for one thread.
pub(crate) fn start(lua: &Lua, (settings, max_headers): (String, Option<usize>)) -> Result<Table> {
    let (worker, functions) = start_worker(lua, &settings, max_headers.unwrap_or(DEFAULT_MAX_HEADERS), &LATER_MAPS)?;
    functions.set("inspect", bind(lua, &worker, inspect::inspect)?)?;
    functions.set("routing_path", bind(lua, &worker, |lua, worker, key| Ok(route::routing_path(lua, worker, key)))?)?;
    functions.set("find_holder", bind(lua, &worker, route::find_wildcard_owner)?)?;
    functions.set("try_route", bind(lua, &worker, |lua, worker, facts| Ok(route::convert(lua, worker, facts)))?)?;
    functions.set("find_route", bind(lua, &worker, route::step)?)?;
    functions.set("try_decision", bind(lua, &worker, |lua, worker, facts| Ok(decide::convert(lua, worker, facts)))?)?;
    functions.set("decide", bind(lua, &worker, decide::step)?)?;
    Ok(functions)
}
