//! The Lua module with which HAProxy runs the request engine. docs/development/frontend.md describes its rules.
//!
//! A converter is much cheaper than an action, but it gets one text, returns one, and cannot wait. Each call therefore
//! tries a converter first. If that has no result, an action runs the same stages with a `Txn`, and returns each
//! `session::Wait` to `request-engine.lua`.
#![cfg(feature = "module")]

mod action;
mod blocks;
mod budget;
mod checks;
mod connections;
mod effects;
mod facts;
mod host;
mod lines;
mod maps;
mod passwords;
mod random;
mod respond;
mod result;
mod session;
mod stages;
mod subrequest;
mod txn;
mod upload;

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
    time::{Duration, Instant},
};

use mlua::{ExternalResult as _, FromLuaMulti, Function, IntoLuaMulti, Lua, ObjectLike as _, Table, Value};
use request_engine::{Cache, Decision, Engine, EngineSettings, MapName, StageSettings};
use serde::Deserialize;

use crate::{
    budget::{Budgets, CpuClock},
    host::CompiledPattern,
    maps::Maps,
    passwords::PasswordVerifier,
    random::RandomSource,
    txn::Txn,
};

const CACHE_INTERVAL: Duration = Duration::from_mins(1);
const PATTERN_CACHE_BYTES: usize = 16 << 20;
const ADDRESS_CACHE_BYTES: usize = 1 << 20;

/// The state of one of HAProxy's threads.
struct WorkerThread {
    engine: Engine,
    settings: ModuleSettings,
    /// The value of `tune.http.maxhdr`.
    max_headers: usize,
    core: Table,
    maps: Maps,
    random: RandomSource,
    build_headers: Function,
    patterns: Cache<CompiledPattern>,
    budgets: Budgets,
    clock: CpuClock,
    passwords: PasswordVerifier,
    /// The address that HAProxy has resolved for a name, and the time until which it is used.
    addresses: Cache<RefCell<Option<(String, Instant)>>>,
    caches_aged_at: Cell<Instant>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
struct ModuleSettings {
    max_header_bytes: usize,
    error_pages: Vec<u16>,
    restores_nginx_paths: bool,
    has_trusted_proxies: bool,
    relays_forwarded_host: bool,
    has_credentials: bool,
    /// Whether the rules are for an HAProxy that passes request trailers to backends. The module rejects such rules.
    forwards_trailers: bool,
    /// Whether the rules can apply header edits, with `add-headers-bin` and `del-headers-bin`.
    has_header_blocks: bool,
    stages: StageSettings,
}

/// An interface is a version of what the module and the libraries exchange: the functions, the facts and the variables.
#[mlua::lua_module]
fn haptic_engine(lua: &Lua) -> mlua::Result<Table> {
    let module = lua.create_table()?;
    module.set("start_interface_3", lua.create_function(start)?)?;
    Ok(module)
}

/// Loads the maps, and returns the functions for one thread.
fn start(lua: &Lua, (settings, max_headers): (String, usize)) -> mlua::Result<Table> {
    let settings: ModuleSettings = serde_json::from_str(&settings).into_lua_err()?;
    if settings.forwards_trailers {
        return Err(mlua::Error::runtime(
            "these rules are for HAProxy 3.0, on which a client can forge an identity in a trailer; \
             use HAProxy 3.2 or newer in every pod",
        ));
    }

    let worker = Rc::new(WorkerThread::new(lua, settings, max_headers)?);
    register_end_input(lua, &worker.core)?;

    let mut sockets = backend_sockets::Scan::default();
    lua.create_table_from([
        ("convert", bind(lua, &worker, stages::convert)?),
        ("decide", bind(lua, &worker, action::step)?),
        ("route_connection", bind(lua, &worker, connections::step)?),
        ("admit_connection", bind(lua, &worker, connections::admit)?),
        ("stored_body", bind(lua, &worker, respond::stored_body)?),
        (
            "scan_sockets",
            lua.create_function_mut(move |_, timeout_ms| Ok(sockets.step(timeout_ms)))?,
        ),
        ("resume_upload", bind(lua, &worker, upload::resume)?),
        ("review_response", bind(lua, &worker, respond::review_response)?),
        ("replace_error", bind(lua, &worker, respond::replace_error)?),
        ("edit_response", bind(lua, &worker, respond::edit_response)?),
    ])
}

/// Adds the command with which the agent ends an idle tunnel that the client has closed. `shutdown session` has no effect on it.
fn register_end_input(lua: &Lua, core: &Table) -> mlua::Result<()> {
    const USAGE: &str = "haptic end-input <fd> <port> : end a half-closed tunnel";

    let command = lua.create_function(|_, (_applet, _, _, socket, port): (Value, Value, Value, _, _)| {
        backend_sockets::end_input(socket, port);
        Ok(())
    })?;
    core.call_function("register_cli", (["haptic", "end-input"], USAGE, command))
}

fn bind<A: FromLuaMulti + 'static, R: IntoLuaMulti + 'static>(
    lua: &Lua,
    worker: &Rc<WorkerThread>,
    function: fn(&Lua, &WorkerThread, A) -> mlua::Result<R>,
) -> mlua::Result<Function> {
    let worker = Rc::clone(worker);
    // HAProxy logs only the errors that are strings, and those of a module are not.
    lua.create_function(move |lua, arguments| function(lua, &worker, arguments).inspect_err(|error| worker.warn(error)))
}

impl WorkerThread {
    fn new(lua: &Lua, settings: ModuleSettings, max_headers: usize) -> mlua::Result<Self> {
        let exists = |name: &MapName| *name != MapName::Credentials || settings.has_credentials;
        Ok(Self {
            engine: Engine::new(EngineSettings {
                max_target_bytes: settings.max_header_bytes,
                error_pages: settings.error_pages.clone(),
                restores_nginx_paths: settings.restores_nginx_paths,
                has_trusted_proxies: settings.has_trusted_proxies,
                relays_forwarded_host: settings.relays_forwarded_host,
                stages: settings.stages.clone(),
            }),
            maps: Maps::load(lua, MapName::ALL.into_iter().filter(exists))?,
            random: RandomSource::default(),
            settings,
            max_headers,
            core: lua.globals().get("core")?,
            build_headers: subrequest::load_header_builder(lua)?,
            patterns: Cache::new(PATTERN_CACHE_BYTES),
            budgets: Budgets::for_patterns(),
            clock: CpuClock::default(),
            passwords: PasswordVerifier::new(),
            addresses: Cache::new(ADDRESS_CACHE_BYTES),
            caches_aged_at: Cell::new(Instant::now()),
        })
    }

    /// Frees what belongs to routes that have changed or get no requests.
    fn age_caches(&self, now: Instant) {
        if now - self.caches_aged_at.get() > CACHE_INTERVAL {
            self.caches_aged_at.set(now);
            self.engine.age_caches();
            self.patterns.age();
            self.addresses.age();
        }
    }

    fn log_failure(&self, decision: &Decision, route: &str) {
        match decision.error {
            Some(error) if route.is_empty() => self.warn(error),
            Some(error) => self.warn(format_args!("{error} (route {route})")),
            None => {}
        }
    }

    fn warn(&self, message: impl std::fmt::Display) {
        // There is no other place to report a failure to log.
        let _ = self
            .core
            .call_function::<()>("Warning", format!("request engine: {message}"));
    }
}
