//! Encodes a file set as compressed parts that each fit into a Secret.
//!
//! Certificates and other files are separate zstd frames that start on a part boundary. An endpoint change therefore
//! leaves the parts with the certificates unchanged.

use std::{
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    time::Duration,
};

use bytes::Bytes;
use haptic_model::{Digest, File, FileKind, FilePath, FileSet, Framer, RequestModules};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// A Secret holds at most 1 MiB.
pub(crate) const PART_BYTES: usize = 1_000_000;
/// Limits the memory that decoding a damaged archive can take.
const MAX_DECODED_BYTES: u64 = 1 << 30;
/// The interval between writes of an archive is this many times the duration of the last one, within the two limits.
const INTERVAL_FACTOR: u32 = 20;
pub(crate) const MIN_INTERVAL: Duration = Duration::from_secs(2);
pub(crate) const MAX_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub(crate) struct Part {
    pub(crate) content: Bytes,
    pub(crate) digest: Digest,
}

/// Keeps the parts with the certificates and with the modules, so that they are compressed only when they change.
#[derive(Clone, Default)]
pub(crate) struct Encoder {
    certificates: Option<(Digest, Vec<Part>)>,
    modules: (Vec<Digest>, Vec<Part>),
}

/// The line of JSON that precedes the content of a file.
#[derive(Serialize, Deserialize)]
struct Header {
    path: FilePath,
    kind: FileKind,
    size: u64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    sensitive: bool,
}

impl Encoder {
    /// Encodes the files. This is a blocking call.
    pub(crate) fn encode(&mut self, files: &FileSet) -> Vec<Part> {
        let (certificates, others): (Vec<_>, Vec<_>) = files.values().partition(|file| file.kind == FileKind::Cert);
        let mut framer = Framer::default();
        for file in &certificates {
            framer.field(file.path.as_str()).field(file.digest.as_bytes());
        }
        let identity = framer.finish();
        self.certificates.take_if(|(known, _)| *known != identity);
        let (_, cached) = self
            .certificates
            .get_or_insert_with(|| (identity, parts(&certificates)));
        cached.iter().cloned().chain(parts(&others)).collect()
    }

    /// Encodes the modules as files that are named by their digests. This is a blocking call.
    pub(crate) fn encode_modules(&mut self, modules: &RequestModules) -> Vec<Part> {
        if !modules.keys().eq(&self.modules.0) {
            let path = |digest: &Digest| FilePath::new(&digest.to_string()).expect("a digest is a valid path");
            let files: Vec<_> = modules
                .iter()
                .map(|(digest, module)| File::new(path(digest), FileKind::General, module.wasm.clone()))
                .collect();
            self.modules = (modules.keys().copied().collect(), parts(&Vec::from_iter(&files)));
        }
        self.modules.1.clone()
    }
}

/// Decodes the concatenated parts. This is a blocking call.
pub(crate) fn decode(archive: &[u8]) -> io::Result<FileSet> {
    let mut reader = BufReader::new(zstd::Decoder::new(archive)?.take(MAX_DECODED_BYTES));
    let mut files = FileSet::new();
    let mut line = Vec::new();
    while reader.read_until(b'\n', &mut line)? > 0 {
        // The parser's message is dropped, because it may quote a private key.
        let Header {
            path,
            kind,
            size,
            sensitive,
        } = serde_json::from_slice(&line).map_err(|_| io::ErrorKind::InvalidData)?;
        let mut content = Vec::new();
        if reader.by_ref().take(size).read_to_end(&mut content)? as u64 != size {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        files.insert(
            path.clone(),
            File {
                sensitive,
                ..File::new(path, kind, content)
            },
        );
        line.clear();
    }
    Ok(files)
}

/// Returns the earliest time for the write after one that has just ended.
pub(crate) fn next_write(started: Instant) -> Instant {
    Instant::now() + (started.elapsed() * INTERVAL_FACTOR).clamp(MIN_INTERVAL, MAX_INTERVAL)
}

pub(crate) fn parts(files: &[&File]) -> Vec<Part> {
    split(compress(files))
}

pub(crate) fn split(archive: Vec<u8>) -> Vec<Part> {
    let frame = Bytes::from(archive);
    frame
        .chunks(PART_BYTES)
        .map(|chunk| Part {
            digest: Digest::compute(chunk),
            content: frame.slice_ref(chunk),
        })
        .collect()
}

/// Returns the files as one frame. Concatenated frames are an archive too.
pub(crate) fn compress(files: &[&File]) -> Vec<u8> {
    if files.is_empty() {
        Vec::new()
    } else {
        write_frame(files).expect("writing to memory does not fail")
    }
}

fn write_frame(files: &[&File]) -> io::Result<Vec<u8>> {
    let mut encoder = zstd::Encoder::new(Vec::new(), zstd::DEFAULT_COMPRESSION_LEVEL)?;
    for file in files {
        let header = Header {
            path: file.path.clone(),
            kind: file.kind,
            size: file.content.len() as u64,
            sensitive: file.sensitive,
        };
        serde_json::to_writer(&mut encoder, &header)?;
        encoder.write_all(b"\n")?;
        encoder.write_all(&file.content)?;
    }
    encoder.finish()
}
