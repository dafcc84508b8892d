//! Runs the engine's stages for the rules: in a converter if possible, and otherwise in an action.

use std::rc::Rc;

use fastrand::Rng;
use mlua::{Lua, LuaString, Result};
use request_engine::{Action, Decision, HeaderEdits, Interrupt, RouteNeeds, Stage, Variables};

use crate::{
    Txn, WorkerThread, action,
    facts::{self, EngineCall},
    host::EngineHost,
    lines::incomplete,
    result::{self, CallResult, ConverterResults, EncodedEdits},
    session::EngineSession,
    txn::Message,
};

/// What the stages before the decision have done to a request. A run after a wait starts from here, because the maps may
/// have changed.
pub(crate) struct RoutedRequest {
    pub(crate) variables: Variables,
    target: Vec<u8>,
    edits: HeaderEdits,
}

/// Returns the values of `txn.edits` and `txn.decision`.
pub(crate) fn convert(lua: &Lua, worker: &WorkerThread, facts: LuaString) -> Result<LuaString> {
    let seed = worker.random.next();
    let result = try_convert(lua, worker, &facts.as_bytes(), seed);
    lua.create_string(result.unwrap_or_else(|| result::pending(seed)))
}

fn try_convert(lua: &Lua, worker: &WorkerThread, facts: &[u8], seed: u64) -> Option<Vec<u8>> {
    let mut call = facts::read(facts)?;
    let mut session = EngineSession {
        seed,
        ..EngineSession::new([])
    };
    let mut host = EngineHost::new(lua, worker, None, &mut session);
    let reply = run_stages(&mut host, &mut call)?;
    let (decision, needs) = finish(&mut host, &call, reply).ok()?;
    let mut results = ConverterResults::new(CallResult::new(&call, &decision, needs, &worker.settings)?)?;
    worker.log_failure(&decision, &call.request.variables.route);

    if matches!(decision.action, Action::Forward(_)) {
        while call.advance()
            && let Some(result) = run_ahead(&mut host, &mut call)
            && results.push(result)
        {}
    }
    Some(results.into_text())
}

/// Returns the result of a later call, so that the rules can skip that call. A converter counts and sends nothing, so
/// the rules before it may still deny the request.
fn run_ahead(host: &mut EngineHost<'_>, call: &mut EngineCall<'_>) -> Option<CallResult> {
    host.has_drawn = false;
    let reply = run_stages(host, call)?;
    let (decision, needs) = finish(host, call, reply).ok()?;

    // If only some outcomes of a draw were kept, the real call would draw again for the others and skew the weights.
    if host.has_drawn || !matches!(decision.action, Action::Forward(_)) {
        return None;
    }
    CallResult::new(call, &decision, needs, &host.worker.settings)
}

/// Reads the facts of a request whose converter had no result.
pub(crate) fn start(worker: &WorkerThread, txn: &Txn) -> Result<EngineSession> {
    let seed = result::read_seed(&txn.text("txn.decision")?).unwrap_or_else(|| worker.random.next());
    // The converter has written no edits, or these are the ones of an earlier call.
    txn.unset("txn.edits")?;
    Ok(EngineSession {
        seed,
        ..EngineSession::new(facts::fetch(txn)?)
    })
}

/// Runs the engine once, and [publishes](action::publish) the decision. Returns `None` if the engine must wait.
pub(crate) fn run(host: &mut EngineHost<'_>, txn: &Txn) -> Result<Option<Decision>> {
    let text = Rc::clone(&host.session.facts);
    let mut call = facts::read(&text).ok_or_else(incomplete)?;
    let mut reply = None;
    if let Some(routed) = &host.session.routed {
        routed.restore(&mut call);
    } else {
        let Some(outcome) = run_stages(host, &mut call) else {
            return Ok(None);
        };
        reply = outcome;
        set_variables(txn, &call)?;
        host.session.routed = Some(RoutedRequest::save(&call));
    }
    match finish(host, &call, reply) {
        Ok((decision, needs)) => apply(host.worker, txn, &call, &decision, needs).map(|()| Some(decision)),
        Err(Interrupt::Pending) => Ok(None),
        Err(Interrupt::Failed(error)) => Err(mlua::Error::runtime(error)),
    }
}

