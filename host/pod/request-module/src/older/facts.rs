//! Reads the texts that the snippet `_engine-facts` formats.

use fastrand::Rng;
use request_engine::{BodyState, Forwarding, Listener, Request, RouteQuery};

use crate::{
    Txn,
    lines::{FactLines, complete, counted},
};

const SHORT_ROUTE_FACTS: usize = 10;
const SHORT_REQUEST_FACTS: usize = 14;

/// Returns the request's random number generator. The converter and the action must get the same numbers. Otherwise a
/// choice that needs the action would be made again, which would skew the weights.
pub(super) fn read_random(text: &[u8]) -> Rng {
    FactLines(text).number().flatten().map_or_else(Rng::new, Rng::with_seed)
}

pub(super) fn read_route(text: &[u8]) -> Option<RouteQuery<'_>> {
    let mut lines = FactLines(text);
    lines.next()?;
    let socket = lines.text()?;
    let listener = lines.text()?;
    let is_tls = lines.flag()?;
    let shared_gateway = lines.next()?;
    let method = Some(lines.next()?).filter(|method| !method.is_empty());
    // The lengths of the keys in `path-prefix.map`, which the engine finds itself.
    for _ in 0..3 {
        lines.next()?;
    }
    let found = Some(lines.text()?).filter(|found| !found.is_empty());
    let target = lines.next()?;
    let host = lines.counted()?;
    let path = lines.counted()?;
    let server_name = lines.counted()?;
    let listener = (!socket.is_empty()).then(|| Listener {
        socket,
        name: Some(listener).filter(|name| !["", "?"].contains(name)),
        // On the ports of the Ingresses, a connection can serve any host, also while that host moves.
        server_name: (is_tls && shared_gateway.is_empty()).then_some(server_name),
    });
    Some(RouteQuery { method, target, headers: lines.headers()?, host, path, listener, found })
}

pub(super) fn read_request(text: &[u8]) -> Option<Request<'_>> {
    let mut lines = FactLines(text);
    lines.next()?;
    let client = lines.text()?;
    let scheme = lines.next()?;
    let method = lines.next()?;
    let version = lines.text()?;
    let id = lines.next()?;
    let listener = lines.text()?;
    let trusted_hops = lines.next()?;
    let is_complete = lines.flag()?;
    let known_bytes = lines.number()?.max(lines.number()?);
    let client_timeout = lines.number()?;
    let backend = lines.text()?;
    let route = lines.text()?;
    let parameters = lines.text()?;
    let target = lines.next()?;
    let sent_target = lines.next()?;
    let forwarding = Forwarding { is_from_trusted_proxy: !trusted_hops.is_empty(), ..Forwarding::parse(lines.next()?) };
    Some(Request {
        route,
        parameters,
        backend,
        listener: Some(listener).filter(|name| !name.is_empty()),
        client: client.parse().ok(),
        is_https: scheme == b"https",
        method,
        target,
        sent_target: Some(sent_target).filter(|sent| !sent.is_empty()),
        version,
        host: lines.counted()?,
        headers: lines.headers()?,
        forwarding,
        body: BodyState { known_bytes: known_bytes.unwrap_or(0), is_complete },
        id,
        client_timeout_ms: client_timeout.unwrap_or(0),
    })
}

/// Returns the whole text for [`read_route`].
pub(super) fn fetch_route(txn: &Txn) -> mlua::Result<Vec<u8>> {
    let text = txn.text("req.lookup")?;
    if read_route(&text).is_some() {
        return Ok(text);
    }
    let server_name = txn.fetch("ssl_fc_sni", ())?.to_ascii_lowercase();
    let [host, path, server_name] = [txn.text("txn.host")?, txn.text("txn.path")?, server_name].map(counted);
    complete(txn, &text, SHORT_ROUTE_FACTS, &[txn.fetch("pathq", ())?, host, path, server_name])
}

/// Returns the whole text for [`read_request`].
pub(super) fn fetch_request(txn: &Txn) -> mlua::Result<Vec<u8>> {
    let text = txn.text("req.facts")?;
    if read_request(&text).is_some() {
        return Ok(text);
    }
    let parameters = txn.text("txn.filters")?;
    let target = txn.fetch("pathq", ())?;
    let host = counted(txn.text("txn.host")?);
    let long = [parameters, target, txn.text("txn.sent_target")?, txn.text("txn.sent_forwarding")?, host];
    complete(txn, &text, SHORT_REQUEST_FACTS, &long)
}
