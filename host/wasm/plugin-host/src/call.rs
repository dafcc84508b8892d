//! Per-instance state: limits, resources and guest logging.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use wasmtime::{
    Engine, Store, UpdateDeadline,
    component::{Resource, ResourceTable},
};
use wasmtime_wasi::{WasiCtx, WasiCtxView, WasiView};

use crate::{
    deadline::Deadline,
    failure::AbortReason,
    limits::{Limiter, Limits, MAX_HANDLES},
    request::grants::GrantedServices,
    ticker::TICK,
    totals::Totals,
    wasi::{self, Sources, Stderr},
};

/// Maximum log messages per instance, or per request of a request handler. Further messages are dropped and counted.
/// [`Totals::may_log`] limits all instances of a plugin combined.
const MAX_LOG_MESSAGES: u32 = 20;

/// Length at which a log message is truncated.
const MAX_LOG_MESSAGE_BYTES: usize = 1024;

/// The start of the error-level log message with which a guest describes a panic before it traps. A pure plugin has no
/// stderr, and the contract has no other channel.
const PANIC_PREFIX: &str = "panicked at ";

/// The store data of a single instance.
pub(crate) struct Call {
    pub(crate) limits: Limits,
    pub(crate) limiter: Limiter,
    pub(crate) table: ResourceTable,
    pub(crate) input_read: u64,
    /// The limit that made the host abort the call, if any.
    pub(crate) aborted: Option<AbortReason>,
    pub(crate) stderr: Stderr,
    /// The first panic that the guest logged in this call, truncated and without control characters.
    pub(crate) panic: Option<String>,
    pub(crate) sources: Sources,
    /// Whether the guest has advanced a generator of random numbers.
    pub(crate) has_drawn_random: bool,
    pub(crate) granted: Option<GrantedServices>,
    totals: Arc<Totals>,
    deadline: Deadline,
    log_count: u32,
    dropped_logs: u64,
    /// Created lazily, because most calls never use WASI.
    wasi: Option<WasiCtx>,
}

/// Creates a store that enforces `limits` on its instance. The deadline starts now.
pub(crate) fn store(engine: &Engine, totals: &Arc<Totals>, limits: Limits) -> Store<Call> {
    let mut table = ResourceTable::new();
    table.set_max_capacity(MAX_HANDLES);
    let call = Call {
        limits,
        limiter: Limiter::new(limits.memory_bytes),
        table,
        input_read: 0,
        aborted: None,
        stderr: Stderr::default(),
        panic: None,
        sources: Sources::default(),
        has_drawn_random: false,
        granted: None,
        totals: Arc::clone(totals),
        deadline: Deadline::start(limits.timeout),
        log_count: 0,
        dropped_logs: 0,
        wasi: None,
    };
    let mut store = Store::new(engine, call);
    store.limiter(|call| &mut call.limiter);
    store.set_max_component_handles(MAX_HANDLES);
    store.set_hostcall_fuel(usize::try_from(limits.output_bytes).unwrap_or(usize::MAX));
    let ticks = ticks(limits.timeout);
    store.set_epoch_deadline(ticks);
    store.epoch_deadline_callback(move |mut store| {
        let call = store.data_mut();
        if !call.deadline.has_expired() {
            // A request handler's timeout differs for each call, so it is always checked once per tick.
            return Ok(UpdateDeadline::Continue(if call.granted.is_some() { 1 } else { ticks }));
        }
        Err(call.abort(AbortReason::Timeout))
    });
    store
}

/// Returns the number of epoch ticks between deadline checks. A timeout shorter than one tick is checked at every
/// opportunity, which is slow but accurate.
pub(crate) fn ticks(timeout: Duration) -> u64 {
    u64::from(timeout >= TICK)
}

/// Adds a host resource to the table. It does not count against the guest's handle limit, so that the number of input
/// files does not reduce that limit.
pub(crate) fn lend<T: Send + 'static>(store: &mut Store<Call>, resource: T) -> wasmtime::Result<Resource<T>> {
    store.set_max_component_handles(store.max_component_handles() + 1);
    let table = &mut store.data_mut().table;
    table.set_max_capacity(table.max_capacity() + 1);
    Ok(table.push(resource)?)
}

// === impl Call ===

