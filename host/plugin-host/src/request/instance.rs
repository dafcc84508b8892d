//! A configured request handler.

use std::{collections::BTreeMap, fmt::Write as _, sync::Arc, time::Instant};

use haptic_model::ports::PluginFailureKind;
use haptic_request::{Decision, Grants, Request};
use thiserror::Error;
use wasmtime::Store;

use crate::{
    call::{self, Call},
    failure::{self, classify},
    limits::{Limits, MemoryBudget},
    report::printable,
    request::{
        abi,
        decision::validate_decision,
        grants::{Granted, HttpCaller, NoHttp},
        module::RequestModule,
    },
    stack::with_guest_stack,
    ticker::Ticker,
    wasi::{ManualClock, Sources},
};

/// Maximum length of an error message from a plugin.
const MAX_MESSAGE_BYTES: usize = 1024;

/// One instance of a request handler. It handles one request at a time, on any thread.
pub struct RequestInstance {
    store: Store<Call>,
    handle: abi::Handle<'static>,
    ticker: Ticker,
    is_usable: bool,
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
}

/// An error creating an instance.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum StartError {
    /// The plugin's own message about its config or settings.
    #[error("the plugin rejected its config or settings: {0}")]
    Settings(String),
    #[error("during startup, the plugin {0}")]
    Failed(PluginFailureKind),
}

// === impl RequestModule ===

impl RequestModule {
    /// Creates an instance and calls its `configure`.
    pub fn instantiate(&self, options: InstanceOptions, deadline: Instant) -> Result<RequestInstance, StartError> {
        let InstanceOptions { name, config, settings, secrets, grants, clock, memory_bytes, memory_budget, http } =
            options;
        let timeout = deadline.saturating_duration_since(Instant::now());
        let limits = Limits { timeout, memory_bytes, ..Limits::default() };
        let _in_flight = self.ticker.enter();
        let mut store = call::store(self.pre.engine(), &self.totals.of(&name), limits);
        store.data_mut().limiter.budget = memory_budget;
        // Language runtimes seed their generators at startup, so these grants apply from the beginning.
        let clock = if grants.clock { clock } else { Some(ManualClock::default()) };
        store.data_mut().sources = Sources { clock, real_random: grants.random };
        let started = with_guest_stack(|| {
            let instance = self.pre.instantiate(&mut store)?;
            let (configure, handle) = self.indices.load(&mut store, &instance)?;
            let configure: abi::Configure<'_> = configure;
            let (configured,) = configure.call(&mut store, (or_empty(&config), or_empty(&settings)))?;
            Ok(configured.map(|()| handle))
        });
        let handle = started
            .map_err(|error| StartError::Failed(classify(&store, &error)))?
            .map_err(|message| StartError::Settings(printable(&message, MAX_MESSAGE_BYTES)))?;
        // Granted only now, so that `configure` behaves as it did when the controller validated the settings.
        let http = (!grants.urls.is_empty()).then_some(http);
        store.data_mut().granted = Some(Granted { secrets, http, deadline, has_timed_out: false });
        store.data_mut().end_request();
        Ok(RequestInstance { store, handle, ticker: self.ticker.clone(), is_usable: true, client: String::new() })
    }
}

fn or_empty(json: &str) -> &str {
    if matches!(json, "" | "null") { "{}" } else { json }
}

// === impl RequestInstance ===

impl RequestInstance {
    /// Returns the plugin's validated decision. After an error, check [`Self::is_usable`].
    ///
    /// A guest that is still running after `deadline` is stopped, once it has had its share of CPU time. See
    /// [`crate::GUARANTEED_CPU_DIVISOR`].
    pub fn handle(&mut self, request: &Request, deadline: Instant) -> Result<Decision, PluginFailureKind> {
        if !self.is_usable {
            return Err(PluginFailureKind::NotLoaded { message: "an earlier call stopped the instance".to_owned() });
        }
        let now = Instant::now();
        if now >= deadline {
            return Err(PluginFailureKind::Timeout { limit_ms: 0 });
        }
        let call = self.store.data_mut();
        call.renew(now, deadline - now);
        if let Some(granted) = &mut call.granted {
            (granted.deadline, granted.has_timed_out) = (deadline, false);
        }
        // Otherwise, the ticks since the last call would make this one check its deadline, which is a system call.
        self.store.set_epoch_deadline(1);
        let outcome = self.call_guest(request);
        self.store.data_mut().end_request();
        outcome
    }

    /// Returns whether the instance can handle more requests. It cannot after it was stopped in the middle of a call.
    pub fn is_usable(&self) -> bool {
        self.is_usable
    }

    /// Returns the size of the instance's memories and tables, which never shrinks.
    pub fn memory_bytes(&self) -> u64 {
        self.store.data().limiter.held()
    }

    fn call_guest(&mut self, request: &Request) -> Result<Decision, PluginFailureKind> {
        self.client.clear();
        write!(self.client, "{}", request.client).expect("writing to a String cannot fail");
        let claims = request.claims.as_deref().map(|it| serde_json::to_string(it).expect("claims are JSON values"));
        let request = abi::Request {
            method: &request.method,
            scheme: &request.scheme,
            authority: &request.authority,
            target: &request.target,
            headers: &request.headers,
            client: &self.client,
            route: &request.route,
            body: &request.body,
            body_complete: request.is_body_complete,
            claims: claims.as_deref(),
        };
        let handle: abi::Handle<'_> = self.handle;
        let _in_flight = self.ticker.enter();
        let (result,) = with_guest_stack(|| handle.call(&mut self.store, (request,))).map_err(|error| {
            self.is_usable = false;
            classify(&self.store, &error)
        })?;
        let call = self.store.data();
        if call.granted.as_ref().is_some_and(|granted| granted.has_timed_out) {
            return Err(failure::timeout(call));
        }
        let decision = result
            .map_err(|error| PluginFailureKind::Reported { message: printable(&error.message, MAX_MESSAGE_BYTES) })?
            .into();
        validate_decision(&decision).map_err(|error| PluginFailureKind::Contract { message: error.to_string() })?;
        Ok(decision)
    }
}

// === impl InstanceOptions ===

impl InstanceOptions {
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
        }
    }
}
