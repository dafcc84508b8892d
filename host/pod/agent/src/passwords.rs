//! Verifies passwords for HAProxy, whose own `crypt(3)` blocks a thread for each login.
//!
//! A client connects to a Unix socket, sends `NAMESPACE HEX(hash) HEX(password)\n`, and receives `valid`, `invalid` or
//! `busy` and a newline. No part of a request is logged.
//!
//! A `userlist` would also make HAProxy compute every hash at each load.

mod hash;
mod scheduler;

use std::{
    future::pending,
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use haptic_haproxy::process::check_socket_path;
use haptic_util::{ConnectionLimit, ConnectionSlot, accept_until};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{UnixListener, UnixStream},
    task::JoinSet,
    time::timeout,
};
use tracing::warn;

use crate::{
    passwords::{hash::PasswordHash, scheduler::Scheduler},
    serve::bind_owner_only,
    sizing::Sizing,
};

/// The name is as long as those of HAProxy's own sockets, so it fits wherever they do.
const SOCKET_NAME: &str = "verify.sock";
/// Maximum number of connections. An additional one displaces the oldest that has not sent its request.
const MAX_CONNECTIONS: usize = 256;
/// Timeout for reading a request, and for writing its response.
const IO_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_REQUEST_BYTES: u64 = 2048;
const MAX_PASSWORD_BYTES: usize = 256;

/// The server of the password socket. Dropping it closes the socket.
pub(crate) struct PasswordServer {
    socket: PathBuf,
    scheduler: Arc<Scheduler>,
    /// The task that accepts connections, if there is one.
    listener: Mutex<JoinSet<()>>,
}

struct PasswordRequest {
    namespace: String,
    hash: PasswordHash,
    password: Vec<u8>,
}

#[derive(Clone, Copy)]
enum PasswordVerdict {
    Valid,
    Invalid,
    /// The password was not verified.
    Busy,
}

// === impl PasswordServer ===

impl PasswordServer {
    pub(crate) fn new(run_dir: &Path, sizing: Sizing) -> Self {
        let socket = run_dir.join(SOCKET_NAME);
        // A relative path also works, because HAProxy then inherits the agent's working directory.
        let absolute = std::path::absolute(&socket)
            .ok()
            .filter(|path| check_socket_path(path).is_ok());
        Self {
            socket: absolute.unwrap_or(socket),
            scheduler: Arc::new(Scheduler::new(sizing.threads, sizing.limits.cpu_millicores)),
            listener: Mutex::default(),
        }
    }

    /// Creates the socket unless it is already served, and returns its path. Returns `None` if it cannot be created.
    pub(crate) fn listen(&self) -> Option<PathBuf> {
        let mut task = self.listener.lock();
        if task.is_empty() || !self.socket.exists() {
            let failed = |error: &io::Error| {
                let path = self.socket.display();
                warn!(%error, %path, "could not create the password socket; HAProxy's threads compute the hashes");
            };
            let listener = bind_owner_only(&self.socket).inspect_err(failed).ok()?;
            *task = JoinSet::new();
            task.spawn(serve(listener, self.scheduler.clone()));
        }
        Some(self.socket.clone())
    }
}

async fn serve(listener: UnixListener, scheduler: Arc<Scheduler>) {
    let connections = ConnectionLimit::new(MAX_CONNECTIONS);
    let handle = |mut stream: UnixStream, _| {
        let slot = connections.admit();
        let scheduler = scheduler.clone();
        async move {
            let verdict = match &slot {
                Some(slot) => verify(&mut stream, slot, &scheduler).await,
                None => PasswordVerdict::Busy,
            };
            // The client may have disconnected.
            let _ = timeout(IO_TIMEOUT, stream.write_all(verdict.line())).await;
        }
    };
    accept_until(listener, pending(), handle).await;
}

async fn verify(stream: &mut UnixStream, slot: &ConnectionSlot, scheduler: &Scheduler) -> PasswordVerdict {
    let mut reader = BufReader::new(stream.take(MAX_REQUEST_BYTES));
    let mut line = Vec::new();
    // Clients cache `invalid`, so a request that is merely late must not get it.
    tokio::select! {
        biased;
        () = slot.evicted() => return PasswordVerdict::Busy,
        read = timeout(IO_TIMEOUT, reader.read_until(b'\n', &mut line)) => if !matches!(read, Ok(Ok(_))) {
            return PasswordVerdict::Busy;
        },
    }
    let Some(PasswordRequest {
        namespace,
        hash,
        password,
    }) = PasswordRequest::parse(&line)
    else {
        return PasswordVerdict::Invalid;
    };
    match slot
        .busy(scheduler.run(&namespace, move || hash.matches(&password)))
        .await
    {
        Some(true) => PasswordVerdict::Valid,
        Some(false) => PasswordVerdict::Invalid,
        None => PasswordVerdict::Busy,
    }
}

// === impl PasswordRequest ===

impl PasswordRequest {
    fn parse(line: &[u8]) -> Option<Self> {
        let fields: Vec<_> = str::from_utf8(line).ok()?.strip_suffix('\n')?.split(' ').collect();
        let [namespace, hash, password] = fields[..] else {
            return None;
        };
        let hash = PasswordHash::parse(str::from_utf8(&hex::decode(hash).ok()?).ok()?)?;
        let password = hex::decode(password).ok()?;
        // crypt(3) takes a C string, so no hash is that of a password with a NUL byte.
        let is_valid = !namespace.is_empty() && password.len() <= MAX_PASSWORD_BYTES && !password.contains(&0);
        is_valid.then(|| Self {
            namespace: namespace.to_owned(),
            hash,
            password,
        })
    }
}

// === impl PasswordVerdict ===

impl PasswordVerdict {
    fn line(self) -> &'static [u8] {
        match self {
            Self::Valid => b"valid\n",
            Self::Invalid => b"invalid\n",
            Self::Busy => b"busy\n",
        }
    }
}
