//! The engine's environment in HAProxy, for one run.

use std::{
    cell::RefCell,
    rc::Rc,
    sync::LazyLock,
    time::{Duration, Instant, UNIX_EPOCH},
};

use bstr::ByteSlice as _;
use fastrand::Rng;
use mlua::{BString, Lua, Value};
use parking_lot::Mutex;
use pcre2::bytes::{CaptureLocations, Regex, RegexBuilder};
use request_engine::{
    CheckCall, CheckResult, EngineError, Environment, FirewallVerdict, GroupRanges, Headers, Interrupt, MapName, Reply,
    ResponseChecks, Review, Search, Subrequest, Subresponse, TlsSession,
    auth_cache::{AuthCache, AuthCacheKey},
    passwords::{PasswordAttempt, PasswordVerdict},
    rates::{RateLimit, RateLimiter},
};
use route_model::text;
use sha2::{Digest as _, Sha256};

use crate::{
    Txn, WorkerThread,
    blocks::field_block,
    checks,
    session::{AwaitedService, EngineSession, ServiceResult, SleepReason, Wait},
    subrequest,
    txn::SHORT_TEXT_BYTES,
    upload,
};

/// A request with a longer subject waits for its namespace's turn before the first match.
const SHORT_SUBJECT_BYTES: usize = 128;
/// Later runs reuse the result of a search that has taken longer.
const SLOW_SEARCH: Duration = Duration::from_micros(250);
/// The match and the groups `$1` to `$9`.
const MAX_GROUPS: usize = 10;
/// An estimate of the size of a compiled pattern, for each byte of its text and besides that.
const PATTERN_BYTES: (usize, usize) = (32, 2048);

/// All threads share the limits and the cache.
static RATES: LazyLock<(Instant, Mutex<RateLimiter>)> = LazyLock::new(|| (Instant::now(), Mutex::default()));
static AUTH_RESPONSES: LazyLock<Mutex<AuthCache>> = LazyLock::new(Mutex::default);

pub(crate) struct CompiledPattern(Regex, RefCell<CaptureLocations>);

pub(crate) struct EngineHost<'a> {
    pub(crate) lua: &'a Lua,
    pub(crate) worker: &'a WorkerThread,
    /// `None` in a converter, where every call to a service therefore returns `Pending`.
    txn: Option<&'a Txn>,
    pub(crate) session: &'a mut EngineSession,
    pub(crate) random: Rng,
    /// Whether the run has depended on a random number.
    pub(crate) has_drawn: bool,
    /// The number of the session's service results that this run has consumed.
    used: usize,
    has_had_turn: bool,
    /// The reason for a pending result.
    pub(crate) wait: Wait,
}

/// Reads the result of a wait into the session, and returns it.
pub(crate) fn read_service_result<'a>(
    worker: &WorkerThread,
    txn: &Txn,
    session: &'a mut EngineSession,
    result: &Value,
) -> mlua::Result<Option<&'a ServiceResult>> {
    let service_result = match session.awaited.take() {
        None => return Ok(None),
        Some(AwaitedService::Connections) => {
            ServiceResult::Connections(txn.get("txn.connection_count")?.unwrap_or(u64::MAX))
        }
        Some(AwaitedService::Checks) => ServiceResult::Checks(checks::read_result(txn)?.map(Rc::new)),
        Some(AwaitedService::Review) => {
            txn.unset("txn.response_checks")?;
            ServiceResult::Review(checks::read_review(txn)?.map(Rc::new))
        }
        // The rules remove each application that admits the request from the list, or replace it with a status.
        Some(AwaitedService::Firewall) => ServiceResult::Firewall(match &txn.take("txn.firewalls")?[..] {
            b"," => FirewallVerdict::Admitted,
            other => FirewallVerdict::Denied(other.to_str_lossy().parse().unwrap_or(500)),
        }),
        Some(AwaitedService::Password(key)) => ServiceResult::Password(worker.passwords.finish(key, result)),
        Some(AwaitedService::Response(name)) => {
            ServiceResult::Response(subrequest::read_response(worker, name, result)?.map(Rc::new))
        }
    };
    session.service_results.push(service_result);
    // The time spent on this wait does not count towards the deadline for the CPU budget.
    session.meter.deadline = None;
    Ok(session.service_results.last())
}

impl<'a> EngineHost<'a> {
    pub(crate) fn new(
        lua: &'a Lua,
        worker: &'a WorkerThread,
        txn: Option<&'a Txn>,
        session: &'a mut EngineSession,
    ) -> Self {
        worker.age_caches(session.meter.start_run(&worker.clock));
        Self {
            lua,
            worker,
            txn,
            session,
            random: Rng::with_seed(0),
            has_drawn: false,
            used: 0,
            has_had_turn: false,
            wait: Wait::None,
        }
    }

