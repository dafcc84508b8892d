//! Distinguishes a slow plugin from a busy machine.
//!
//! Deadlines are wall-clock time, so a call also times out while it waits for a CPU. Such a call is repeated with a
//! deadline that allows for the wait. The repetition counts only if its CPU time is within the plugin's timeout.
//!
//! Only the trial run at load time and the conformance harness repeat calls. A call in a render gets one deadline.

use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

/// Number of attempts before a timeout counts.
const TRIES: usize = 3;

/// The largest factor by which a repetition's deadline exceeds the timeout.
const MAX_DEADLINE_FACTOR: f64 = 64.0;

/// The result of a call and its duration, which for a repeated call excludes the wait for a CPU.
pub struct Timed<T> {
    pub result: T,
    pub elapsed: Duration,
}

/// Runs `call`, which takes its deadline and must do its work on this thread. Returns the first attempt's timeout if no
/// attempt finishes within `timeout`.
pub fn within<T>(timeout: Duration, mut call: impl FnMut(Duration) -> T, timed_out: impl Fn(&T) -> bool) -> Timed<T> {
    run_attempts(timeout, |deadline| Usage::measure(|| call(deadline)), timed_out)
}

fn run_attempts<T>(
    timeout: Duration,
    mut attempt: impl FnMut(Duration) -> (T, Usage),
    timed_out: impl Fn(&T) -> bool,
) -> Timed<T> {
    let (first, mut usage) = attempt(timeout);
    let first = Timed { result: first, elapsed: usage.wall };
    if !timed_out(&first.result) {
        return first;
    }
    for _ in 1..TRIES {
        let result;
        (result, usage) = attempt(usage.next_deadline(timeout));
        if !timed_out(&result) && usage.cpu <= timeout {
            return Timed { result, elapsed: usage.cpu };
        }
    }
    first
}

/// The time that one attempt took.
struct Usage {
    wall: Duration,
    cpu: Duration,
}

impl Usage {
    fn measure<T>(work: impl FnOnce() -> T) -> (T, Self) {
        let (started, cpu_before) = (Instant::now(), thread_cpu_time());
        let result = work();
        (result, Self { wall: started.elapsed(), cpu: thread_cpu_time().saturating_sub(cpu_before) })
    }

    /// Returns a deadline that leaves `timeout` of CPU time even if the wait for a CPU quadruples.
    fn next_deadline(&self, timeout: Duration) -> Duration {
        let wait = self.wall.saturating_sub(self.cpu);
        let factor = 1.0 + 4.0 * wait.div_duration_f64(self.cpu.max(Duration::from_micros(1)));
        Duration::try_from_secs_f64(timeout.as_secs_f64() * factor.min(MAX_DEADLINE_FACTOR)).unwrap_or(timeout)
    }
}

fn thread_cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(100);

    /// Simulates a call that needs `work_ms` of CPU time on a machine that gives it one part in `slowdown`. Returns the
    /// duration if it passes, and the deadlines of its attempts in milliseconds.
    fn simulate(work_ms: u64, slowdown: u32) -> (Option<Duration>, Vec<u128>) {
        let needed = Duration::from_millis(work_ms) * slowdown;
        let mut deadlines = Vec::new();
        let attempt = |deadline: Duration| {
            deadlines.push(deadline.as_millis());
            let wall = needed.min(deadline);
            (needed <= deadline, Usage { wall, cpu: wall / slowdown })
        };
        let Timed { result: finished, elapsed } = run_attempts(TIMEOUT, attempt, |finished| !finished);
        (finished.then_some(elapsed), deadlines)
    }

    #[test]
    fn call_that_finishes_is_not_repeated() {
        assert_eq!(simulate(30, 2), (Some(Duration::from_millis(60)), vec![100]));
    }

    #[test]
    fn waiting_for_a_cpu_does_not_count() {
        assert_eq!(simulate(100, 4), (Some(TIMEOUT), vec![100, 1300]));
    }

    #[test]
    fn slow_call_times_out_even_if_it_meets_the_longer_deadline() {
        assert_eq!(simulate(101, 4), (None, vec![100, 1300, 1300]));
    }

    #[test]
    fn idle_machine_does_not_extend_the_deadline() {
        assert_eq!(simulate(101, 1), (None, vec![100, 100, 100]));
    }

    #[test]
    fn deadline_has_an_upper_limit() {
        assert_eq!(simulate(50, 1000), (None, vec![100, 6400, 6400]));
    }

    #[test]
    fn blocked_thread_uses_less_cpu_time_than_wall_clock_time() {
        let (_sender, receiver) = mpsc::sync_channel::<()>(0);
        let (_, usage) = Usage::measure(|| receiver.recv_timeout(TIMEOUT));
        assert!(usage.cpu < usage.wall.saturating_sub(TIMEOUT / 2), "{:?} of {:?}", usage.cpu, usage.wall);
    }
}
