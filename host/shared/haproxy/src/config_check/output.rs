//! Parses HAProxy's output into messages with locations, and redacts anything that must not leave the jail.

use std::{collections::BTreeSet, path::Path};

use haptic_model::{FileKind, FilePath, FileSet};

use crate::sensitive;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigCheckMessage {
    pub severity: ConfigCheckSeverity,
    /// The file of the set that the message refers to, if HAProxy names one.
    pub file: Option<String>,
    /// The 1-based line number, or 0 if unknown.
    pub line: u32,
    pub text: String,
    /// The files of the set that the text mentions, extracted before redaction.
    pub named: Vec<NamedFile>,
}

/// A file that a configuration line loads. HAProxy reports errors in the file at that line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedFile {
    pub path: FilePath,
    /// The 1-based line of a map entry, or 0 for the whole file.
    pub line: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigCheckSeverity {
    Notice,
    Warning,
    Error,
}

/// The context needed to redact HAProxy's output.
pub(super) struct Redaction<'a> {
    /// The check's temporary directory.
    pub(super) tree: &'a Path,
    pub(super) files: &'a FileSet,
    /// Whether Landlock prevented HAProxy from reading, and therefore quoting, files outside the set.
    pub(super) confined: bool,
}

/// Minimum length of a word to redact. Shorter words reveal nothing useful about a key.
const SECRET_BYTES: usize = 16;

const WITHHELD: &str = "its output is withheld because this kernel has no Landlock to prevent it from reading other \
     files; run `haptic validate` on a kernel with Landlock to see it";

/// Parses the output with which a pod's HAProxy failed to load `files`. Any text before its first alert is skipped.
pub fn load_messages(output: &str, files: &FileSet) -> Vec<ConfigCheckMessage> {
    let alerts = output.find("[ALERT]").map_or("", |start| &output[start..]);
    let base = alerts
        .split(['[', ' ', '\''])
        .find_map(|word| Some(word.split_once("/haproxy.cfg")?.0));
    messages(
        alerts.as_bytes(),
        &Redaction {
            tree: Path::new(base.unwrap_or(".")),
            files,
            confined: true,
        },
    )
}

pub(super) fn messages(output: &[u8], redaction: &Redaction<'_>) -> Vec<ConfigCheckMessage> {
    let output = String::from_utf8_lossy(output);
    let mut messages: Vec<ConfigCheckMessage> = Vec::new();
    for line in output.lines() {
        match message(line) {
            Some(message) => messages.push(message),
            // An indented line continues the previous message, e.g. a quoted line with a marker below the error.
            None => match messages.last_mut() {
                Some(last) if line.starts_with(char::is_whitespace) && !line.trim().is_empty() => {
                    last.text.push('\n');
                    last.text.push_str(line.trim_end());
                }
                _ => messages.extend(parse_unprefixed(line)),
            },
        }
    }
    messages.retain(|message| !is_noise(message));
    let is_specific_error =
        |message: &ConfigCheckMessage| message.severity == ConfigCheckSeverity::Error && !is_summary(&message.text);
    if messages.iter().any(is_specific_error) {
        messages.retain(|message| !is_summary(&message.text));
    }
    for message in &mut messages {
        message.named = named(&message.text, redaction.files);
    }
    redaction.apply(&mut messages);
    messages
}

/// Finds the files that `text` mentions. Maps and crt-lists hold entries from many objects, so they count only when a
/// line number is given.
fn named(text: &str, files: &FileSet) -> Vec<NamedFile> {
    // A message about an entry quotes that entry, whose author could have put any file name in it.
    if let Some(entry) = entry(text, files) {
        return vec![entry];
    }
    let mut named: Vec<NamedFile> = Vec::new();
    for word in text.split(|c: char| c.is_whitespace() || c == '\'') {
        let word = word.trim_end_matches(['.', ':', ',']);
        // If `site.pem` has no key, HAProxy looks for it in `site.pem.key`.
        let file = files.get(word).or_else(|| files.get(word.strip_suffix(".key")?));
        let Some(file) = file.filter(|file| !matches!(file.kind, FileKind::Config | FileKind::Map | FileKind::CrtList))
        else {
            continue;
        };
        if named.iter().all(|known| known.path != file.path) {
            named.push(NamedFile {
                path: file.path.clone(),
                line: 0,
            });
        }
    }
    named
}

/// Parses the location in `… regex 'a(' is invalid (…) at line 2 of file 'maps/hosts.map'.`
fn entry(text: &str, files: &FileSet) -> Option<NamedFile> {
    let (before, path) = text.trim_end().strip_suffix("'.")?.rsplit_once(" of file '")?;
    let (_, line) = before.rsplit_once(" at line ")?;
    Some(NamedFile {
        path: files.get(path)?.path.clone(),
        line: line.parse().ok()?,
    })
}

/// Parses `[ALERT]    (4711) : config : parsing [./haproxy.cfg:12] : unknown keyword …`. The `config :` prefix is
/// optional.
fn message(line: &str) -> Option<ConfigCheckMessage> {
    let (level, rest) = line.strip_prefix('[')?.split_once(']')?;
    let severity = match level {
        "ALERT" | "EMERG" | "CRIT" | "ERR" => ConfigCheckSeverity::Error,
        _ if is_invalid_address(line) => ConfigCheckSeverity::Error,
        "WARNING" => ConfigCheckSeverity::Warning,
        "NOTICE" | "INFO" | "DEBUG" | "DIAG" => ConfigCheckSeverity::Notice,
        _ => return None,
    };
    let (_, text) = rest.split_once(" : ")?;
    let text = text.strip_prefix("config : ").unwrap_or(text);
    let Some((file, line, text)) = extract_location(text) else {
        return Some(ConfigCheckMessage {
            severity,
            file: None,
            line: 0,
            text: text.to_owned(),
            named: Vec::new(),
        });
    };
    Some(ConfigCheckMessage {
        severity,
        file: Some(file.to_owned()),
        line,
        text,
        named: Vec::new(),
    })
}

