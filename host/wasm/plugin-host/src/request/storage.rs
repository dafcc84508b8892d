//! The host functions of `state` and `data`.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use haptic_request_api::{
    FairBudget,
    state::{LocalState, MAX_TTL, StateOperation, StateResult},
};
use parking_lot::Mutex;
use wasmtime::component::Linker;
use wasmtime_wasi::HostWallClock as _;

use crate::{
    call::Call,
    request::grants::{GrantedServices, define},
    wasi::ManualClock,
};

const MAX_KEY_BYTES: usize = 256;
const MAX_VALUE_BYTES: usize = 4096;
const MAX_READ_BYTES: u32 = 1 << 20;

/// The data files of a plugin, by name.
pub type DataFiles = Arc<BTreeMap<String, Bytes>>;

/// The state of one policy.
pub trait PolicyState: Send + Sync {
    /// Runs an operation. It may block, but not beyond `deadline`.
    fn execute(&self, key: &str, operation: StateOperation, deadline: Instant) -> StateResult;
}

/// A state that only one process has, and whose entries expire by a manual clock. It serves tests and tools.
pub struct ManualState {
    entries: Mutex<LocalState>,
    clock: ManualClock,
}

pub(super) fn link(linker: &mut Linker<Call>) -> wasmtime::Result<()> {
    let mut state = linker.instance("haptic:plugin/state@1.2.0")?;
    define(&mut state, "get", |granted, (key,)| {
        granted.execute(key, StateOperation::Get)
    })?;
    define(&mut state, "set", |granted, (key, value, ttl)| {
        granted.set(key, value, ttl)
    })?;
    define(&mut state, "increment", |granted, (key, amount, ttl)| {
        granted.increment(key, amount, ttl)
    })?;
    define(&mut state, "remove", |granted, (key,)| {
        granted.execute(key, StateOperation::Remove).map(drop)
    })?;
    let mut data = linker.instance("haptic:plugin/data@1.2.0")?;
    define(&mut data, "size", |granted, (name,): (String,)| {
        Ok(granted.file(&name)?.len() as u64)
    })?;
    define(&mut data, "read", |granted, (name, offset, length): (String, _, _)| {
        granted.read(&name, offset, length)
    })
}

fn lifetime(seconds: u32) -> Result<Duration, String> {
    let ttl = Some(Duration::from_secs(seconds.into())).filter(|ttl| !ttl.is_zero() && *ttl <= MAX_TTL);
    ttl.ok_or_else(|| format!("a lifetime must be 1 to {} seconds", MAX_TTL.as_secs()))
}

// === impl GrantedServices ===

impl GrantedServices {
    fn execute(&mut self, key: String, operation: StateOperation) -> Result<Option<Vec<u8>>, String> {
        self.need(self.grants.state, "state")?;
        if !(1..=MAX_KEY_BYTES).contains(&key.len()) {
            return Err(format!("a key must have 1 to {MAX_KEY_BYTES} bytes"));
        }
        self.state
            .execute(&key, operation, self.deadline)
            .map_err(|error| error.to_string())
    }

    fn set(&mut self, key: String, value: Vec<u8>, ttl: u32) -> Result<(), String> {
        if value.len() > MAX_VALUE_BYTES {
            return Err(format!("a value has at most {MAX_VALUE_BYTES} bytes"));
        }
        self.execute(
            key,
            StateOperation::Set {
                value,
                ttl: lifetime(ttl)?,
            },
        )
        .map(drop)
    }

    fn increment(&mut self, key: String, amount: i64, ttl: u32) -> Result<i64, String> {
        let sum = self.execute(
            key,
            StateOperation::Increment {
                amount,
                ttl: lifetime(ttl)?,
            },
        )?;
        let number = sum.and_then(|sum| String::from_utf8(sum).ok()?.parse().ok());
        number.ok_or_else(|| "the store has returned no number".to_owned())
    }

    fn file(&mut self, name: &str) -> Result<&Bytes, String> {
        let Some(content) = self.data.get(name) else {
            let name = crate::report::printable(name, MAX_KEY_BYTES);
            let denial = format!("there is no data file `{name}`; list it in `spec.request.data` of the HAProxyPlugin");
            return Err(self.usage.deny(denial));
        };
        self.usage.has_read_data = true;
        Ok(content)
    }

    fn read(&mut self, name: &str, offset: u64, length: u32) -> Result<Vec<u8>, String> {
        if length > MAX_READ_BYTES {
            return Err(format!("a read has at most {MAX_READ_BYTES} bytes"));
        }
        let rest = self
            .file(name)?
            .get(usize::try_from(offset).unwrap_or(usize::MAX)..)
            .unwrap_or_default();
        Ok(rest[..rest.len().min(length as usize)].to_vec())
    }
}

// === impl ManualState ===

impl ManualState {
    /// Creates a state of at most `bytes` bytes, or of a namespace's size if that is less.
    pub fn new(clock: ManualClock, bytes: usize) -> Self {
        Self {
            entries: Mutex::new(LocalState::new(FairBudget::new(bytes.saturating_mul(2)).reserve(""))),
            clock,
        }
    }
}

impl PolicyState for ManualState {
    fn execute(&self, key: &str, operation: StateOperation, _: Instant) -> StateResult {
        self.entries.lock().execute(key, operation, self.clock.now())
    }
}
