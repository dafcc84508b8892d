//! Parses the raw record of a request, and derives its reason and labels. The snippet `_raw-record` writes it.
//!
//! HTTP allows no carriage return in a target or a header, so every delimiter starts with one. No client can therefore
//! start, divide or end a record.
//!
//! ```text
//! \r!haptic-raw \r,LAYOUT \r,STATUS … \r,HOP_STATE \r,VALUE … \r.
//! ```

mod layout;
#[cfg(test)]
mod tests;

use memchr::{memchr, memmem};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use request_engine::Reason;

pub(super) use self::layout::LineWriter;
use crate::{metrics::RequestOutcome, output::records::number};

const START: &[u8] = b"\r!haptic-raw\r,";
const END: &[u8] = b"\r.";
/// What HAProxy prints for a value that is missing or empty.
const MISSING: &[u8] = b"-";
const NO_SERVER: &[u8] = b"<NOSRV>";
const NORMAL_STATE: &[u8] = b"--";
/// The start of the names of the backends that respond themselves.
const OWN_BACKEND: &[u8] = b"haptic-";
const ESCAPED_IN_LABELS: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// How a line of HAProxy's output relates to raw records.
pub(super) enum RawLine<'a> {
    /// A whole record, and what truncated records have left before it.
    Record {
        before: &'a [u8],
        text: &'a [u8],
    },
    /// A truncated record. The rest of the line cannot be told from its client's text.
    Truncated,
    Other,
}

pub(super) struct RawRecord<'a> {
    layout: &'a [u8],
    status: &'a [u8],
    duration_ms: &'a [u8],
    /// Negative unless the response is a backend's.
    response_ms: &'a [u8],
    state: &'a [u8],
    server: &'a [u8],
    backend: &'a [u8],
    route: &'a [u8],
    /// The reason that a rule has named.
    named_reason: &'a [u8],
    unlogged: &'a [u8],
    /// The header `x-haptic-hop`, with which the other side of a hop has reported its values.
    hop: &'a [u8],
    hop_state: &'a [u8],
    /// The values of the layout's further fields.
    values: Fields<'a>,
}

/// The positions of values in the header `x-haptic-hop`.
#[derive(Clone, Copy)]
enum HopValue {
    Server = 1,
    Retries = 5,
    QueueTime = 6,
    ConnectTime = 7,
}

/// The names that label a route. An empty one is missing.
#[derive(Default)]
struct RouteOwner<'a> {
    namespace: &'a [u8],
    ingress: &'a [u8],
    service: &'a [u8],
}

#[derive(Clone)]
struct Fields<'a>(Option<&'a [u8]>);

/// Returns the number of raw records that begin in `bytes`.
pub(super) fn count_starts(bytes: &[u8]) -> u64 {
    memmem::find_iter(bytes, START).count() as u64
}

fn write_label(text: &mut Vec<u8>, name: &[u8]) {
    let name = if name.is_empty() { MISSING } else { name };
    for part in percent_encode(name, ESCAPED_IN_LABELS) {
        text.extend_from_slice(part.as_bytes());
    }
}

fn present(value: &[u8]) -> Option<&[u8]> {
    Some(value).filter(|value| !value.is_empty() && *value != MISSING)
}

// === impl RawLine ===

impl<'a> RawLine<'a> {
    pub(super) fn find(line: &'a [u8], finder: &memmem::FinderRev<'_>) -> Self {
        let Some(start) = finder.rfind(line) else {
            return Self::Other;
        };

        match line[start + START.len()..].strip_suffix(END) {
            Some(text) => Self::Record {
                before: &line[..start],
                text,
            },
            None => Self::Truncated,
        }
    }

    pub(super) fn finder() -> memmem::FinderRev<'static> {
        memmem::FinderRev::new(START)
    }
}

// === impl RawRecord ===

