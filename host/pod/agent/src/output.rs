//! Reads HAProxy's standard output and error on a thread of its own, which waits for nothing but HAProxy.
//!
//! ```text
//! stdout pipe → records  → traffic metrics, spans, and the agent's standard output
//! stderr pipe → messages → the agent's log
//! ```

mod log_file;
mod messages;
mod notes;
mod raw;
mod records;
mod spans;

use std::{
    fs::File,
    io::{self, PipeReader, PipeWriter, Read as _},
    path::Path,
    sync::Arc,
    thread::JoinHandle,
};

use haptic_haproxy::process::{OutputPipes, PIPE_BYTES};
use haptic_otlp::SpanQueue;
use parking_lot::Mutex;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::{
    AgentMetrics, LineQueue,
    output::{log_file::LogFile, messages::Messages, records::Records},
    sensitive::SensitiveFiles,
};

/// Pause after each read, so that a busy HAProxy wakes the thread once for many lines.
const BATCH_INTERVAL: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 2_000_000,
};
/// Interval between reads of a log file, which cannot be polled.
const FILE_INTERVAL: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 250_000_000,
};

/// The reader of one HAProxy master's output. Dropping it reads the remaining output and stops the thread.
pub(crate) struct OutputReader {
    shared: Arc<OutputState>,
    /// The thread, and a pipe that stops it when closed.
    thread: Option<(JoinHandle<()>, PipeWriter)>,
}

struct OutputState {
    pipes: OutputPipes,
    parsers: Mutex<Parsers>,
}

struct Parsers {
    /// As large as a pipe, so that a read never ends within a write, and the next agent starts at a whole line.
    buffer: Vec<u8>,
    records: Records,
    messages: Messages,
    log_file: Option<LogFile>,
}

// === impl OutputReader ===

impl OutputReader {
    /// Starts reading `pipes`, and also `log_file` for an adopted HAProxy that writes to a file instead.
    pub(crate) fn spawn(
        pipes: OutputPipes,
        log_file: Option<&Path>,
        stdout: Option<LineQueue>,
        spans: Option<SpanQueue>,
        metrics: AgentMetrics,
        sensitive: SensitiveFiles,
    ) -> io::Result<Self> {
        let parsers = Parsers {
            buffer: vec![0; PIPE_BYTES],
            records: Records::new(stdout, spans, metrics),
            messages: Messages::new(sensitive),
            log_file: log_file.and_then(LogFile::open),
        };
        let shared = Arc::new(OutputState {
            pipes,
            parsers: Mutex::new(parsers),
        });
        let (stopped, stop) = io::pipe()?;
        let reader = shared.clone();
        let thread = std::thread::Builder::new()
            .name("haproxy-output".to_owned())
            .spawn(move || reader.run(&stopped))?;
        Ok(Self {
            shared,
            thread: Some((thread, stop)),
        })
    }

    /// Returns the beginning of HAProxy's standard error since the previous call.
    pub(crate) fn take_transcript(&self) -> String {
        self.shared.read();
        self.shared.parsers.lock().messages.take_transcript()
    }
}

impl Drop for OutputReader {
    fn drop(&mut self) {
        if let Some((thread, stop)) = self.thread.take() {
            drop(stop);
            // The panic hook has already reported a panic.
            let _ = thread.join();
        }
        self.shared.read();
    }
}

// === impl OutputState ===

impl OutputState {
    fn run(&self, stopped: &PipeReader) {
        let timeout = self.parsers.lock().log_file.is_some().then_some(&FILE_INTERVAL);
        let stop = || PollFd::new(stopped, PollFlags::IN);
        let readable = |pipe| PollFd::new(pipe, PollFlags::IN);
        loop {
            // After an error, such as an interruption, the reads find nothing and the loop polls again.
            let _ = poll(
                &mut [stop(), readable(&self.pipes.stdout), readable(&self.pipes.stderr)],
                timeout,
            );
            self.read();
            if poll(&mut [stop()], Some(&BATCH_INTERVAL)) == Ok(1) {
                return;
            }
        }
    }

    fn read(&self) {
        let Parsers {
            buffer,
            records,
            messages,
            log_file,
        } = &mut *self.parsers.lock();
        records.feed(available(&self.pipes.stdout, buffer));
        messages.feed(available(&self.pipes.stderr, buffer));
        // The file mixes both streams. HAProxy's own messages begin with their level.
        while let Some(lines) = log_file.as_mut().and_then(|file| file.read_lines(buffer)) {
            for line in lines.split_inclusive(|byte| *byte == b'\n') {
                if line.starts_with(b"[") {
                    messages.feed(line);
                } else {
                    records.feed(line);
                }
            }
        }
    }
}

/// Returns the content of a non-blocking pipe. An error means that it is empty.
fn available<'a>(mut pipe: &File, buffer: &'a mut [u8]) -> &'a [u8] {
    let length = pipe.read(buffer).unwrap_or(0);
    &buffer[..length]
}
