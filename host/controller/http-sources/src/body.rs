//! Reads and decodes response bodies within the limit of their source and the limit for all of them.

use std::{
    io::Read as _,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use flate2::bufread::MultiGzDecoder;
use reqwest::header;

use crate::client::transport_error;

const CHUNK_BYTES: usize = 32 << 10;

/// A limit on the bytes of all responses that are being read or validated. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Budget {
    used: Arc<AtomicU64>,
    pub(crate) limit: u64,
}

/// A part of a [`Budget`], which is returned when it is dropped.
pub(crate) struct Reservation {
    budget: Budget,
    bytes: u64,
}

struct Buffer {
    bytes: Vec<u8>,
    max_size: u64,
    reservation: Reservation,
}

/// Returns the text of a response. `max_size` applies before and after decoding.
pub(crate) async fn read(
    mut response: reqwest::Response,
    max_size: u64,
    budget: &Budget,
) -> Result<(Arc<str>, Reservation), String> {
    if response.content_length().is_some_and(|length| length > max_size) {
        return Err(too_large(max_size));
    }
    let encoding = response
        .headers()
        .get(header::CONTENT_ENCODING)
        .map(|name| name.as_bytes().to_ascii_lowercase());
    let is_gzip = matches!(encoding.as_deref(), Some(b"gzip" | b"x-gzip"));
    let buffer = || Buffer {
        bytes: Vec::new(),
        max_size,
        reservation: Reservation {
            budget: budget.clone(),
            bytes: 0,
        },
    };
    let mut body = buffer();
    while let Some(chunk) = response.chunk().await.map_err(transport_error)? {
        body.push(&chunk)?;
    }
    if is_gzip {
        // The decoded text takes the place of the encoded one in the budget.
        let encoded = body.bytes;
        let mut decoded = buffer();
        drop(body.reservation);
        let decode = move || decoded.push_gzip(&encoded).map(|()| decoded);
        body = tokio::task::spawn_blocking(decode)
            .await
            .map_err(|error| format!("decoding failed: {error}"))??;
    }
    let text = String::from_utf8(body.bytes).map_err(|_| match encoding {
        Some(_) if !is_gzip => "the response is not UTF-8 text, and its Content-Encoding is not gzip",
        _ => "the response is not UTF-8 text",
    })?;
    Ok((text.into(), body.reservation))
}

fn too_large(max_size: u64) -> String {
    format!("the response exceeds the maxSize of {max_size} bytes")
}

// === impl Budget ===

impl Budget {
    pub(crate) fn new(limit: u64) -> Self {
        Self {
            used: Arc::default(),
            limit,
        }
    }

    pub(crate) fn exceeded(&self) -> String {
        format!(
            "the content of all URLs exceeds the limit of {} bytes; read fewer or smaller ones",
            self.limit
        )
    }
}

// === impl Buffer ===

impl Buffer {
    /// Decodes in chunks, so that the limits stop a small input that expands to a large one.
    fn push_gzip(&mut self, encoded: &[u8]) -> Result<(), String> {
        let mut decoder = MultiGzDecoder::new(encoded);
        let mut chunk = vec![0; CHUNK_BYTES];
        loop {
            match decoder.read(&mut chunk) {
                Ok(0) => return Ok(()),
                Ok(length) => self.push(&chunk[..length])?,
                Err(_) => return Err("the response is not valid gzip data".to_owned()),
            }
        }
    }

    fn push(&mut self, chunk: &[u8]) -> Result<(), String> {
        let Reservation { budget, bytes } = &mut self.reservation;
        let length = chunk.len() as u64;
        if *bytes + length > self.max_size {
            return Err(too_large(self.max_size));
        }
        *bytes += length;
        if budget.used.fetch_add(length, Ordering::Relaxed) + length > budget.limit {
            return Err(budget.exceeded());
        }
        self.bytes.extend_from_slice(chunk);
        Ok(())
    }
}

// === impl Reservation ===

impl Drop for Reservation {
    fn drop(&mut self) {
        self.budget.used.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
