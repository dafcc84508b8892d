//! Verifies passwords, and caches the results. The agent computes the slow hashes. Without an agent, HAProxy does.

use std::{
    cell::RefCell,
    time::{Duration, Instant},
};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use bstr::ByteSlice as _;
use mlua::{LuaString, Value};
use request_engine::{
    EngineError, HashMap, HeaderEdits, Headers, Interrupt,
    passwords::{PasswordAttempt, PasswordVerdict, StoredHash, verify_quick},
};
use route_model::text::hex;
use sha2::{Digest as _, Sha256};

use crate::{
    Txn,
    budget::Budgets,
    host::EngineHost,
    session::{AwaitedService, SleepReason, Wait},
    txn::Message,
};

const MAX_ATTEMPTS: usize = 4096;
/// A browser sends several requests at once. They wait this long for the result of the first.
const SHARED_WAIT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The SHA blocks of about a third of a second. Each round hashes the password twice.
const MAX_SHA_BLOCKS: usize = 1_000_000;

/// The digest of a hash and a password.
pub(crate) type AttemptKey = [u8; 32];

pub(crate) struct PasswordVerifier {
    attempts: RefCell<HashMap<AttemptKey, AttemptState>>,
    pub(crate) budgets: Budgets,
    has_agent: bool,
}

#[derive(Clone, Copy)]
enum AttemptState {
    Done(PasswordVerdict),
    AtAgentUntil(Instant),
}

impl PasswordVerifier {
    pub(crate) fn new() -> Self {
        let has_agent = std::env::var_os("HAPTIC_PASSWORD_SOCKET").is_some();
        Self {
            attempts: RefCell::default(),
            budgets: Budgets::for_passwords(),
            has_agent,
        }
    }

    pub(crate) fn verify(
        &self,
        host: &mut EngineHost<'_>,
        attempt: PasswordAttempt<'_>,
    ) -> Result<PasswordVerdict, Interrupt> {
        let PasswordAttempt { tenant, hash, password } = attempt;
        let (StoredHash::Quick(name) | StoredHash::Slow { user: name, .. }) = hash;
        let key = Sha256::new()
            .chain_update(name)
            .chain_update("\n")
            .chain_update(password)
            .finalize()
            .into();
        if let Some(AttemptState::Done(verdict)) = self.attempts.borrow().get(&key) {
            return Ok(*verdict);
        }
        if let Some(delay) = self.poll_delay(&key) {
            return Err(host.sleep(delay, SleepReason::SamePassword(key)));
        }
        if let StoredHash::Slow { hash: Some(hash), .. } = hash
            && self.has_agent
        {
            host.call(|_| Ok(()))?;
            self.remember(key, AttemptState::AtAgentUntil(Instant::now() + SHARED_WAIT));
            let line = format!("{tenant} {} {}\n", hex(hash.as_bytes()), hex(password));
            return Err(host.pause(Wait::Verify(line), Some(AwaitedService::Password(key))));
        }
        match self.budgets.delay(tenant, &mut host.session.password_deadline) {
            Ok(None) => {}
            Ok(Some(delay)) => return Err(host.sleep(delay, SleepReason::PasswordTurn(tenant.to_owned()))),
            Err(_) => return Ok(PasswordVerdict::Busy),
        }
        let mut start = host.worker.clock.start();
        let is_valid = match hash {
            StoredHash::Quick(hash) => verify_quick(hash, password),
            StoredHash::Slow { hash: Some(hash), .. } if is_too_costly(hash, password) => {
                return Err(EngineError::PasswordTooCostly.into());
            }
            StoredHash::Slow { user, .. } => host.call(|txn| verify_in_userlist(txn, user, password))?,
        };
        self.budgets.charge(tenant, host.worker.clock.lap(&mut start));
        // This work has its own budget.
        host.session.meter.start_run(&host.worker.clock);
        let verdict = if is_valid {
            PasswordVerdict::Valid
        } else {
            PasswordVerdict::Invalid
        };
        self.remember(key, AttemptState::Done(verdict));
        Ok(verdict)
    }

    /// Returns the time until the next poll, if the agent is still verifying this attempt.
    pub(crate) fn poll_delay(&self, key: &AttemptKey) -> Option<Duration> {
        let state = self.attempts.borrow().get(key).copied();
        matches!(state, Some(AttemptState::AtAgentUntil(time)) if time > Instant::now()).then_some(POLL_INTERVAL)
    }

    /// Records the agent's response.
    pub(crate) fn finish(&self, key: AttemptKey, response: &Value) -> PasswordVerdict {
        self.attempts.borrow_mut().remove(&key);
        let verdict = match response.as_string().map(LuaString::as_bytes).as_deref() {
            Some(b"valid") => PasswordVerdict::Valid,
            Some(b"invalid") => PasswordVerdict::Invalid,
            Some(b"busy") => return PasswordVerdict::Busy,
            _ => return PasswordVerdict::Unavailable,
        };
        self.remember(key, AttemptState::Done(verdict));
        verdict
    }

    fn remember(&self, key: AttemptKey, state: AttemptState) {
        let mut attempts = self.attempts.borrow_mut();
        if attempts.len() >= MAX_ATTEMPTS {
            attempts.clear();
        }
        attempts.insert(key, state);
    }
}

fn is_too_costly(hash: &str, password: &[u8]) -> bool {
    let rounds = hash
        .split('$')
        .find_map(|field| field.strip_prefix("rounds=")?.parse::<usize>().ok());
    rounds.is_some_and(|rounds| rounds.saturating_mul((120 + 2 * password.len()) / 64) > MAX_SHA_BLOCKS)
}

/// HAProxy reads the credentials from the request, so its header is replaced for a moment.
fn verify_in_userlist(txn: &Txn, user: &str, password: &[u8]) -> mlua::Result<bool> {
    let name = b"authorization".to_vec();
    let replace = |added| {
        txn.edit(
            Message::Request,
            &HeaderEdits {
                removed: vec![name.clone()],
                added,
            },
        )
    };
    let mut original = Headers::parse(&txn.fetch("req_hdrs", ())?).to_fields();
    original.retain(|(own, _)| *own == name);
    let credentials = BASE64_STANDARD.encode([user.as_bytes(), b":", password].concat());
    replace(vec![(name.clone(), format!("Basic {credentials}").into())])?;
    let is_valid = txn.fetch("http_auth", "haptic-passwords")?.to_str() == Ok("1");
    replace(original).map(|()| is_valid)
}