impl<'a> RawRecord<'a> {
    pub(super) fn parse(text: &'a [u8]) -> Option<Self> {
        let mut fields = Fields(Some(text));
        Some(Self {
            layout: fields.next()?,
            status: fields.next()?,
            duration_ms: fields.next()?,
            response_ms: fields.next()?,
            state: fields.next()?,
            server: fields.next()?,
            backend: fields.next()?,
            route: fields.next()?,
            named_reason: fields.next()?,
            unlogged: fields.next()?,
            hop: fields.next()?,
            hop_state: fields.next()?,
            values: fields,
        })
    }

    /// Returns `None` for a connection that has failed before its first request.
    pub(super) fn outcome(&self) -> Option<RequestOutcome<'a>> {
        let milliseconds = number(self.duration_ms);
        Some(RequestOutcome {
            status: number(self.status).filter(|status| *status != 0 || milliseconds.is_some())?,
            reason: self.reason(),
            milliseconds,
        })
    }

    /// Replaces `labels` with those of the traffic metrics.
    pub(super) fn write_labels(&self, labels: &mut Vec<u8>) {
        let owner = self.owner();
        labels.clear();
        for (start, name) in [
            ("namespace=", owner.namespace),
            (",ingress=", owner.ingress),
            (",service=", owner.service),
        ] {
            labels.extend_from_slice(start.as_bytes());
            write_label(labels, name);
        }
    }

    /// The request of a direct host has no route's name, so its backend names the Ingress.
    pub(super) fn route_name(&self) -> Vec<u8> {
        if let Some(route) = present(self.route) {
            return route.to_vec();
        }
        match self.owner() {
            RouteOwner { ingress: b"", .. } => Vec::new(),
            RouteOwner { namespace, ingress, .. } => [namespace, b"/", ingress].concat(),
        }
    }

    pub(super) fn is_logged(&self) -> bool {
        present(self.layout).is_some() && present(self.unlogged).is_none()
    }

    /// Returns `None` if a backend has made the response, even if its body has failed later.
    fn reason(&self) -> Option<&'a [u8]> {
        if let Some(named) = present(self.named_reason) {
            return Some(named);
        }
        if self.state == NORMAL_STATE || !self.response_ms.starts_with(b"-") {
            return None;
        }

        let reason = match self.state {
            b"SC" if self.own_server() == NO_SERVER => Reason::NoEndpoints,
            state => Reason::from_state(state),
        };
        Some(reason.name().as_bytes())
    }

    /// A backend's name is `NAMESPACE_INGRESS_SERVICE_PORT`. If a route has no backend of its own, its name counts.
    fn owner(&self) -> RouteOwner<'a> {
        let is_own_backend = self.backend.starts_with(OWN_BACKEND) && !self.backend.contains(&b'_');
        if is_own_backend {
            return RouteOwner::from_route(self.route);
        }

        let mut names = self.backend.rsplit(|byte| *byte == b'_').skip(1);
        RouteOwner {
            service: names.next().unwrap_or_default(),
            ingress: names.next().unwrap_or_default(),
            namespace: names.next().unwrap_or_default(),
        }
    }

    /// HAProxy names a service, such as its cache, in angle brackets.
    fn own_server(&self) -> &'a [u8] {
        if self.server.starts_with(b"<") {
            NO_SERVER
        } else {
            self.server
        }
    }

    fn behind_hop(&self, value: HopValue) -> Option<&'a [u8]> {
        present(self.hop)?.split(|byte| *byte == b'|').nth(value as usize)
    }
}

// === impl RouteOwner ===

impl<'a> RouteOwner<'a> {
    fn from_route(route: &'a [u8]) -> Self {
        let mut parts = route.splitn(3, |byte| *byte == b'/');
        match (parts.next(), parts.next(), parts.next()) {
            (Some(namespace), Some(ingress), None) => Self {
                namespace,
                ingress,
                ..Self::default()
            },
            (Some(_kind), Some(namespace), Some(_name)) => Self {
                namespace,
                ..Self::default()
            },
            _ => Self::default(),
        }
    }
}

// === impl Fields ===

impl<'a> Iterator for Fields<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<Self::Item> {
        let text = self.0?;
        let end = memchr(b'\r', text);
        self.0 = end.and_then(|end| text.get(end + 2..));
        Some(&text[..end.unwrap_or(text.len())])
    }
}
