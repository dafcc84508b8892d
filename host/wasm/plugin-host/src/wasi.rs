//! A stubbed WASI for plugins: no files or environment, no blocking, and frozen clocks unless they are granted.
//!
//! Most of it is `wasmtime-wasi` with an empty context. Streams and polling are reimplemented, because the synchronous
//! originals block the thread where an epoch cannot interrupt it. Here, every pollable is ready, every write succeeds
//! and every read is at EOF. [`crate::network`] denies sockets and HTTP. Importing another WASI interface fails the load with
//! an error that names it.
//!
//! A request handler reads its data files through haptic's own interface, because pure plugins have no WASI.

use std::{future, pin::Pin, sync::Arc, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;
use wasmtime::component::{HasData, Linker, Resource, ResourceTable};
use wasmtime_wasi::{
    HostMonotonicClock, HostWallClock, WasiCtx,
    cli::{IsTerminal, StdinStream, StdoutStream, WasiCli, WasiCliView as _},
    clocks::{WasiClocks, WasiClocksView as _},
    filesystem::{WasiFilesystem, WasiFilesystemView as _},
    p2::{
        InputStream, OutputStream, Pollable, StreamError, StreamResult,
        bindings::{cli, clocks, filesystem, random, sync},
    },
    random::{Deterministic, WasiRandom, WasiRandomCtx, WasiRandomView as _},
};
use wasmtime_wasi_io::{
    bindings::wasi::io::error,
    poll::DynPollable,
    streams::{DynInputStream, DynOutputStream},
};

use crate::call::Call;

use sync::io::{poll, streams};

/// Maximum size of one stream write.
const WRITE_BYTES: usize = 64 << 10;

/// Maximum amount of a guest's stderr to keep for diagnosing a panic.
const STDERR_BYTES: usize = 2 << 10;

/// Maximum number of pseudo-random bytes per request.
const RANDOM_BYTES: u64 = 64 << 10;

/// The start of a guest's stderr, which contains its panic message.
#[derive(Clone, Default)]
pub(crate) struct Stderr(Arc<Mutex<Vec<u8>>>);

/// The sources of time and random numbers. By default, they give every instance the same values.
#[derive(Clone)]
pub(crate) struct Sources {
    /// `None` for the real time.
    pub(crate) clock: Option<ManualClock>,
    pub(crate) real_random: bool,
}

/// A clock that stays at the Unix epoch until it is set.
#[derive(Clone, Default)]
pub struct ManualClock(Arc<Mutex<Duration>>);

/// The supported interfaces, in any 0.2.x version. Must match [`link`].
pub(crate) const OFFERED: [&str; 20] = [
    "wasi:io/error",
    "wasi:io/poll",
    "wasi:io/streams",
    "wasi:clocks/wall-clock",
    "wasi:clocks/monotonic-clock",
    "wasi:random/random",
    "wasi:random/insecure",
    "wasi:random/insecure-seed",
    "wasi:cli/exit",
    "wasi:cli/environment",
    "wasi:cli/stdin",
    "wasi:cli/stdout",
    "wasi:cli/stderr",
    "wasi:cli/terminal-input",
    "wasi:cli/terminal-output",
    "wasi:cli/terminal-stdin",
    "wasi:cli/terminal-stdout",
    "wasi:cli/terminal-stderr",
    "wasi:filesystem/preopens",
    "wasi:filesystem/types",
];

/// Creates an empty context.
pub(crate) fn context(stderr: &Stderr, sources: &Sources) -> WasiCtx {
    let mut builder = WasiCtx::builder();
    builder
        .stdin(NullStream)
        .stdout(NullStream)
        .stderr(stderr.clone())
        .allow_tcp(false)
        .allow_udp(false)
        .allow_ip_name_lookup(false)
        .max_random_size(RANDOM_BYTES);
    if let Some(clock) = &sources.clock {
        builder.wall_clock(clock.clone()).monotonic_clock(clock.clone());
    }
    if !sources.real_random {
        builder
            .secure_random(Deterministic::new(b"haptic".to_vec()))
            .insecure_random(Deterministic::new(b"haptic".to_vec()))
            .insecure_random_seed(0);
    }
    builder.build()
}

/// Adds the interfaces that a standard `wasm32-wasip2` build imports to the linker.
pub(crate) fn link(linker: &mut Linker<Call>) -> wasmtime::Result<()> {
    error::add_to_linker::<Call, Io>(linker, |call| NonBlockingIo(&mut call.table))?;
    poll::add_to_linker::<Call, Io>(linker, |call| NonBlockingIo(&mut call.table))?;
    streams::add_to_linker::<Call, Io>(linker, |call| NonBlockingIo(&mut call.table))?;
    clocks::wall_clock::add_to_linker::<Call, WasiClocks>(linker, Call::clocks)?;
    clocks::monotonic_clock::add_to_linker::<Call, WasiClocks>(linker, Call::clocks)?;
    random::random::add_to_linker::<Call, WasiRandom>(linker, draw_random)?;
    random::insecure::add_to_linker::<Call, WasiRandom>(linker, draw_random)?;
    random::insecure_seed::add_to_linker::<Call, WasiRandom>(linker, Call::random)?;
    cli::exit::add_to_linker::<Call, WasiCli>(linker, Call::cli)?;
    cli::environment::add_to_linker::<Call, WasiCli>(linker, Call::cli)?;
    cli::stdin::add_to_linker::<Call, WasiCli>(linker, Call::cli)?;
    cli::stdout::add_to_linker::<Call, WasiCli>(linker, Call::cli)?;
    cli::stderr::add_to_linker::<Call, WasiCli>(linker, Call::cli)?;
    cli::terminal_input::add_to_linker::<Call, WasiCli>(linker, Call::cli)?;
    cli::terminal_output::add_to_linker::<Call, WasiCli>(linker, Call::cli)?;
    cli::terminal_stdin::add_to_linker::<Call, WasiCli>(linker, Call::cli)?;
    cli::terminal_stdout::add_to_linker::<Call, WasiCli>(linker, Call::cli)?;
    cli::terminal_stderr::add_to_linker::<Call, WasiCli>(linker, Call::cli)?;
    filesystem::preopens::add_to_linker::<Call, WasiFilesystem>(linker, Call::filesystem)?;
    sync::filesystem::types::add_to_linker::<Call, WasiFilesystem>(linker, Call::filesystem)
}

fn draw_random(call: &mut Call) -> &mut WasiRandomCtx {
    call.has_drawn_random = true;
    call.random()
}

struct Io;

impl HasData for Io {
    type Data<'a> = NonBlockingIo<'a>;
}

/// Stream and poll implementations that never block.
struct NonBlockingIo<'a>(&'a mut ResourceTable);