    /// Calls HAProxy, which only an action can.
    pub(crate) fn call<T>(&self, call: impl FnOnce(&Txn) -> mlua::Result<T>) -> Result<T, Interrupt> {
        call(self.txn.ok_or(Interrupt::Pending)?).map_err(|error| self.failure(error))
    }

    fn failure(&self, error: mlua::Error) -> Interrupt {
        self.worker.warn(error);
        EngineError::Proxy.into()
    }

    /// Returns the next service result, replaying those of earlier runs in their order. If there is none yet, `obtain`
    /// returns it or starts a wait.
    fn service_result(
        &mut self,
        obtain: impl FnOnce(&mut Self) -> Result<ServiceResult, Interrupt>,
    ) -> Result<ServiceResult, Interrupt> {
        if self.used == self.session.service_results.len() {
            let service_result = obtain(self)?;
            self.session.service_results.push(service_result);
        }
        self.used += 1;
        Ok(self.session.service_results[self.used - 1].clone())
    }

    pub(crate) fn pause(&mut self, wait: Wait, awaited: Option<AwaitedService>) -> Interrupt {
        self.wait = wait;
        self.session.awaited = awaited;
        Interrupt::Pending
    }

    /// Ends the action, so that HAProxy's rules can call a service. `prepare` sets their input, and returns the value
    /// of `txn.waits` that selects them.
    fn wait_for_rules<T>(
        &mut self,
        awaited: AwaitedService,
        prepare: impl FnOnce(&Txn) -> mlua::Result<&'static str>,
    ) -> Result<T, Interrupt> {
        self.call(|txn| txn.set("txn.waits", prepare(txn)?))?;
        Err(self.pause(Wait::None, Some(awaited)))
    }

    fn take_turn(&mut self, tenant: &str, is_costly: bool) -> Result<(), Interrupt> {
        if self.session.meter.is_exhausted() {
            return Err(EngineError::OverBudget.into());
        }
        // The rules of a response cannot wait.
        if self.session.decided.is_some() || !self.session.meter.needs_turn(self.has_had_turn, is_costly) {
            return Ok(());
        }
        self.has_had_turn = true;
        let delay = self.worker.budgets.delay(tenant, &mut self.session.meter.deadline)?;
        delay.map_or(Ok(()), |delay| {
            Err(self.sleep(delay, SleepReason::PatternTurn(tenant.to_owned())))
        })
    }

    pub(crate) fn sleep(&mut self, time: Duration, sleep_reason: SleepReason) -> Interrupt {
        self.session.sleep_reason = Some(sleep_reason);
        self.pause(Wait::Sleep(time), None)
    }

    fn record(&mut self, tenant: &str) -> Duration {
        self.session
            .meter
            .record(&self.worker.clock, &self.worker.budgets, tenant)
    }
}

/// The engine has used its services in another order than in an earlier run.
const OUT_OF_ORDER: Interrupt = Interrupt::Failed(EngineError::Proxy);

