//! Translates operations into runtime commands, each with the response that counts as success.

use std::fmt::Write as _;

use haptic_model::{CrtListEntry, FilePath, Keyword, Op, ServerState};

use crate::runtime::{CRT_LIST_WORDS, RuntimeError, RuntimeResponse, check_token, limits, lines};

/// A command that returns only after every thread has finished its current task, because HAProxy pauses them all to read
/// a descriptor. Its output does not matter.
pub(crate) const PAUSE_THREADS: &str = "show fd 0";

/// One command line without payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Command {
    pub(crate) line: String,
    pub(crate) expect: Expect,
}

/// The response that indicates success. The texts are the same in HAProxy 3.0, 3.2 and 3.4.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expect {
    /// An empty response.
    Silent,
    /// The last line starts with this text. Earlier log lines of the HAProxy thread may precede it.
    LastLine(&'static str),
    /// `set server … addr` responds with a warning whether or not it succeeds.
    AddressChanged,
    /// Success or `Key not found.`, since the key is absent in both cases.
    KeyGone,
}

/// An operation's phase in the order create → switch → remove. A batch never spans two phases, so nothing is switched
/// or removed after a creation has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Create,
    Switch,
    Remove,
}

// === impl Command ===

impl Command {
    pub(crate) fn silent(line: String) -> Self {
        Self {
            line,
            expect: Expect::Silent,
        }
    }

    pub(crate) fn expecting(line: String, text: &'static str) -> Self {
        Self {
            line,
            expect: Expect::LastLine(text),
        }
    }

    pub(crate) fn check(&self, response: &RuntimeResponse) -> Result<(), RuntimeError> {
        let ok = match self.expect {
            Expect::Silent => response.is_empty(),
            Expect::LastLine(text) => !response.failed() && last_line(&response.text).starts_with(text),
            Expect::AddressChanged => {
                ["changed from ", "nothing changed", "no need to change"]
                    .iter()
                    .any(|text| response.text.contains(text))
                    && !response.failed()
            }
            Expect::KeyGone => response.is_empty() || response.text == "Key not found.",
        };
        if ok { Ok(()) } else { Err(response.to_error(&self.line)) }
    }
}

/// Builds the commands of an operation that needs neither a payload nor an intermediate response. Returns `None` for
/// other operations.
pub(crate) fn simple(op: &Op) -> Result<Option<Vec<Command>>, RuntimeError> {
    let commands = match op {
        Op::BackendAdd { name, profile, mode } => {
            let name = check_token(name)?;
            let profile = check_token(profile)?;
            vec![Command::expecting(
                format!("add backend {name} from {profile} mode {mode}"),
                "New backend registered",
            )]
        }
        Op::BackendPublish { name } => {
            vec![Command::expecting(
                format!("publish backend {}", check_token(name)?),
                "Backend published.",
            )]
        }
        Op::BackendUnpublish { name } => {
            vec![Command::expecting(
                format!("unpublish backend {}", check_token(name)?),
                "Backend unpublished.",
            )]
        }
        Op::ServerAdd {
            backend,
            server,
            address,
            port,
            weight,
            keywords,
        } => {
            let target = server_name(backend, server)?;
            let address = socket_address(*address, *port)?;
            let mut line = format!("add server {target} {address} weight {weight}");
            for keyword in keywords {
                push_keyword(&mut line, keyword)?;
            }
            vec![Command::expecting(line, "New server registered.")]
        }
        Op::ServerEnable {
            backend,
            server,
            health,
        } => {
            let target = server_name(backend, server)?;
            let mut commands = Vec::with_capacity(2);
            if *health {
                commands.push(Command::silent(format!("enable health {target}")));
            }
            commands.push(Command::silent(format!("enable server {target}")));
            commands
        }
        Op::ServerSetAddr {
            backend,
            server,
            address,
            port,
        } => {
            check_port(*port)?;
            let line = format!(
                "set server {} addr {address} port {port}",
                server_name(backend, server)?
            );
            vec![Command {
                line,
                expect: Expect::AddressChanged,
            }]
        }
        Op::ServerSetWeight {
            backend,
            server,
            weight,
        } => {
            vec![Command::silent(format!(
                "set server {} weight {weight}",
                server_name(backend, server)?
            ))]
        }
        Op::ServerSetState { backend, server, state } => {
            vec![Command::silent(format!(
                "set server {} state {}",
                server_name(backend, server)?,
                state_word(*state)
            ))]
        }
        Op::ServerDel { backend, server, .. } => {
            vec![Command::silent(format!(
                "disable server {}",
                server_name(backend, server)?
            ))]
        }
        Op::MapSet { map, key, value } => {
            vec![Command::silent(format!(
                "set map {map} {} {}",
                check_token(key)?,
                check_token(value)?
            ))]
        }
        Op::CertDel { certificate } => {
            vec![Command::expecting(
                format!("del ssl cert {certificate}"),
                deleted_certificate(),
            )]
        }
        Op::BackendDel { .. }
        | Op::MapAdd { .. }
        | Op::MapDel { .. }
        | Op::MapReplace { .. }
        | Op::MapRetain { .. }
        | Op::PatternReplace { .. }
        | Op::CertNew { .. }
        | Op::CertSet { .. }
        | Op::CaSet { .. }
        | Op::CrlSet { .. }
        | Op::CrtListAdd { .. }
        | Op::CrtListDel { .. }
        | Op::CrtListDelEntry { .. }
        | Op::Barrier => return Ok(None),
    };
    Ok(Some(commands))
}

