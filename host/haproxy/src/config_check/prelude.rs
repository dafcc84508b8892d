//! Settings that HAProxy reads before `haproxy.cfg`, so that a configuration check skips work that only a running
//! worker needs.
//!
//! They replace defaults, and `haproxy.cfg` can override each. Whatever it sets is therefore still validated.

use std::path::Path;

use crate::config_check::fallback;

/// The name of the file in the check's directory. It is not a valid `FilePath`, so no file of a set has it.
pub(super) const FILE_NAME: &str = "@prelude.cfg";

/// Returns the file's text. By default, HAProxy parses the system's CAs for its HTTP client and initializes a TLS
/// session cache of 4 MB, which together take 40 % of a small check.
pub(super) fn text(tree: &Path) -> String {
    // `default-path` may change the working directory, so the path is absolute.
    let directory = tree.to_str().filter(|path| !path.contains(['\'', '\n']));
    let ca_file = directory.map(|path| format!("  httpclient.ssl.ca-file '{path}/{}'\n", fallback::FILE_NAME));
    format!(".if feature(OPENSSL)\nglobal\n  tune.ssl.cachesize 0\n{}.endif\n", ca_file.unwrap_or_default())
}
