//! Measures calls to a well-behaved plugin, alone and while a hostile guest runs on another core.

use std::{
    fs,
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    thread::{self, Thread},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, anyhow, ensure};
use haptic_model::traits::{Now, OutputValidators as _};
use haptic_plugin_host::{Limits, PluginHost, PluginSet, PluginSettings};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use serde_json::json;

use crate::{
    Subject,
    plugins::{plugin, validation_inputs},
    stats::{self, Samples},
};

/// The hostile behaviours: an infinite loop, memory exhaustion and unbounded recursion.
const FAULTS: [&str; 3] = ["loop", "memory-hog", "recursion"];
const TIMEOUT: Duration = Duration::from_millis(50);
const ROUNDS: usize = 10;
const CALLS: usize = 500;

pub(crate) fn measure(subject: &Subject, host: &PluginHost) -> Result<()> {
    let cores: Vec<usize> = available_cores()?;
    let well_behaved = plugin(subject, host, "error-file", json!({}))?;
    let page = "HTTP/1.1 503 Service Unavailable\r\nContent-Type: text/plain\r\n\r\ntry again later\n";
    let (well_behaved, files) = validation_inputs(&well_behaved, "general/503.http", page)?;
    let call = |samples: &mut Samples| -> Result<()> {
        for _ in 0..CALLS {
            let start = Instant::now();
            let reports = well_behaved.validate_auxiliary(&files, Now(0));
            samples.push(start.elapsed());
            ensure!(!reports[0].is_blocking(), "the well-behaved plugin failed: {reports:?}");
        }
        Ok(())
    };
    let path = subject.guests.join("fault.wasm");
    let bytes = fs::read(&path).with_context(|| format!("reading {}: run `make guests`", path.display()))?;
    let limits = Limits {
        timeout: TIMEOUT,
        ..Limits::default()
    };
    let settings = |fault: &str| PluginSettings {
        config: json!({"on_call": fault}),
        limits,
        ..Default::default()
    };
    for fault in FAULTS {
        let hostile = host.load(fault, &bytes, None, &settings(fault))?;
        let (hostile, hostile_files) = validation_inputs(&hostile, "general/x", "x")?;
        let neighbour = Neighbour::new(hostile, hostile_files);
        let mut alone = Samples::default();
        let mut contended = Samples::default();
        let first = cores.first().copied();
        let last = cores.last().copied();
        thread::scope(|scope| -> Result<()> {
            let run = scope.spawn(|| pin_to_core(last).and_then(|()| neighbour.run()));
            let alone = &mut alone;
            let contended = &mut contended;
            let neighbour = &neighbour;
            let call = &call;
            let thread = run.thread().clone();
            // Use a separate thread, because the CPU affinity is never reset.
            let measured = scope.spawn(move || -> Result<()> {
                pin_to_core(first)?;
                for _ in 0..ROUNDS {
                    call(alone)?;
                    neighbour.resume(&thread);
                    call(contended)?;
                    neighbour.pause();
                }
                Ok(())
            });
            let measured = measured.join().map_err(|_| anyhow!("the measuring thread panicked"));
            neighbour.shut_down(run.thread());
            run.join().map_err(|_| anyhow!("the hostile thread panicked"))??;
            measured?
        })?;
        ensure!(
            neighbour.stopped.load(Ordering::SeqCst) > 0,
            "`{fault}` never ran or was never stopped"
        );
        alone.print(&format!("1 KiB call, baseline for `{fault}`"), "");
        let ratio = contended.median().as_secs_f64() / alone.median().as_secs_f64();
        contended.print(&format!("1 KiB call while `{fault}` runs"), "");
        stats::print(
            &format!("with `{fault}` ÷ alone, {} cores", cores.len()),
            &format!("{ratio:.2}"),
            "≤ 1.1",
        );
    }
    Ok(())
}

/// A thread that calls a hostile plugin in a loop and can be paused.
struct Neighbour {
    hostile: PluginSet,
    files: haptic_model::FileSet,
    running: AtomicBool,
    shutdown: AtomicBool,
    idle: AtomicBool,
    stopped: AtomicU64,
}

impl Neighbour {
    fn new(hostile: PluginSet, files: haptic_model::FileSet) -> Self {
        let running = AtomicBool::new(false);
        let shutdown = AtomicBool::new(false);
        let idle = AtomicBool::new(true);
        Self {
            hostile,
            files,
            running,
            shutdown,
            idle,
            stopped: AtomicU64::new(0),
        }
    }

    fn run(&self) -> Result<()> {
        while !self.shutdown.load(Ordering::SeqCst) {
            self.idle.store(false, Ordering::SeqCst);
            if !self.running.load(Ordering::SeqCst) {
                self.idle.store(true, Ordering::SeqCst);
                thread::park();
                continue;
            }
            let reports = self.hostile.validate_auxiliary(&self.files, Now(0));
            ensure!(
                reports[0].failure.is_some(),
                "the hostile plugin was not stopped: {reports:?}"
            );
            self.stopped.fetch_add(1, Ordering::SeqCst);
        }
        Ok(())
    }

    fn resume(&self, thread: &Thread) {
        self.running.store(true, Ordering::SeqCst);
        thread.unpark();
    }

    /// Blocks until no hostile call is running.
    fn pause(&self) {
        self.running.store(false, Ordering::SeqCst);
        while !self.idle.load(Ordering::SeqCst) {
            thread::yield_now();
        }
    }

    fn shut_down(&self, thread: &Thread) {
        self.shutdown.store(true, Ordering::SeqCst);
        thread.unpark();
    }
}

fn available_cores() -> Result<Vec<usize>> {
    let set = sched_getaffinity(None)?;
    Ok((0..CpuSet::MAX_CPU).filter(|core| set.is_set(*core)).collect())
}

fn pin_to_core(core: Option<usize>) -> Result<()> {
    let Some(core) = core else { return Ok(()) };
    let mut set = CpuSet::new();
    set.set(core);
    Ok(sched_setaffinity(None, &set)?)
}