/// A stream that discards writes and is always at EOF.
struct NullStream;

// === impl Stderr ===

impl Stderr {
    /// Returns the captured output as text.
    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.0.lock()).into_owned()
    }

    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}

impl IsTerminal for Stderr {
    fn is_terminal(&self) -> bool {
        false
    }
}

impl StdoutStream for Stderr {
    fn async_stream(&self) -> Box<dyn tokio::io::AsyncWrite + Send + Sync> {
        Box::new(tokio::io::sink())
    }

    fn p2_stream(&self) -> Box<dyn OutputStream> {
        Box::new(self.clone())
    }
}

impl Pollable for Stderr {
    fn ready<'a, 'b>(&'a mut self) -> Pin<Box<dyn Future<Output = ()> + Send + 'b>>
    where
        'a: 'b,
        Self: 'b,
    {
        Box::pin(future::ready(()))
    }
}

impl OutputStream for Stderr {
    fn write(&mut self, bytes: Bytes) -> StreamResult<()> {
        let mut buffer = self.0.lock();
        let count = STDERR_BYTES.saturating_sub(buffer.len()).min(bytes.len());
        buffer.extend_from_slice(&bytes[..count]);
        Ok(())
    }

    fn flush(&mut self) -> StreamResult<()> {
        Ok(())
    }

