//! Turns the messages on HAProxy's standard error, such as `[WARNING]  (12) : text`, into log events.

use tracing::{Level, debug, error, info, warn};

use crate::sensitive::SensitiveFiles;

/// Maximum size of the transcript, and of an unfinished line.
const MAX_BYTES: usize = 64 << 10;
/// Maximum number of prefixes that wait for their text.
const MAX_WAITING: usize = 8;

/// The beginnings of messages that every start, reload, runtime change or stop causes.
const ROUTINE_STARTS: [&str; 9] = [
    "haproxy version is ",
    "path to executable is ",
    "Initializing new worker ",
    "New worker ",
    "Loading success.",
    "Reloading HAProxy",
    "Exiting Master process",
    "All workers exited.",
    // The master of HAProxy 3.5 reads no rules, so it says this even if one needs the option.
    "Option 'expose-experimental-directives' is set",
];
/// Parts of such messages. Code 143 follows a SIGTERM, which the agent logs itself when it sends one.
const ROUTINE_PARTS: [&str; 15] = [
    // Every new worker resolves its servers' names again.
    ": IP changed from '(none)' to ",
    "HAProxy was started as root ",
    "HAProxy was started as the root user ",
    ") exited with code 0 ",
    ") exited with code 143 ",
    "New server registered.",
    "Server deleted.",
    "New backend registered",
    "Backend deleted.",
    "Backend published.",
    "Backend unpublished.",
    " is going DOWN for maintenance",
    "(leaving forced ",
    " enters drain state",
    " by 'stats socket command'",
];
/// HAProxy's advice to use all of the node's CPUs, which the agent avoids on purpose.
const THREAD_ADVICE: &str = "Remove 'nbthread' for optimal tuning.";
/// Parts of warnings that report no problem.
const GOOD_NEWS: [&str; 4] = [
    " is UP",
    " changed its IP from ",
    " changed its FQDN from ",
    " administratively READY ",
];

#[derive(Default)]
pub(super) struct Messages {
    sensitive: SensitiveFiles,
    unfinished: Vec<u8>,
    transcript: Vec<u8>,
    /// HAProxy writes a prefix and its text separately, so another process's message can come between them.
    waiting: Vec<Prefix>,
    /// The level and process of the last message, which may continue on the next line.
    previous: Option<Prefix>,
}

#[derive(Clone, Copy, Debug)]
struct Prefix {
    level: Level,
    pid: Option<u32>,
}

// === impl Messages ===

impl Messages {
    pub(super) fn new(sensitive: SensitiveFiles) -> Self {
        Self {
            sensitive,
            ..Self::default()
        }
    }

    pub(super) fn feed(&mut self, bytes: &[u8]) {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.unfinished.extend_from_slice(part);
            if !part.ends_with(b"\n") && self.unfinished.len() < MAX_BYTES {
                continue;
            }
            let line = self
                .sensitive
                .output(&String::from_utf8_lossy(&std::mem::take(&mut self.unfinished)));
            // Warnings about a large configuration must not displace the alert that follows them.
            let limit = if line.starts_with("[WARNING]") {
                MAX_BYTES / 2
            } else {
                MAX_BYTES
            };
            if self.transcript.len() < limit {
                self.transcript.extend_from_slice(line.as_bytes());
            }
            if let Some((Prefix { level, pid }, text)) = self.classify(&line) {
                match level {
                    Level::ERROR => error!(target: "haptic::haproxy", pid, "HAProxy: {text}"),
                    Level::WARN => warn!(target: "haptic::haproxy", pid, "HAProxy: {text}"),
                    Level::INFO => info!(target: "haptic::haproxy", pid, "HAProxy: {text}"),
                    _ => debug!(target: "haptic::haproxy", pid, "HAProxy: {text}"),
                }
            }
        }
    }

    pub(super) fn take_transcript(&mut self) -> String {
        let mut transcript = std::mem::take(&mut self.transcript);
        transcript.append(&mut self.unfinished);
        self.sensitive.output(&String::from_utf8_lossy(&transcript))
    }

    fn classify<'a>(&mut self, line: &'a str) -> Option<(Prefix, &'a str)> {
        let mut text = line.trim_end();
        while let Some((prefix, rest)) = split_prefix(text) {
            self.waiting.truncate(MAX_WAITING);
            self.waiting.push(prefix);
            text = rest;
        }
        if text.is_empty() {
            return None;
        }
        let mut prefix = self.waiting.pop().or(self.previous).unwrap_or(Prefix {
            level: Level::WARN,
            pid: None,
        });
        let has = |parts: &[&str]| parts.iter().any(|part| text.contains(part));
        if text.ends_with(THREAD_ADVICE) {
            prefix.level = Level::DEBUG;
        } else if !text.starts_with("config : ") {
            // A message about the configuration quotes it, so it could contain any of these parts.
            if is_proxy_stop(text) || ROUTINE_STARTS.iter().any(|start| text.starts_with(start)) || has(&ROUTINE_PARTS)
            {
                prefix.level = Level::DEBUG;
            } else if text.ends_with("has no server available!") {
                // An application without endpoints is not an error of the pod. It is expected after the agent has disabled
                // the last server.
                let is_expected = self.previous.is_some_and(|previous| previous.level == Level::DEBUG);
                prefix.level = if is_expected { Level::INFO } else { Level::WARN };
            } else if has(&GOOD_NEWS) {
                prefix.level = Level::INFO;
            }
        }
        self.previous = Some(prefix);
        Some((prefix, text))
    }
}

