//! Sends one HTTP/2 request exactly as it is given, which a library or curl would validate and normalise.

use anyhow::{Context as _, Result, bail, ensure};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::message::Message;

struct Frame {
    kind: u8,
    flags: u8,
    stream: u32,
    payload: Vec<u8>,
}

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;
const INITIAL_WINDOW_SETTING: [u8; 2] = [0, 4];
const DEFAULT_WINDOW: i64 = 65_535;
/// Exceeds every response, so the client never has to extend it.
const RECEIVE_WINDOW: u32 = 1 << 30;
const MAX_FRAME_BYTES: usize = 16_384;
/// The static table of RFC 7541, from index 1. A value follows `=`.
const STATIC_TABLE: &str = ":authority :method=GET :method=POST :path=/ :path=/index.html :scheme=http :scheme=https \
    :status=200 :status=204 :status=206 :status=304 :status=400 :status=404 :status=500 accept-charset accept-encoding \
    accept-language accept-ranges accept access-control-allow-origin age allow authorization cache-control \
    content-disposition content-encoding content-language content-length content-location content-range content-type \
    cookie date etag expect expires from host if-match if-modified-since if-none-match if-range if-unmodified-since \
    last-modified link location max-forwards proxy-authenticate proxy-authorization range referer refresh retry-after \
    server set-cookie strict-transport-security transfer-encoding user-agent vary via www-authenticate";

/// Sends a request over a new connection. `fields` starts with the pseudo-headers.
pub(crate) async fn exchange(
    connection: impl AsyncRead + AsyncWrite + Unpin,
    fields: &[(String, String)],
    body: Option<&[u8]>,
) -> Result<Message> {
    exchange_with_trailers(connection, fields, body, &[]).await
}

/// Sends a request like [`exchange`]. The trailers follow the body, if there is one.
pub(super) async fn exchange_with_trailers(
    mut connection: impl AsyncRead + AsyncWrite + Unpin,
    fields: &[(String, String)],
    body: Option<&[u8]>,
    trailers: &[(String, String)],
) -> Result<Message> {
    let mut output = opening(fields, body.is_some());
    let mut unsent = body;
    let mut windows = [DEFAULT_WINDOW; 2];
    let mut response = Message::default();
    let mut block = Vec::new();
    let mut is_last = false;
    loop {
        while let Some(rest) = unsent.filter(|rest| rest.is_empty() || windows.iter().all(|window| *window > 0)) {
            let allowed = usize::try_from(windows[0].min(windows[1])).unwrap_or_default();
            let (chunk, rest) = rest.split_at(rest.len().min(MAX_FRAME_BYTES).min(allowed));
            output.extend(frame(
                DATA,
                if rest.is_empty() && trailers.is_empty() {
                    END_STREAM
                } else {
                    0
                },
                1,
                chunk,
            ));
            if rest.is_empty() && !trailers.is_empty() {
                output.extend(frame(HEADERS, END_HEADERS | END_STREAM, 1, &encode_fields(trailers)));
            }
            let sent = i64::try_from(chunk.len())?;
            unsent = (!rest.is_empty()).then_some(rest);
            windows = windows.map(|window| window - sent);
        }
        // A proxy may respond and close the connection before the body is complete.
        if connection.write_all(&std::mem::take(&mut output)).await.is_err() || connection.flush().await.is_err() {
            unsent = None;
        }
        let Frame {
            kind,
            flags,
            stream,
            payload,
        } = read_frame(&mut connection).await?;
        match kind {
            SETTINGS if flags & ACK == 0 => {
                for setting in payload
                    .chunks(6)
                    .filter(|setting| setting.starts_with(&INITIAL_WINDOW_SETTING))
                {
                    windows[1] += i64::from(number(&setting[2..])) - DEFAULT_WINDOW;
                }
                output = frame(SETTINGS, ACK, 0, &[]);
            }
            WINDOW_UPDATE => windows[usize::from(stream != 0)] += i64::from(number(&payload)),
            HEADERS | CONTINUATION => {
                is_last |= flags & END_STREAM != 0;
                block.extend(payload);
                if flags & END_HEADERS != 0 {
                    decode(&std::mem::take(&mut block), &mut response)?;
                }
            }
            DATA => {
                is_last = flags & END_STREAM != 0;
                response.body.extend(payload);
            }
            RST_STREAM => bail!("the stream was reset with code {}", number(&payload)),
            GOAWAY => {
                ensure!(
                    number(&payload[4..8]) == 0,
                    "the connection failed with code {}",
                    number(&payload[4..8])
                );
            }
            _ => {}
        }
        if is_last && block.is_empty() {
            return Ok(response);
        }
    }
}