pub(crate) fn phase(op: &Op) -> Phase {
    match op {
        Op::BackendAdd { .. }
        | Op::BackendPublish { .. }
        | Op::ServerAdd { .. }
        | Op::ServerEnable { .. }
        | Op::ServerSetAddr { .. }
        | Op::ServerSetWeight { .. }
        | Op::ServerSetState { .. }
        | Op::CertNew { .. }
        | Op::CertSet { .. }
        | Op::CaSet { .. }
        | Op::CrlSet { .. } => Phase::Create,
        Op::MapAdd { .. }
        | Op::MapSet { .. }
        | Op::MapReplace { .. }
        | Op::MapRetain { .. }
        | Op::PatternReplace { .. }
        | Op::CrtListAdd { .. }
        | Op::Barrier => Phase::Switch,
        Op::MapDel { .. }
        | Op::CrtListDel { .. }
        | Op::CrtListDelEntry { .. }
        | Op::CertDel { .. }
        | Op::BackendUnpublish { .. }
        | Op::ServerDel { .. }
        | Op::BackendDel { .. } => Phase::Remove,
    }
}

pub(crate) fn map_add(map: &FilePath, key: &str, value: &str) -> Result<Command, RuntimeError> {
    Ok(Command::silent(format!(
        "add map {map} {} {}",
        check_token(key)?,
        check_token(value)?
    )))
}

pub(crate) fn map_del(map: &FilePath, key: &str) -> Result<Command, RuntimeError> {
    Ok(Command {
        line: format!("del map {map} {}", check_token(key)?),
        expect: Expect::KeyGone,
    })
}

/// Splits the entries of a map file into payloads that each fit into one request with `command`.
pub(crate) fn map_chunks(content: &str, command: &str) -> Result<Vec<String>, RuntimeError> {
    let capacity = limits::payload_capacity(command);
    let mut chunks: Vec<String> = Vec::new();
    for (key, value) in lines::map_entries(content) {
        // In a payload, a key without a value would take the next line as its value.
        if value.is_empty() {
            check_token(value)?;
        }
        let line = format!("{key} {value}\n");
        limits::check_payload(command, line.len())?;
        match chunks.last_mut() {
            Some(chunk) if chunk.len() + line.len() <= capacity => chunk.push_str(&line),
            _ => chunks.push(line),
        }
    }
    Ok(chunks)
}

/// Builds one command for each pattern of a file, because `add acl` takes no payload.
pub(crate) fn pattern_adds(content: &str, version: u32, file: &FilePath) -> Vec<Command> {
    let add = |pattern| Command::silent(format!("add acl @{version} {file} {}", escaped(pattern)));
    lines::patterns(content).map(add).collect()
}

/// Escapes part of a line of a file, so that HAProxy reads it as one word.
pub(crate) fn escaped(text: &str) -> String {
    let mut word = String::with_capacity(text.len());
    for character in text.chars() {
        if matches!(character, ' ' | '\t' | ';' | '\\' | '<') {
            word.push('\\');
        }
        word.push(character);
    }
    word
}

/// Builds the command and the payload that append an entry to a crt-list.
pub(crate) fn crt_list_add(list: &FilePath, entry: &CrtListEntry) -> Result<(Command, String), RuntimeError> {
    let command = Command::expecting(format!("add ssl crt-list {list}"), "Success!");
    let options = entry.options.split(' ').filter(|word| !word.is_empty());
    let options = options.map(check_token).collect::<Result<Vec<_>, _>>()?;
    let mut payload = entry.certificate.to_string();
    if !options.is_empty() {
        payload.push_str(&format!(" [{}]", options.join(" ")));
    }
    for name in &entry.sni {
        payload.push(' ');
        payload.push_str(check_token(name)?);
    }
    limits::check(
        &command.line,
        1 + options.len() + entry.sni.len(),
        CRT_LIST_WORDS,
        "words",
    )?;
    limits::check_payload(&command.line, payload.len())?;
    Ok((command, payload))
}