    fn check_write(&mut self) -> StreamResult<usize> {
        Ok(WRITE_BYTES)
    }
}

// === impl NullStream ===

impl IsTerminal for NullStream {
    fn is_terminal(&self) -> bool {
        false
    }
}

impl StdinStream for NullStream {
    fn async_stream(&self) -> Box<dyn tokio::io::AsyncRead + Send + Sync> {
        Box::new(tokio::io::empty())
    }

    fn p2_stream(&self) -> Box<dyn InputStream> {
        Box::new(Self)
    }
}

impl StdoutStream for NullStream {
    fn async_stream(&self) -> Box<dyn tokio::io::AsyncWrite + Send + Sync> {
        Box::new(tokio::io::sink())
    }

    fn p2_stream(&self) -> Box<dyn OutputStream> {
        Box::new(Self)
    }
}

impl Pollable for NullStream {
    fn ready<'a, 'b>(&'a mut self) -> Pin<Box<dyn Future<Output = ()> + Send + 'b>>
    where
        'a: 'b,
        Self: 'b,
    {
        Box::pin(future::ready(()))
    }
}

impl InputStream for NullStream {
    fn read(&mut self, _: usize) -> StreamResult<Bytes> {
        Err(StreamError::Closed)
    }
}

impl OutputStream for NullStream {
    fn write(&mut self, _: Bytes) -> StreamResult<()> {
        Ok(())
    }

    fn flush(&mut self) -> StreamResult<()> {
        Ok(())
    }

    fn check_write(&mut self) -> StreamResult<usize> {
        Ok(WRITE_BYTES)
    }
}

// === impl ManualClock ===

impl ManualClock {
    pub fn set(&self, since_epoch: Duration) {
        *self.0.lock() = since_epoch;
    }
}

impl Default for Sources {
    fn default() -> Self {
        Self {
            clock: Some(ManualClock::default()),
            real_random: false,
        }
    }
}

impl HostWallClock for ManualClock {
    fn resolution(&self) -> Duration {
        Duration::from_secs(1)
    }

    fn now(&self) -> Duration {
        *self.0.lock()
    }
}

impl HostMonotonicClock for ManualClock {
    fn resolution(&self) -> u64 {
        1_000_000_000
    }

    fn now(&self) -> u64 {
        // Go's runtime does not start at 0.
        self.0.lock().as_nanos().max(1).try_into().unwrap_or(u64::MAX)
    }
}

// === impl NonBlockingIo ===

impl error::Host for NonBlockingIo<'_> {}

impl error::HostError for NonBlockingIo<'_> {
    fn to_debug_string(&mut self, error: Resource<wasmtime::Error>) -> wasmtime::Result<String> {
        Ok(self.0.get(&error)?.to_string())
    }

    fn drop(&mut self, error: Resource<wasmtime::Error>) -> wasmtime::Result<()> {
        self.0.delete(error)?;
        Ok(())
    }
}

impl poll::Host for NonBlockingIo<'_> {
    fn poll(&mut self, pollables: Vec<Resource<DynPollable>>) -> wasmtime::Result<Vec<u32>> {
        let count = u32::try_from(pollables.len())?;
        if count == 0 {
            return Err(wasmtime::Error::msg("polled an empty list"));
        }
        Ok((0..count).collect())
    }
}

impl poll::HostPollable for NonBlockingIo<'_> {
    fn ready(&mut self, _: Resource<DynPollable>) -> wasmtime::Result<bool> {
        Ok(true)
    }

    fn block(&mut self, _: Resource<DynPollable>) -> wasmtime::Result<()> {
        Ok(())
    }

    fn drop(&mut self, pollable: Resource<DynPollable>) -> wasmtime::Result<()> {
        wasmtime_wasi_io::bindings::wasi::io::poll::HostPollable::drop(self.0, pollable)
    }
}

