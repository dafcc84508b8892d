//! Decodes the gzip format of RFC 1952.

use miniz_oxide::{
    DataFormat, MZFlush, MZStatus,
    inflate::stream::{InflateState, inflate},
};

const HEADER_CHECKSUM: u8 = 1 << 1;
const EXTRA: u8 = 1 << 2;
const NAME: u8 = 1 << 3;
const COMMENT: u8 = 1 << 4;
const CHUNK_BYTES: usize = 32 << 10;
const INVALID: &str = "the response is not valid gzip data";

/// Passes the content of all members to `write` in chunks. An error of `write` stops the decoding.
pub(crate) fn decode(mut input: &[u8], mut write: impl FnMut(&[u8]) -> Result<(), String>) -> Result<(), String> {
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        input = skip_header(input).ok_or(INVALID)?;
        let mut state = InflateState::new_boxed(DataFormat::Raw);
        let mut checksum = crc32fast::Hasher::new();
        loop {
            let step = inflate(&mut state, input, &mut chunk, MZFlush::None);
            input = &input[step.bytes_consumed..];
            checksum.update(&chunk[..step.bytes_written]);
            write(&chunk[..step.bytes_written])?;
            match step.status {
                Ok(MZStatus::StreamEnd) => break,
                Ok(MZStatus::Ok) if step.bytes_consumed + step.bytes_written > 0 => {}
                _ => return Err(INVALID.to_owned()),
            }
        }
        // The trailer is the checksum and the length.
        input = input.strip_prefix(&checksum.finalize().to_le_bytes()).and_then(|rest| rest.get(4..)).ok_or(INVALID)?;
        if input.is_empty() {
            return Ok(());
        }
    }
}

fn skip_header(input: &[u8]) -> Option<&[u8]> {
    let (&[0x1f, 0x8b, 8, flags, ..], mut rest) = input.split_first_chunk::<10>()? else { return None };
    if flags & EXTRA != 0 {
        let (length, extra) = rest.split_first_chunk()?;
        rest = extra.get(usize::from(u16::from_le_bytes(*length))..)?;
    }
    for _ in [NAME, COMMENT].into_iter().filter(|flag| flags & flag != 0) {
        rest = &rest[memchr::memchr(0, rest)? + 1..];
    }
    rest.get(if flags & HEADER_CHECKSUM == 0 { 0 } else { 2 }..)
}
