//! A configured request handler.

use std::{collections::BTreeMap, fmt::Write as _, sync::Arc, time::Instant};

use haptic_model::traits::{PluginBacktrace, PluginFailureKind};
use haptic_request_api::{CheckRequest, Decision, Effects, Grants, PluginSpec, ResponseHead};
use thiserror::Error;
use wasmtime::Store;

use crate::{
    call::{self, Call},
    failure::{self, CallFailure, classify},
    limits::{Limits, MemoryBudget},
    report::printable,
    request::{
        DataFiles, ManualState, PolicyState, abi,
        decision::validate_decision,
        grants::{GrantedServices, HttpCaller, NoHttp, Phase},
        module::RequestModule,
        trial::Usage,
    },
    stack::with_guest_stack,
    ticker::Ticker,
    v1::types::PluginError,
    wasi::{ManualClock, Sources},
};

/// Maximum length of an error message from a plugin.
const MAX_MESSAGE_BYTES: usize = 1024;

/// One instance of a request handler. It handles one request at a time, on any thread.
pub struct RequestInstance {
    store: Store<Call>,
    handle: abi::Handle<'static>,
    /// `None` if the plugin has no response phase with its settings.
    handle_response: Option<abi::HandleResponse<'static>>,
    ticker: Ticker,
    is_usable: bool,
    backtrace: PluginBacktrace,
    /// A buffer for the client's address as text.
    client: String,
}

/// The parameters of an instance. It has no `Debug`, because it contains Secrets.
#[derive(Clone)]
pub struct InstanceOptions {
    /// The label of the plugin's log messages. Instances of the same name share their rate limit.
    pub name: Arc<str>,
    /// The operator's config, as JSON text.
    pub config: String,
    /// The policy's settings, as JSON text.
    pub settings: String,
    /// The granted values by `NAME/KEY`.
    pub secrets: Arc<BTreeMap<String, String>>,
    pub grants: Grants,
    /// Replaces the real time of the grant `clock`.
    pub clock: Option<ManualClock>,
    pub memory_bytes: u64,
    pub memory_budget: Option<Arc<dyn MemoryBudget>>,
    /// Called only if `grants` has URLs.
    pub http: Arc<dyn HttpCaller>,
    /// Called only with the grant `state`.
    pub state: Arc<dyn PolicyState>,
    pub data: DataFiles,
}

/// An error creating an instance.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum StartError {
    /// The plugin's own message about its config or settings.
    #[error("the plugin rejected its config or settings: {0}")]
    Settings(String),
    #[error("the plugin has a response phase, but lacks the grant; set `responses: true` in `request.grants`")]
    ResponsesNotGranted,
    #[error("during startup, the plugin {0}{1}")]
    Failed(PluginFailureKind, PluginBacktrace),
}

// === impl RequestModule ===

