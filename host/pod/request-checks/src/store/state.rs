//! The state of plugins in the store.

use std::{sync::LazyLock, time::Duration};

use haptic_request_api::state::{
    ENTRY_OVERHEAD_BYTES, MAX_TTL, MIN_VALUE_BYTES, SWEEP_ENTRIES, StateError, StateOperation, StateResult,
    TENANT_BYTES,
};
use redis::Script;

use super::Store;

static SCRIPT: LazyLock<Script> = LazyLock::new(|| Script::new(include_str!("state.lua")));

impl Store {
    pub fn is_configured(&self) -> bool {
        self.server.is_some()
    }

    /// Runs an operation on the state of a namespace. Returns `None` if the store fails.
    pub async fn execute(
        &self,
        tenant: &str,
        key: &str,
        operation: &StateOperation,
        limit: Duration,
    ) -> Option<StateResult> {
        let (name, argument, ttl) = match operation {
            StateOperation::Get => ("get", Vec::new(), Duration::ZERO),
            StateOperation::Set { value, ttl } => ("set", value.clone(), *ttl),
            StateOperation::Increment { amount, ttl } => ("increment", amount.to_string().into(), *ttl),
            StateOperation::Remove => ("remove", Vec::new(), Duration::ZERO),
        };
        let mut call = SCRIPT.prepare_invoke();
        call.key(format!("haptic:state:{{{tenant}}}:values"))
            .key(format!("haptic:state:{{{tenant}}}:expiries"));
        call.arg(name).arg(key).arg(argument).arg(ttl.as_millis().to_string());
        call.arg(&[TENANT_BYTES, ENTRY_OVERHEAD_BYTES, MIN_VALUE_BYTES, SWEEP_ENTRIES])
            .arg(MAX_TTL.as_millis().to_string());
        let result = self.call(limit, |mut connection| async move {
            call.invoke_async(&mut connection).await
        });
        let (outcome, value): (String, Option<Vec<u8>>) = result.await.ok()?;
        Some(match outcome.as_str() {
            "done" => Ok(value),
            "full" => Err(StateError::Full),
            _ => Err(StateError::NotACounter),
        })
    }
}
