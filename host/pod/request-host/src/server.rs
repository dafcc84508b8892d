//! Serves HAProxy's connections. Each frame gets its own task, so a slow check does not delay the frames after it.

use std::{io, os::fd::AsFd as _, sync::Arc, time::Instant};

use haptic_request_api::control::UPLOAD_MARKER;
use rustix::io::Errno;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{UnixListener, UnixStream, unix::pipe},
    sync::mpsc,
};

use crate::{
    chain::{Call, Record},
    checks::Checks,
    message,
    report::LogLimit,
    spop::{self, Frame, FrameId},
};

const READ_BYTES: usize = 16 << 10;
/// The number of acknowledgements that wait for one write. HAProxy sends at most 20 frames ahead by default.
const PENDING_ACKS: usize = 32;

static CONNECTION_ERRORS: LogLimit = LogLimit::new();
static OVERSIZED_RESULTS: LogLimit = LogLimit::new();

struct Connection {
    /// A socket that is polled only for reading. A `UnixStream` would also wake the host whenever HAProxy reads.
    stream: pipe::Receiver,
    checks: Arc<Checks>,
    max_frame_bytes: usize,
    acks: mpsc::Sender<Vec<u8>>,
}

pub(crate) async fn serve(listener: UnixListener, checks: Arc<Checks>) {
    haptic_util::accept_until(listener, std::future::pending(), |stream, _| {
        let checks = Arc::clone(&checks);
        async move {
            if !checks.is_ready() {
                return;
            }
            // Other errors mean that HAProxy has closed the connection.
            if let Err(error) = Connection::serve(stream, checks).await
                && error.kind() == io::ErrorKind::InvalidData
                && let Some(suppressed) = CONNECTION_ERRORS.admit()
            {
                tracing::warn!(%error, suppressed, "the request host closed a connection from HAProxy");
            }
        }
    })
    .await;
}

async fn answer(checks: &Checks, id: FrameId, call: Call, mut record: Record, max_frame_bytes: usize) -> Vec<u8> {
    let started = Instant::now();
    let verdict = checks.run(call, &mut record).await;
    record.time = record.time.saturating_add(started.elapsed());
    let ack = message::acknowledge(id, &verdict, &record);
    if ack.frame_bytes() > max_frame_bytes {
        if let Some(suppressed) = OVERSIZED_RESULTS.admit() {
            tracing::warn!(
                checks = record.log,
                max_frame_bytes,
                suppressed,
                "the headers and the body of a request's checks do not fit into HAProxy's buffer; raise tune.bufsize"
            );
        }
        return message::reject(id);
    }
    ack.finish()
}

// === impl Connection ===

impl Connection {
    async fn serve(mut stream: UnixStream, checks: Arc<Checks>) -> io::Result<()> {
        let mut start = [0; UPLOAD_MARKER.len()];
        stream.read_exact(&mut start).await?;
        if start == UPLOAD_MARKER {
            return checks.uploads.receive(stream).await;
        }
        let stream = pipe::Receiver::from_owned_fd_unchecked(stream.into_std()?.into())?;
        let (acks, pending) = mpsc::channel(PENDING_ACKS);
        Self {
            stream,
            checks,
            max_frame_bytes: 0,
            acks,
        }
        .run(start.to_vec(), pending)
        .await
    }

    async fn run(mut self, mut input: Vec<u8>, mut pending: mpsc::Receiver<Vec<u8>>) -> io::Result<()> {
        let mut acks = Vec::new();
        // The length of an invalid frame is rejected without a wait for more.
        self.dispatch(&input).await?;
        loop {
            input.reserve(READ_BYTES);
            tokio::select! {
                biased;
                _ = pending.recv_many(&mut acks, PENDING_ACKS) => {
                    self.write(&acks.concat()).await?;
                    acks.clear();
                }
                count = self.stream.read_buf(&mut input) => {
                    if count? == 0 {
                        return Ok(());
                    }
                    let Some(parsed) = self.dispatch(&input).await? else { return Ok(()) };
                    input.drain(..parsed);
                }
            }
        }
    }

    async fn write(&self, bytes: &[u8]) -> io::Result<()> {
        let written = match rustix::io::write(&self.stream, bytes) {
            Err(Errno::AGAIN | Errno::INTR) => 0,
            written => written?,
        };
        if written < bytes.len() {
            let mut writer = pipe::Sender::from_owned_fd_unchecked(self.stream.as_fd().try_clone_to_owned()?)?;
            writer.write_all(&bytes[written..]).await?;
        }
        Ok(())
    }

    /// Handles the complete frames of `input`, and returns their length. Returns `None` if HAProxy disconnects.
    async fn dispatch(&mut self, input: &[u8]) -> io::Result<Option<usize>> {
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
        let mut parsed = 0;
        while let Some((frame, length)) = spop::parse(&input[parsed..]).map_err(invalid)? {
            parsed += length;
            match frame {
                Frame::Hello { max_frame_bytes } => {
                    self.max_frame_bytes = max_frame_bytes;
                    self.write(&spop::hello(max_frame_bytes)).await?;
                }
                Frame::Disconnect => return self.write(&spop::disconnect()).await.map(|()| None),
                Frame::Notify { id, arguments } => {
                    // The connection also carries the requests of other tenants, so it stays open.
                    let call = message::read_call(&arguments, length);
                    let checks = Arc::clone(&self.checks);
                    let acks = self.acks.clone();
                    let limit = self.max_frame_bytes;
                    tokio::spawn(async move {
                        let ack = match call {
                            Ok((call, record)) => answer(&checks, id, call, record, limit).await,
                            Err(_) => message::reject(id),
                        };
                        let _ = acks.send(ack).await;
                    });
                }
            }
        }
        Ok(Some(parsed))
    }
}
