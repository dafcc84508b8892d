//! Lists and ends the streams of one worker.
//!
//! HAProxy documents `show sess` for debugging only. The tests of each supported version cover the fields that this
//! module reads, and a line without them is skipped.

use std::{path::Path, time::Duration};

use super::{RuntimeError, old_worker::Relay};

/// The state of a connected side. The later states belong to a side that has closed.
const ESTABLISHED: u32 = 8;
/// The flag of a side that has received the end of its input.
const END_OF_INPUT: u32 = 0x4_0000;
/// The analyser that waits for a response.
const AWAITS_RESPONSE: u32 = 0x40_0000;

/// A client for the current worker or an old one.
#[derive(Debug)]
pub struct WorkerStreams {
    relay: Relay,
}

/// A client's request or connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stream {
    /// Its address in the worker. A later stream may get the same.
    pub id: String,
    /// The number of listings that the worker had made when the stream began.
    pub epoch: u32,
    /// Whether it may still connect to a server, for the first time or for a retry.
    pub needs_server: bool,
    pub is_half_closed: bool,
}

/// The identity and the byte counters of an upgraded connection. Two are equal only if no byte has passed in between.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TunnelProgress {
    counters: String,
    /// The descriptor and the local port of the connection to the server, if that uses TCP.
    server_socket: Option<(u32, u16)>,
}

// === impl WorkerStreams ===

impl WorkerStreams {
    pub fn new(master_socket: &Path, pid: u32, timeout: Duration) -> Self {
        let relay = Relay {
            socket: master_socket.to_owned(),
            pid,
            timeout,
        };
        Self { relay }
    }

    pub async fn list(&self) -> Result<Vec<Stream>, RuntimeError> {
        let listing = self.relay.query("show sess".to_owned(), "").await?;
        Ok(listing.lines().filter_map(Stream::parse).collect())
    }

    /// Returns `None` if the stream has ended, or is no upgraded HTTP connection.
    pub async fn tunnel_progress(&self, stream: &Stream) -> Result<Option<TunnelProgress>, RuntimeError> {
        let responses = self.relay.attempt(&[format!("show sess {}", stream.id)]).await?;
        let details = responses.first().map_or("", |response| &response.text);
        Ok(TunnelProgress::parse(details))
    }

    /// Closes a half-closed tunnel. HAProxy ignores its own command once it has ended the output to the server, so the
    /// bundled routing has one that ends the input from there.
    pub async fn close(&self, stream: &Stream, tunnel: &TunnelProgress) -> Result<(), RuntimeError> {
        self.relay.attempt(&[format!("shutdown session {}", stream.id)]).await?;
        if let Some((descriptor, port)) = tunnel.server_socket {
            self.relay
                .attempt(&[format!("haptic end-input {descriptor} {port}")])
                .await?;
        }
        Ok(())
    }

    /// Returns the value of a process variable, if it is set to a number.
    pub async fn read_number(&self, variable: &str) -> Result<Option<u64>, RuntimeError> {
        let responses = self.relay.attempt(&[format!("get var {variable}")]).await?;
        let value = responses
            .first()
            .and_then(|response| between(&response.text, "value=<", ">"));
        Ok(value.and_then(|value| value.parse().ok()))
    }
}

// === impl Stream ===

impl Stream {
    /// Returns `None` for HAProxy's own streams, such as those of the runtime API and of peers.
    fn parse(line: &str) -> Option<Self> {
        let (id, fields) = line.split_once(':')?;
        let frontend = between(fields, " fe=", " ")?;
        let has_client = fields.contains(" src=") && !fields.starts_with(" proto=?");
        if frontend == "GLOBAL" || !has_client {
            return None;
        }

        let (_, client_flags) = side(fields, " scf=[")?;
        let (server_state, server_flags) = side(fields, " scb=[")?;
        let response_analysers = hexadecimal(between(fields.split_once(" rp[")?.1, ",an=", ",")?)?;
        Some(Self {
            id: id.to_owned(),
            epoch: hexadecimal(between(fields, " epoch=", " ")?)?,
            needs_server: server_state < ESTABLISHED || response_analysers & AWAITS_RESPONSE != 0,
            is_half_closed: (client_flags | server_flags) & END_OF_INPUT != 0,
        })
    }
}

// === impl TunnelProgress ===

impl TunnelProgress {
    fn parse(details: &str) -> Option<Self> {
        if !details.contains(" status=101 ") {
            return None;
        }

        // The first line has the address and the time of the start. HAProxy 3.4 has renamed the counters.
        let identity = details.lines().next()?;
        let is_counter = |word: &&str| ["total=", "in=", "out="].iter().any(|name| word.starts_with(name));
        let counters: String = details.split_whitespace().filter(is_counter).collect();
        (!counters.is_empty()).then(|| Self {
            counters: format!("{identity} {counters}"),
            server_socket: Self::parse_server_socket(details),
        })
    }

    fn parse_server_socket(details: &str) -> Option<(u32, u16)> {
        let (_, port) = between(details, " backend=", "\n")?.rsplit_once(':')?;
        // Later versions write the thread group before the descriptor.
        let descriptor = between(details.split_once(" co1=")?.1, " fd=", " ")?
            .rsplit('/')
            .next()?;
        Some((descriptor.parse().ok()?, port.parse().ok()?))
    }
}

/// Returns the state and the flags of the client's or the server's side.
fn side(fields: &str, start: &str) -> Option<(u32, u32)> {
    let (state, flags) = between(fields, start, ",fd=")?.split_once(',')?;
    Some((state.parse().ok()?, hexadecimal(flags)?))
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(text.split_once(start)?.1.split_once(end)?.0)
}

fn hexadecimal(text: &str) -> Option<u32> {
    u32::from_str_radix(text.trim_start_matches("0x").trim_end_matches('h'), 16).ok()
}
