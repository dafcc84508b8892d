//! Encodes a file set as compressed parts that each fit into a Secret.
//!
//! Certificates and other files are separate zstd frames that start on a part boundary. An endpoint change therefore
//! leaves the parts with the certificates unchanged.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};

use bytes::Bytes;
use haptic_model::{Digest, File, FileKind, FilePath, FileSet, Framer, RequestModules};
use serde::{Deserialize, Serialize};

/// A Secret holds at most 1 MiB.
const PART_BYTES: usize = 1_000_000;
/// Limits the memory that decoding a damaged archive can take.
const MAX_DECODED_BYTES: u64 = 1 << 30;

#[derive(Clone)]
pub(super) struct Part {
    pub(super) content: Bytes,
    pub(super) digest: Digest,
}

/// Keeps the parts with the certificates and with the modules, so that they are compressed only when they change.
#[derive(Clone, Default)]
pub(super) struct Encoder {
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
    pub(super) fn encode(&mut self, files: &FileSet) -> Vec<Part> {
        let (certificates, others): (Vec<_>, Vec<_>) = files.values().partition(|file| file.kind == FileKind::Cert);
        let mut framer = Framer::default();
        for file in &certificates {
            framer.field(file.path.as_str()).field(file.digest.as_bytes());
        }
        let identity = framer.finish();
        self.certificates.take_if(|(known, _)| *known != identity);
        let (_, cached) = self.certificates.get_or_insert_with(|| (identity, parts(&certificates)));
        cached.iter().cloned().chain(parts(&others)).collect()
    }

    /// Encodes the modules as files that are named by their digests. This is a blocking call.
    pub(super) fn encode_modules(&mut self, modules: &RequestModules) -> Vec<Part> {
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
pub(super) fn decode(archive: &[u8]) -> io::Result<FileSet> {
    let mut reader = BufReader::new(zstd::Decoder::new(archive)?.take(MAX_DECODED_BYTES));
    let (mut files, mut line) = (FileSet::new(), Vec::new());
    while reader.read_until(b'\n', &mut line)? > 0 {
        // The parser's message is dropped, because it may quote a private key.
        let Header { path, kind, size, sensitive } =
            serde_json::from_slice(&line).map_err(|_| io::ErrorKind::InvalidData)?;
        let mut content = Vec::new();
        if reader.by_ref().take(size).read_to_end(&mut content)? as u64 != size {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        files.insert(path.clone(), File { sensitive, ..File::new(path, kind, content) });
        line.clear();
    }
    Ok(files)
}

fn parts(files: &[&File]) -> Vec<Part> {
    if files.is_empty() {
        return Vec::new();
    }
    let frame = Bytes::from(compress(files).expect("writing to memory does not fail"));
    frame.chunks(PART_BYTES).map(|chunk| Part { digest: Digest::of(chunk), content: frame.slice_ref(chunk) }).collect()
}

fn compress(files: &[&File]) -> io::Result<Vec<u8>> {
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
