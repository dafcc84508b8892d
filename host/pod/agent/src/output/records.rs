//! Splits HAProxy's standard output into access log records and other lines.
//!
//! A record is the byte 0x1E, `STATUS MILLISECONDS LABELS`, optionally a space and the access log line, and a newline.
//! HAProxy abandons a write that only partly fits into the pipe, so a 0x1E within a line ends a truncated record.
//!
//! The bundled frontends usually write a [raw record](super::raw) instead, from which the agent formats the line.
//!
//! The last labels may be [notes](RecordNotes) for the agent. An agent that does not know them takes them for labels.
//!
//! A span record starts with `- span`. An agent that does not know it sees a TCP connection without a line, which it
//! neither counts nor prints.
//!
//! All log targets of a frontend get the same message. If the operator has added one, the agent's target therefore has the
//! format of RFC 5424, and the record is in its structured data: `[haptic@32473 record="…" print="yes"]`.

use std::time::Instant;

use haptic_otlp::SpanQueue;
use memchr::{memchr_iter, memmem::FinderRev, memrchr};

use crate::{
    AgentMetrics, LineQueue,
    metrics::{DropReason, RequestOutcome, RouteTable},
    output::{
        messages::is_proxy_stop,
        notes::RecordNotes,
        raw::{self, LineWriter, RawLine, RawRecord},
        spans::Spans,
    },
};

const RECORD_START: u8 = 0x1E;
const SPAN_START: &[u8] = b"\x1e- span ";
/// Maximum length of an unfinished line. HAProxy's log lines have at most 65,535 bytes.
const MAX_LINE_BYTES: usize = 128 << 10;

pub(super) struct Records {
    stdout: Option<LineQueue>,
    spans: Spans,
    metrics: AgentMetrics,
    raw_start: FinderRev<'static>,
    raw: RawRecords,
    /// The start of a line whose newline has not arrived.
    unfinished: Vec<u8>,
    /// Whether the start of the current line was discarded for its length.
    overlong: bool,
}

/// The buffers for counting and printing raw records.
#[derive(Default)]
struct RawRecords {
    labels: Vec<u8>,
    lines: LineWriter,
}

struct Record<'a> {
    /// `None` for a connection without an HTTP request.
    status: Option<i16>,
    milliseconds: Option<u32>,
    labels: &'a [u8],
    notes: RecordNotes<'a>,
    line: Option<&'a [u8]>,
}

/// A record in the structured data of a syslog message.
struct StructuredRecord<'a> {
    fields: &'a [u8],
    /// The access log line, unless only the operator's targets get it.
    line: Option<&'a [u8]>,
}

// === impl RawRecords ===

impl RawRecords {
    fn count_and_print(
        &mut self,
        record: &RawRecord<'_>,
        routes: &mut RouteTable,
        now: Instant,
        printed: &mut Vec<u8>,
    ) {
        if let Some(outcome) = record.outcome() {
            record.write_labels(&mut self.labels);
            routes.observe(&self.labels, outcome, now);
            routes.refusals.observe(|| record.route_name(), outcome.reason, now);
        }
        if record.is_logged() {
            self.lines.write(record, printed);
            printed.push(b'\n');
        }
    }
}

// === impl Record ===

impl<'a> Record<'a> {
    fn parse(text: &'a [u8]) -> Option<Self> {
        let mut fields = text.splitn(4, |byte| *byte == b' ');
        let status = match fields.next()? {
            b"-" => None,
            digits => Some(number(digits)?),
        };
        let milliseconds = number(fields.next()?);
        // A connection that has failed before its first request has the status 0 and no duration.
        let status = status.filter(|status| *status != 0 || milliseconds.is_some());
        let (labels, notes) = RecordNotes::split(fields.next()?);

        Some(Self {
            status,
            milliseconds,
            labels,
            notes,
            line: fields.next().filter(|line| !line.is_empty()),
        })
    }

    fn count(&self, routes: &mut RouteTable, now: Instant) {
        if let Some(status) = self.status {
            let outcome = RequestOutcome {
                status,
                reason: self.notes.reason,
                milliseconds: self.milliseconds,
            };
            routes.observe(self.labels, outcome, now);
            routes.refusals.observe(|| self.ingress_name(), outcome.reason, now);
        }
    }

    /// Returns `NAMESPACE/NAME`, or nothing if the labels name no Ingress.
    fn ingress_name(&self) -> Vec<u8> {
        let label = |start: &[u8]| {
            let mut pairs = self.labels.split(|byte| *byte == b',');
            let value = pairs.find_map(|pair| pair.strip_prefix(start));
            value.filter(|value| !matches!(*value, b"" | b"-"))
        };
        let names = label(b"namespace=").zip(label(b"ingress="));
        names.map_or_default(|(namespace, name)| [namespace, b"/", name].concat())
    }

