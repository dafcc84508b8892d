//! The frames of SPOP 2.0, the protocol of HAProxy's SPOE filter, without fragmentation.
//!
//! A fuzz target includes this file, so it imports nothing from this crate.
//!
//! The crate `spop` is not used, because the request host needs only four frame types, and reads them without copying.

use std::net::IpAddr;

/// The largest frame that the host accepts. HAProxy proposes `tune.bufsize`, and the smaller size applies.
const MAX_FRAME_BYTES: usize = 1 << 20;
const LENGTH_BYTES: usize = 4;

const HAPROXY_HELLO: u8 = 1;
const HAPROXY_DISCONNECT: u8 = 2;
const NOTIFY: u8 = 3;
const AGENT_HELLO: u8 = 101;
const AGENT_DISCONNECT: u8 = 102;
const ACK: u8 = 103;
/// The flags of a frame that is not a fragment.
const FIN: [u8; 4] = [0, 0, 0, 1];
/// The action's type, its number of arguments, and the scope `txn`.
const SET_TRANSACTION_VARIABLE: [u8; 3] = [1, 3, 2];

const NULL: u8 = 0;
const BOOLEAN: u8 = 1;
const INT32: u8 = 2;
const UINT32: u8 = 3;
const UINT64: u8 = 5;
const IPV4: u8 = 6;
const IPV6: u8 = 7;
const STRING: u8 = 8;
const BINARY: u8 = 9;
const TRUE: u8 = 0x10;

/// A frame from HAProxy.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Frame<'a> {
    Hello {
        max_frame_bytes: usize,
    },
    Disconnect,
    /// The arguments of the frame's first message.
    Notify {
        id: FrameId,
        arguments: Vec<(&'a [u8], Value<'a>)>,
    },
}