/// Returns everything up to the request's body.
fn opening(fields: &[(String, String)], has_body: bool) -> Vec<u8> {
    let window = RECEIVE_WINDOW.to_be_bytes();
    let mut bytes = PREFACE.to_vec();
    bytes.extend(frame(SETTINGS, 0, 0, &[&INITIAL_WINDOW_SETTING[..], &window].concat()));
    bytes.extend(frame(WINDOW_UPDATE, 0, 0, &window));
    let block = encode_fields(fields);
    let last = block.len().div_ceil(MAX_FRAME_BYTES) - 1;
    for (index, chunk) in block.chunks(MAX_FRAME_BYTES).enumerate() {
        let flags = if index == last { END_HEADERS } else { 0 } | if index == 0 && !has_body { END_STREAM } else { 0 };
        bytes.extend(frame(if index == 0 { HEADERS } else { CONTINUATION }, flags, 1, chunk));
    }
    bytes
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = payload.len().to_be_bytes();
    [
        &length[length.len() - 3..],
        &[kind, flags],
        &stream.to_be_bytes(),
        payload,
    ]
    .concat()
}

async fn read_frame(connection: &mut (impl AsyncRead + Unpin)) -> Result<Frame> {
    let mut head = [0; 9];
    connection
        .read_exact(&mut head)
        .await
        .context("the connection was closed")?;
    let mut payload = vec![0; usize::try_from(number(&head[..3]))?];
    connection.read_exact(&mut payload).await.context("read a frame")?;
    Ok(Frame {
        kind: head[3],
        flags: head[4],
        stream: number(&head[5..]),
        payload,
    })
}

fn number(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0, |number, byte| number << 8 | u32::from(*byte))
}

fn encode_fields(fields: &[(String, String)]) -> Vec<u8> {
    let mut block = Vec::new();
    for (name, value) in fields {
        block.push(0);
        encode_text(&name.to_ascii_lowercase(), &mut block);
        encode_text(value, &mut block);
    }
    block
}

fn encode_text(text: &str, block: &mut Vec<u8>) {
    let low_bits = |number: usize| number.to_le_bytes()[0] & 0x7f;
    block.push(low_bits(text.len().min(0x7f)));
    if let Some(mut rest) = text.len().checked_sub(0x7f) {
        while rest > 0x7f {
            block.push(low_bits(rest) | 0x80);
            rest >>= 7;
        }
        block.push(low_bits(rest));
    }
    block.extend(text.as_bytes());
}

/// Adds a header block to the response. HAProxy uses neither Huffman codes nor the dynamic table.
fn decode(mut block: &[u8], response: &mut Message) -> Result<()> {
    while let Some(&first) = block.first() {
        let is_indexed = first & 0x80 != 0;
        let mask = if is_indexed {
            0x7f
        } else if first & 0x40 != 0 {
            0x3f
        } else {
            0x0f
        };
        if first & 0xe0 == 0x20 {
            decode_integer(&mut block, 0x1f)?;
            continue;
        }
        let (name, value) = match decode_integer(&mut block, mask)?.checked_sub(1) {
            Some(index) => {
                let entry = STATIC_TABLE
                    .split(' ')
                    .nth(index)
                    .context("a header refers to the dynamic table")?;
                let (name, value) = entry.split_once('=').unwrap_or((entry, ""));
                (
                    name.to_owned(),
                    if is_indexed {
                        value.to_owned()
                    } else {
                        decode_text(&mut block)?
                    },
                )
            }
            None => (decode_text(&mut block)?, decode_text(&mut block)?),
        };
        if name == ":status" {
            // This replaces an interim response.
            *response = Message {
                start_line: format!("HTTP/2 {value}"),
                ..Message::default()
            };
        } else {
            response.headers.push((name, value));
        }
    }
    Ok(())
}

fn decode_integer(block: &mut &[u8], mask: u8) -> Result<usize> {
    let mut next = || {
        block
            .split_off_first()
            .copied()
            .context("the header block is truncated")
    };
    let mut integer = usize::from(next()? & mask);
    let mut shift = 0;
    let mut continues = integer == usize::from(mask);
    while continues {
        let byte = next()?;
        integer += usize::from(byte & 0x7f) << shift;
        shift += 7;
        continues = byte & 0x80 != 0;
    }
    Ok(integer)
}

fn decode_text(block: &mut &[u8]) -> Result<String> {
    ensure!(
        block.first().is_none_or(|byte| byte & 0x80 == 0),
        "a header has Huffman codes"
    );
    let length = decode_integer(block, 0x7f)?;
    Ok(String::from_utf8_lossy(block.split_off(..length).context("a header is truncated")?).into_owned())
}
