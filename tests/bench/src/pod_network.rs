//! HTTP clients that run in a pod's network namespace.
//!
//! The test proxy passes each request through two processes, which would compete for CPU with the system under test and
//! add to the measured latency.

use std::{
    fs::File,
    io::ErrorKind,
    net::SocketAddr,
    os::fd::AsFd as _,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    Connection, HttpResponse, Load, Target,
    tls::{self, Sni},
};
use rustix::{
    thread::{LinkNameSpaceType, move_into_link_name_space},
    time::{Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime},
};
use tokio::{
    net::unix::pipe,
    runtime::{Builder, Handle, Runtime},
};

const TIMEOUT: Duration = Duration::from_mins(1);
/// Polling interval while waiting for a response. Busy polling would take CPU from the system under test, and a longer
/// interval would dominate the measurement.
const POLL_INTERVAL: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 500_000,
};
const MAX_PAUSE: Duration = Duration::from_millis(2);

/// A runtime whose threads all run in one pod's network namespace.
pub(crate) struct PodNetwork {
    /// `None` only during drop.
    runtime: Option<Runtime>,
    http: SocketAddr,
}

/// A sub-millisecond timer, backed by a timerfd that is read like a pipe. Tokio's timer has a resolution of 1 ms, which
/// is a large part of the measured latency.
#[derive(Clone)]
struct PollTimer(Arc<pipe::Receiver>);

/// A client that polls over a single connection.
pub(crate) struct Client {
    runtime: Handle,
    poller: Poller,
}

/// The response that shows that a change is active.
pub(crate) enum Expected {
    /// An HTTP response from any backend pod.
    AnyPod,
    /// An HTTP response from the pod with this name.
    Pod(String),
    /// An HTTPS response from any backend pod, with this certificate in DER.
    Certificate(Vec<u8>),
}

#[derive(Clone)]
struct Poller {
    address: SocketAddr,
    https_port: u16,
    timer: PollTimer,
    connection: Arc<tokio::sync::Mutex<Option<Connection>>>,
}

// === impl PodNetwork ===

impl PodNetwork {
    /// Enters the network namespace of the process `pid`, which serves HTTP on `http`.
    pub(crate) fn enter(pid: i32, http: SocketAddr) -> Result<Self> {
        let network = File::open(format!("/proc/{pid}/ns/net")).context("opening the pod's network namespace")?;
        let enter = move || {
            move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network))
                .expect("root can enter any network namespace");
        };
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .on_thread_start(enter)
            .build()?;
        Ok(Self {
            runtime: Some(runtime),
            http,
        })
    }

    pub(crate) fn client(&self, https_port: u16) -> Result<Client> {
        let runtime = self.handle();
        let timer = {
            let _guard = runtime.enter();
            PollTimer::new()?
        };
        let poller = Poller {
            address: self.http,
            https_port,
            timer,
            connection: Arc::default(),
        };
        Ok(Client { runtime, poller })
    }

    pub(crate) fn load(&self, targets: &[Target]) -> Load {
        let handle = self.handle();
        let _guard = handle.enter();
        Load::start(self.http, targets)
    }

    fn handle(&self) -> Handle {
        self.runtime
            .as_ref()
            .expect("the runtime is present until drop")
            .handle()
            .clone()
    }
}

impl Drop for PodNetwork {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

// === impl PollTimer ===

impl PollTimer {
    /// Creates the timer. Must be called in a runtime context.
    fn new() -> Result<Self> {
        let timer = timerfd_create(
            TimerfdClockId::Monotonic,
            TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC,
        )?;
        Ok(Self(Arc::new(pipe::Receiver::from_owned_fd_unchecked(timer)?)))
    }

    async fn wait(&self) -> Result<()> {
        let once = Itimerspec {
            it_interval: Timespec::default(),
            it_value: POLL_INTERVAL,
        };
        timerfd_settime(&*self.0, TimerfdTimerFlags::empty(), &once)?;
        loop {
            self.0.readable().await?;
            match self.0.try_read(&mut [0; 8]) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                read => return Ok(read.map(drop)?),
            }
        }
    }
}

// === impl Client ===

impl Client {
    /// Returns the time of the first response for `host` that meets the expectation.
    pub(crate) async fn wait_for(&self, host: &str, expected: Expected) -> Result<Instant> {
        let poller = self.poller.clone();
        let host = host.to_owned();
        self.runtime
            .spawn(async move { poller.wait_for(&host, &expected).await })
            .await?
    }
}

// === impl Poller ===

impl Poller {
    async fn wait_for(&self, host: &str, expected: &Expected) -> Result<Instant> {
        let start = Instant::now();
        loop {
            let sent = Instant::now();
            let Err(error) = self.check(host, expected).await else {
                return Ok(Instant::now());
            };
            let elapsed = start.elapsed();
            if elapsed > TIMEOUT {
                return Err(error.context(format!("{host} was not served as expected within {TIMEOUT:?}")));
            }
            // Polling competes with the change for the CPU, so it pauses for as long as the request took, within limits.
            let pause = sent.elapsed().min(MAX_PAUSE).max(elapsed / 20);
            self.timer.wait().await?;
            while start.elapsed() < elapsed + pause {
                self.timer.wait().await?;
            }
        }
    }

    async fn check(&self, host: &str, expected: &Expected) -> Result<()> {
        let response = match expected {
            Expected::AnyPod | Expected::Pod(_) => self.get(host).await?,
            Expected::Certificate(der) => {
                let address = SocketAddr::new(self.address.ip(), self.https_port);
                let (response, leaf) = tls::get(address, Sni::Name(host), host).await?;
                ensure!(leaf[..] == der[..], "the server presented another certificate");
                response
            }
        };
        let pod = response
            .pod()
            .with_context(|| format!("the response has status {}", response.status))?;
        if let Expected::Pod(name) = expected {
            ensure!(pod == *name, "{pod} responded instead of {name}");
        }
        Ok(())
    }

    async fn get(&self, host: &str) -> Result<HttpResponse> {
        let mut cached = self.connection.lock().await;
        let mut connection = match cached.take() {
            Some(connection) if !connection.closed_while_idle() => connection,
            _ => Connection::open(self.address).await?,
        };
        let response = connection
            .request(&format!("GET / HTTP/1.1\r\nHost: {host}\r\n\r\n"))
            .await?;
        if !response.wants_close() {
            *cached = Some(connection);
        }
        Ok(response)
    }
}