/// Chooses a payload delimiter that equals no line of the payload. HAProxy accepts at most seven bytes, and does not
/// recognise the payload if the delimiter is longer (tested on 3.0, 3.2 and 3.4). A payload that fits in one request is
/// too small to contain every delimiter up to `HEOPfff`.
pub(crate) fn unused_delimiter(payload: &str) -> String {
    let mut delimiter = "HEOP".to_owned();
    let mut number = 0_u32;
    while payload.lines().any(|line| line == delimiter) {
        number += 1;
        delimiter = format!("HEOP{number:x}");
    }
    delimiter
}

fn server_name(backend: &str, server: &str) -> Result<String, RuntimeError> {
    Ok(format!("{}/{}", check_token(backend)?, check_token(server)?))
}

/// Builds an address that displays IPv6 in brackets. Without them, HAProxy reads it as a hostname.
fn socket_address(address: std::net::IpAddr, port: u16) -> Result<std::net::SocketAddr, RuntimeError> {
    check_port(port)?;
    Ok(std::net::SocketAddr::new(address, port))
}

/// Rejects port 0, which HAProxy would silently accept.
fn check_port(port: u16) -> Result<(), RuntimeError> {
    if port == 0 {
        Err(RuntimeError::Port(port))
    } else {
        Ok(())
    }
}

fn push_keyword(line: &mut String, keyword: &Keyword) -> Result<(), RuntimeError> {
    line.push(' ');
    line.push_str(check_token(&keyword.name)?);
    if let Some(value) = &keyword.value {
        write!(line, " {}", check_token(value)?).expect("writing to a string does not fail");
    }
    Ok(())
}

fn state_word(state: ServerState) -> &'static str {
    match state {
        ServerState::Ready => "ready",
        ServerState::Drain => "drain",
        ServerState::Maint => "maint",
    }
}

/// Returns the prefix of `Certificate 'F' deleted!`. The prefix is enough, because a failure has severity 3.
fn deleted_certificate() -> &'static str {
    "Certificate '"
}

fn last_line(text: &str) -> &str {
    text.lines().next_back().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;

    fn line(op: &Op) -> String {
        simple(op)
            .unwrap()
            .unwrap()
            .into_iter()
            .map(|command| command.line)
            .collect::<Vec<_>>()
            .join(";")
    }

    #[test]
    fn brackets_ipv6_and_always_sets_the_weight() {
        let op = Op::ServerAdd {
            backend: "be".into(),
            server: "s1".into(),
            address: "2001:db8::1".parse().unwrap(),
            port: 80,
            weight: 0,
            keywords: vec![Keyword::flag("check"), Keyword::with("inter", "5s")],
        };
        assert_eq!(line(&op), "add server be/s1 [2001:db8::1]:80 weight 0 check inter 5s");
    }

    #[test]
    fn rejects_tokens_that_would_inject_a_command() {
        let op = Op::MapSet {
            map: FilePath::new("m").unwrap(),
            key: "a;shutdown".into(),
            value: "b".into(),
        };
        assert!(matches!(simple(&op), Err(RuntimeError::UnsafeToken(_))));
    }

    #[test]
    fn rejects_port_zero() {
        let op = Op::ServerSetAddr {
            backend: "b".into(),
            server: "s".into(),
            address: [127, 0, 0, 1].into(),
            port: 0,
        };
        assert!(matches!(simple(&op), Err(RuntimeError::Port(0))));
    }

    #[test]
    fn checks_the_last_line_of_a_deletion_response() {
        let command = Command::expecting("del backend b".to_owned(), "Backend deleted.");
        let noisy = "Server b/s is going DOWN for maintenance.\nServer deleted.\nBackend deleted.";
        let response = RuntimeResponse {
            severity: Some(6),
            text: noisy.to_owned(),
        };
        assert!(command.check(&response).is_ok());
        let truncated = RuntimeResponse {
            severity: Some(6),
            text: "Server deleted.".to_owned(),
        };
        assert!(command.check(&truncated).is_err());
    }

    #[test]
    fn skips_comments_and_keeps_every_chunk_within_a_request() {
        let entry = format!("key{} value\n", "x".repeat(100));
        let content = format!("# title\n\n  a  b c \n{}", entry.repeat(500));
        let chunks = map_chunks(&content, "add map @1 m").unwrap();
        assert!(chunks.len() > 3);
        assert!(
            chunks
                .iter()
                .all(|chunk| chunk.len() <= limits::payload_capacity("add map @1 m"))
        );
        assert!(chunks[0].starts_with("a b c\nkey"));
        assert_eq!(chunks.iter().map(|chunk| chunk.lines().count()).sum::<usize>(), 501);
        assert!(map_chunks("key-only\na b\n", "add map @1 m").is_err());
    }

    #[test]
    fn chooses_a_delimiter_that_is_not_in_the_payload() {
        assert_eq!(unused_delimiter("a\nHEOP\nHEOP1\n"), "HEOP2");
        let every = (0..2500)
            .map(|number| format!("HEOP{number:x}"))
            .collect::<Vec<_>>()
            .join("\n");
        assert!(unused_delimiter(&every[..12_000]).len() <= 7);
    }
}
