//! The size limits of HAProxy's runtime API with the default `tune.bufsize`, measured on 3.0, 3.2 and 3.4.

use haptic_model::{FilePath, FileSet, Op};

use crate::runtime::{
    RuntimeError,
    command::{Command, crt_list_add, map_add, map_chunks, map_del, pattern_adds, simple},
    response::without_entry,
};

/// Maximum size of a request in every supported version, including its commands, payload and final line feed.
pub const REQUEST_BYTES: usize = 16_383;
/// Bytes of a request that remain for commands after the client's own prefix.
pub const BATCH_BYTES: usize = REQUEST_BYTES - "set severity-output number;show info;\n".len();
/// Maximum number of words in one command. HAProxy 3.0 silently ignores any further words.
pub const COMMAND_WORDS: usize = 64;
/// Maximum number of words in one crt-list entry, including the certificate.
pub const CRT_LIST_WORDS: usize = 2_048;
/// Size of the framing around a payload, with the longest delimiter.
const PAYLOAD_FRAME: usize = " <<HEOPfff\n\nHEOPfff".len();

/// Checks that the client can send `op` within HAProxy's limits. `files` holds the content that the operation sends.
pub fn check_limits(op: &Op, files: &FileSet) -> Result<(), RuntimeError> {
    let read = |path: &FilePath| {
        let content = files.get(path).ok_or_else(|| std::io::ErrorKind::NotFound.into());
        let text = content.and_then(|file| std::str::from_utf8(&file.content).map_err(std::io::Error::other));
        text.map_err(|source| RuntimeError::File {
            path: path.as_str().into(),
            source,
        })
    };
    let check_all = |commands: &[Command]| commands.iter().try_for_each(|command| check_command(&command.line));
    check_all(&simple(op)?.unwrap_or_default())?;
    match op {
        Op::MapAdd { map, key, value } => check_command(&map_add(map, key, value)?.line),
        Op::MapDel { map, key } => check_command(&map_del(map, key)?.line),
        Op::MapReplace { map } => map_chunks(read(map)?, &format!("add map @{} {map}", u32::MAX)).map(drop),
        Op::PatternReplace { file } => check_all(&pattern_adds(read(file)?, u32::MAX, file)),
        Op::CertNew { certificate } | Op::CertSet { certificate } => {
            check_payload(&format!("set ssl cert {certificate}"), read(certificate)?.len())
        }
        Op::CaSet { file } => check_payload(&format!("set ssl ca-file {file}"), read(file)?.len()),
        Op::CrlSet { file } => check_payload(&format!("set ssl crl-file {file}"), read(file)?.len()),
        Op::CrtListAdd { list, entry } => crt_list_add(list, entry).map(drop),
        _ => Ok(()),
    }
}

/// Checks the length and the word count of a command without a payload.
pub(crate) fn check_command(line: &str) -> Result<(), RuntimeError> {
    check(line, line.len(), BATCH_BYTES, "bytes")?;
    let separators = line.matches(' ').count() - line.matches("\\ ").count();
    check(line, separators + 1, COMMAND_WORDS, "words")
}

/// Returns the size of the largest payload that fits into one request with `command`.
pub(crate) fn payload_capacity(command: &str) -> usize {
    BATCH_BYTES.saturating_sub(command.len() + PAYLOAD_FRAME)
}

pub(crate) fn check_payload(command: &str, bytes: usize) -> Result<(), RuntimeError> {
    check(command, bytes, payload_capacity(command), "bytes")
}

pub(crate) fn check(command: &str, size: usize, limit: usize, unit: &'static str) -> Result<(), RuntimeError> {
    if size <= limit {
        return Ok(());
    }
    Err(RuntimeError::TooLong {
        command: without_entry(command).chars().take(120).collect(),
        size,
        limit,
        unit,
    })
}