/// Returns whether this is the message that an old worker logs for each of its proxies.
pub(super) fn is_proxy_stop(text: &str) -> bool {
    text.starts_with("Proxy ") && text.contains(" stopped (cumulated conns: ")
}

fn split_prefix(line: &str) -> Option<(Prefix, &str)> {
    let (label, rest) = line.strip_prefix('[')?.split_once(']')?;
    let level = match label {
        "ALERT" | "emerg" | "alert" | "crit" | "err" => Level::ERROR,
        "WARNING" | "warning" => Level::WARN,
        "NOTICE" | "DIAG" | "notice" | "info" => Level::INFO,
        "debug" => Level::DEBUG,
        _ => return None,
    };

    // A message of a Lua script has a label in lower case, and then the day and the time.
    let rest = rest.trim_start_matches(|character: char| character.is_ascii_digit() || matches!(character, ' ' | '/'));
    let (pid, text) = rest.strip_prefix('(')?.split_once(") :")?;
    Some((
        Prefix {
            level,
            pid: pid.parse().ok(),
        },
        text.trim_start(),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn assigns_levels_to_continued_and_interleaved_messages() {
        let mut messages = Messages::default();
        for (line, level) in [
            (
                "[ALERT]    (1) : config : parsing [h.cfg:3] : unknown keyword ' is UP'",
                Level::ERROR,
            ),
            ("   | more about it", Level::ERROR),
            (
                "[WARNING]  (1) : Former worker (2) exited with code 0 (Exit)",
                Level::DEBUG,
            ),
            (
                "[ALERT]    (1) : Current worker (2) exited with code 139 (Segmentation fault)",
                Level::ERROR,
            ),
            ("[NOTICE]   (1) : [WARNING]  (2) : Loading success.", Level::DEBUG),
            ("Proxy f stopped (cumulated conns: FE: 3, BE: 0).", Level::DEBUG),
            (
                "[warning] 004/064359 (3) : request engine: no reason is hidden",
                Level::WARN,
            ),
            ("[WARNING]  (3) : [NOTICE]   (1) : Loading success.", Level::DEBUG),
            ("Server b/s is DOWN, reason: Layer4 timeout", Level::WARN),
            ("[ALERT]    (3) : backend 'b' has no server available!", Level::WARN),
            (
                "[WARNING]  (3) : Server b/s is UP, reason: Layer4 check passed",
                Level::INFO,
            ),
            (
                "[WARNING]  (3) : Server b/s is going DOWN for maintenance. 0 active",
                Level::DEBUG,
            ),
            ("[ALERT]    (3) : backend 'b' has no server available!", Level::INFO),
        ] {
            assert_eq!(
                messages.classify(line).map(|(prefix, _)| prefix.level),
                Some(level),
                "{line}"
            );
        }
    }

    #[test]
    fn transcript_is_bounded_and_keeps_an_alert_after_many_warnings() {
        let mut messages = Messages::default();
        messages.feed("[WARNING]  (1) : config : odd\n".repeat(10_000).as_bytes());
        messages.feed(b"[ALERT]    (1) : config : wrong\n");
        let transcript = messages.take_transcript();
        assert!(transcript.len() < MAX_BYTES && transcript.ends_with("wrong\n"));
    }
}
