//! Attributes an HAProxy error to a file that the reported line loads.
//!
//! HAProxy reports a bad certificate at the `bind` line that loads it, and a bad map entry at the rule that uses the
//! map. Those lines belong to no unit, but the certificate and the entry do, and HAProxy's message names them. Even
//! when the line does belong to a unit, the error may be in the file rather than in the line.

use haptic_model::{Entries, FileKind, Finding, FindingCode, Rendered};

use crate::{
    attribution::{text_at, units::attribute},
    config_check::{ConfigCheckMessage, NamedFile},
    quarantine::RejectedUnit,
    redact::redacted,
};

/// Returns one message for each file or entry that `message` names and that the line's unit wrote. If the line has no
/// unit, any unit's files count. Returns the message itself if there are none.
pub(crate) fn implicated(message: &ConfigCheckMessage, rendered: &Rendered) -> Vec<ConfigCheckMessage> {
    let owner = |file: &str, line| {
        rendered
            .sources
            .origin(file, line)
            .and_then(|origin| origin.unit.as_ref())
    };
    // A path quoted from one unit's line must not implicate another unit.
    let line_owner = owner(&message.file, message.line).filter(|_| !is_about_loaded_crt_list(message, rendered));
    let is_implicated = |named: &&NamedFile| {
        let optional = || {
            rendered
                .owners
                .as_ref()
                .is_some_and(|owners| owners.is_optional(named.path.as_str()))
        };
        match owner(named.path.as_str(), named.line.max(1)) {
            Some(owner) => line_owner.is_none_or(|line_owner| line_owner == owner),
            None => line_owner.is_none() && optional(),
        }
    };
    let about = |named: &NamedFile| {
        let text = message_about(named.path.as_str(), &message.text).to_owned();
        ConfigCheckMessage {
            file: named.path.to_string(),
            line: named.line,
            text,
            named: Vec::new(),
        }
    };
    let mut implicated: Vec<_> = message.named.iter().filter(is_implicated).map(about).collect();
    if implicated.is_empty() {
        let entry = crt_list_entry(&message.text, rendered).or_else(|| entry_with_option(&message.text, rendered));
        let entry = entry.filter(|entry| is_implicated(&entry));
        implicated.push(entry.as_ref().map_or_else(|| message.clone(), about));
    }
    implicated
}

/// Returns whether the message is about an entry of a crt-list that its `bind` line loads. Other units may own the entries.
fn is_about_loaded_crt_list(message: &ConfigCheckMessage, rendered: &Rendered) -> bool {
    let Some(entry) = crt_list_entry(&message.text, rendered) else {
        return false;
    };
    let line = rendered
        .files
        .get(message.file.as_str())
        .and_then(|file| text_at(file, message.line));
    let words: Vec<&str> = line.as_deref().unwrap_or_default().split_whitespace().collect();
    words.first() == Some(&"bind") && words.windows(2).any(|pair| pair == ["crt-list", entry.path.as_str()])
}

/// Parses `'crt-list' : parsing [ssl/all.crtlist:7]: …` and `'crt-list' : error processing line 7 in file
/// 'ssl/all.crtlist'`.
fn crt_list_entry(text: &str, rendered: &Rendered) -> Option<NamedFile> {
    let (_, rest) = text.split_once("'crt-list' : ")?;
    let (path, line) = match rest.strip_prefix("error processing line ") {
        Some(rest) => rest
            .split_once(" in file '")
            .and_then(|(line, rest)| Some((rest.split_once('\'')?.0, line)))?,
        None => rest.strip_prefix("parsing [")?.split_once(']')?.0.rsplit_once(':')?,
    };
    Some(NamedFile {
        path: rendered.files.get(path)?.path.clone(),
        line: line.parse().ok()?,
    })
}

/// Parses `unable to set SSL cipher list to 'x' for bind …`, which names the value of an option but not its entry.
fn entry_with_option(text: &str, rendered: &Rendered) -> Option<NamedFile> {
    let (value, _) = text.split_once(" to '")?.1.split_once("' for bind ")?;
    rendered.plan.files.iter().find_map(|(path, record)| {
        let Entries::CrtList(entries) = &record.entries else {
            return None;
        };
        let index = entries
            .iter()
            .position(|entry| entry.options.split_whitespace().any(|word| word == value))?;
        Some(NamedFile {
            path: path.clone(),
            line: u32::try_from(index + 1).ok()?,
        })
    })
}

/// Attributes the rejection of a whole file to its unit. Returns `None` if the message is about a line or the file has
/// no owner.
pub(crate) fn owner(message: &ConfigCheckMessage, rendered: &Rendered) -> Option<RejectedUnit> {
    let file = rendered
        .files
        .get(message.file.as_str())
        .filter(|_| message.line == 0)?;
    let object = rendered
        .sources
        .origin(&message.file, 1)
        .and_then(|origin| origin.object.clone());
    let text = format!("HAProxy rejects {}: {}", file.path, redacted(&message.text));
    let hint = match file.kind {
        FileKind::Cert => {
            "store a certificate and its matching private key, without a passphrase, in the Secret".to_owned()
        }
        _ => format!("fix the content of {}", file.path),
    };
    let finding = Finding::error(FindingCode::RefusedByHAProxy, text)
        .about(object)
        .hint(hint);
    attribute(rendered, &message.file, 0, &finding)
}

/// Extracts the part of `text` that is about `path`. It drops the crt-list line number, which changes whenever an
/// unrelated certificate is added or removed.
fn message_about<'a>(path: &str, text: &'a str) -> &'a str {
    let place = |line: &'a str| {
        let ends = |at: &usize| !line[at + path.len()..].starts_with(|c: char| c.is_ascii_alphanumeric() || c == '-');
        let at = line.match_indices(path).map(|(at, _)| at).find(ends)?;
        Some(line[..at].rfind(" : ").map_or(line, |colon| &line[colon + 3..]))
    };
    text.lines()
        .find_map(place)
        .unwrap_or(text)
        .trim()
        .trim_end_matches('.')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extracts_only_the_message_about_the_file() {
        let text = "'bind :443' in section 'frontend' : \n  'crt-list' : error processing line 7 in file 'ssl/all.crtlist' : \
        inconsistencies between private key and certificate loaded 'ssl/a.pem'.\n  No Private Key found in \
        'ssl/b.pem.key'.\n  unable to load SSL private key into SSL Context 'ssl/a.pem': passed a null parameter.";
        let a = "inconsistencies between private key and certificate loaded 'ssl/a.pem'";
        assert_eq!(message_about("ssl/a.pem", text), a);
        assert_eq!(
            message_about("ssl/b.pem", text),
            "No Private Key found in 'ssl/b.pem.key'"
        );
        assert_eq!(
            message_about("ssl/a.pem", "its words are withheld"),
            "its words are withheld"
        );
    }
}
