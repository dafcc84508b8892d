//! Settings that HAProxy reads before `haproxy.cfg`, so that a configuration check skips work that only a running
//! worker needs.
//!
//! They replace defaults, and `haproxy.cfg` can override each. Whatever it sets is therefore still validated.

use std::path::Path;

use haptic_model::{CONFIG_PATH, FileSet};

use crate::{config_check::fallback, process::RAW_RECORDS_VARIABLE};

/// The name of the file in the check's directory. It is not a valid `FilePath`, so no file of a set has it.
pub(super) const FILE_NAME: &str = "@prelude.cfg";

/// Returns the file's text. By default, HAProxy parses the system's CAs for its HTTP client and initializes a TLS
/// session cache of 4 MB, which together take 40 % of a small check.
pub(super) fn text(tree: &Path, files: &FileSet) -> String {
    // `default-path` may change the working directory, so the path is absolute.
    let directory = tree.to_str().filter(|path| !path.contains(['\'', '\n']));
    let ca_file = directory.map(|path| format!("  httpclient.ssl.ca-file '{path}/{}'\n", fallback::FILE_NAME));
    // HAProxy would create a Lua state for each core of the node.
    let threads = if names_threads(files) {
        ""
    } else {
        "  thread-hard-limit 2\n"
    };
    format!(
        "global\n  setenv {RAW_RECORDS_VARIABLE} 1\n{threads}.if feature(OPENSSL)\nglobal\n  tune.ssl.cachesize 0\n{}.endif\n",
        ca_file.unwrap_or_default()
    )
}

/// Returns whether the configuration may be valid only with several threads.
fn names_threads(files: &FileSet) -> bool {
    let config = files
        .get(CONFIG_PATH)
        .map_or_default(|file| String::from_utf8_lossy(&file.content));
    config.contains("cpu-")
        || config
            .match_indices("thread")
            .any(|(at, _)| !config[..at].ends_with("lua-load-per-"))
}
