//! Framing: a four-byte big-endian length, followed by the body.

use bytes::{Buf as _, Bytes, BytesMut};
use thiserror::Error;

/// Maximum size of a frame body.
pub const MAX_FRAME_BYTES: usize = 8 << 20;

/// Size of the length prefix.
pub const HEADER_BYTES: usize = 4;

/// Buffer space reserved for one read.
const READ_BYTES: usize = 16 << 10;

/// A frame whose body exceeds [`MAX_FRAME_BYTES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("request frame exceeds maximum size of {MAX_FRAME_BYTES} bytes")]
pub struct FrameTooLarge {
    /// The body length.
    pub announced: usize,
}

/// An incremental frame decoder. It buffers at most one frame and the remainder of the last read.
#[derive(Debug, Default)]
pub struct Frames {
    buffer: BytesMut,
}

/// Prefixes `body` with its length.
pub fn frame(body: &[u8]) -> Result<Vec<u8>, FrameTooLarge> {
    let header = header(body.len())?;
    let mut frame = Vec::with_capacity(HEADER_BYTES + body.len());
    frame.extend_from_slice(&header);
    frame.extend_from_slice(body);
    Ok(frame)
}

fn header(length: usize) -> Result<[u8; HEADER_BYTES], FrameTooLarge> {
    match u32::try_from(length) {
        Ok(announced) if length <= MAX_FRAME_BYTES => Ok(announced.to_be_bytes()),
        _ => Err(FrameTooLarge { announced: length }),
    }
}

// === impl Frames ===

impl Frames {
    /// Returns the buffer to append incoming bytes to. To keep memory bounded, take all complete frames before
    /// appending more.
    pub fn buffer(&mut self) -> &mut BytesMut {
        self.buffer.reserve(READ_BYTES);
        &mut self.buffer
    }

    /// Returns whether no part of a frame is buffered.
    pub fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// Returns the next frame's body once it is complete. An error is final, because the next frame would start beyond
    /// the size limit.
    pub fn next_body(&mut self) -> Result<Option<Bytes>, FrameTooLarge> {
        let Some(header) = self.buffer.first_chunk::<HEADER_BYTES>() else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(*header) as usize;
        if length > MAX_FRAME_BYTES {
            return Err(FrameTooLarge { announced: length });
        }
        let end = HEADER_BYTES + length;
        if self.buffer.len() < end {
            return Ok(None);
        }
        // Copy the small remainder to a new buffer, so that an idle connection does not retain the allocation of its
        // largest frame.
        let rest = BytesMut::from(&self.buffer[end..]);
        let mut frame = std::mem::replace(&mut self.buffer, rest);
        frame.truncate(end);
        frame.advance(HEADER_BYTES);
        Ok(Some(frame.freeze()))
    }
}
