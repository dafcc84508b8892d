//! The state of a request between runs of the engine, and the waits that interrupt them.

use std::{
    rc::Rc,
    time::{Duration, Instant},
};

use mlua::{IntoLua, IntoLuaMulti, Lua, LuaString, MultiValue, ObjectLike as _, Table, UserData, UserDataRefMut};
use request_engine::{
    CheckResult, FirewallVerdict, GroupRanges, HashMap, MapName, Review, Subresponse, TlsSession,
    passwords::PasswordVerdict,
};

use crate::{
    Txn, WorkerThread, action::DecidedRequest, budget::WorkMeter, passwords::AttemptKey, stages::RoutedRequest,
};

pub(crate) struct EngineSession {
    pub(crate) facts: Rc<[u8]>,
    /// The seed of the request's random numbers.
    pub(crate) seed: u64,
    pub(crate) routed: Option<RoutedRequest>,
    /// The results of the services, in the order in which the engine needs them.
    pub(crate) service_results: Vec<ServiceResult>,
    /// The credentials that the request has read. Later runs reuse them, because the map may be updated for a newer
    /// policy.
    pub(crate) lookups: Vec<(MapName, Vec<u8>, Option<Rc<str>>)>,
    pub(crate) tls: Option<Rc<TlsSession>>,
    /// The results of slow searches, by the digest of the pattern and the subject.
    pub(crate) searches: HashMap<[u8; 32], Option<GroupRanges>>,
    pub(crate) meter: WorkMeter,
    pub(crate) password_deadline: Option<Instant>,
    pub(crate) sleep_reason: Option<SleepReason>,
    /// The service whose result the request is waiting for.
    pub(crate) awaited: Option<AwaitedService>,
    pub(crate) decided: Option<DecidedRequest>,
}

#[derive(Clone)]
pub(crate) enum ServiceResult {
    Connections(u64),
    Rate(bool),
    Password(PasswordVerdict),
    Response(Option<Rc<Subresponse>>),
    Checks(Option<Rc<CheckResult>>),
    Review(Option<Rc<Review>>),
    Firewall(FirewallVerdict),
}

pub(crate) enum AwaitedService {
    Connections,
    Checks,
    Review,
    Firewall,
    Password(AttemptKey),
    /// The name whose address HAProxy resolves for the subrequest, if any.
    Response(Option<String>),
}

/// The reason for a sleep.
pub(crate) enum SleepReason {
    /// The namespace has used its share of the thread.
    PatternTurn(String),
    PasswordTurn(String),
    /// The agent verifies the same password for another request.
    SamePassword(AttemptKey),
}

/// What `request-engine.lua` does before it calls the module again.
pub(crate) enum Wait {
    /// The action ends.
    None,
    Sleep(Duration),
    /// The argument of HAProxy's HTTP client.
    Fetch(Table),
    Mirror(Table),
    /// A line for the agent's password socket.
    Verify(String),
    Close,
}

impl ServiceResult {
    /// Returns whether a service that the rules call has returned nothing.
    pub(crate) fn is_outage(&self) -> bool {
        matches!(self, Self::Checks(None) | Self::Firewall(FirewallVerdict::Denied(503)))
    }
}

impl UserData for EngineSession {}

impl EngineSession {
    pub(crate) fn new(facts: impl Into<Rc<[u8]>>) -> Self {
        Self {
            facts: facts.into(),
            seed: 0,
            routed: None,
            service_results: Vec::new(),
            lookups: Vec::new(),
            tls: None,
            searches: HashMap::default(),
            meter: WorkMeter::new(),
            password_deadline: None,
            sleep_reason: None,
            awaited: None,
            decided: None,
        }
    }

    /// Returns another sleep if the reason for the last one persists, so that waiting requests do not run the engine.
    pub(crate) fn remaining_sleep(&mut self, worker: &WorkerThread) -> Option<Wait> {
        let time = match self.sleep_reason.as_ref()? {
            SleepReason::PatternTurn(tenant) => worker.budgets.delay(tenant, &mut self.meter.deadline).unwrap_or(None),
            SleepReason::PasswordTurn(tenant) => worker
                .passwords
                .budgets
                .delay(tenant, &mut self.password_deadline)
                .unwrap_or(None),
            SleepReason::SamePassword(key) => worker.passwords.poll_delay(key),
        };
        self.sleep_reason.take_if(|_| time.is_none());
        time.map(Wait::Sleep)
    }

    /// Stores the session as the stream's private data, and borrows it.
    pub(crate) fn attach(self, lua: &Lua, txn: &Txn) -> mlua::Result<UserDataRefMut<Self>> {
        let data = lua.create_userdata(self)?;
        txn.0.call_method::<()>("set_priv", &data)?;
        data.borrow_mut()
    }

    pub(crate) fn from_transaction(txn: &Txn) -> mlua::Result<UserDataRefMut<Self>> {
        txn.0.call_method("get_priv", ())
    }
}

impl IntoLuaMulti for Wait {
    fn into_lua_multi(self, lua: &Lua) -> mlua::Result<MultiValue> {
        let (name, argument) = match self {
            Self::None => return Ok(MultiValue::new()),
            // HAProxy's clock counts whole milliseconds.
            Self::Sleep(time) => ("sleep", time.as_millis().max(1).into_lua(lua)?),
            Self::Fetch(request) => ("fetch", request.into_lua(lua)?),
            Self::Mirror(request) => ("mirror", request.into_lua(lua)?),
            Self::Verify(line) => ("verify", LuaString::wrap(line).into_lua(lua)?),
            Self::Close => ("close", mlua::Nil),
        };
        (name, argument).into_lua_multi(lua)
    }
}
