//! The action that runs the engine until it has a decision. It returns each wait to `request-engine.lua`.

use std::time::{Duration, Instant};

use mlua::{BString, Lua, ObjectLike as _, Result, Value};
use request_engine::{Action, Decision, Mirror, Reason, Reply, ResponsePlan};

use crate::{
    Txn, WorkerThread,
    budget::TICK,
    effects::Variable,
    facts,
    host::{EngineHost, read_service_result},
    result,
    session::{EngineSession, ServiceResult, Wait},
    stages, subrequest, upload,
};

/// A body that takes longer is streamed, or not mirrored.
const BUFFER_TIMEOUT: Duration = Duration::from_secs(10);
const MIRROR_TIMEOUT: Duration = Duration::from_secs(1);
/// A little more than the reserve of `tune.maxrewrite`, at which HAProxy stops reading: with a user's own `tune.bufsize`,
/// and with that of the libraries.
const NEARLY_FULL_BYTES: (usize, usize) = (3 * 1024, 17 * 1024);
/// The level of `set_loglevel` that logs nothing.
const SILENT: i32 = -1;
const DEBUG: i32 = 7;

/// The state of a request after the engine's decision: the response edits, the reply, body buffering and mirrors.
pub(crate) struct DecidedRequest {
    pub(crate) response: ResponsePlan,
    pub(crate) reply: Option<Reply>,
    buffers_body: bool,
    mirrors: Vec<Mirror>,
    /// The start of the wait for the body.
    waits_since: Option<Instant>,
}

/// Runs the engine until it has a decision or needs a wait. `result` is that of the previous wait.
pub(crate) fn step(lua: &Lua, worker: &WorkerThread, (txn, is_resumed, result): (Txn, bool, Value)) -> Result<Wait> {
    let is_known = is_resumed || !txn.take("txn.waits")?.is_empty();
    let mut session = if is_known {
        EngineSession::from_transaction(&txn)?
    } else {
        stages::start(worker, &txn)?.attach(lua, &txn)?
    };
    if is_resumed && session.decided.is_none() {
        txn.unset("txn.decision")?;
        txn.unset("txn.hop_state")?;
    }
    let wait = advance(lua, worker, &txn, &mut session, &result)?;
    if session.decided.is_some() {
        return Ok(wait);
    }
    match wait {
        Wait::Close => {}
        Wait::None => txn.set_text("txn.decision", &result::undecided("waiting", &session))?,
        // HAProxy abandons an action that waits if the client leaves. With these values, it logs the client's abort.
        _ => {
            let outcome = format!("page=400:{}", Reason::ClientClosed.name());
            txn.set_text("txn.decision", &result::undecided(&outcome, &session))?;
            txn.set("txn.hop_state", "CR")?;
        }
    }
    Ok(wait)
}

fn advance(lua: &Lua, worker: &WorkerThread, txn: &Txn, session: &mut EngineSession, result: &Value) -> Result<Wait> {
    if let Some(sleep) = session.remaining_sleep(worker) {
        return Ok(sleep);
    }
    if session.decided.is_none() {
        if read_service_result(worker, txn, session, result)?.is_some_and(ServiceResult::is_outage) {
            // A missing result may also mean that the client has disconnected, because HAProxy then skips the service.
            // Sleeping reveals that: HAProxy abandons the action.
            return Ok(Wait::Sleep(TICK));
        }
        let mut host = EngineHost::new(lua, worker, Some(txn), session);
        let Some(decision) = stages::run(&mut host, txn)? else {
            return Ok(host.wait);
        };
        if decision.is_silent {
            let counts_unlogged = facts::read(&session.facts).is_some_and(|call| call.counts_unlogged);
            exclude_from_log(txn, &decision.action, counts_unlogged)?;
        }
        if decision.action == Action::Close {
            return Ok(Wait::Close);
        }
        // The rest of the session is freed now, because Lua's collector does not know its size.
        *session = EngineSession {
            decided: Some(DecidedRequest::new(decision)),
            ..EngineSession::new([])
        };
    }
    session
        .decided
        .as_mut()
        .map_or(Ok(Wait::None), |decided| decided.take_body(lua, worker, txn))
}

