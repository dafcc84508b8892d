//! Carries a request's facts across the hop through the agent, which reads a body that exceeds a buffer.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use mlua::{Lua, Result};
use request_engine::{TlsSession, route_tenant};
use route_model::{read_block, write_block};

use crate::{Txn, WorkerThread, host::read_tls_session};

/// The variable with the ID by which checks refer to the uploaded body. It is set only after the hop.
pub(crate) const TICKET: &str = "txn.upload_ticket";
/// The TLS session of the client, behind the hop.
pub(crate) const TLS_SESSION: &str = "txn.tls_session";
/// The variables that the decision reads.
const FACTS: [&str; 10] = [
    "txn.scheme",
    "txn.request_id",
    "txn.listener",
    "req.hop",
    "req.moved",
    "txn.route",
    "txn.filters",
    "txn.sent_target",
    "txn.sent_forwarding",
    "txn.host",
];

/// Sets the variables that the backend `haptic-uploads` sends in headers.
pub(crate) fn prepare(txn: &Txn, bytes: u64) -> Result<()> {
    let ticket = txn.fetch("uuid", ())?;
    let route = String::from_utf8_lossy(&txn.text("txn.route")?).into_owned();
    let mut values = FACTS.iter().map(|name| txn.text(name)).collect::<Result<Vec<_>>>()?;
    values.extend([ticket.clone(), encode_tls_session(&read_tls_session(txn)?)]);
    txn.set_text(
        "txn.upload_facts",
        BASE64_STANDARD
            .encode(write_block(values.iter().map(Vec::as_slice)))
            .as_bytes(),
    )?;
    txn.set_text(
        "txn.upload",
        &[format!("{bytes}|{}|", route_tenant(&route)).as_bytes(), &ticket].concat(),
    )
}

/// Restores the variables behind the hop. The rules deny the request unless the last one is set.
pub(crate) fn resume(_: &Lua, _: &WorkerThread, txn: Txn) -> Result<()> {
    let invalid = || mlua::Error::runtime("the facts of an upload are incomplete");
    let block = BASE64_STANDARD
        .decode(txn.fetch("req_fhdr", "x-haptic-facts")?)
        .map_err(|_| invalid())?;
    let names = FACTS.into_iter().chain([TICKET, TLS_SESSION]);
    let values = read_block(&block)
        .filter(|values| values.len() == names.clone().count())
        .ok_or_else(invalid)?;
    names
        .zip(values)
        .filter(|(_, value)| !value.is_empty())
        .try_for_each(|(name, value)| txn.set_text(name, value))?;
    txn.set("txn.filtered", 1)
}

fn encode_tls_session(session: &TlsSession) -> Vec<u8> {
    let TlsSession {
        protocol,
        cipher,
        server_name,
        certificate,
        subject,
        issuer,
        common_name,
        serial,
        ..
    } = session;
    let texts = [
        protocol,
        cipher,
        server_name,
        certificate,
        subject,
        issuer,
        common_name,
        serial,
    ]
    .map(Vec::as_slice);
    let flag: &[u8] = if session.is_verified_by_listener { b"1" } else { b"" };
    write_block(
        texts
            .into_iter()
            .chain([flag])
            .chain(session.verified_cas.iter().flatten().map(String::as_bytes)),
    )
}

pub(crate) fn decode_tls_session(block: &[u8]) -> Option<TlsSession> {
    let texts = read_block(block)?;
    let (texts, cas) = texts.split_first_chunk::<9>()?;
    let [
        protocol,
        cipher,
        server_name,
        certificate,
        subject,
        issuer,
        common_name,
        serial,
        flag,
    ] = texts.map(<[u8]>::to_vec);
    let verified_cas = cas
        .first_chunk()
        .map(|cas| cas.map(|ca| String::from_utf8_lossy(ca).into_owned()));
    let is_verified_by_listener = !flag.is_empty();
    Some(TlsSession {
        protocol,
        cipher,
        server_name,
        certificate,
        subject,
        issuer,
        common_name,
        serial,
        verified_cas,
        is_verified_by_listener,
    })
}
