//! Waits for the process of a configuration check, with a timeout and cancellation.

use std::{
    io::{self, Read},
    os::fd::{AsFd, BorrowedFd},
    process::{Child, ExitStatus},
    time::{Duration, Instant},
};

use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    process::{Pid, PidfdFlags, Signal, kill_process_group, pidfd_open},
};

use crate::config_check::{Cancellation, progress::Progress};

/// Multiple of its time limit that a CPU-starved check may take.
const STARVATION_FACTOR: u32 = 12;
/// Minimum extension of a deadline.
const MIN_EXTENSION: Duration = Duration::from_millis(100);
/// Interval at which the exit of a process without a pidfd is polled.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(5);

pub(super) struct FinishedCheck {
    pub(super) outcome: ConfigCheckExit,
    pub(super) output: Vec<u8>,
}

pub(super) enum ConfigCheckExit {
    Exited(ExitStatus),
    /// The check used up its time, by computing or by blocking.
    TimedOut,
    /// The check got only this much CPU time, even after every extension.
    Starved {
        cpu: Duration,
    },
    Cancelled,
}

/// A guard that kills the child's process group and reaps the child on drop.
struct Group(Child);

/// Collects the standard output and error of `child` until it exits, times out or is cancelled. The child must lead its
/// process group.
pub(super) fn until_exit(
    child: Child,
    limit: Duration,
    output_bytes: usize,
    cancellation: &Cancellation,
) -> io::Result<FinishedCheck> {
    let mut group = Group(child);
    let mut stderr = group.0.stderr.take().expect("standard error is piped");
    let mut stdout = group.0.stdout.take().expect("standard output is piped");
    rustix::io::ioctl_fionbio(&stderr, true)?;
    rustix::io::ioctl_fionbio(&stdout, true)?;
    // Older versions of gVisor and some seccomp profiles have no `pidfd_open`.
    let pidfd = pidfd_open(group.pid(), PidfdFlags::empty()).ok();
    let exit = pidfd.as_ref().map(AsFd::as_fd);
    let mut output = Vec::new();
    let started = Instant::now();
    let mut deadline = started + limit;
    let mut was_blocked = false;
    let outcome = loop {
        if cancellation.is_cancelled() {
            break ConfigCheckExit::Cancelled;
        }
        if Instant::now() >= deadline {
            let Progress { cpu, runnable } = Progress::for_group(group.0.id());
            // One sample is not enough: the check may have been waiting for this thread to read its output.
            if cpu >= limit || (was_blocked && !runnable) {
                break ConfigCheckExit::TimedOut;
            }
            if started.elapsed() >= limit.saturating_mul(STARVATION_FACTOR) {
                break ConfigCheckExit::Starved { cpu };
            }
            was_blocked = !runnable;
            let unused = if runnable {
                limit.saturating_sub(cpu)
            } else {
                Duration::ZERO
            };
            deadline = Instant::now() + unused.max(MIN_EXTENSION);
        }
        wait(&[stderr.as_fd(), stdout.as_fd()], exit, cancellation, deadline)?;
        let more = drain(&mut stderr, &mut output, output_bytes)? | drain(&mut stdout, &mut output, output_bytes)?;
        if let Some(status) = group.0.try_wait()? {
            drain(&mut stderr, &mut output, output_bytes)?;
            drain(&mut stdout, &mut output, output_bytes)?;
            break ConfigCheckExit::Exited(status);
        }
        if !more {
            // Both pipes are closed, so polling them would spin.
            wait(&[], exit, cancellation, deadline)?;
        }
    };
    Ok(FinishedCheck { outcome, output })
}

/// Waits until a pipe is readable, the process exits, the check is cancelled or the deadline passes. May return early.
fn wait(
    pipes: &[BorrowedFd<'_>],
    exit: Option<BorrowedFd<'_>>,
    cancellation: &Cancellation,
    deadline: Instant,
) -> io::Result<()> {
    let watched = pipes.iter().copied().chain(exit).chain(cancellation.event());
    let mut fds: Vec<_> = watched.map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN)).collect();
    let left = deadline.saturating_duration_since(Instant::now());
    let left = if exit.is_some() {
        left
    } else {
        left.min(EXIT_POLL_INTERVAL)
    };
    let left = Timespec {
        tv_sec: left.as_secs().cast_signed(),
        tv_nsec: i64::from(left.subsec_nanos()),
    };
    match poll(&mut fds, Some(&left)) {
        Ok(_) | Err(rustix::io::Errno::INTR) => Ok(()),
        Err(errno) => Err(errno.into()),
    }
}

/// Reads the available data, keeping at most `max_bytes` in total. Returns whether the pipe is still open.
fn drain(pipe: &mut impl Read, output: &mut Vec<u8>, max_bytes: usize) -> io::Result<bool> {
    let mut chunk = [0; 8192];
    // The loop is bounded so that a child that never stops writing cannot delay the deadline check.
    for _ in 0..64 {
        match pipe.read(&mut chunk) {
            Ok(0) => return Ok(false),
            Ok(count) => output.extend_from_slice(&chunk[..count.min(max_bytes.saturating_sub(output.len()))]),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(true),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(true)
}

// === impl Group ===

impl Group {
    fn pid(&self) -> Pid {
        Pid::from_child(&self.0)
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // This is safe after the leader was reaped: the group exists only while it has members, and until then its ID
        // is not reused.
        let _ = kill_process_group(self.pid(), Signal::KILL);
        let _ = self.0.wait();
    }
}
