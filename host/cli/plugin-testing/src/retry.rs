//! Distinguishes a slow plugin from a busy machine.
//!
//! Deadlines are wall-clock time, so a call can time out because it waited for a CPU. It is therefore repeated with a
//! deadline that guarantees its whole timeout in CPU time. The repetition counts only if it needs no more than that.

use std::time::{Duration, Instant};

use haptic_plugin_host::{GUARANTEED_CPU_DIVISOR, thread_cpu_time};

/// The result of a call and its duration, which for a repeated call excludes the wait for a CPU.
pub(crate) struct TimedResult<T> {
    pub(crate) result: T,
    pub(crate) elapsed: Duration,
}

/// Runs `call`, which takes its deadline and must do its work on this thread. Returns the first attempt's timeout if
/// the repetition also exceeds `timeout`.
pub(crate) fn within<T>(
    timeout: Duration,
    mut call: impl FnMut(Duration) -> T,
    timed_out: impl Fn(&T) -> bool,
) -> TimedResult<T> {
    let started = Instant::now();
    let first = TimedResult {
        result: call(timeout),
        elapsed: started.elapsed(),
    };
    if !timed_out(&first.result) {
        return first;
    }
    let cpu_before = thread_cpu_time();
    let result = call(timeout.saturating_mul(GUARANTEED_CPU_DIVISOR));
    let elapsed = thread_cpu_time().saturating_sub(cpu_before);
    if timed_out(&result) || elapsed > timeout {
        first
    } else {
        TimedResult { result, elapsed }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(100);

    /// Runs a call that times out at first, and then finishes after `work` of CPU time.
    fn repeat_with(work: Duration) -> TimedResult<Option<Duration>> {
        let call = |deadline| {
            (deadline > TIMEOUT).then(|| {
                let until = thread_cpu_time() + work;
                while thread_cpu_time() < until {}
                deadline
            })
        };
        within(TIMEOUT, call, Option::is_none)
    }

    #[test]
    fn call_that_finishes_is_not_repeated() {
        let mut deadlines = Vec::new();
        within(TIMEOUT, |deadline| deadlines.push(deadline), |()| false);
        assert_eq!(deadlines, [TIMEOUT]);
    }

    #[test]
    fn repetition_counts_if_its_cpu_time_is_within_the_timeout() {
        let TimedResult { result, elapsed } = repeat_with(TIMEOUT / 10);
        assert_eq!(result, Some(4 * TIMEOUT));
        assert!((TIMEOUT / 10..=TIMEOUT).contains(&elapsed), "{elapsed:?}");
    }

    #[test]
    fn slow_call_times_out_even_if_it_meets_the_longer_deadline() {
        assert_eq!(repeat_with(TIMEOUT + TIMEOUT / 10).result, None);
    }
}
