//! Calls the request handler under test.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
    vec,
};

use haptic_model::traits::{PluginBacktrace, PluginFailureKind};
use haptic_plugin_host::{
    GUARANTEED_CPU_DIVISOR, LoadedPlugin, ManualClock,
    request::{DataFiles, InstanceOptions, ManualState, RequestInstance, StartError},
    thread_cpu_time,
};
use haptic_request_api::{CheckRequest, Effects, Grants};
use serde_json::Value;

use crate::request::{CannedCall, DecisionText, canned::CannedHttp};

/// Everything that an instance gets besides its requests.
#[derive(Clone, Debug, Default)]
pub(crate) struct HandlerEnvironment {
    pub(crate) config: Value,
    pub(crate) settings: Value,
    pub(crate) grants: Grants,
    pub(crate) secrets: BTreeMap<String, String>,
    pub(crate) http: Vec<CannedCall>,
    pub(crate) data: DataFiles,
    pub(crate) is_state_full: bool,
    /// The time since the Unix epoch at each request. Without any, the clock is the real one.
    pub(crate) times: Vec<Duration>,
}

/// One configured instance.
pub(crate) struct Handler {
    instance: RequestInstance,
    http: Arc<CannedHttp>,
    clock: ManualClock,
    /// The times of the remaining requests. The last one repeats.
    times: vec::IntoIter<Duration>,
}

/// The result of one request.
pub(crate) struct HandlerResult {
    /// The error is a failure that a case cannot expect, such as a trap.
    pub(crate) result: Result<DecisionText, PluginFailureKind>,
    /// The lines of the effects, if there is a decision.
    pub(crate) effects: Vec<String>,
    /// The bytes for the response phase.
    pub(crate) context: Vec<u8>,
    /// Excludes the wait for a CPU.
    pub(crate) elapsed: Duration,
    /// An HTTP call that has no canned result, as `METHOD URL`.
    pub(crate) unlisted_call: Option<String>,
}

// === impl Handler ===

impl Handler {
    /// Creates and configures an instance under the plugin's limits. The plugin must export a request handler.
    pub(crate) fn start(plugin: &LoadedPlugin, environment: &HandlerEnvironment) -> Result<Self, StartError> {
        let module = plugin.request_module().expect("the plugin exports a request handler");
        let http = Arc::new(CannedHttp::new(environment.http.clone()));
        let mut options = InstanceOptions::new(Arc::clone(plugin.name()));
        options.config = environment.config.to_string();
        options.settings = environment.settings.to_string();
        options.secrets = Arc::new(environment.secrets.clone());
        options.grants = environment.grants.clone();
        options.memory_bytes = plugin.limits().memory_bytes;
        options.http = http.clone();
        let clock = ManualClock::default();
        clock.set(environment.times.first().copied().unwrap_or_default());
        options.clock = (!environment.times.is_empty()).then(|| clock.clone());
        options.state = Arc::new(ManualState::new(
            clock.clone(),
            if environment.is_state_full { 0 } else { usize::MAX },
        ));
        options.data = Arc::clone(&environment.data);
        let timeout = plugin.limits().timeout;
        let (started, cpu_time) = with_cpu_time(timeout, |deadline| module.instantiate(options, deadline));
        if cpu_time > timeout {
            return Err(StartError::Failed(timed_out(timeout), PluginBacktrace::default()));
        }
        Ok(Self {
            instance: started?,
            http,
            clock,
            times: environment.times.clone().into_iter(),
        })
    }

    /// Handles a request. Only CPU time counts against `timeout`, so a busy machine does not change the result.
    pub(crate) fn handle(&mut self, request: &CheckRequest, timeout: Duration) -> HandlerResult {
        self.times.next().inspect(|time| self.clock.set(*time));
        let ((result, wall_time), cpu_time) = with_cpu_time(timeout, |deadline| {
            crate::probe::time(|| self.instance.handle(request, deadline))
        });
        let effects = if result.is_ok() {
            self.instance.take_effects()
        } else {
            Effects::default()
        };
        let result = match result {
            _ if cpu_time > timeout => Err(timed_out(timeout)),
            Ok(decision) => Ok(DecisionText::from(&decision)),
            Err(PluginFailureKind::Reported { message }) => Ok(DecisionText::Failed(message)),
            Err(kind) => Err(kind),
        };
        HandlerResult {
            result,
            effects: effects.lines(),
            context: effects.context,
            elapsed: wall_time.min(cpu_time),
            unlisted_call: self.http.unlisted.lock().take(),
        }
    }

    pub(crate) fn has_response_phase(&self) -> bool {
        self.instance.has_response_phase()
    }

    pub(crate) fn backtrace(&self) -> &PluginBacktrace {
        self.instance.backtrace()
    }

    pub(crate) fn memory_bytes(&self) -> u64 {
        self.instance.memory_bytes()
    }
}

/// Runs `call` with a deadline that guarantees it more than `timeout` of CPU time, and returns the time it used.
fn with_cpu_time<T>(timeout: Duration, call: impl FnOnce(Instant) -> T) -> (T, Duration) {
    let before = thread_cpu_time();
    let result = call(Instant::now() + timeout.saturating_mul(GUARANTEED_CPU_DIVISOR + 1));
    (result, thread_cpu_time().saturating_sub(before))
}

fn timed_out(timeout: Duration) -> PluginFailureKind {
    PluginFailureKind::Timeout {
        limit_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
    }
}
