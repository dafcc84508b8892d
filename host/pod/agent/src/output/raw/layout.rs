//! Writes the access log line of a raw record.
//!
//! A layout is `json` or `text`, and then the fields of the line, each after a comma. A field is a name that the agent
//! knows, or `NAME:KIND` for one whose value the record has.

use std::io::Write as _;

use jiff::Timestamp;

use super::{HopValue, MISSING, RawRecord, present, write_label};
use crate::output::records::number;

/// Remembers the last layout and the last second, which most records repeat.
#[derive(Default)]
pub(in crate::output) struct LineWriter {
    layout_text: Vec<u8>,
    layout: Layout,
    clock: Clock,
}

#[derive(Default)]
struct Layout {
    columns: Vec<Column>,
    end: Vec<u8>,
    /// The number of the record's values before the saved ones.
    first_saved: usize,
}

struct Column {
    /// The text between the previous value and this one.
    before: Vec<u8>,
    source: Source,
}

#[derive(Clone, Copy, PartialEq)]
enum Source {
    Status,
    Reason,
    Duration,
    ResponseTime,
    State,
    Server,
    Namespace,
    Ingress,
    Service,
    Route,
    /// These take the record's next value.
    Time,
    QueueTime,
    ConnectTime,
    Retries,
    Value(Kind),
    /// This takes the next of the values that a rule has saved from the request. They follow all others.
    Saved(Kind),
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Number,
    /// A text without spaces, which has quotes only in JSON.
    Word,
    Text,
    /// A text that HAProxy has escaped.
    Escaped,
}

#[derive(Default)]
struct Clock {
    second: Option<i64>,
    text: String,
}

/// Writes the content of a JSON string, in ASCII. Bytes that are not UTF-8 are omitted.
fn write_escaped(line: &mut Vec<u8>, text: &[u8]) {
    let is_plain = |byte: &u8| matches!(byte, b' '..=b'~') && !matches!(byte, b'"' | b'\\');
    if text.iter().all(is_plain) {
        return line.extend_from_slice(present(text).unwrap_or(MISSING));
    }

    for character in text.utf8_chunks().flat_map(|chunk| chunk.valid().chars()) {
        match u8::try_from(character) {
            Ok(byte) if is_plain(&byte) => line.push(byte),
            Ok(byte @ (b'"' | b'\\')) => line.extend([b'\\', byte]),
            Ok(b'\t') => line.extend(br"\t"),
            _ => {
                for unit in character.encode_utf16(&mut [0; 2]) {
                    write!(line, r"\u{unit:04x}").expect("a vector accepts every write");
                }
            }
        }
    }
}

// === impl LineWriter ===

impl LineWriter {
    /// Appends the line, without a line feed.
    pub(in crate::output) fn write(&mut self, record: &RawRecord<'_>, line: &mut Vec<u8>) {
        if self.layout_text != record.layout {
            self.layout = Layout::parse(&String::from_utf8_lossy(record.layout));
            record.layout.clone_into(&mut self.layout_text);
        }

        let owner = record.owner();
        let mut values = record.values.clone();
        let mut saved = record.values.clone().skip(self.layout.first_saved);
        let mut next_value = || values.next().unwrap_or_default();
        for column in &self.layout.columns {
            line.extend_from_slice(&column.before);
            match column.source {
                Source::Status => line.extend_from_slice(record.status),
                Source::Reason => write_escaped(line, record.reason().unwrap_or_default()),
                Source::Duration => line.extend_from_slice(record.duration_ms),
                Source::ResponseTime => line.extend_from_slice(record.response_ms),
                Source::State => write_escaped(line, present(record.hop_state).unwrap_or(record.state)),
                Source::Server => {
                    write_escaped(line, record.behind_hop(HopValue::Server).unwrap_or(record.own_server()));
                }
                Source::Namespace => write_label(line, owner.namespace),
                Source::Ingress => write_label(line, owner.ingress),
                Source::Service => write_label(line, owner.service),
                Source::Route => write_escaped(line, record.route),
                Source::Time => self.clock.write(line, next_value()),
                Source::QueueTime => write_time(line, record.behind_hop(HopValue::QueueTime), next_value()),
                Source::ConnectTime => write_time(line, record.behind_hop(HopValue::ConnectTime), next_value()),
                Source::Retries => write_retries(line, record.behind_hop(HopValue::Retries), next_value()),
                Source::Value(Kind::Escaped) => line.extend_from_slice(next_value()),
                Source::Value(_) => write_escaped(line, next_value()),
                Source::Saved(_) => write_escaped(line, saved.next().unwrap_or_default()),
            }
        }
        line.extend_from_slice(&self.layout.end);
    }
}

