//! The stages that need the response.

use mlua::{Lua, LuaString, Result, Value};
use request_engine::{Headers, Interrupt, MapName, Reason, Reply, ResponsePlan};

use crate::{
    Txn, WorkerThread, checks, effects,
    host::EngineHost,
    result,
    session::{AwaitedService, EngineSession, Wait},
    subrequest,
    txn::Message,
};

fn undecided() -> mlua::Error {
    mlua::Error::runtime("the request has no decision")
}

fn response_status(txn: &Txn) -> Result<u16> {
    Ok(txn.sample("status", ())?.unwrap_or(0))
}

/// Returns the body of a reply that the service `send_stored_reply` streams.
pub(crate) fn stored_body(lua: &Lua, worker: &WorkerThread, keys: String) -> Result<LuaString> {
    let fragment = |key: &str| {
        let found = worker.maps.lookup(lua, MapName::Routes, key.as_bytes());
        found.ok()?.as_deref().map(str::to_owned)
    };
    let body = worker
        .engine
        .stored_body(&keys, fragment)
        .map_err(mlua::Error::runtime)?;
    lua.create_string(&*body)
}

/// Applies the result of the plugins' response phases. The rules fail the response unless this removes their list.
pub(crate) fn review_response(_: &Lua, _: &WorkerThread, txn: Txn) -> Result<()> {
    let mut session = EngineSession::from_transaction(&txn)?;
    let decided = session.decided.as_mut().ok_or_else(undecided)?;
    decided.reply = decided.response.apply_review(checks::read_review(&txn)?.as_ref());
    match &decided.reply {
        Some(reply) => replace_response(&txn, reply).and_then(|()| txn.set("txn.replaces_errors", 1))?,
        None => replace_decision(&txn, "forward")?,
    }
    txn.set("txn.edits_response", 1)?;
    txn.unset("txn.response_checks")
}

fn replace_response(txn: &Txn, reply: &Reply) -> Result<()> {
    if let Some(body) = effects::encoded_body(reply) {
        txn.set_text("txn.error_page", &body)?;
    }
    // The rules keep the reason of the response that is replaced, if it has one.
    if reply.reason != Reason::Replaced {
        txn.set("txn.haptic_reason", reply.reason.name())?;
    }
    replace_decision(txn, &effects::outcome_of_reply(reply))
}

/// Also drops the decision's header edits, which are outdated.
fn replace_decision(txn: &Txn, outcome: &str) -> Result<()> {
    txn.unset("txn.edits")?;
    txn.set("txn.decision", result::with_filters(outcome))
}

/// Fetches the page for an error of the backend, and turns the decision into a reply with it.
pub(crate) fn replace_error(lua: &Lua, worker: &WorkerThread, (txn, _, result): (Txn, bool, Value)) -> Result<Wait> {
    let mut session = EngineSession::from_transaction(&txn)?;
    let awaited = session.awaited.take();
    let decided = session.decided.as_mut().ok_or_else(undecided)?;
    if let Some(AwaitedService::Response(name)) = awaited {
        decided.reply = subrequest::read_response(worker, name, &result)?.and_then(ResponsePlan::error_page);
        return decided
            .reply
            .iter()
            .try_for_each(|reply| replace_response(&txn, reply))
            .map(|()| Wait::None);
    }
    // A plugin has replaced the response.
    if decided.reply.is_some() {
        return Ok(Wait::None);
    }
    let Some(request) = decided.response.error_page_request(response_status(&txn)?) else {
        return Ok(Wait::None);
    };
    let (wait, awaited) = subrequest::fetch(lua, worker, &txn, &request)?;
    session.awaited = Some(awaited);
    Ok(wait)
}

/// Edits the response's headers. The rules fail the response unless this removes `txn.edits_response`.
pub(crate) fn edit_response(lua: &Lua, worker: &WorkerThread, txn: Txn) -> Result<()> {
    let mut session = EngineSession::from_transaction(&txn)?;
    let decided = session.decided.as_mut().ok_or_else(undecided)?;
    let plan = std::mem::take(&mut decided.response);
    let reply = decided.reply.take();
    let edits = match reply
        .map(|reply| plan.edits_of_reply(&reply))
        .or_else(|| plan.fixed_edits())
    {
        Some(edits) => edits,
        None => {
            let status = response_status(&txn)?;
            let headers = txn.fetch("res_hdrs", ())?;
            let mut host = EngineHost::new(lua, worker, Some(&txn), &mut session);
            plan.edits_of_response(&mut host, status, Headers::parse(&headers))
                .map_err(|interrupt| match interrupt {
                    Interrupt::Failed(error) => mlua::Error::runtime(error),
                    Interrupt::Pending => undecided(),
                })?
        }
    };
    txn.edit(Message::Response, &edits)?;
    txn.unset("txn.edits_response")
}