impl RequestModule {
    /// Creates an instance and calls its `configure`.
    pub fn instantiate(&self, options: InstanceOptions, deadline: Instant) -> Result<RequestInstance, StartError> {
        let InstanceOptions {
            name,
            config,
            settings,
            secrets,
            grants,
            clock,
            memory_bytes,
            memory_budget,
            http,
            state,
            data,
        } = options;
        let timeout = deadline.saturating_duration_since(Instant::now());
        let limits = Limits {
            timeout,
            memory_bytes,
            ..Limits::default()
        };
        let _in_flight = self.ticker.enter();
        let mut store = call::store(self.pre.engine(), &self.totals.for_plugin(&name), limits);
        store.data_mut().limiter.budget = memory_budget;
        // Language runtimes seed their generators at startup, so these sources apply from the beginning.
        let clock = if grants.clock {
            clock
        } else {
            Some(ManualClock::default())
        };
        store.data_mut().sources = Sources {
            clock,
            real_random: true,
        };
        let started = with_guest_stack(|| {
            let instance = self.pre.instantiate(&mut store)?;
            let abi::Exports {
                configure,
                handle,
                response,
            } = self.indices.load(&mut store, &instance)?;
            let configure: abi::Configure<'_> = configure;
            if let (Err(message),) = configure.call(&mut store, (or_empty(&config), or_empty(&settings)))? {
                return Ok(Err(message));
            }
            Ok(Ok(match response {
                Some(response) if response.is_enabled.call(&mut store, ())?.0 => (handle, Some(response.handle)),
                _ => (handle, None),
            }))
        });
        let (handle, handle_response) = started
            .map_err(|error| classify(&store, &error))
            .map_err(|CallFailure { kind, backtrace }| StartError::Failed(kind, backtrace))?
            .map_err(|message| StartError::Settings(printable(&message, MAX_MESSAGE_BYTES)))?;
        if handle_response.is_some() && !grants.responses {
            return Err(StartError::ResponsesNotGranted);
        }
        // Granted only now, because the contract promises that `configure` depends on its arguments alone.
        store.data_mut().granted = Some(GrantedServices {
            grants,
            secrets,
            http,
            state,
            data,
            phase: Phase::Request,
            effects: Effects::default(),
            usage: Usage::default(),
            deadline,
            has_timed_out: false,
        });
        store.data_mut().end_request();
        let ticker = self.ticker.clone();
        let client = String::new();
        Ok(RequestInstance {
            store,
            handle,
            handle_response,
            ticker,
            is_usable: true,
            backtrace: PluginBacktrace::default(),
            client,
        })
    }
}

fn or_empty(json: &str) -> &str {
    if matches!(json, "" | "null") { "{}" } else { json }
}

// === impl RequestInstance ===

impl RequestInstance {
    /// Returns the plugin's validated decision on a request, or on its response if it has one. After an error, check [`Self::is_usable`].
    ///
    /// A guest that is still running after `deadline` is stopped, once it has had its share of CPU time. See
    /// [`crate::GUARANTEED_CPU_DIVISOR`].
    pub fn handle(&mut self, request: &CheckRequest, deadline: Instant) -> Result<Decision, PluginFailureKind> {
        if !self.is_usable {
            return Err(PluginFailureKind::NotLoaded {
                message: "an earlier call stopped the instance".to_owned(),
            });
        }
        let now = Instant::now();
        if now >= deadline {
            return Err(PluginFailureKind::Timeout { limit_ms: 0 });
        }
        let call = self.store.data_mut();
        call.renew(now, deadline - now);
        if let Some(granted) = &mut call.granted {
            granted.deadline = deadline;
            granted.has_timed_out = false;
            granted.effects = Effects::default();
            granted.phase = if request.response.is_some() {
                Phase::Response
            } else {
                Phase::Request
            };
        }
        // Otherwise, the ticks since the last call would make this one check its deadline, which is a system call.
        self.store.set_epoch_deadline(1);
        let outcome = self.call_guest(request);
        self.store.data_mut().end_request();
        outcome
    }

    /// Returns the effects of the last call. They count only if it has returned a decision.
    pub fn take_effects(&mut self) -> Effects {
        self.store
            .data_mut()
            .granted
            .as_mut()
            .map_or_default(|granted| std::mem::take(&mut granted.effects))
    }

    /// Returns what the plugin has used or lacked since the last call of this function.
    pub(super) fn take_usage(&mut self) -> Usage {
        self.store
            .data_mut()
            .granted
            .as_mut()
            .map_or_default(|granted| std::mem::take(&mut granted.usage))
    }

    pub fn has_response_phase(&self) -> bool {
        self.handle_response.is_some()
    }

    /// Returns whether the instance can handle more requests. It cannot after it was stopped in the middle of a call.
    pub fn is_usable(&self) -> bool {
        self.is_usable
    }

    /// Returns where the instance was stopped. It is empty while the instance is usable.
    pub fn backtrace(&self) -> &PluginBacktrace {
        &self.backtrace
    }

    /// Returns the size of the instance's memories and tables, which never shrinks.
    pub fn memory_bytes(&self) -> u64 {
        self.store.data().limiter.held()
    }