impl Call {
    /// Resets the deadline and input budget for the next call on this instance. Allocated memory stays charged.
    pub(crate) fn renew(&mut self, now: Instant, timeout: Duration) {
        self.limits.timeout = timeout;
        self.deadline = Deadline::lazy(now, timeout);
        self.input_read = 0;
        self.panic = None;
    }

    /// Gives the guest its whole timeout again, after work of the host that it must not pay for.
    pub(crate) fn restart_deadline(&mut self) {
        self.deadline = Deadline::start(self.limits.timeout);
    }

    /// Clears what one request has left behind, so that it does not affect the next one's logs or errors.
    pub(crate) fn end_request(&mut self) {
        self.log_count = 0;
        self.record_dropped_logs();
        self.limiter.clear_denial();
        self.stderr.clear();
    }

    fn record_dropped_logs(&mut self) {
        if self.dropped_logs > 0 {
            self.totals.record_dropped_logs(std::mem::take(&mut self.dropped_logs));
        }
    }

    /// Records why the host aborts the call, and returns the error that aborts it.
    pub(crate) fn abort(&mut self, aborted: AbortReason) -> wasmtime::Error {
        let message = aborted.as_str();
        self.aborted = Some(aborted);
        wasmtime::Error::msg(message)
    }

    /// Logs a plugin's message, subject to truncation and rate limits.
    pub(crate) fn log(&mut self, level: tracing::Level, message: &str) {
        // The rate limits do not apply here, so that a talkative plugin's panic is still reported.
        if self.panic.is_none() && level == tracing::Level::ERROR && message.starts_with(PANIC_PREFIX) {
            self.panic = Some(crate::report::printable(message, MAX_LOG_MESSAGE_BYTES));
        }
        self.log_count = self.log_count.saturating_add(1);
        if self.log_count > MAX_LOG_MESSAGES || !self.totals.may_log() {
            self.dropped_logs += 1;
            return;
        }
        let message = crate::report::printable(message, MAX_LOG_MESSAGE_BYTES);
        let plugin = &self.totals.name;
        match level {
            tracing::Level::ERROR => tracing::error!(%plugin, note = %message, "plugin log message"),
            tracing::Level::WARN => tracing::warn!(%plugin, note = %message, "plugin log message"),
            tracing::Level::INFO => tracing::info!(%plugin, note = %message, "plugin log message"),
            _ => tracing::debug!(%plugin, note = %message, "plugin log message"),
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.totals.held(self.limiter.held());
        self.record_dropped_logs();
    }
}

impl WasiView for Call {
    fn ctx(&mut self) -> WasiCtxView<'_> {
        let ctx = self
            .wasi
            .get_or_insert_with(|| wasi::context(&self.stderr, &self.sources));
        WasiCtxView {
            ctx,
            table: &mut self.table,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{
        sync::{
            atomic::{AtomicBool, Ordering::SeqCst},
            mpsc,
        },
        thread,
    };

    use wasmtime::component::{Component, Linker};

    use super::*;
    use crate::{deadline::thread_cpu_time, engine::engine};

    fn run(
        timeout: Duration,
        body: &str,
        tick: impl FnOnce(&Engine, &AtomicBool) + Send,
    ) -> (Duration, Option<AbortReason>) {
        run_after(|_| {}, timeout, body, tick)
    }

    /// Creates a store, calls `before` and runs a guest function, while `tick` drives the epoch. The flag passed to
    /// `tick` is set when the guest returns. Returns the elapsed time and the abort reason.
    fn run_after(
        before: impl FnOnce(&mut Store<Call>),
        timeout: Duration,
        body: &str,
        tick: impl FnOnce(&Engine, &AtomicBool) + Send,
    ) -> (Duration, Option<AbortReason>) {
        let engine = engine().expect("the engine configuration is valid");
        let text = format!(
            r#"(component
                (core module $m (func (export "run") {body}))
                (core instance $i (instantiate $m))
                (func (export "run") (canon lift (core func $i "run"))))"#
        );
        let bytes = wat::parse_str(text).expect("the WAT is well-formed");
        let component = Component::from_binary(&engine, &bytes).expect("the WAT is a component");
        let aborted = AtomicBool::new(false);
        thread::scope(|scope| {
            let started = Instant::now();
            let limits = Limits {
                timeout,
                ..Limits::default()
            };
            let mut store = store(&engine, &Arc::new(Totals::new("p".into())), limits);
            before(&mut store);
            scope.spawn(|| tick(&engine, &aborted));
            let instance = Linker::new(&engine)
                .instantiate(&mut store, &component)
                .expect("the component has no imports");
            let run = instance
                .get_typed_func::<(), ()>(&mut store, "run")
                .expect("`run` is exported");
            let outcome = run.call(&mut store, ());
            aborted.store(true, SeqCst);
            assert_eq!(outcome.is_err(), store.data().aborted.is_some());
            (started.elapsed(), store.data().aborted)
        })
    }

