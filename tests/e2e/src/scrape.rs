//! Parses the Prometheus text format, in both its OpenMetrics and its HAProxy variant.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};

/// The samples of one or more `/metrics` responses.
#[derive(Clone, Debug, Default)]
pub struct Scrape {
    /// The metrics by the name used in queries, without the histogram suffixes `_bucket`, `_sum` and `_count`.
    pub families: BTreeMap<String, Metric>,
}

/// All series of one metric.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Metric {
    pub kind: String,
    pub help: String,
    pub samples: Vec<Sample>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// The full name, including any suffix such as `_bucket`.
    pub name: String,
    pub labels: BTreeMap<String, String>,
    pub value: f64,
}

/// The timeout for one scrape.
const TIMEOUT: Duration = Duration::from_secs(10);
const HISTOGRAM_SUFFIXES: [&str; 3] = ["_bucket", "_sum", "_count"];

// === impl Scrape ===

impl Scrape {
    /// Fetches and parses `/metrics`.
    pub async fn fetch(address: SocketAddr) -> Result<Self> {
        Self::parse(&Self::text(address).await?)
    }

    /// Returns the body of `/metrics`.
    pub async fn text(address: SocketAddr) -> Result<String> {
        let fetched = timeout(TIMEOUT, fetch(address))
            .await
            .with_context(|| format!("no metrics within {TIMEOUT:?}"))?;
        let text = fetched.with_context(|| format!("scrape {address}"))?;
        let (head, body) = text.split_once("\r\n\r\n").context("the response head is incomplete")?;
        ensure!(head.contains(" 200 "), "{head}");
        let chunked = head.to_ascii_lowercase().contains("transfer-encoding: chunked");
        if chunked {
            decode_chunked(body)
        } else {
            Ok(body.to_owned())
        }
    }

    pub fn parse(text: &str) -> Result<Self> {
        // Only OpenMetrics declares counters without their `_total` suffix.
        let open_metrics = text.ends_with("# EOF\n");
        let mut kinds: BTreeMap<&str, &str> = BTreeMap::new();
        let mut help = "";
        let mut families: BTreeMap<String, Metric> = BTreeMap::new();
        for line in text.lines() {
            // A family's `HELP` line precedes its `TYPE` line.
            if let Some(rest) = line.strip_prefix("# HELP ") {
                help = rest.split_once(' ').map_or("", |(_, text)| text);
            }
            if let Some(rest) = line.strip_prefix("# TYPE ") {
                let (name, kind) = rest.split_once(' ').with_context(|| format!("`{line}` has no type"))?;
                kinds.insert(name, kind);
                let name = if kind == "counter" && open_metrics && !name.ends_with("_total") {
                    format!("{name}_total")
                } else {
                    name.to_owned()
                };
                let family = families.entry(name).or_default();
                kind.clone_into(&mut family.kind);
                std::mem::take(&mut help).clone_into(&mut family.help);
            }
            if line.starts_with('#') || line.is_empty() {
                continue;
            }
            let sample = Sample::parse(line)?;
            let base = HISTOGRAM_SUFFIXES
                .iter()
                .filter_map(|part| sample.name.strip_suffix(part))
                .find(|base| kinds.get(base) == Some(&"histogram"))
                .unwrap_or(&sample.name)
                .to_owned();
            let Some(metric) = families.get_mut(&base) else {
                bail!("`{line}` has no TYPE declaration")
            };
            metric.samples.push(sample);
        }
        Ok(Self { families })
    }

    /// Merges another scrape into this one.
    pub fn add(&mut self, other: Self) {
        for (name, metric) in other.families {
            let merged = self.families.entry(name).or_default();
            merged.kind = metric.kind;
            merged.help = metric.help;
            merged.samples.extend(metric.samples);
        }
    }

    /// Returns the samples with this full name, which may include a histogram suffix.
    pub fn samples<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Sample> {
        self.families
            .values()
            .flat_map(|metric| &metric.samples)
            .filter(move |sample| sample.name == name)
    }

    /// Sums the series that have these labels.
    pub fn sum(&self, name: &str, labels: &[(&str, &str)]) -> f64 {
        self.samples(name)
            .filter(|sample| sample.has(labels))
            .map(|sample| sample.value)
            .sum()
    }
}

// === impl Metric ===

impl Metric {
    /// Returns the label names of the samples, without the histogram label `le`.
    pub fn labels(&self) -> BTreeSet<String> {
        self.samples
            .iter()
            .flat_map(|sample| sample.labels.keys())
            .filter(|label| *label != "le")
            .cloned()
            .collect()
    }
}

// === impl Sample ===

impl Sample {
    fn parse(line: &str) -> Result<Self> {
        let invalid = || format!("`{line}` is not a valid sample");
        let (name, rest) = match line.split_once('{') {
            Some((name, rest)) => (name, Some(rest)),
            None => (line.split_once(' ').with_context(invalid)?.0, None),
        };
        let mut labels = BTreeMap::new();
        let value = match rest {
            None => &line[name.len()..],
            Some(mut rest) => loop {
                if let Some(end) = rest.strip_prefix('}') {
                    break end;
                }
                let (label, quoted) = rest.trim_start_matches(',').split_once("=\"").with_context(invalid)?;
                let end = end_of_quoted(quoted).with_context(invalid)?;
                labels.insert(label.to_owned(), quoted[..end].to_owned());
                rest = &quoted[end + 1..];
            },
        };
        let value = value.split_whitespace().next().with_context(invalid)?;
        let value = value.parse().with_context(invalid)?;
        Ok(Self {
            name: name.to_owned(),
            labels,
            value,
        })
    }

    fn has(&self, labels: &[(&str, &str)]) -> bool {
        labels
            .iter()
            .all(|(name, value)| self.labels.get(*name).is_some_and(|own| own == value))
    }
}

/// Reads a response until the connection closes. [`crate::get`] cannot be used, because HAProxy sends chunked metrics.
async fn fetch(address: SocketAddr) -> Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    stream
        .write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        .await?;
    let mut text = String::new();
    stream.read_to_string(&mut text).await?;
    Ok(text)
}

/// Decodes a chunked body.
fn decode_chunked(mut body: &str) -> Result<String> {
    let mut text = String::new();
    loop {
        let (size, rest) = body.split_once("\r\n").context("the chunk has no size")?;
        let size = usize::from_str_radix(size.trim(), 16).context("invalid chunk size")?;
        if size == 0 {
            return Ok(text);
        }
        text.push_str(rest.get(..size).context("the chunk is truncated")?);
        body = rest.get(size + 2..).context("the chunk has no terminator")?;
    }
}

/// Returns the position of the first unescaped quote.
fn end_of_quoted(text: &str) -> Option<usize> {
    let mut escaped = false;
    text.bytes().position(|byte| {
        let end = byte == b'"' && !escaped;
        escaped = byte == b'\\' && !escaped;
        end
    })
}
