//! The epoch ticker, which interrupts running guests.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread::{self, Thread},
    time::Duration,
};

use wasmtime::Engine;

/// The interval at which a running guest checks its deadline, and so the maximum delay in detecting a timeout.
pub(crate) const TICK: Duration = Duration::from_millis(5);

/// Idle ticks before the thread parks. Waking it costs more than a few idle ticks.
const IDLE_TICKS: u32 = 200;

/// Increments the engine's epoch every [`TICK`] while a call is in flight. A tick only triggers a check of the
/// wall-clock deadline, so late, missed or bursty ticks can delay a timeout but never cause an early one.
#[derive(Clone)]
pub(crate) struct Ticker {
    shared: Arc<TickerState>,
    /// Stops the thread when the last clone is dropped.
    stop: Arc<Stop>,
}

/// A guard for a call in flight. The epoch advances while any guard exists.
pub(crate) struct InFlight(Arc<TickerState>);

struct TickerState {
    in_flight: AtomicUsize,
    parked: AtomicBool,
    stopped: AtomicBool,
}

struct Stop {
    shared: Arc<TickerState>,
    thread: Thread,
}

// === impl Ticker ===

impl Ticker {
    pub(crate) fn start(engine: Engine) -> std::io::Result<Self> {
        let shared = Arc::new(TickerState {
            in_flight: AtomicUsize::new(0),
            parked: AtomicBool::new(false),
            stopped: AtomicBool::new(false),
        });
        let ticking = Arc::clone(&shared);
        let handle = thread::Builder::new()
            .name("plugin-ticker".to_owned())
            .spawn(move || ticking.run(&engine))?;
        let stop = Arc::new(Stop {
            shared: Arc::clone(&shared),
            thread: handle.thread().clone(),
        });
        Ok(Self { shared, stop })
    }

    pub(crate) fn enter(&self) -> InFlight {
        self.shared.in_flight.fetch_add(1, Ordering::SeqCst);
        // The thread sets `parked` before its last check of `in_flight`, so at least one side sees the other's write.
        if self.shared.parked.load(Ordering::SeqCst) {
            self.stop.thread.unpark();
        }
        InFlight(Arc::clone(&self.shared))
    }
}

// === impl InFlight ===

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.in_flight.fetch_sub(1, Ordering::SeqCst);
    }
}

// === impl TickerState ===

impl TickerState {
    fn run(&self, engine: &Engine) {
        let mut idle = 0;
        while !self.stopped.load(Ordering::SeqCst) {
            if self.in_flight.load(Ordering::SeqCst) > 0 {
                idle = 0;
            } else {
                idle += 1;
            }
            if idle < IDLE_TICKS {
                thread::park_timeout(TICK);
                engine.increment_epoch();
                continue;
            }
            self.parked.store(true, Ordering::SeqCst);
            while self.in_flight.load(Ordering::SeqCst) == 0 && !self.stopped.load(Ordering::SeqCst) {
                thread::park();
            }
            self.parked.store(false, Ordering::SeqCst);
            idle = 0;
        }
    }
}

// === impl Stop ===

impl Drop for Stop {
    fn drop(&mut self) {
        self.shared.stopped.store(true, Ordering::SeqCst);
        self.thread.unpark();
    }
}