impl streams::Host for NonBlockingIo<'_> {
    fn convert_stream_error(&mut self, error: StreamError) -> wasmtime::Result<streams::StreamError> {
        match error {
            StreamError::Closed => Ok(streams::StreamError::Closed),
            StreamError::LastOperationFailed(error) => {
                Ok(streams::StreamError::LastOperationFailed(self.0.push(error)?))
            }
            StreamError::Trap(error) => Err(error),
        }
    }
}

impl streams::HostInputStream for NonBlockingIo<'_> {
    fn read(&mut self, stream: Resource<DynInputStream>, length: u64) -> StreamResult<Vec<u8>> {
        let length = usize::try_from(length).map_or(WRITE_BYTES, |length| length.min(WRITE_BYTES));
        Ok(self.0.get_mut(&stream)?.read(length)?.to_vec())
    }

    fn blocking_read(&mut self, stream: Resource<DynInputStream>, length: u64) -> StreamResult<Vec<u8>> {
        self.read(stream, length)
    }

    fn skip(&mut self, stream: Resource<DynInputStream>, length: u64) -> StreamResult<u64> {
        Ok(self.read(stream, length)?.len() as u64)
    }

    fn blocking_skip(&mut self, stream: Resource<DynInputStream>, length: u64) -> StreamResult<u64> {
        self.skip(stream, length)
    }

    fn subscribe(&mut self, stream: Resource<DynInputStream>) -> wasmtime::Result<Resource<DynPollable>> {
        wasmtime_wasi_io::poll::subscribe(self.0, stream)
    }

    fn drop(&mut self, stream: Resource<DynInputStream>) -> wasmtime::Result<()> {
        self.0.delete(stream)?;
        Ok(())
    }
}

impl streams::HostOutputStream for NonBlockingIo<'_> {
    fn check_write(&mut self, stream: Resource<DynOutputStream>) -> StreamResult<u64> {
        Ok(self.0.get_mut(&stream)?.check_write()? as u64)
    }

    fn write(&mut self, stream: Resource<DynOutputStream>, bytes: Vec<u8>) -> StreamResult<()> {
        self.0.get_mut(&stream)?.write(bytes.into())
    }

    fn blocking_write_and_flush(&mut self, stream: Resource<DynOutputStream>, bytes: Vec<u8>) -> StreamResult<()> {
        self.write(stream, bytes)
    }

    fn subscribe(&mut self, stream: Resource<DynOutputStream>) -> wasmtime::Result<Resource<DynPollable>> {
        wasmtime_wasi_io::poll::subscribe(self.0, stream)
    }

    fn write_zeroes(&mut self, stream: Resource<DynOutputStream>, length: u64) -> StreamResult<()> {
        let length = usize::try_from(length).map_or(WRITE_BYTES, |length| length.min(WRITE_BYTES));
        self.write(stream, vec![0; length])
    }

    fn blocking_write_zeroes_and_flush(&mut self, stream: Resource<DynOutputStream>, length: u64) -> StreamResult<()> {
        self.write_zeroes(stream, length)
    }

    fn flush(&mut self, _: Resource<DynOutputStream>) -> StreamResult<()> {
        Ok(())
    }

    fn blocking_flush(&mut self, _: Resource<DynOutputStream>) -> StreamResult<()> {
        Ok(())
    }

    fn splice(&mut self, _: Resource<DynOutputStream>, _: Resource<DynInputStream>, _: u64) -> StreamResult<u64> {
        // Every input stream is at EOF.
        Err(StreamError::Closed)
    }

    fn blocking_splice(
        &mut self,
        to: Resource<DynOutputStream>,
        from: Resource<DynInputStream>,
        length: u64,
    ) -> StreamResult<u64> {
        self.splice(to, from, length)
    }

    fn drop(&mut self, stream: Resource<DynOutputStream>) -> wasmtime::Result<()> {
        self.0.delete(stream)?;
        Ok(())
    }
}
