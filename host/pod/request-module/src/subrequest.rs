//! The requests that go through HAProxy's HTTP client to the frontend `haptic-subrequests`.
//!
//! That client supports few methods and cannot select a backend, so a header carries the method and the backend.
//!
//! That frontend can reach any backend, and limits the response to one buffer. Both connections are reused.

use std::{
    cell::RefCell,
    convert::Infallible,
    rc::Rc,
    sync::OnceLock,
    time::{Duration, Instant},
};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use bstr::ByteSlice as _;
use mlua::{BString, Function, Lua, LuaString, ObjectLike as _, Result, Table, Value};
use request_engine::{Headers, Reason, Remote, Subrequest, Subresponse, route_tenant};

use crate::{
    Txn, WorkerThread,
    session::{AwaitedService, Wait},
};

const REMOTE_HEADER: &[u8] = b"x-haptic-remote";
const USUAL_HEADER_BYTES: usize = 2048;
const ADDRESS_LIFETIME: Duration = Duration::from_secs(10);
/// A loop of subrequests can pass through a server that drops the headers that detect loops, so a namespace gets only
/// this part of the connections.
const CONNECTION_DIVISOR: u64 = 8;

/// Compiles the function that builds the headers of a subrequest.
pub(crate) fn load_header_builder(lua: &Lua) -> Result<Function> {
    lua.load(include_str!("subrequest/headers.lua"))
        .set_name("headers.lua")
        .into_function()
}

/// Returns the secret that authenticates the worker to its own frontends.
pub(crate) fn token(txn: &Txn) -> Result<&'static str> {
    static TOKEN: OnceLock<String> = OnceLock::new();
    if let Some(token) = TOKEN.get() {
        return Ok(token);
    }
    let token = txn
        .get("proc.mirror_token")?
        .ok_or_else(|| mlua::Error::runtime("proc.mirror_token is not set"))?;
    Ok(TOKEN.get_or_init(|| token))
}

fn max_subrequests(worker: &WorkerThread) -> Result<u64> {
    static MAX_CONNECTIONS: OnceLock<u64> = OnceLock::new();
    let connections = match MAX_CONNECTIONS.get() {
        Some(known) => *known,
        None => worker.core.call_function::<Table>("get_info", ())?.get("Maxconn")?,
    };
    Ok((MAX_CONNECTIONS.get_or_init(|| connections) / CONNECTION_DIVISOR).max(1))
}

pub(crate) fn fetch(
    lua: &Lua,
    worker: &WorkerThread,
    txn: &Txn,
    request: &Subrequest,
) -> Result<(Wait, AwaitedService)> {
    let Subrequest { backend, method, .. } = request;
    let route = txn.get::<String>("txn.route")?.unwrap_or_default();
    let filters = if request.reads_body { "page=1" } else { "-" };
    let internal = format!(
        "{}|{backend}|{method}|{filters}|{}/|{}",
        token(txn)?,
        route_tenant(&route),
        max_subrequests(worker)?
    );
    let unresolved = request
        .remote
        .as_ref()
        .filter(|remote| resolve_address(worker, remote).is_none());
    let argument = client_argument(lua, worker, request, ("x-haptic-internal", internal))?;
    Ok((
        Wait::Fetch(argument),
        AwaitedService::Response(unresolved.map(|remote| remote.name.clone())),
    ))
}

pub(crate) fn mirror(lua: &Lua, worker: &WorkerThread, txn: &Txn, request: &Subrequest, body: &[u8]) -> Result<Wait> {
    let internal = format!("{}|{}|{}", token(txn)?, request.backend, request.method);
    let argument = client_argument(lua, worker, request, ("x-haptic-mirror", internal))?;
    argument.raw_set(
        "tenant",
        route_tenant(&txn.get::<String>("txn.route")?.unwrap_or_default()),
    )?;
    argument.raw_set("body", (!body.is_empty()).then(|| LuaString::wrap(body)))?;
    Ok(Wait::Mirror(argument))
}

