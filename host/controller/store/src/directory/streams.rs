//! Manifests that can be read only once: standard input and pipes. Their content is kept for the life of the process.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Read},
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;

use super::tree::MAX_FILE_BYTES;

/// The argument that selects standard input, and its name in findings.
const STDIN: (&str, &str) = ("-", "<stdin>");

static STREAMS: Mutex<BTreeMap<PathBuf, Arc<[u8]>>> = Mutex::new(BTreeMap::new());

/// Reads `path` to its end if it is a stream, and returns the name under which [`content`] has it.
pub(super) fn capture(path: &Path) -> io::Result<Option<PathBuf>> {
    let is_stdin = path.as_os_str() == STDIN.0;
    if !is_stdin
        && path
            .metadata()
            .map(|metadata| metadata.is_file() || metadata.is_dir())?
    {
        return Ok(None);
    }
    let name = if is_stdin { Path::new(STDIN.1) } else { path };
    if content(name).is_none() {
        let reader: Box<dyn Read> = if is_stdin {
            Box::new(io::stdin())
        } else {
            Box::new(File::open(path)?)
        };
        let mut bytes = Vec::new();
        reader.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;
        STREAMS.lock().insert(name.to_owned(), bytes.into());
    }
    Ok(Some(name.to_owned()))
}

pub(super) fn content(name: &Path) -> Option<Arc<[u8]>> {
    STREAMS.lock().get(name).cloned()
}
