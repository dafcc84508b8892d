//! The request host: a process beside HAProxy that runs checks on requests.
//!
//! The agent starts it with a socket for [`haptic_request_api::control`] as standard input, and with the listener for
//! HAProxy as standard output.
//!
//! ```text
//! agent ──commands──▶ control ──sets──▶ chain ──▶ check ─┬▶ jwt, oidc, rate limit
//! HAProxy ──SPOP──▶ server ──message────▲                └▶ plugin ──▶ pool of instances
//! ```

mod chain;
mod check;
mod checks;
mod control;
mod edits;
mod event_loop;
mod failure;
mod limits;
mod message;
mod metered;
mod plugin;
mod report;
mod sandbox;
mod server;
mod spop;
mod tenant;
mod uploads;

use std::{
    io,
    os::{
        fd::AsFd as _,
        unix::net::{UnixListener, UnixStream},
    },
    sync::Arc,
    thread,
};

use haptic_plugin_host::request::RequestEngine;
use haptic_request_api::FairBudget;
use prometheus_client::{metrics::gauge::ConstGauge, registry::Registry};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::runtime::Runtime;

pub use crate::sandbox::confine_thread;
use crate::{
    control::Control,
    event_loop::EventLoop,
    limits::MemoryLimit,
    plugin::{Memory, PluginRuntime},
};

const WATCH_INTERVAL: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 100_000_000,
};
const WATCHES_PER_SWEEP: usize = 50;
/// The threads for plugins and DNS lookups. The tenants' budgets keep their number far lower.
const MAX_THREADS: usize = 1024;
const MAX_INSTANCES_PER_CHECK: usize = 16;

/// A confined process that has not started any thread yet.
pub struct RequestHost {
    runtime: Runtime,
    memory: MemoryLimit,
    cores: usize,
    sandbox_gaps: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum RequestHostError {
    #[error("starting the request host, which only the agent can do")]
    Start(#[from] io::Error),
    #[error("communicating with the agent")]
    Control(#[source] io::Error),
    #[error("the request host needs more than {limit_bytes} bytes of memory; give the HAProxy container more")]
    Memory { limit_bytes: u64 },
}

// === impl RequestHost ===

impl RequestHost {
    /// Limits and confines this process, which must have one thread.
    pub fn confine(memory_bytes: Option<u64>) -> Result<Self, RequestHostError> {
        let memory = MemoryLimit::apply(memory_bytes)?;
        let cores = haptic_util::cgroup::threads();
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime
            .enable_all()
            .max_blocking_threads(MAX_THREADS)
            .thread_name("plugin")
            .build()?;
        Ok(Self {
            runtime,
            memory,
            cores,
            sandbox_gaps: confine_thread(),
        })
    }

    /// Serves until the agent closes its socket.
    pub fn run(self) -> Result<(), RequestHostError> {
        for reason in &self.sandbox_gaps {
            tracing::warn!(reason, "the sandbox of the request host is incomplete");
        }
        haptic_request_checks::http::load_system_cas();
        let agent = Arc::new(UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?));
        let listener = UnixListener::from(io::stdout().as_fd().try_clone_to_owned()?);
        listener.local_addr()?;
        listener.set_nonblocking(true)?;

        let mut registry = Registry::default();
        let is_sandboxed = ConstGauge::new(i64::from(self.sandbox_gaps.is_empty()));
        registry.register(
            "haptic_request_host_sandboxed",
            "Whether the whole sandbox applies",
            is_sandboxed,
        );
        // The other half is for compiled code, the compiler, requests, data files and state.
        let instances = Arc::new(Memory::new(self.memory.bytes / 2, &mut registry));
        let event_loop = EventLoop::start(self.runtime)?;
        let _context = event_loop.handle().enter();
        let plugins = PluginRuntime {
            event_loop: Arc::clone(&event_loop),
            memory: Arc::clone(&instances),
            state_memory: FairBudget::new(usize::try_from(self.memory.bytes / 8).unwrap_or(usize::MAX)),
            instances_per_check: (self.cores / 2).clamp(1, MAX_INSTANCES_PER_CHECK),
        };
        let control = Control::new(RequestEngine::new().map_err(io::Error::other)?, plugins, registry);
        tokio::spawn(server::serve(
            tokio::net::UnixListener::from_std(listener)?,
            Arc::clone(&control.checks),
        ));
        let commands = Arc::clone(&agent);
        let control = thread::Builder::new()
            .name("control".to_owned())
            .spawn(move || control.serve(&commands))?;

        // A command can take minutes, so this thread watches for the agent's exit.
        for watch in (0..WATCHES_PER_SWEEP).cycle() {
            if poll(&mut [PollFd::new(&agent, PollFlags::RDHUP)], Some(&WATCH_INTERVAL)).is_ok_and(|ready| ready > 0) {
                break;
            }
            if control.is_finished() {
                let result = control
                    .join()
                    .unwrap_or_else(|_| Err(io::Error::other("a command panicked")));
                return result.map_err(RequestHostError::Control);
            }
            if self.memory.is_exceeded() {
                return Err(RequestHostError::Memory {
                    limit_bytes: self.memory.bytes,
                });
            }
            if watch == 0 {
                instances.drop_idle_instances();
            }
        }
        Ok(())
    }
}