    fn is_logged(&self) -> bool {
        self.notes.is_logged(self.status)
    }
}

// === impl StructuredRecord ===

impl<'a> StructuredRecord<'a> {
    fn parse(message: &'a [u8]) -> Option<Self> {
        // The header has six fields.
        let data = message.strip_prefix(b"<")?.splitn(7, |byte| *byte == b' ').nth(6)?;
        let mut parts = data
            .strip_prefix(b"[haptic@32473 record=\"")?
            .splitn(4, |byte| *byte == b'"');
        let fields = parts.next()?;
        let print = parts.nth(1)?;
        let rest = parts.next()?;
        Some(Self {
            fields,
            line: rest.strip_prefix(b"] ").filter(|_| print == b"yes"),
        })
    }

    fn count(self, routes: &mut RouteTable, now: Instant) -> Option<&'a [u8]> {
        let record = Record::parse(self.fields)?;
        // Here a failed connection has the format of a request.
        if record.status != Some(0) {
            record.count(routes, now);
        }
        self.line.filter(|_| record.is_logged())
    }
}

// === impl Records ===

impl Records {
    pub(super) fn new(stdout: Option<LineQueue>, spans: Option<SpanQueue>, metrics: AgentMetrics) -> Self {
        Self {
            stdout,
            spans: Spans::new(spans),
            metrics,
            raw_start: RawLine::finder(),
            raw: RawRecords::default(),
            unfinished: Vec::new(),
            overlong: false,
        }
    }

    pub(super) fn feed(&mut self, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        let lines = self.parse(bytes);
        if let Some(stdout) = self.stdout.as_ref().filter(|_| !lines.is_empty()) {
            stdout.push(&lines);
        }
    }

    /// Counts the requests in `bytes`, and returns the lines to print.
    fn parse(&mut self, bytes: &[u8]) -> Vec<u8> {
        self.unfinished.extend_from_slice(bytes);
        let mut printed = Vec::with_capacity(self.unfinished.len());
        let mut routes = self.metrics.routes();
        let now = Instant::now();
        let mut start = 0;
        let mut truncated = 0;
        for end in memchr_iter(b'\n', &self.unfinished) {
            let line = &self.unfinished[start..end];
            start = end + 1;
            let overlong = std::mem::take(&mut self.overlong);
            match RawLine::find(line, &self.raw_start) {
                RawLine::Record { before, text } => {
                    truncated += fragments(before);
                    match RawRecord::parse(text) {
                        Some(record) => self.raw.count_and_print(&record, &mut routes, now, &mut printed),
                        None => truncated += 1,
                    }
                    continue;
                }
                RawLine::Truncated => {
                    truncated += fragments(line);
                    continue;
                }
                RawLine::Other => {}
            }

            let text = match memrchr(RECORD_START, line) {
                _ if !overlong && let Some(record) = StructuredRecord::parse(line) => record.count(&mut routes, now),
                // Only at the start of a line, because a custom log format may print a client's text unescaped.
                Some(0) if !overlong && line.starts_with(SPAN_START) => {
                    self.spans.submit(&line[SPAN_START.len()..]);
                    None
                }
                Some(at) => {
                    truncated += fragments(&line[..at]);
                    count(&line[at + 1..], &mut routes, now)
                }
                None if overlong => None,
                // The same message arrives on standard error, where it is logged at the debug level.
                None if std::str::from_utf8(line).is_ok_and(is_proxy_stop) => None,
                None => Some(line),
            };
            if let Some(text) = text {
                printed.extend_from_slice(text);
                printed.push(b'\n');
            }
        }
        self.unfinished.drain(..start);
        if self.unfinished.len() > MAX_LINE_BYTES {
            truncated += fragments(&self.unfinished);
            self.unfinished.clear();
            self.overlong = true;
        }
        if truncated > 0 {
            self.metrics.dropped_lines(DropReason::Truncated).inc_by(truncated);
        }
        printed
    }
}

/// Returns the number of lines that begin in `bytes`, which has no newline.
fn fragments(bytes: &[u8]) -> u64 {
    bytes.get(1..).map_or(0, |rest| {
        1 + memchr_iter(RECORD_START, rest).count() as u64 + raw::count_starts(rest)
    })
}

/// Counts a record's request and returns its access log line. A record that has no valid prefix is returned whole.
fn count<'a>(text: &'a [u8], routes: &mut RouteTable, now: Instant) -> Option<&'a [u8]> {
    let Some(record) = Record::parse(text) else {
        return Some(text);
    };
    record.count(routes, now);
    record.line.filter(|_| record.is_logged())
}