/// Runs the stages before the decision. Returns `None` if they must wait, and `Some(Some(_))` if a stage responds.
#[expect(clippy::option_option, reason = "a stage may wait or respond")]
fn run_stages(host: &mut EngineHost<'_>, call: &mut EngineCall<'_>) -> Option<Option<Decision>> {
    host.random = Rng::with_seed(host.session.seed);
    host.worker
        .engine
        .run_stages(host, &mut call.request, call.stages.clone())
        .ok()
}

/// Returns the decision of a call whose other stages have run.
fn finish(
    host: &mut EngineHost<'_>,
    call: &EngineCall<'_>,
    reply: Option<Decision>,
) -> std::result::Result<(Decision, RouteNeeds), Interrupt> {
    let engine = &host.worker.engine;
    if let Some(reply) = reply {
        // The rules that give a reply its headers are in the hook `filters`.
        let has_headers = matches!(&reply.action, Action::Reply(own) if !own.headers.is_empty());
        return Ok((
            reply,
            RouteNeeds {
                filters: has_headers,
                timed_hop: false,
            },
        ));
    }
    if *call.stages.end() < Stage::Route {
        return Ok((call.request.forward(), RouteNeeds::default()));
    }
    let needs = engine.route_needs(host, &call.request)?;
    if *call.stages.end() < Stage::Decision || !needs.filters {
        return Ok((call.request.forward(), needs));
    }
    // Reseed, so that the decision gets the same random numbers whether or not this run has repeated the routing.
    host.random = Rng::with_seed(!host.session.seed);
    let decision = engine.decide_on(host, &call.request).map_err(|_| Interrupt::Pending)?;
    Ok((decision, needs))
}

/// Stores the results of the stages in HAProxy's variables, for the access log and for the rules and services that run
/// during a wait.
fn set_variables(txn: &Txn, call: &EngineCall<'_>) -> Result<()> {
    let request = &call.request;
    result::named_variables(&request.variables).try_for_each(|(name, value)| txn.set_text(name, value))?;
    if call.has_uploads && !request.body.is_complete {
        txn.set("txn.may_upload", 1)?;
    }
    if *request.target == *call.target {
        Ok(())
    } else {
        txn.set_path(request.path())
    }
}

fn apply(
    worker: &WorkerThread,
    txn: &Txn,
    call: &EngineCall<'_>,
    decision: &Decision,
    needs: RouteNeeds,
) -> Result<()> {
    worker.log_failure(decision, &call.request.variables.route);

    let before_upload;
    let request_edits = match &decision.action {
        Action::Forward(forward) => Some(&forward.headers),
        Action::Upload { .. } => {
            before_upload = call.request.headers.edits();
            Some(&before_upload)
        }
        Action::Reply(_) | Action::Close => None,
    };
    let edits = EncodedEdits::new(call, decision, request_edits, &worker.settings);
    if let Some(remaining) = edits.remaining {
        txn.edit(Message::Request, remaining)?;
    }
    let text = result::for_action(call, decision, needs);
    action::publish(txn, decision, &result::action_variables(call, decision, edits), &text)
}

// === impl RoutedRequest ===

impl RoutedRequest {
    fn save(call: &EngineCall<'_>) -> Self {
        let request = &call.request;
        Self {
            variables: request.variables.clone(),
            target: request.target.to_vec(),
            edits: request.headers.edits(),
        }
    }

    fn restore(&self, call: &mut EngineCall<'_>) {
        let request = &mut call.request;
        request.variables.clone_from(&self.variables);
        request.target = self.target.clone().into();
        request.headers.apply(&self.edits);
    }
}
