//! The filter session of one render: one instance per plugin.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use foldhash::fast::RandomState;
use haptic_model::traits::{Contract, FilterCall, FilterError, FilterSession, PluginFailure, PluginFailureKind};
use wasmtime::Store;

use crate::{
    call::{self, Call},
    canonical,
    failure::{CallFailure, classify},
    last_failure::FailedInput,
    limits::Limits,
    plugin::LoadedPlugin,
    report::printable,
    stack,
    ticker::InFlight,
    v1::template_filters::{self, FilterError as GuestError},
};

/// Maximum length of an error message from a filter.
const MAX_MESSAGE_BYTES: usize = 1024;

const UNKNOWN_FILTER: &str = "no plugin provides this filter";

/// Maps each filter name to its plugin.
pub(crate) type FilterIndex = HashMap<String, FilterEntry, RandomState>;

pub(crate) struct FilterEntry {
    pub(crate) plugin: Arc<LoadedPlugin>,
    /// The index of the plugin's instance in a session.
    pub(crate) slot: usize,
}

/// The filter state of one render.
pub(crate) struct Session {
    filters: Arc<FilterIndex>,
    instances: Vec<Option<Instance>>,
}

pub(crate) struct Instance {
    pub(crate) store: Store<Call>,
    guest: template_filters::Guest,
    _in_flight: InFlight,
}

// === impl Session ===

impl Session {
    pub(crate) fn new(filters: Arc<FilterIndex>) -> Self {
        Self {
            filters,
            instances: Vec::new(),
        }
    }
}

impl FilterSession for Session {
    fn call(&mut self, call: FilterCall<'_>) -> Result<String, FilterError> {
        match canonical::Arguments::from_call(call) {
            None => self.call_verbatim(call),
            Some(arguments) => self.call_verbatim(arguments.for_filter(call.filter)),
        }
    }

    fn call_verbatim(&mut self, call: FilterCall<'_>) -> Result<String, FilterError> {
        let rejected = |message: String| FilterError::Rejected {
            filter: call.filter.to_owned(),
            message,
        };
        let entry = self
            .filters
            .get(call.filter)
            .ok_or_else(|| rejected(UNKNOWN_FILTER.to_owned()))?;
        run(&mut self.instances, entry, call)?.map_err(rejected)
    }
}

fn run(
    instances: &mut Vec<Option<Instance>>,
    FilterEntry { plugin, slot }: &FilterEntry,
    call: FilterCall<'_>,
) -> Result<Result<String, String>, PluginFailure> {
    if instances.len() <= *slot {
        instances.resize_with(slot + 1, || None);
    }
    let started = Instant::now();
    let outcome = apply(&mut instances[*slot], plugin, call, started, plugin.limits.timeout);
    plugin
        .count(Contract::TemplateFilter, started.elapsed(), outcome)
        .inspect_err(|failure| plugin.record_failure(failure, FailedInput::from_filter_call(call)))
}

/// Calls the instance in `slot`, creating it if necessary. The deadline is `timeout` after `started`.
///
/// A failure discards the instance, because a trapped instance cannot be re-entered and one that violated its contract
/// is no longer trusted.
pub(crate) fn apply(
    slot: &mut Option<Instance>,
    plugin: &LoadedPlugin,
    call: FilterCall<'_>,
    started: Instant,
    timeout: Duration,
) -> Result<Result<String, String>, CallFailure> {
    let limit_bytes = plugin.limits.input_bytes;
    let bytes = arguments(call).map(str::len).sum::<usize>() as u64;
    let outcome = if bytes > limit_bytes {
        Err(PluginFailureKind::InputLimit { limit_bytes, bytes }.into())
    } else {
        match slot {
            Some(instance) => {
                instance.store.data_mut().renew(started, timeout);
                instance.store.set_epoch_deadline(call::ticks(timeout));
                instance.invoke(call)
            }
            // Instantiation counts against the first call's timeout.
            None => Instance::new(plugin, timeout).and_then(|instance| slot.insert(instance).invoke(call)),
        }
    };
    if outcome.is_err() {
        *slot = None;
    }
    outcome
}

fn arguments(call: FilterCall<'_>) -> impl Iterator<Item = &str> {
    let named = call
        .named
        .iter()
        .flat_map(|(name, value)| [name.as_str(), value.as_str()]);
    std::iter::once(call.value)
        .chain(call.positional.iter().map(String::as_str))
        .chain(named)
}

fn reported(message: &str) -> CallFailure {
    let message = printable(message, MAX_MESSAGE_BYTES);
    PluginFailureKind::Reported { message }.into()
}

// === impl Instance ===

impl Instance {
    fn new(plugin: &LoadedPlugin, timeout: Duration) -> Result<Self, CallFailure> {
        let in_flight = plugin.ticker.enter();
        let mut store = plugin.store_within(Limits {
            timeout,
            ..plugin.limits
        });
        let indices = plugin
            .exports
            .template_filters
            .as_ref()
            .expect("only plugins with filters are in the index");
        let started = stack::with_guest_stack(|| match plugin.start(&mut store, Contract::TemplateFilter)? {
            Ok(instance) => indices.load(&mut store, &instance).map(Ok),
            Err(message) => Ok(Err(message)),
        });
        match started {
            Err(error) => Err(classify(&store, &error)),
            Ok(Err(message)) => Err(reported(&message)),
            Ok(Ok(guest)) => Ok(Self {
                store,
                guest,
                _in_flight: in_flight,
            }),
        }
    }

    fn invoke(&mut self, call: FilterCall<'_>) -> Result<Result<String, String>, CallFailure> {
        let Self { store, guest, .. } = self;
        let result = stack::with_guest_stack(|| {
            guest.call_call(&mut *store, call.filter, call.value, call.positional, call.named)
        });
        match result {
            Err(error) => Err(classify(store, &error)),
            Ok(Ok(json)) if !canonical::is_json(&json) => {
                let message = format!(
                    "the filter `{}` returned `{}`, which is not JSON",
                    call.filter,
                    printable(&json, 60)
                );
                Err(PluginFailureKind::Contract { message }.into())
            }
            Ok(Ok(json)) => Ok(Ok(json)),
            Ok(Err(GuestError::Refused(message))) => Ok(Err(printable(&message, MAX_MESSAGE_BYTES))),
            Ok(Err(GuestError::Failed(message))) => Err(reported(&message)),
        }
    }
}
