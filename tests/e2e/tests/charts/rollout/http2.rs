//! An HTTP/2 client over TLS, with one request at a time. Like [`haptic_e2e::Connection`], it implements the protocol
//! itself, because a client library would hide a connection that closes without GOAWAY.

use std::{net::SocketAddr, sync::Arc};

use anyhow::{Context as _, Result, bail, ensure};
use futures_util::FutureExt as _;
use haptic_e2e::{HttpResponse, tls::client_config};
use rustls::pki_types::ServerName;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};
use tokio_rustls::{TlsConnector, client::TlsStream};

use super::request::Request;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEAD_BYTES: usize = 9;
const MAX_PAYLOAD_BYTES: usize = 16_384;
const DEFAULT_WINDOW: usize = 65_535;
/// More than all responses of a test, so that the window needs no further update.
const RECEIVE_WINDOW: u32 = 1 << 30;
const INITIAL_WINDOW_SETTING: [u8; 2] = [0, 4];
/// The statuses of HPACK's static table, from index 8.
const INDEXED_STATUSES: [u16; 7] = [200, 204, 206, 304, 400, 404, 500];

// Frame types.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;

// Flags.
const ACK: u8 = 1;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

pub(super) struct Http2Connection {
    socket: TlsStream<TcpStream>,
    buffer: Vec<u8>,
    next_stream: u32,
    /// The last stream that the server processes, once it has sent GOAWAY.
    last_stream: Option<u32>,
    /// The bytes that the client may still send on the connection.
    window: usize,
    /// The bytes that the client may send on a new stream.
    initial_window: usize,
}

struct Frame {
    kind: u8,
    flags: u8,
    stream: u32,
    payload: Vec<u8>,
}

// === impl Http2Connection ===

impl Http2Connection {
    pub(super) async fn open(address: SocketAddr, host: &str) -> Result<Self> {
        let mut config = client_config(None)?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        let tcp = TcpStream::connect(address)
            .await
            .with_context(|| format!("connect to {address}"))?;
        tcp.set_nodelay(true).context("set TCP_NODELAY")?;
        let name = ServerName::try_from(host.to_owned()).context("parse the server name")?;
        let connector = TlsConnector::from(Arc::new(config));
        let mut socket = connector
            .connect(name, tcp)
            .await
            .context("complete the TLS handshake")?;
        socket.write_all(PREFACE).await.context("send the preface")?;
        let mut connection = Self {
            socket,
            buffer: Vec::new(),
            next_stream: 1,
            last_stream: None,
            window: DEFAULT_WINDOW,
            initial_window: DEFAULT_WINDOW,
        };
        connection.write_frame(SETTINGS, 0, 0, &[]).await?;
        connection
            .write_frame(WINDOW_UPDATE, 0, 0, &RECEIVE_WINDOW.to_be_bytes())
            .await?;
        let settings = connection.read_frame().await?;
        ensure!(
            settings.kind == SETTINGS,
            "the first frame has the type {}",
            settings.kind
        );
        connection.update_state(&settings).await?;
        Ok(connection)
    }

    /// Sends a request and returns the response without its headers. Returns `None` if a GOAWAY shows that the server
    /// has not processed the request, which then belongs on a new connection.
    pub(super) async fn request(&mut self, request: &Request) -> Result<Option<HttpResponse>> {
        self.read_pending_frames().await?;
        if self.last_stream.is_some() {
            return Ok(None);
        }
        let stream = self.next_stream;
        self.next_stream += 2;
        let content = request.body.content();
        let mut unsent = content.as_bytes();
        let mut stream_window = self.initial_window;
        self.write_frame(
            HEADERS,
            END_HEADERS | end_flag(unsent),
            stream,
            &encode_headers(request)?,
        )
        .await?;

        let mut response = HttpResponse {
            status: 0,
            headers: Vec::new(),
            body: String::new(),
        };
        loop {
            let length = unsent.len().min(MAX_PAYLOAD_BYTES).min(self.window).min(stream_window);
            if length > 0 {
                let (part, rest) = unsent.split_at(length);
                self.write_frame(DATA, end_flag(rest), stream, part).await?;
                unsent = rest;
                self.window -= length;
                stream_window -= length;
                continue;
            }
            let frame = self.read_frame().await?;
            self.update_state(&frame).await?;
            if self.last_stream.is_some_and(|last| last < stream) {
                return Ok(None);
            }
            if frame.stream != stream {
                continue;
            }
            match frame.kind {
                HEADERS => response.status = decode_status(&frame.payload)?,
                DATA => response.body.push_str(&String::from_utf8_lossy(&frame.payload)),
                WINDOW_UPDATE => stream_window += usize::try_from(number_at(&frame.payload, 0)?)?,
                RST_STREAM => bail!("the stream was reset with the code {}", number_at(&frame.payload, 0)?),
                _ => {}
            }
            if matches!(frame.kind, HEADERS | DATA) && frame.flags & END_STREAM != 0 {
                return Ok(Some(response));
            }
        }
    }