/// Keeps a request out of every log. Where its record can reach the agent alone, the agent still counts it.
fn exclude_from_log(txn: &Txn, action: &Action, counts_unlogged: bool) -> Result<()> {
    let is_health_check = matches!(action, Action::Reply(reply) if reply.reason == Reason::HealthCheck);
    if is_health_check || !counts_unlogged {
        return txn.0.call_method("set_loglevel", SILENT);
    }

    txn.set("txn.haptic_unlogged", 1)?;
    txn.0.call_method("set_loglevel", DEBUG)
}

/// Sets the variables from which the rules apply a decision.
pub(crate) fn publish(txn: &Txn, decision: &Decision, variables: &[Variable], text: &[u8]) -> Result<()> {
    variables
        .iter()
        .try_for_each(|(name, value)| txn.set_text(name, value))?;
    if let Action::Upload { bytes } = decision.action {
        upload::prepare(txn, bytes)?;
    }
    // This comes last, because the rules deny a request without it.
    txn.set_text("txn.decision", text)
}

impl DecidedRequest {
    fn new(decision: Decision) -> Self {
        let (reply, buffers_body, mirrors) = match decision.action {
            Action::Forward(forward) => (None, forward.buffers_body, forward.mirrors),
            Action::Reply(reply) => (Some(reply), false, Vec::new()),
            Action::Close | Action::Upload { .. } => (None, false, Vec::new()),
        };
        Self {
            response: decision.response,
            reply,
            buffers_body,
            mirrors,
            waits_since: None,
        }
    }

    /// Waits for the body if it is needed, and then sends one copy of the request after the other.
    fn take_body(&mut self, lua: &Lua, worker: &WorkerThread, txn: &Txn) -> Result<Wait> {
        let is_mirrored = |mirror: &Mirror| (1..=worker.settings.max_header_bytes as u64).contains(&mirror.body_bytes);
        if (self.buffers_body || self.mirrors.iter().any(is_mirrored))
            && let Some(wait) = self.await_body(worker, txn)?
        {
            return Ok(wait);
        }
        if std::mem::take(&mut self.buffers_body) && txn.is_complete()? {
            txn.set("txn.buffered", 1)?;
            txn.set("txn.metered", 1)?;
        }
        while let Some(Mirror { request, body_bytes }) = self.mirrors.pop() {
            let body = if body_bytes > 0 {
                txn.sample::<BString>("req_body", ())?.unwrap_or_default()
            } else {
                BString::default()
            };
            if body.len() as u64 == body_bytes {
                return subrequest::mirror(lua, worker, txn, &request, &body);
            }
        }
        Ok(Wait::None)
    }

    /// Polls until the request is complete or nearly fills its buffer. The rule `wait-for-body` would respond with 408
    /// after its timeout, but only that rule answers `Expect: 100-continue`.
    fn await_body(&mut self, worker: &WorkerThread, txn: &Txn) -> Result<Option<Wait>> {
        let size = txn.buffer_bytes()?;
        let reserve = size
            .saturating_sub(worker.settings.max_header_bytes)
            .clamp(NEARLY_FULL_BYTES.0, NEARLY_FULL_BYTES.1);
        if txn.is_complete()? || txn.sample("internal_htx_free_data", ())? <= Some(reserve) {
            return Ok(None);
        }
        let is_first = self.waits_since.is_none();
        let elapsed = self.waits_since.get_or_insert_with(Instant::now).elapsed();
        if is_first && !txn.fetch("req_fhdr", "expect")?.is_empty() {
            txn.set("txn.waits", "body")?;
            return Ok(Some(Wait::None));
        }
        let timeout = if self.buffers_body {
            BUFFER_TIMEOUT
        } else {
            MIRROR_TIMEOUT
        };
        Ok((elapsed < timeout).then(|| Wait::Sleep((elapsed / 8).min(Duration::from_millis(100)))))
    }
}