impl Environment for EngineHost<'_> {
    fn lookup(&mut self, map: MapName, key: &[u8]) -> Result<Option<Rc<str>>, Interrupt> {
        if let Some((.., value)) = self
            .session
            .lookups
            .iter()
            .find(|(name, own, _)| *name == map && own == key)
        {
            return Ok(value.clone());
        }
        // HAProxy copies the key into a buffer. It cuts one that does not fit, or reports that the map lacks it.
        if key.len() >= SHORT_TEXT_BYTES && key.len() >= self.call(Txn::buffer_bytes)? {
            return Err(EngineError::KeyTooLong.into());
        }
        let value = self
            .worker
            .maps
            .lookup(self.lua, map, key)
            .map_err(|error| self.failure(error))?;
        if map == MapName::Credentials {
            self.session.lookups.push((map, key.to_vec(), value.clone()));
        }
        Ok(value)
    }

    fn prefix_length(&mut self, key: &[u8], value: &str) -> Result<usize, Interrupt> {
        self.worker
            .maps
            .prefix_length(self.lua, key, value)
            .map_err(|error| self.failure(error))
    }

    fn search(&mut self, tenant: &str, search: Search<'_>) -> Result<Option<GroupRanges>, Interrupt> {
        let key = || {
            let digest = Sha256::new()
                .chain_update(search.pattern.len().to_le_bytes())
                .chain_update(search.pattern);
            <[u8; 32]>::from(digest.chain_update(search.subject).finalize())
        };
        if !self.session.searches.is_empty()
            && let Some(result) = self.session.searches.get(&key())
        {
            return Ok(result.clone());
        }
        self.take_turn(tenant, search.subject.len() > SHORT_SUBJECT_BYTES)?;
        let compiled = self
            .worker
            .patterns
            .get_sized(&format!("{} {}", search.max_steps(), search.pattern), || {
                let regex = RegexBuilder::new().jit_if_available(true).build(&search.source());
                let regex = regex.map_err(|_| EngineError::InvalidPattern)?;
                let locations = RefCell::new(regex.capture_locations());
                Ok::<_, EngineError>((
                    CompiledPattern(regex, locations),
                    search.pattern.len() * PATTERN_BYTES.0 + PATTERN_BYTES.1,
                ))
            });
        let result = compiled.and_then(|compiled| {
            let mut groups = compiled.1.borrow_mut();
            let Ok(found) = compiled.0.captures_read(&mut groups, search.subject) else {
                return search.in_linear_time();
            };
            let ranges =
                (0..groups.len().min(MAX_GROUPS)).map(|index| groups.get(index).map(|(start, end)| start..end));
            Ok(found.map(|_| ranges.collect()))
        });
        let work = self.record(tenant);
        let result = result?;
        if work > SLOW_SEARCH {
            self.session.searches.insert(key(), result.clone());
            self.session.meter.mark_cached(work);
        }
        Ok(result)
    }

    fn charge(&mut self, tenant: &str) -> Result<(), Interrupt> {
        self.record(tenant);
        self.take_turn(tenant, false)
    }

    fn draw(&mut self, limit: u64) -> u64 {
        self.has_drawn = true;
        self.random.u64(..limit)
    }

    fn mark(&mut self, purpose: &str) -> Result<String, Interrupt> {
        let token = self.call(subrequest::token)?;
        Ok(text::digest(&format!("{token}|{purpose}"), 16).to_ascii_uppercase())
    }

    fn tls_session(&mut self) -> Result<Rc<TlsSession>, Interrupt> {
        let session = match self.session.tls.take() {
            Some(session) => session,
            None => Rc::new(self.call(read_tls_session)?),
        };
        Ok(Rc::clone(self.session.tls.insert(session)))
    }

    fn create_request_id(&mut self) -> Vec<u8> {
        self.worker.random.uuid()
    }

    fn now(&mut self) -> Duration {
        UNIX_EPOCH.elapsed().unwrap_or_default()
    }

    fn is_draining(&mut self) -> Result<bool, Interrupt> {
        self.call(|txn| Ok(txn.get::<Value>("proc.haptic_draining")?.is_some()))
    }

    fn report(&mut self, error: EngineError) {
        self.worker.warn(error);
    }

    fn is_moved_path(&mut self) -> Result<bool, Interrupt> {
        self.call(|txn| Ok(!txn.text("req.moved")?.is_empty()))
    }

    fn count_connection(&mut self, key: &str) -> Result<u64, Interrupt> {
        let prepare = |txn: &Txn| {
            txn.set_text("txn.connection_key", &Sha256::digest(key)[..20])
                .map(|()| "connections")
        };
        let service_result = self.service_result(|host| host.wait_for_rules(AwaitedService::Connections, prepare))?;
        if let ServiceResult::Connections(count) = service_result {
            Ok(count)
        } else {
            Err(OUT_OF_ORDER)
        }
    }

    fn admit(&mut self, limit: RateLimit<'_>) -> Result<bool, Interrupt> {
        let service_result = self.service_result(|host| {
            // The action after a converter would count the request again.
            host.txn.ok_or(Interrupt::Pending)?;
            let mut limiter = RATES.1.lock();
            Ok(ServiceResult::Rate(limiter.admit(
                limit,
                RATES.0.elapsed().as_micros().try_into().unwrap_or(u64::MAX),
            )))
        })?;
        if let ServiceResult::Rate(is_admitted) = service_result {
            Ok(is_admitted)
        } else {
            Err(OUT_OF_ORDER)
        }
    }

    fn verify_password(&mut self, attempt: PasswordAttempt<'_>) -> Result<PasswordVerdict, Interrupt> {
        let service_result =
            self.service_result(|host| host.worker.passwords.verify(host, attempt).map(ServiceResult::Password))?;
        if let ServiceResult::Password(verdict) = service_result {
            Ok(verdict)
        } else {
            Err(OUT_OF_ORDER)
        }
    }

    fn fetch(&mut self, request: &Subrequest) -> Result<Option<Rc<Subresponse>>, Interrupt> {
        let service_result = self.service_result(|host| {
            let (wait, awaited) = host.call(|txn| subrequest::fetch(host.lua, host.worker, txn, request))?;
            Err(host.pause(wait, Some(awaited)))
        })?;
        if let ServiceResult::Response(response) = service_result {
            Ok(response)
        } else {
            Err(OUT_OF_ORDER)
        }
    }

    fn cached_response(&mut self, tenant: &str, key: &AuthCacheKey) -> Result<Option<Rc<Subresponse>>, Interrupt> {
        // A later run must get the same result, or it would use the services in another order.
        let service_result = self.service_result(|_| {
            let response = AUTH_RESPONSES.lock().get(tenant, key, Instant::now()).cloned();
            Ok(ServiceResult::Response(response.map(Rc::new)))
        })?;
        if let ServiceResult::Response(response) = service_result {
            Ok(response)
        } else {
            Err(OUT_OF_ORDER)
        }
    }

    fn cache_response(&mut self, tenant: &str, key: AuthCacheKey, response: &Subresponse, lifetime: Duration) {
        // A run that follows a later wait would give an old response a new lifetime.
        let is_new = self.used == self.session.service_results.len();
        let now = Instant::now();
        if is_new && let Some(expiry) = now.checked_add(lifetime) {
            AUTH_RESPONSES.lock().insert(tenant, key, response, expiry, now);
        }
    }

    fn run_checks(&mut self, call: CheckCall<'_>) -> Result<Option<Rc<CheckResult>>, Interrupt> {
        let service_result = self.service_result(|host| {
            host.wait_for_rules(AwaitedService::Checks, |txn| checks::prepare_call(txn, call))
        })?;
        if let ServiceResult::Checks(result) = service_result {
            Ok(result)
        } else {
            Err(OUT_OF_ORDER)
        }
    }

    fn may_upload(&mut self) -> Result<bool, Interrupt> {
        self.call(|txn| Ok(!txn.text("txn.may_upload")?.is_empty()))
    }

    fn review(&mut self, checks: &ResponseChecks, reply: &Reply) -> Result<Option<Rc<Review>>, Interrupt> {
        let prepare = |txn: &Txn| {
            checks::review_variables(checks)
                .iter()
                .try_for_each(|(name, value)| txn.set_text(name, value))?;
            let headers = reply.headers.iter().map(|(name, value)| (&name[..], &value[..]));
            txn.set_text("txn.check_headers", &field_block(headers))?;
            txn.set("txn.check_status", reply.status).map(|()| "review")
        };
        let service_result = self.service_result(|host| host.wait_for_rules(AwaitedService::Review, prepare))?;
        if let ServiceResult::Review(result) = service_result {
            Ok(result)
        } else {
            Err(OUT_OF_ORDER)
        }
    }

    fn inspect(&mut self, names: &[&str], target: &[u8], headers: &Headers<'_>) -> Result<FirewallVerdict, Interrupt> {
        let prepare = |txn: &Txn| {
            let lines = headers.iter().flat_map(|(name, value)| [name, b": ", value, b"\r\n"]);
            txn.set_text("txn.firewall_headers", &bstr::concat(lines.chain([&b"\r\n"[..]])))?;
            txn.set_text("txn.firewall_target", target)?;
            txn.set("txn.firewalls", format!(",{},", names.join(",")))
                .map(|()| "firewall")
        };
        let service_result = self.service_result(|host| host.wait_for_rules(AwaitedService::Firewall, prepare))?;
        if let ServiceResult::Firewall(verdict) = service_result {
            Ok(verdict)
        } else {
            Err(OUT_OF_ORDER)
        }
    }
}

