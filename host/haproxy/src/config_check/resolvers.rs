//! Makes the configuration check independent of `/etc/resolv.conf`.
//!
//! `parse-resolv-conf` refers to the file in the HAProxy pod. The file of the checking process says nothing about that
//! one, and the jail does not expose it.

use std::borrow::Cow;

const DIRECTIVE: &str = "parse-resolv-conf";

/// Replaces each `parse-resolv-conf` line with a placeholder name server, and keeps all line numbers. The placeholder
/// uses TCP, because `haproxy -c` opens a socket for each UDP name server.
pub(super) fn without_resolv_conf(config: &[u8]) -> Cow<'_, [u8]> {
    let Some(last) = memchr::memmem::find_iter(config, DIRECTIVE).last() else { return Cow::Borrowed(config) };
    let end = memchr::memchr(b'\n', &config[last..]).map_or(config.len(), |newline| last + newline + 1);
    let mut replaced = Vec::with_capacity(config.len() + 64);
    for (index, line) in config[..end].split_inclusive(|byte| *byte == b'\n').enumerate() {
        let before_comment = line.split(|byte| *byte == b'#').next().unwrap_or_default();
        // HAProxy rejects a last line without a newline, so such a line stays as it is.
        if before_comment.trim_ascii() == DIRECTIVE.as_bytes() && line.ends_with(b"\n") {
            replaced.extend(format!("  nameserver {DIRECTIVE}-{index} tcp@127.0.0.1:53\n").bytes());
        } else {
            replaced.extend_from_slice(line);
        }
    }
    replaced.extend_from_slice(&config[end..]);
    Cow::Owned(replaced)
}