/// The numbers that match an acknowledgement to its frame.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FrameId {
    stream: u64,
    frame: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Value<'a> {
    Null,
    Boolean(bool),
    Integer(u64),
    Address(IpAddr),
    Text(&'a [u8]),
    Binary(&'a [u8]),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid SPOP frame: {0}")]
pub(crate) struct InvalidFrame(&'static str);

/// An acknowledgement that sets variables.
pub(crate) struct Ack(Vec<u8>);

/// The bytes that are not parsed yet.
struct Reader<'a>(&'a [u8]);

/// Parses the first frame of `input`, and returns it with its length. Returns `None` if it is incomplete.
pub(crate) fn parse(input: &[u8]) -> Result<Option<(Frame<'_>, usize)>, InvalidFrame> {
    let Some((length, rest)) = input.split_first_chunk() else {
        return Ok(None);
    };
    let length = u32::from_be_bytes(*length) as usize;
    if length > MAX_FRAME_BYTES {
        return Err(InvalidFrame("it is too large"));
    }
    let Some(frame) = rest.get(..length) else {
        return Ok(None);
    };
    Ok(Some((Reader(frame).frame()?, LENGTH_BYTES + length)))
}

/// Parses the format of `req.hdrs_bin`.
pub(crate) fn parse_headers(block: &[u8]) -> Result<Vec<(String, Vec<u8>)>, InvalidFrame> {
    let mut reader = Reader(block);
    let mut headers = Vec::with_capacity(16);
    loop {
        match (reader.string()?, reader.string()?) {
            ([], _) => return Ok(headers),
            (name, value) => {
                let name = str::from_utf8(name).map_err(|_| InvalidFrame("a header name is not text"))?;
                headers.push((name.to_ascii_lowercase(), value.to_vec()));
            }
        }
    }
}

/// Encodes headers in the format of `req.hdrs_bin`.
pub(crate) fn header_block(headers: &[(String, Vec<u8>)]) -> Vec<u8> {
    let strings = headers.iter().flat_map(|(name, value)| [name.as_bytes(), value]);
    string_list(strings.chain([&[][..]]))
}

/// Encodes strings, followed by an empty one.
pub(crate) fn string_list<'a>(strings: impl Iterator<Item = &'a [u8]>) -> Vec<u8> {
    let mut list = Vec::new();
    for string in strings {
        push_string(&mut list, string);
    }
    list.push(0);
    list
}

pub(crate) fn hello(max_frame_bytes: usize) -> Vec<u8> {
    let items = [
        ("version", Value::Text(b"2.0")),
        ("max-frame-size", Value::Integer(max_frame_bytes as u64)),
        ("capabilities", Value::Text(b"pipelining")),
    ];
    connection_frame(AGENT_HELLO, &items)
}

pub(crate) fn disconnect() -> Vec<u8> {
    connection_frame(
        AGENT_DISCONNECT,
        &[("status-code", Value::Integer(0)), ("message", Value::Text(b"normal"))],
    )
}

fn connection_frame(kind: u8, items: &[(&str, Value<'_>)]) -> Vec<u8> {
    let mut frame = start_frame(kind, FrameId::default());
    for (name, value) in items {
        push_item(&mut frame, name, *value);
    }
    finish_frame(frame)
}

fn start_frame(kind: u8, id: FrameId) -> Vec<u8> {
    let mut frame = Vec::with_capacity(128);
    frame.extend([0; LENGTH_BYTES]);
    frame.push(kind);
    frame.extend(FIN);
    push_integer(&mut frame, id.stream);
    push_integer(&mut frame, id.frame);
    frame
}

fn finish_frame(mut frame: Vec<u8>) -> Vec<u8> {
    let length = u32::try_from(frame.len() - LENGTH_BYTES).unwrap_or(u32::MAX);
    frame[..LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
    frame
}

fn push_item(output: &mut Vec<u8>, name: &str, value: Value<'_>) {
    push_string(output, name.as_bytes());
    output.push(match value {
        Value::Null => NULL,
        Value::Boolean(false) => BOOLEAN,
        Value::Boolean(true) => BOOLEAN | TRUE,
        Value::Integer(number) if u32::try_from(number).is_ok() => UINT32,
        Value::Integer(_) => UINT64,
        Value::Address(IpAddr::V4(_)) => IPV4,
        Value::Address(IpAddr::V6(_)) => IPV6,
        Value::Text(_) => STRING,
        Value::Binary(_) => BINARY,
    });
    match value {
        Value::Null | Value::Boolean(_) => {}
        Value::Integer(number) => push_integer(output, number),
        Value::Address(IpAddr::V4(address)) => output.extend(address.octets()),
        Value::Address(IpAddr::V6(address)) => output.extend(address.octets()),
        Value::Text(bytes) | Value::Binary(bytes) => push_string(output, bytes),
    }
}

fn push_string(output: &mut Vec<u8>, string: &[u8]) {
    push_integer(output, string.len() as u64);
    output.extend_from_slice(string);
}

/// Appends HAProxy's variable-length integer, whose first byte holds values below 240.
fn push_integer(output: &mut Vec<u8>, mut number: u64) {
    let mut limit = 0xf0;
    let mut bits = 4;
    while number >= u64::from(limit) {
        output.push(number.to_le_bytes()[0] | limit);
        number = (number - u64::from(limit)) >> bits;
        limit = 0x80;
        bits = 7;
    }
    output.push(number.to_le_bytes()[0]);
}

// === impl Ack ===

impl Ack {
    pub(crate) fn new(id: FrameId) -> Self {
        Self(start_frame(ACK, id))
    }

    pub(crate) fn set(&mut self, variable: &str, value: Value<'_>) {
        self.0.extend(SET_TRANSACTION_VARIABLE);
        push_item(&mut self.0, variable, value);
    }

    /// Returns the size that counts towards the maximum frame size.
    pub(crate) fn frame_bytes(&self) -> usize {
        self.0.len() - LENGTH_BYTES
    }

    pub(crate) fn finish(self) -> Vec<u8> {
        finish_frame(self.0)
    }
}

// === impl Reader ===

impl<'a> Reader<'a> {
    const TRUNCATED: InvalidFrame = InvalidFrame("a value is truncated");

    fn frame(mut self) -> Result<Frame<'a>, InvalidFrame> {
        let [kind] = self.array()?;
        let flags = self.array()?;
        let id = FrameId {
            stream: self.integer()?,
            frame: self.integer()?,
        };
        match kind {
            HAPROXY_HELLO => self.hello(),
            HAPROXY_DISCONNECT => Ok(Frame::Disconnect),
            NOTIFY if flags != FIN => Err(InvalidFrame("it is a fragment")),
            NOTIFY => {
                let _message = self.string()?;
                let [count] = self.array()?;
                let mut arguments = Vec::with_capacity(count.into());
                for _ in 0..count {
                    arguments.push((self.string()?, self.value()?));
                }
                Ok(Frame::Notify { id, arguments })
            }
            _ => Err(InvalidFrame("its type is unknown")),
        }
    }

    fn hello(mut self) -> Result<Frame<'a>, InvalidFrame> {
        loop {
            if let (b"max-frame-size", Value::Integer(bytes)) = (self.string()?, self.value()?) {
                let max_frame_bytes = usize::try_from(bytes).unwrap_or(usize::MAX).min(MAX_FRAME_BYTES);
                return Ok(Frame::Hello { max_frame_bytes });
            }
        }
    }

    fn value(&mut self) -> Result<Value<'a>, InvalidFrame> {
        let [tag] = self.array()?;
        Ok(match tag & 0x0f {
            NULL => Value::Null,
            BOOLEAN => Value::Boolean(tag & TRUE != 0),
            INT32..=UINT64 => Value::Integer(self.integer()?),
            IPV4 => Value::Address(self.array::<4>()?.into()),
            IPV6 => Value::Address(self.array::<16>()?.into()),
            STRING => Value::Text(self.string()?),
            BINARY => Value::Binary(self.string()?),
            _ => return Err(InvalidFrame("a value has an unknown type")),
        })
    }

    fn string(&mut self) -> Result<&'a [u8], InvalidFrame> {
        let length = usize::try_from(self.integer()?).map_err(|_| Self::TRUNCATED)?;
        self.0.split_off(..length).ok_or(Self::TRUNCATED)
    }

    fn integer(&mut self) -> Result<u64, InvalidFrame> {
        let [first] = self.array()?;
        let mut number = u128::from(first);
        if first < 0xf0 {
            return Ok(first.into());
        }
        for shift in (4..u64::BITS).step_by(7) {
            let [byte] = self.array()?;
            number += u128::from(byte) << shift;
            if byte < 0x80 {
                return number.try_into().map_err(|_| InvalidFrame("an integer is too large"));
            }
        }
        Err(InvalidFrame("an integer is too long"))
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], InvalidFrame> {
        let (array, rest) = self.0.split_first_chunk().ok_or(Self::TRUNCATED)?;
        self.0 = rest;
        Ok(*array)
    }
}
