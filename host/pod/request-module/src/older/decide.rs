//! The step that applies a route's filters and policy.

use mlua::{BString, Lua, LuaString, Result, Value};
use request_engine::Decision;

use super::{facts, output::DecisionOutput};
use crate::{
    Txn, WorkerThread,
    action::{self, Interface},
    effects,
    host::EngineHost,
    lines::incomplete,
    session::{EngineSession, Wait},
    txn::Message,
};

/// Returns the value of `txn.decision`, or an empty text if the decision needs an action.
pub(super) fn convert(lua: &Lua, worker: &WorkerThread, text: LuaString) -> BString {
    let text = text.as_bytes();
    let Some(request) = facts::read_request(&text) else { return BString::default() };
    let mut session = EngineSession::new([]);
    let mut host = EngineHost::new(lua, worker, None, &mut session);
    host.random = facts::read_random(&text);
    let Ok(decision) = worker.engine.decide(&mut host, &request) else { return BString::default() };
    let output = DecisionOutput::new(&decision, &worker.settings, request.target);
    if !output.is_text_only() || effects::needs_action(&decision) {
        return BString::default();
    }
    decision.error.inspect(|error| worker.warn(error));
    output.text.into()
}

pub(super) fn step(lua: &Lua, worker: &WorkerThread, arguments: (Txn, bool, Value)) -> Result<Wait> {
    let interface = Interface { start: |_, txn| Ok(EngineSession::new(facts::fetch_request(txn)?)), run };
    action::step(lua, worker, &interface, arguments)
}

fn run(host: &mut EngineHost<'_>, txn: &Txn) -> Result<Option<Decision>> {
    let worker = host.worker;
    let text = host.session.facts.clone();
    let request = facts::read_request(&text).ok_or_else(incomplete)?;
    host.random = facts::read_random(&text);
    let Ok(decision) = worker.engine.decide(host, &request) else { return Ok(None) };
    let output = DecisionOutput::new(&decision, &worker.settings, request.target);
    txn.edit(Message::Request, &output.request_edits)?;
    action::publish(txn, &decision, &output.variables, &output.text)?;
    Ok(Some(decision))
}
