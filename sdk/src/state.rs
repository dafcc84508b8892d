//! Values and counters that all instances of one policy share. It needs the grant `state`.
//!
//! With a store, all pods share them. A key has 1 to 256 bytes, a value at most 4,096, and a lifetime is one second to one
//! day. A write fails if the state of the namespace is full.

use std::time::Duration;

use crate::PluginError;
#[cfg(target_family = "wasm")]
use crate::bindings::request::haptic::plugin::state as host;

/// Returns the value of a key. That of a counter is a decimal number.
pub fn get(key: &str) -> Result<Option<Vec<u8>>, PluginError> {
    host::get(key).map_err(PluginError::new)
}

/// Sets the value and the lifetime of a key.
pub fn set(key: &str, value: impl AsRef<[u8]>, ttl: Duration) -> Result<(), PluginError> {
    host::set(key, value.as_ref(), seconds(ttl)).map_err(PluginError::new)
}

/// Atomically adds to a counter, and returns the sum. A missing counter starts at 0 and gets the lifetime. An existing one
/// keeps its own.
pub fn increment(key: &str, amount: i64, ttl: Duration) -> Result<i64, PluginError> {
    host::increment(key, amount, seconds(ttl)).map_err(PluginError::new)
}

/// Removes a key, if it exists.
pub fn remove(key: &str) -> Result<(), PluginError> {
    host::remove(key).map_err(PluginError::new)
}

fn seconds(ttl: Duration) -> u32 {
    ttl.as_millis().div_ceil(1000).try_into().unwrap_or(u32::MAX)
}

#[cfg(not(target_family = "wasm"))]
#[expect(clippy::unnecessary_wraps, reason = "the signatures of the host's functions")]
mod host {
    use crate::testing::handler::with_grants;

    pub(super) fn get(key: &str) -> Result<Option<Vec<u8>>, String> {
        Ok(with_grants(|grants| grants.state.get(key).cloned()))
    }

    pub(super) fn set(key: &str, value: &[u8], _: u32) -> Result<(), String> {
        with_grants(|grants| grants.state.insert(key.to_owned(), value.to_vec()));
        Ok(())
    }

    pub(super) fn increment(key: &str, amount: i64, ttl: u32) -> Result<i64, String> {
        let number = get(key)?.map_or(Some(0_i64), |value| String::from_utf8(value).ok()?.parse().ok());
        let sum = number.and_then(|number| number.checked_add(amount));
        let sum = sum.ok_or("the value is not a counter, or the counter would overflow")?;
        set(key, sum.to_string().as_bytes(), ttl).map(|()| sum)
    }

    pub(super) fn remove(key: &str) -> Result<(), String> {
        with_grants(|grants| grants.state.remove(key));
        Ok(())
    }
}