pub(crate) fn read_tls_session(txn: &Txn) -> mlua::Result<TlsSession> {
    if let Some(session) = upload::decode_tls_session(&txn.text(upload::TLS_SESSION)?) {
        return Ok(session);
    }
    let binary = |name| mlua::Result::Ok(txn.sample::<BString>(name, ())?.unwrap_or_default().into());
    let ca = |name| txn.get::<String>(name).map(Option::unwrap_or_default);
    let is_verified = txn.get::<i64>("sess.client_verified")?.is_some();
    Ok(TlsSession {
        protocol: txn.fetch("ssl_fc_protocol", ())?,
        cipher: txn.fetch("ssl_fc_cipher", ())?,
        server_name: txn.fetch("ssl_fc_sni", ())?,
        certificate: binary("ssl_c_der")?,
        subject: txn.fetch("ssl_c_s_dn", ("", 0, "rfc2253"))?,
        issuer: txn.fetch("ssl_c_i_dn", ("", 0, "rfc2253"))?,
        common_name: txn.fetch("ssl_c_s_dn", "cn")?,
        serial: binary("ssl_c_serial")?,
        verified_cas: if is_verified {
            Some([ca("sess.client_ca")?, ca("sess.wildcard_ca")?])
        } else {
            None
        },
        is_verified_by_listener: txn.get::<i64>("sess.gateway_client")?.is_some(),
    })
}