    fn tick_until_done(engine: &Engine, done: &AtomicBool) {
        while !done.load(SeqCst) {
            engine.increment_epoch();
        }
    }

    const COUNT: &str = "(local $left i32) (local.set $left (i32.const 20000000)) \
        (loop $again (br_if $again (local.tee $left (i32.sub (local.get $left) (i32.const 1)))))";

    #[test]
    fn burst_of_ticks_does_not_cause_early_timeout() {
        let (_, aborted) = run(Duration::from_mins(10), COUNT, tick_until_done);
        assert!(aborted.is_none(), "{aborted:?}");
    }

    #[test]
    fn time_before_the_call_counts_against_the_deadline() {
        // The loop needs only a fraction of the timeout, but the timeout has already expired.
        let timeout = Duration::from_secs(1);
        let compute = |store: &mut Store<Call>| {
            let until = thread_cpu_time() + timeout;
            while thread_cpu_time() < until {}
            // On a busy machine, a tick from another thread could arrive after the loop has finished.
            store.engine().increment_epoch();
        };
        let (_, aborted) = run_after(compute, timeout, COUNT, |_, _| {});
        assert!(matches!(aborted, Some(AbortReason::Timeout)), "{aborted:?}");
    }

    /// Takes the thread off the CPU until its deadline has passed. Then makes the guest check that deadline.
    fn run_after_suspension(body: &str, renewed: Option<Instant>) -> Option<AbortReason> {
        let timeout = Duration::from_millis(400);
        let suspend = |store: &mut Store<Call>| {
            if let Some(now) = renewed {
                store.data_mut().renew(now, timeout);
            }
            let (_sender, receiver) = mpsc::sync_channel::<()>(0);
            assert!(receiver.recv_timeout(timeout).is_err());
            store.engine().increment_epoch();
        };
        run_after(suspend, timeout, body, tick_until_done).1
    }

    #[test]
    fn short_call_survives_a_suspension_past_its_deadline() {
        for renewed in [None, Some(Instant::now())] {
            let aborted = run_after_suspension("", renewed);
            assert!(aborted.is_none(), "{aborted:?}");
        }
    }

    #[test]
    fn loop_is_stopped_after_a_suspension() {
        for renewed in [None, Some(Instant::now())] {
            let aborted = run_after_suspension("(loop $again (br $again))", renewed);
            assert!(matches!(aborted, Some(AbortReason::Timeout)), "{aborted:?}");
        }
    }

    #[test]
    fn call_within_the_deadline_needs_no_tick() {
        let (_, aborted) = run(Duration::from_mins(10), COUNT, |_, _| {});
        assert!(aborted.is_none(), "{aborted:?}");
    }

    #[test]
    fn stalled_ticker_delays_timeout_until_the_next_tick() {
        let timeout = Duration::from_millis(50);
        let (elapsed, aborted) = run(timeout, "(loop $again (br $again))", |engine, aborted| {
            let started = Instant::now();
            // Send a burst of ticks long before the deadline, then none until long after it.
            (0..10).for_each(|_| engine.increment_epoch());
            while started.elapsed() < 4 * timeout {
                thread::yield_now();
            }
            assert!(!aborted.load(SeqCst), "the guest was stopped without a tick");
            tick_until_done(engine, aborted);
        });
        assert!(matches!(aborted, Some(AbortReason::Timeout)), "{aborted:?}");
        // Allow for the two timers starting at different moments.
        assert!(elapsed >= 3 * timeout, "{elapsed:?}");
    }
}