    fn call_guest(&mut self, request: &CheckRequest) -> Result<Decision, PluginFailureKind> {
        self.client.clear();
        write!(self.client, "{}", request.client).expect("writing to a String cannot fail");
        let _in_flight = self.ticker.enter();
        let store = &mut self.store;
        let client = self.client.as_str();
        let result = match (&request.response, self.handle_response) {
            (None, _) => call_with_request(self.handle, store, request, client),
            (Some(response), Some(handle)) => call_with_response(handle, store, request, response, client),
            (Some(_), None) => return Ok(Decision::UNCHANGED),
        };
        let (result,) = result.map_err(|error| {
            self.is_usable = false;
            let failure = classify(&self.store, &error);
            self.backtrace = failure.backtrace;
            failure.kind
        })?;
        let call = self.store.data();
        if call.granted.as_ref().is_some_and(|granted| granted.has_timed_out) {
            return Err(failure::timeout(call));
        }
        let decision = result
            .map_err(|error| PluginFailureKind::Reported {
                message: printable(&error.message, MAX_MESSAGE_BYTES),
            })?
            .into();
        validate_decision(&decision).map_err(|error| PluginFailureKind::Contract {
            message: error.to_string(),
        })?;
        if request.response.is_some()
            && matches!(&decision, Decision::Continue { request_edits, .. } if !request_edits.is_empty())
        {
            return Err(PluginFailureKind::Contract {
                message: "the response phase cannot edit the request".to_owned(),
            });
        }
        Ok(decision)
    }
}

type GuestResult = wasmtime::Result<(Result<abi::Decision, PluginError>,)>;

fn call_with_request(
    handle: abi::Handle<'static>,
    store: &mut Store<Call>,
    request: &CheckRequest,
    client: &str,
) -> GuestResult {
    let claims = request
        .claims
        .as_deref()
        .map(|claims| serde_json::to_string(claims).expect("claims are JSON values"));
    let request = abi::AbiRequest {
        method: &request.method,
        scheme: &request.scheme,
        authority: &request.authority,
        target: &request.target,
        headers: &request.headers,
        client,
        route: &request.route,
        body: &request.body,
        body_complete: request.is_body_complete,
        claims: claims.as_deref(),
    };
    let handle: abi::Handle<'_> = handle;
    with_guest_stack(|| handle.call(store, (request,)))
}

fn call_with_response(
    handle: abi::HandleResponse<'static>,
    store: &mut Store<Call>,
    request: &CheckRequest,
    response: &ResponseHead,
    client: &str,
) -> GuestResult {
    let response = abi::ResponseHead {
        status: response.status,
        headers: &response.headers,
        context: &response.context,
        method: &request.method,
        scheme: &request.scheme,
        authority: &request.authority,
        target: &request.target,
        client,
        route: &request.route,
    };
    let handle: abi::HandleResponse<'_> = handle;
    with_guest_stack(|| handle.call(store, (response,)))
}

// === impl InstanceOptions ===

impl InstanceOptions {
    /// Creates options with the operator's config, grants and memory limit.
    pub fn for_plugin(name: impl Into<Arc<str>>, plugin: &PluginSpec) -> Self {
        Self {
            config: plugin.config.clone(),
            grants: plugin.grants.clone(),
            memory_bytes: plugin.memory_bytes,
            ..Self::new(name)
        }
    }

    /// Creates options without config, settings or grants, and with the default memory limit.
    pub fn new(name: impl Into<Arc<str>>) -> Self {
        Self {
            name: name.into(),
            config: "{}".to_owned(),
            settings: "{}".to_owned(),
            secrets: Arc::default(),
            grants: Grants::default(),
            clock: None,
            memory_bytes: Limits::default().memory_bytes,
            memory_budget: None,
            http: Arc::new(NoHttp),
            state: Arc::new(ManualState::new(ManualClock::default(), usize::MAX)),
            data: DataFiles::default(),
        }
    }
}
