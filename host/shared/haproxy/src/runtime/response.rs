//! Parses runtime API responses: framing, severity and file listings.

use haptic_model::FilePath;

use crate::runtime::RuntimeError;

/// The response to one command. HAProxy prefixes most responses with a syslog severity (`[3]: …`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuntimeResponse {
    pub severity: Option<u8>,
    /// The text without the severity prefix and the terminating empty line. Lines are joined with LF.
    pub text: String,
}

// === impl RuntimeResponse ===

impl RuntimeResponse {
    /// Returns whether the command failed: the severity is 0–3, or the command is unknown, which HAProxy reports with
    /// severity 6.
    pub fn failed(&self) -> bool {
        self.severity.is_some_and(|severity| severity <= 3) || self.text.starts_with("Unknown command")
    }

    /// Returns whether the response is empty, which is how most commands report success.
    pub fn is_empty(&self) -> bool {
        self.severity.is_none() && self.text.is_empty()
    }

    pub(crate) fn to_error(&self, command: &str) -> RuntimeError {
        let response = if self.text.is_empty() {
            "an empty response".to_owned()
        } else {
            self.text.clone()
        };
        let command = without_entry(command).to_owned();
        RuntimeError::Rejected {
            command,
            response: response.chars().take(500).collect(),
        }
    }
}

/// Cuts a command that edits a map off after the map's name, because the entry may be secret.
pub(crate) fn without_entry(command: &str) -> &str {
    if !["add map ", "set map ", "del map "]
        .iter()
        .any(|start| command.starts_with(start))
    {
        return command;
    }

    let words = if command.starts_with("add map @") { 4 } else { 3 };
    command
        .match_indices(' ')
        .nth(words - 1)
        .map_or(command, |(end, _)| &command[..end])
}

/// Splits the text into responses, each terminated by an empty line. Truncated text after the last empty line is
/// ignored.
pub(crate) fn frames(text: &str) -> Vec<RuntimeResponse> {
    let mut responses = Vec::new();
    let mut lines: Vec<&str> = Vec::new();
    for line in text.split_inclusive('\n') {
        match line.strip_suffix('\n') {
            Some("") => {
                responses.push(response(&lines));
                lines.clear();
            }
            Some(line) => lines.push(line),
            None => {}
        }
    }
    responses
}

/// Parses the file names in `show ssl …`. Each line has one, before a suffix such as ` - N certificate(s)`. Lines that
/// start with `#` are headers.
pub(crate) fn names(text: &str) -> Vec<FilePath> {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines
        .filter_map(|line| FilePath::new(line.split_whitespace().next()?).ok())
        .collect()
}

/// Parses the file names in `show map`: `4 (maps/m.map) pattern loaded from …`.
pub(crate) fn names_in_parentheses(text: &str) -> Vec<FilePath> {
    let between = |line: &str| {
        let (_, rest) = line.split_once(" (")?;
        let (name, _) = rest.split_once(')')?;
        FilePath::new(name).ok()
    };
    text.lines()
        .filter(|line| !line.starts_with('#'))
        .filter_map(between)
        .collect()
}

fn response(lines: &[&str]) -> RuntimeResponse {
    let text = lines.join("\n");
    let prefixed = text.strip_prefix('[').and_then(|rest| rest.split_once("]: "));
    match prefixed.and_then(|(number, rest)| Some((number.parse::<u8>().ok()?, rest))) {
        Some((severity, rest)) => RuntimeResponse {
            severity: Some(severity),
            text: rest.to_owned(),
        },
        None => RuntimeResponse { severity: None, text },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_empty_prefixed_and_multi_line_responses() {
        let responses = frames("\n\n[6]: New server registered.\n\nCommitting ssl/x.pem..\nSuccess!\n\n[3]: cut sho");
        assert_eq!(responses.len(), 4);
        assert!(responses[0].is_empty() && responses[1].is_empty());
        assert_eq!(
            responses[2],
            RuntimeResponse {
                severity: Some(6),
                text: "New server registered.".to_owned()
            }
        );
        assert_eq!(responses[3].text, "Committing ssl/x.pem..\nSuccess!");
    }

    #[test]
    fn recognises_failure_by_severity_and_unknown_commands_by_text() {
        assert!(frames("[3]: No such server.\n\n")[0].failed());
        assert!(frames("[6]: Unknown command: 'add', but maybe …\n\n")[0].failed());
        assert!(!frames("[4]: nothing changed\n\n")[0].failed());
    }

    #[test]
    fn lists_only_names_of_the_file_set() {
        let ca = names(
            "# filename\n@system-ca - 145 certificate(s)\n/abs/ca.pem - 1 certificate(s)\nssl/ca.pem - 1 certificate(s)",
        );
        assert_eq!(ca, [FilePath::new("ssl/ca.pem").expect("valid path")]);
        let maps = names_in_parentheses(
            "# id (file) description\n4 (maps/m.map) pattern loaded from file 'maps/m.map' used by map at …\n5 (/x) …\n-1 () acl",
        );
        assert_eq!(maps, [FilePath::new("maps/m.map").expect("valid path")]);
    }
}