/// Returns whether a message is about a mistyped IP address of a server, which HAProxy treats as a name.
pub(super) fn is_invalid_address(line: &str) -> bool {
    let name = line
        .split_once("could not resolve address '")
        .and_then(|(_, rest)| rest.split_once('\''));
    name.is_some_and(|(name, _)| name.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.'))
}

/// Extracts the first `[FILE:LINE]`, and returns it with the remaining text.
fn extract_location(text: &str) -> Option<(&str, u32, String)> {
    let mut from = 0;
    while let Some(open) = text[from..].find('[').map(|at| from + at) {
        let close = open + text[open..].find(']')?;
        if let Some((file, line)) = text[open + 1..close].rsplit_once(':')
            && let Ok(line) = line.parse()
        {
            let before = text[..open].trim_end();
            let before = before.strip_suffix("parsing").unwrap_or(before).trim_end();
            let after = text[close + 1..].trim_start_matches([' ', ':']);
            let joined = if before.is_empty() {
                after.to_owned()
            } else {
                format!("{before} {after}")
            };
            return Some((file.strip_prefix("./").unwrap_or(file), line, joined));
        }
        from = open + 1;
    }
    None
}

/// Parses a line without a log level: a standalone verdict or a library's output.
fn parse_unprefixed(line: &str) -> Option<ConfigCheckMessage> {
    let text = line.trim();
    let ignored = ["", "Warnings were found.", "Configuration file is valid"];
    let severity = ConfigCheckSeverity::Notice;
    let message = ConfigCheckMessage {
        severity,
        file: None,
        line: 0,
        text: text.to_owned(),
        named: Vec::new(),
    };
    if ignored.contains(&text) {
        None
    } else if text.starts_with("Configuration file has no error but will not start") {
        Some(ConfigCheckMessage {
            severity: ConfigCheckSeverity::Error,
            ..message
        })
    } else {
        Some(message)
    }
}

fn is_noise(message: &ConfigCheckMessage) -> bool {
    let start = ["haproxy version is ", "path to executable is "];
    match message.severity {
        ConfigCheckSeverity::Notice => start.iter().any(|start| message.text.starts_with(start)),
        // The jail has no network, so this says nothing about the configuration.
        ConfigCheckSeverity::Warning => {
            message.text.contains("could not resolve address '")
                || (message.text.starts_with("resolvers '")
                    && message.text.contains("': can't connect socket for nameserver '"))
        }
        ConfigCheckSeverity::Error => false,
    }
}

fn is_summary(text: &str) -> bool {
    text.starts_with("Error(s) found in configuration file") || text.starts_with("Fatal errors found in configuration")
}

// === impl Redaction ===

impl Redaction<'_> {
    fn apply(&self, messages: &mut [ConfigCheckMessage]) {
        if messages.is_empty() {
            return;
        }
        let tree = format!("{}/", self.tree.display());
        let secrets = self.secret_lines();
        for message in messages {
            if !self.confined {
                let event = match message.severity {
                    ConfigCheckSeverity::Error => "rejected the configuration",
                    ConfigCheckSeverity::Warning => "printed a warning",
                    ConfigCheckSeverity::Notice => "printed a notice",
                };
                message.text = format!("HAProxy {event}; {WITHHELD}");
                continue;
            }
            message.text = message.text.replace(&tree, "").replace("./haproxy.cfg", "haproxy.cfg");
            if let Some(file) = &mut message.file {
                *file = file.replace(&tree, "");
            }
            let whole = format!("{} {}", message.file.as_deref().unwrap_or_default(), message.text);
            if let Some(replacement) = sensitive::withhold(&whole, sensitive::in_files(self.files)) {
                message.text = replacement;
            }
            let separators = |c: char| c.is_whitespace() || matches!(c, '\'' | '"' | '`' | '<' | '>' | '(' | ')' | ',');
            let quoted: BTreeSet<String> = message
                .text
                .split(separators)
                .map(|word| word.trim_end_matches(['.', ':', '…']))
                .filter(|word| word.len() >= SECRET_BYTES && starts_any(&secrets, word))
                .map(str::to_owned)
                .collect();
            for word in quoted {
                message.text = message.text.replace(&word, "(withheld)");
            }
        }
    }

    /// Collects the lines to redact. Pointing a map or an ACL at a certificate file makes HAProxy quote lines of its
    /// private key.
    fn secret_lines(&self) -> BTreeSet<&str> {
        self.files
            .values()
            .filter(|file| file.kind == FileKind::Cert)
            .filter_map(|file| std::str::from_utf8(&file.content).ok())
            .flat_map(str::lines)
            .filter(|line| line.len() >= SECRET_BYTES && !line.starts_with("-----"))
            .collect()
    }
}

fn starts_any(lines: &BTreeSet<&str>, word: &str) -> bool {
    lines.range(word..).next().is_some_and(|line| line.starts_with(word))
}
