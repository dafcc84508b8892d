//! Distinguishes a slow plugin from a busy machine.
//!
//! Deadlines are wall-clock time, so a call also times out while it waits for a CPU. Such a call is repeated with a
//! deadline that allows for the wait. The repetition counts only if its CPU time is within the plugin's timeout.

use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

/// Number of attempts before a timeout counts.
pub(crate) const TRIES: usize = 3;

/// The largest factor by which a repetition's deadline exceeds the timeout.
const MAX_DEADLINE_FACTOR: f64 = 64.0;

/// The result of a call and its duration, which for a repeated call excludes the wait for a CPU.
pub(crate) struct Timed<T> {
    pub(crate) result: T,
    pub(crate) elapsed: Duration,
}

/// Runs `call`, which takes its deadline and must do its work on this thread. Returns the first attempt's timeout if no
/// attempt finishes within `timeout`.
pub(crate) fn within<T>(
    timeout: Duration,
    mut call: impl FnMut(Duration) -> T,
    timed_out: impl Fn(&T) -> bool,
) -> Timed<T> {
    let (first, mut usage) = Usage::measure(|| call(timeout));
    let first = Timed { result: first, elapsed: usage.wall };
    if !timed_out(&first.result) {
        return first;
    }
    for _ in 1..TRIES {
        let deadline = usage.next_deadline(timeout);
        let result;
        (result, usage) = Usage::measure(|| call(deadline));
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
    use std::thread;

    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(20);

    fn compute_for(duration: Duration) {
        let until = thread_cpu_time() + duration;
        while thread_cpu_time() < until {}
    }

    #[test]
    fn call_that_finishes_is_not_repeated() {
        let mut deadlines = Vec::new();
        within(TIMEOUT, |deadline| deadlines.push(deadline), |()| false);
        assert_eq!(deadlines, [TIMEOUT]);
    }

    #[test]
    fn waiting_for_a_cpu_does_not_count() {
        let wait = 2 * TIMEOUT;
        let call = |deadline| {
            thread::sleep(wait);
            (deadline > wait).then_some("report")
        };
        let Timed { result, elapsed } = within(TIMEOUT, call, Option::is_none);
        assert_eq!(result, Some("report"));
        assert!(elapsed <= TIMEOUT, "{elapsed:?}");
    }

    #[test]
    fn slow_call_times_out_even_if_it_meets_the_longer_deadline() {
        let mut finished = 0;
        let call = |deadline| {
            if deadline == TIMEOUT {
                thread::sleep(TIMEOUT);
                return None;
            }
            compute_for(TIMEOUT + TIMEOUT / 4);
            finished += 1;
            Some("report")
        };
        assert_eq!(within(TIMEOUT, call, Option::is_none).result, None);
        assert!(finished > 0);
    }

    #[test]
    fn deadline_grows_with_the_wait_up_to_a_limit() {
        let second = Duration::from_secs(1);
        for (wall, cpu, deadline) in [(100, 100, 1), (100, 50, 5), (100, 25, 13), (100, 1, 64), (100, 0, 64)] {
            let usage = Usage { wall: Duration::from_millis(wall), cpu: Duration::from_millis(cpu) };
            assert_eq!(usage.next_deadline(second), second * deadline, "{cpu} of {wall} ms");
        }
    }
}
