//! Computes and prints percentiles.

use std::time::Duration;

/// Repeated timings of one operation.
#[derive(Default)]
pub(crate) struct Samples(Vec<Duration>);

// === impl Samples ===

impl FromIterator<Duration> for Samples {
    fn from_iter<I: IntoIterator<Item = Duration>>(samples: I) -> Self {
        Self(samples.into_iter().collect())
    }
}

impl Samples {
    pub(crate) fn push(&mut self, sample: Duration) {
        self.0.push(sample);
    }

    /// Returns the nearest-rank percentile: the smallest sample that at least `fraction` of all samples do not exceed.
    fn percentile(&self, fraction: f64) -> Duration {
        let mut sorted = self.0.clone();
        sorted.sort();
        #[allow(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            clippy::cast_precision_loss,
            reason = "the number of samples is small"
        )]
        let rank = (sorted.len() as f64 * fraction).ceil() as usize;
        sorted.get(rank.saturating_sub(1)).copied().unwrap_or_default()
    }

    pub(crate) fn median(&self) -> Duration {
        self.percentile(0.5)
    }

    pub(crate) fn p99(&self) -> Duration {
        self.percentile(0.99)
    }

    pub(crate) fn print(&self, label: &str, target: &str) {
        let median = format_duration(self.median());
        let p99 = format_duration(self.p99());
        let count = self.0.len();
        println!("{label:<62} {median:>10} {p99:>10} {target:>10} {count:>6}");
    }
}

pub(crate) fn print_heading() {
    println!("{:<62} {:>10} {:>10} {:>10} {:>6}", "", "median", "p99", "target", "n");
}

/// Prints a row with a single value.
pub(crate) fn print(label: &str, value: &str, target: &str) {
    println!("{label:<62} {value:>10} {:>10} {target:>10}", "");
}

pub(crate) fn format_duration(time: Duration) -> String {
    let micros = time.as_secs_f64() * 1e6;
    match micros {
        ..10.0 => format!("{micros:.2} µs"),
        ..1_000.0 => format!("{micros:.1} µs"),
        ..1e6 => format!("{:.2} ms", micros / 1e3),
        _ => format!("{:.2} s", micros / 1e6),
    }
}