    /// Reads the frames that have arrived while the connection was idle, up to a GOAWAY.
    async fn read_pending_frames(&mut self) -> Result<()> {
        while self.last_stream.is_none() {
            let Some(frame) = self.read_frame().now_or_never() else {
                break;
            };
            self.update_state(&frame?).await?;
        }
        Ok(())
    }

    /// Applies a frame that concerns the whole connection, and ignores any other.
    async fn update_state(&mut self, frame: &Frame) -> Result<()> {
        match frame.kind {
            SETTINGS if frame.flags & ACK == 0 => {
                if let Some(setting) = frame
                    .payload
                    .chunks(6)
                    .find(|setting| setting.starts_with(&INITIAL_WINDOW_SETTING))
                {
                    self.initial_window = usize::try_from(number_at(setting, 2)?)?;
                }
                self.write_frame(SETTINGS, ACK, 0, &[]).await?;
            }
            WINDOW_UPDATE if frame.stream == 0 => self.window += usize::try_from(number_at(&frame.payload, 0)?)?,
            GOAWAY => {
                let code = number_at(&frame.payload, 4)?;
                ensure!(code == 0, "GOAWAY has the error code {code}");
                self.last_stream = Some(number_at(&frame.payload, 0)?);
            }
            _ => {}
        }
        Ok(())
    }

    /// Reads the next frame. Cancelling it loses no data.
    async fn read_frame(&mut self) -> Result<Frame> {
        loop {
            if let Some(&[high, middle, low, kind, flags, ..]) = self.buffer.get(..FRAME_HEAD_BYTES) {
                let end = FRAME_HEAD_BYTES + usize::try_from(u32::from_be_bytes([0, high, middle, low]))?;
                if let Some(payload) = self.buffer.get(FRAME_HEAD_BYTES..end) {
                    let frame = Frame {
                        kind,
                        flags,
                        stream: number_at(&self.buffer, 5)?,
                        payload: payload.to_vec(),
                    };
                    self.buffer.drain(..end);
                    return Ok(frame);
                }
            }
            let read = self.socket.read_buf(&mut self.buffer).await.context("read a frame")?;
            ensure!(
                read > 0,
                "the connection was closed; the last stream of its GOAWAY: {:?}",
                self.last_stream
            );
        }
    }

    async fn write_frame(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Result<()> {
        let [_, high, middle, low] = u32::try_from(payload.len())?.to_be_bytes();
        let mut frame = vec![high, middle, low, kind, flags];
        frame.extend(stream.to_be_bytes());
        frame.extend_from_slice(payload);
        self.socket.write_all(&frame).await.context("send a frame")?;
        self.socket.flush().await.context("send a frame")
    }
}

fn end_flag(unsent: &[u8]) -> u8 {
    if unsent.is_empty() { END_STREAM } else { 0 }
}

fn number_at(bytes: &[u8], offset: usize) -> Result<u32> {
    let number = bytes.get(offset..offset + 4).context("the frame is too short")?;
    Ok(u32::from_be_bytes(number.try_into()?))
}

/// Encodes each header as an HPACK literal without indexing.
fn encode_headers(request: &Request) -> Result<Vec<u8>> {
    let mut headers = vec![
        (":method", request.method().to_owned()),
        (":scheme", "https".to_owned()),
        (":authority", request.host.clone()),
        (":path", request.path.to_owned()),
    ];
    headers.extend(request.headers());
    let mut block = Vec::new();
    for (name, value) in headers {
        block.push(0);
        for text in [name, value.as_str()] {
            ensure!(text.len() < 127, "the length of `{text}` needs more than one byte");
            block.push(u8::try_from(text.len())?);
            block.extend_from_slice(text.as_bytes());
        }
    }
    Ok(block)
}

/// Decodes the status, which HAProxy sends as an index of the static table or as a literal of three digits.
fn decode_status(block: &[u8]) -> Result<u16> {
    match *block {
        [index @ 0x88..=0x8e, ..] => Ok(INDEXED_STATUSES[usize::from(index - 0x88)]),
        [0x48, 3, hundreds, tens, ones, ..] => Ok(String::from_utf8_lossy(&[hundreds, tens, ones]).parse::<u16>()?),
        _ => bail!("the headers do not start with a status: {block:02x?}"),
    }
}