fn client_argument(lua: &Lua, worker: &WorkerThread, request: &Subrequest, internal: (&str, String)) -> Result<Table> {
    let count = request.headers.len() + 2;
    // HAProxy copies them into an array of this size, and not every version checks their number.
    if count >= worker.max_headers {
        return Err(mlua::Error::runtime(format!(
            "a subrequest has {count} headers, which exceeds tune.http.maxhdr"
        )));
    }

    let mut block = Vec::with_capacity(USUAL_HEADER_BYTES);
    let mut add = |name: &[u8], value: &[u8]| {
        for text in [name, value] {
            block.extend((text.len() as u64).to_le_bytes());
            block.extend_from_slice(text);
        }
    };
    // A client must not select the destination.
    for (name, value) in &request.headers {
        if name != REMOTE_HEADER && name != internal.0.as_bytes() {
            add(name, value);
        }
    }
    if let Some(remote) = &request.remote {
        let address = resolve_address(worker, remote).unwrap_or_default();
        add(
            REMOTE_HEADER,
            format!("{}|{}|{address}", remote.name, remote.port).as_bytes(),
        );
    }
    add(internal.0.as_bytes(), internal.1.as_bytes());

    let headers: Table = worker.build_headers.call(LuaString::wrap(block))?;
    let argument = lua.create_table_from([("headers", headers)])?;
    argument.raw_set(
        "url",
        LuaString::wrap([b"http://127.0.0.1", &request.target[..]].concat()),
    )?;
    Ok(argument)
}

fn known_address(worker: &WorkerThread, name: &str) -> Rc<RefCell<Option<(String, Instant)>>> {
    let Ok(known) = worker.addresses.get(name, || Ok::<_, Infallible>(RefCell::default()));
    known
}

fn resolve_address(worker: &WorkerThread, remote: &Remote) -> Option<String> {
    remote.address.clone().or_else(|| {
        let (address, expiry) = known_address(worker, &remote.name).borrow().clone()?;
        (expiry > Instant::now() && !address.is_empty()).then_some(address)
    })
}

/// Reads the copy of the response that `haptic-subrequests` returns: `STATUS ADDRESS IS_COMPLETE` in a header, and as the
/// body the response's headers with `%` escaped, followed by its body in Base64.
pub(crate) fn read_response(
    worker: &WorkerThread,
    unresolved: Option<String>,
    response: &Value,
) -> Result<Option<Subresponse>> {
    let Some(response) = response.as_table() else {
        return Ok(None);
    };
    if response.get::<Option<u16>>("status")? != Some(200) {
        return read_refusal(response);
    }
    let Some(summary) = response
        .get::<Table>("headers")?
        .get::<Option<Table>>("x-haptic-result")?
    else {
        return Ok(None);
    };
    let summary: String = summary.get(0)?;
    let words: Vec<_> = summary.split_whitespace().collect();
    let [status, ref address @ .., is_complete] = words[..] else {
        return Ok(None);
    };
    if let Some(name) = unresolved {
        known_address(worker, &name).replace(Some((address.concat(), Instant::now() + ADDRESS_LIFETIME)));
    }
    let text: Vec<u8> = percent_encoding::percent_decode(&response.get::<BString>("body")?).collect();
    let (headers, body) = text.rsplit_once_str("\n").unwrap_or_default();
    let body = BASE64_STANDARD.decode(body).ok().filter(|_| is_complete == "1");
    Ok(status.parse().ok().map(|status| Subresponse {
        status,
        headers: Headers::parse(headers).to_fields(),
        body,
        refusal: None,
    }))
}

fn read_refusal(response: &Table) -> Result<Option<Subresponse>> {
    let Some(headers) = response.get::<Option<Table>>("headers")? else {
        return Ok(None);
    };
    let Some(values) = headers.get::<Option<Table>>("x-haptic-refusal")? else {
        return Ok(None);
    };

    let reason = Reason::refusal_from_name(&values.get::<BString>(0)?);
    Ok(reason.map(|reason| Subresponse {
        refusal: Some(reason),
        ..Subresponse::default()
    }))
}
