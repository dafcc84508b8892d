//! An SPOE agent with the message and the variables of coraza-spoa, whose only rule is a word.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
};

use anyhow::{Result, bail, ensure};
use bytes::Buf as _;
use parking_lot::Mutex;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    task::{JoinHandle, JoinSet},
};

/// A request with this word is denied.
pub(super) const BLOCKED: &str = "blocked-word";
/// A request with this word gets no variables.
pub(super) const SILENT: &str = "silent-word";
/// The application that admits every request.
pub(super) const LENIENT: &str = "lenient";

const HAPROXY_HELLO: u8 = 1;
const NOTIFY: u8 = 3;
const AGENT_HELLO: u8 = 101;
const ACK: u8 = 103;

/// The arguments of a message in their order, with each value as text.
type Message = Vec<(String, String)>;

pub(super) struct Agent {
    address: SocketAddr,
    messages: Arc<Mutex<Vec<Message>>>,
    task: JoinHandle<()>,
}

impl Agent {
    pub(super) async fn start(address: SocketAddr) -> Result<Self> {
        let listener = TcpListener::bind(address).await?;
        let messages = Arc::default();
        let shared = Arc::clone(&messages);
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(serve(stream, Arc::clone(&shared)));
            }
        });
        Ok(Self {
            address,
            messages,
            task,
        })
    }

    pub(super) fn take_messages(&self) -> Vec<Message> {
        std::mem::take(&mut self.messages.lock())
    }

    /// Closes the listener and all connections, and returns the address.
    pub(super) async fn stop(self) -> SocketAddr {
        self.task.abort();
        self.task.await.ok();
        self.address
    }
}

async fn serve(mut stream: TcpStream, messages: Arc<Mutex<Vec<Message>>>) -> Result<()> {
    loop {
        let mut frame = vec![0; stream.read_u32().await? as usize];
        stream.read_exact(&mut frame).await?;
        // The type and the flags precede the IDs of the stream and the frame, which the response repeats.
        let mut payload = &frame[5..];
        let _ids = (integer(&mut payload), integer(&mut payload));
        let mut response = frame[..frame.len() - payload.len()].to_vec();
        match frame[0] {
            HAPROXY_HELLO => {
                response[0] = AGENT_HELLO;
                response.extend(hello(payload)?);
            }
            NOTIFY => {
                ensure!(text(&mut payload) == "coraza-req");
                let message = arguments(&payload[1..])?;
                response[0] = ACK;
                response.extend(actions(&message));
                messages.lock().push(message);
            }
            _ => return Ok(()),
        }
        stream
            .write_all(&[&u32::try_from(response.len())?.to_be_bytes()[..], &response].concat())
            .await?;
    }
}

/// Accepts HAProxy's frame size, unless coraza-spoa would reject it.
fn hello(payload: &[u8]) -> Result<Vec<u8>> {
    let size = arguments(payload)?
        .into_iter()
        .find(|(name, _)| name == "max-frame-size")
        .unwrap_or_default()
        .1;
    let mut size = u32::from(size.parse::<u16>()?);
    let mut response = b"\x07version\x08\x032.0\x0ccapabilities\x08\x00\x0emax-frame-size\x03".to_vec();
    response.push(size.to_le_bytes()[0] | 0xf0);
    size = (size - 240) >> 4;
    while size >= 128 {
        response.push(size.to_le_bytes()[0] | 0x80);
        size = (size - 128) >> 7;
    }
    response.push(size.to_le_bytes()[0]);
    Ok(response)
}

fn actions(message: &Message) -> Vec<u8> {
    let has = |word| message[0].1 != LENIENT && message.iter().any(|(_, value)| value.contains(word));
    // Each action sets a string in the scope `txn`.
    let id = &b"\x01\x03\x02\x02id\x08\x01A"[..];
    let deny = &b"\x01\x03\x02\x06action\x08\x04deny"[..];
    match (has(SILENT), has(BLOCKED)) {
        (true, _) => Vec::new(),
        (_, true) => [id, deny].concat(),
        _ => id.to_vec(),
    }
}

fn arguments(mut input: &[u8]) -> Result<Message> {
    let mut arguments = Vec::new();
    while !input.is_empty() {
        let name = text(&mut input);
        let value = match input.get_u8() & 15 {
            0 | 1 => String::new(),
            2..=5 => integer(&mut input).to_string(),
            6 => Ipv4Addr::from(input.get_u32()).to_string(),
            8 | 9 => text(&mut input),
            other => bail!("unexpected type {other}"),
        };
        arguments.push((name, value));
    }
    Ok(arguments)
}

fn text(input: &mut &[u8]) -> String {
    let length = integer(input);
    String::from_utf8_lossy(&input.copy_to_bytes(length)).into_owned()
}

fn integer(input: &mut &[u8]) -> usize {
    let mut value = usize::from(input.get_u8());
    let mut has_more = value >= 240;
    let mut shift = 4;
    while has_more {
        let byte = input.get_u8();
        value += usize::from(byte) << shift;
        has_more = byte >= 128;
        shift += 7;
    }
    value
}