/// Writes the time behind a hop, or else the frontend's own.
fn write_time(line: &mut Vec<u8>, behind_hop: Option<&[u8]>, own: &[u8]) {
    line.extend_from_slice(present(behind_hop.unwrap_or(own)).unwrap_or(b"-1"));
}

fn write_retries(line: &mut Vec<u8>, behind_hop: Option<&[u8]>, own: &[u8]) {
    line.extend_from_slice(own);
    if let Some(further) = behind_hop.and_then(present).filter(|count| *count != b"0") {
        line.push(b'+');
        line.extend_from_slice(further);
    }
}

// === impl Layout ===

impl Layout {
    fn parse(text: &str) -> Self {
        let mut fields = text.split(',');
        let is_json = fields.next() == Some("json");

        let mut columns = Vec::new();
        let mut pending = if is_json { "{" } else { "" }.to_owned();
        for field in fields {
            let (name, kind) = field.split_once(':').unwrap_or((field, ""));
            let source = Source::parse(name, kind);
            let quote = match source.kind() {
                Kind::Text | Kind::Escaped => "\"",
                Kind::Word if is_json => "\"",
                Kind::Word | Kind::Number => "",
            };

            if !columns.is_empty() {
                pending.push(if is_json { ',' } else { ' ' });
            }
            let before = if is_json {
                format!("{pending}\"{name}\":{quote}")
            } else {
                format!("{pending}{name}={quote}")
            };
            columns.push(Column {
                before: before.into(),
                source,
            });
            quote.clone_into(&mut pending);
        }

        pending.extend(is_json.then_some('}'));
        Self {
            first_saved: columns.iter().filter(|column| column.source.takes_value()).count(),
            columns,
            end: pending.into(),
        }
    }
}

// === impl Source ===

impl Source {
    fn parse(name: &str, kind: &str) -> Self {
        match (name, kind) {
            (_, "n") => Self::Value(Kind::Number),
            (_, "w") => Self::Value(Kind::Word),
            (_, "e") => Self::Value(Kind::Escaped),
            (_, "sw") => Self::Saved(Kind::Word),
            (_, "st") => Self::Saved(Kind::Text),
            ("status", "") => Self::Status,
            ("reason", "") => Self::Reason,
            ("duration_ms", "") => Self::Duration,
            ("response_ms", "") => Self::ResponseTime,
            ("termination_state", "") => Self::State,
            ("server", "") => Self::Server,
            ("namespace", "") => Self::Namespace,
            ("ingress", "") => Self::Ingress,
            ("service", "") => Self::Service,
            ("route", "") => Self::Route,
            ("time", "") => Self::Time,
            ("queue_ms", "") => Self::QueueTime,
            ("connect_ms", "") => Self::ConnectTime,
            ("retries", "") => Self::Retries,
            _ => Self::Value(Kind::Text),
        }
    }

    fn kind(self) -> Kind {
        match self {
            Self::Value(kind) | Self::Saved(kind) => kind,
            Self::Status | Self::Duration | Self::ResponseTime | Self::QueueTime | Self::ConnectTime => Kind::Number,
            _ => Kind::Word,
        }
    }

    fn takes_value(self) -> bool {
        matches!(
            self,
            Self::Time | Self::QueueTime | Self::ConnectTime | Self::Retries | Self::Value(_)
        )
    }
}

// === impl Clock ===

impl Clock {
    /// Writes the milliseconds since 1970 as in RFC 3339.
    fn write(&mut self, line: &mut Vec<u8>, milliseconds: &[u8]) {
        let Some(time) = number(milliseconds).and_then(|time| Timestamp::from_millisecond(time).ok()) else {
            return line.extend_from_slice(MISSING);
        };

        if self.second != Some(time.as_second()) {
            self.second = Some(time.as_second());
            self.text = time.strftime("%Y-%m-%dT%H:%M:%S").to_string();
        }
        write!(line, "{}.{:03}Z", self.text, time.subsec_millisecond()).expect("a vector accepts every write");
    }
}