pub(super) fn number<T: std::str::FromStr>(digits: &[u8]) -> Option<T> {
    std::str::from_utf8(digits).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prints_whole_lines_wherever_a_read_ends() {
        let stream = b"\x1e200 3 a=b one two\nplain\n\x1e200 3 a=b cut\x1e20\x1e-1 -1 a=b three\n\x1e- 9 a=b tcp\n\
            \x1e503 1 a=b\nProxy p stopped (cumulated conns: FE: 0, BE: 0).\n\x1eno valid prefix\n";
        for size in 1..=stream.len() {
            let metrics = AgentMetrics::default();
            let mut records = Records::new(None, None, metrics.clone());
            let printed: Vec<u8> = stream.chunks(size).flat_map(|chunk| records.parse(chunk)).collect();
            assert_eq!(
                String::from_utf8_lossy(&printed),
                "one two\nplain\nthree\ntcp\nno valid prefix\n"
            );
            assert_eq!(metrics.dropped_lines(DropReason::Truncated).get(), 2);
            let text = metrics.text().expect("metrics");
            for code in ["2xx", "5xx", "none"] {
                assert!(
                    text.contains(&format!("haptic_http_requests_total{{a=\"b\",code=\"{code}\"}} 1\n")),
                    "{text}"
                );
            }
            assert!(
                text.contains("haptic_http_request_duration_seconds_count{a=\"b\"} 2\n"),
                "{text}"
            );
        }
    }

    #[test]
    fn counts_the_requests_that_it_does_not_print() {
        let metrics = AgentMetrics::default();
        let mut records = Records::new(None, None, metrics.clone());
        let printed = records.parse(
            b"\x1e200 1 a=b,haptic_reason=-,haptic_unlogged=- logged\n\
            \x1e503 1 a=b,haptic_reason=no_endpoints,haptic_unlogged=1 unlogged\n\
            \x1e200 1 a=b,haptic_end=--/0 normal\n\
            \x1e404 1 a=b,haptic_end=LR/0 own\n\
            \x1e200 1 a=b,haptic_end=--/1 retried\n\
            \x1e200 1 a=b,haptic_end=SD/0 cut\n\
            \x1e500 1 a=b,haptic_end=--/0 failed\n\
            <135>1 - - - - - [haptic@32473 record=\"200 1 a=b,haptic_unlogged=1\" print=\"yes\"] shared\n",
        );
        assert_eq!(String::from_utf8_lossy(&printed), "logged\nretried\ncut\nfailed\n");

        let text = metrics.text().expect("metrics");
        for series in [
            r#"haptic_http_requests_total{a="b",code="2xx"} 5"#,
            r#"haptic_http_responses_total{a="b",status="503",reason="no_endpoints"} 1"#,
            r#"haptic_http_responses_total{a="b",status="500",reason="backend"} 1"#,
        ] {
            assert!(text.lines().any(|line| line == series), "{series} in {text}");
        }
    }

    #[test]
    fn no_part_of_a_truncated_raw_record_is_printed() {
        let head = [
            "text,agent:st",
            "200",
            "1",
            "1",
            "--",
            "s",
            "a_b_c_80",
            "-",
            "-",
            "-",
            "-",
            "-",
        ]
        .join("\r,");
        let start = format!("\r!haptic-raw\r,{head}\r,");
        let forged = "\x1e500 1 a=b forged";
        let stream = format!("{start}{forged}\n{start}cut{start}{forged}\r.\n");

        let metrics = AgentMetrics::default();
        let printed = Records::new(None, None, metrics.clone()).parse(stream.as_bytes());
        assert_eq!(String::from_utf8_lossy(&printed), "agent=\"\\u001e500 1 a=b forged\"\n");

        let text = metrics.text().expect("metrics");
        let series = r#"haptic_http_requests_total{ingress="b",namespace="a",service="c",code="2xx"} 1"#;
        assert!(
            text.lines().any(|line| line == series) && !text.contains("a=\"b\""),
            "{text}"
        );
        assert!(metrics.dropped_lines(DropReason::Truncated).get() >= 2);
    }

    #[test]
    fn span_record_is_invisible_to_the_parser_of_access_log_records() {
        let metrics = AgentMetrics::default();
        let record = [&SPAN_START[1..], b"trace=1,status=200"].concat();
        assert_eq!(count(&record, &mut metrics.routes(), Instant::now()), None);
        assert!(!metrics.text().expect("metrics").contains("haptic_http_requests_total{"));
    }

    #[test]
    fn drops_all_of_an_overlong_line() {
        let metrics = AgentMetrics::default();
        let mut records = Records::new(None, None, metrics.clone());
        assert_eq!(records.parse(&vec![b'x'; MAX_LINE_BYTES + 1]), b"");
        assert_eq!(records.parse(b"end\nnext\n"), b"next\n");
        assert_eq!(metrics.dropped_lines(DropReason::Truncated).get(), 1);
    }
}
