//! Translates HAProxy's messages about a scope into messages about the whole render.

use std::sync::LazyLock;

use haptic_pipeline::config_check::{ConfigCheckMessage, ConfigCheckResult};
use regex::{Captures, Regex};

use super::{CheckScope, KeptLine, references::references};

/// Matches `haproxy.cfg:7`.
static PATH_AND_LINE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("([A-Za-z0-9._/-]+):([0-9]+)").expect("the pattern is valid"));
/// Matches `line 7 in file 'ssl/all.crtlist`, `line 7 of file 'maps/hosts.map` and `line 7 of maps/hosts.map`.
static LINE_AND_PATH: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new("line ([0-9]+)( (?:in|of) (?:file ')?)([A-Za-z0-9._/-]+)").expect("the pattern is valid")
});

// === impl CheckScope ===

impl CheckScope<'_> {
    /// Replaces the line numbers of the scope with those of the whole render.
    pub(crate) fn translate(&self, mut result: ConfigCheckResult) -> ConfigCheckResult {
        if let ConfigCheckResult::Passed { warnings: messages, .. } | ConfigCheckResult::Rejected { messages, .. } =
            &mut result
        {
            for message in messages {
                message.line = self.original_line(&message.file, message.line);
                message.text = self.translate_text(&message.text);
                for named in &mut message.named {
                    named.line = self.original_line(named.path.as_str(), named.line);
                }
            }
        }
        result
    }

    /// Returns whether the reduction may have caused an error: the message names something that the scope omits, or
    /// comes from a Lua script, which may read any entry of a map.
    pub(crate) fn may_have_caused(&self, message: &ConfigCheckMessage) -> bool {
        message.text.contains("Lua")
            || references(&message.text, self.rendered)
                .into_iter()
                .any(|reference| !self.contains(reference))
    }

    /// Returns whether a translated message is about a backend, entry or file that the write does not change.
    pub(crate) fn is_about_context(&self, message: &ConfigCheckMessage) -> bool {
        match self.kept_lines(&message.file) {
            Some(lines) => lines.iter().any(|line| line.number == message.line && line.is_context),
            None => !message.file.is_empty() && !self.changed_files.contains(message.file.as_str()),
        }
    }

    fn translate_text(&self, text: &str) -> String {
        let number = |path: &str, digits: &str| {
            let kept = digits.parse().ok().and_then(|line| self.kept_line(path, line));
            kept.map_or_else(|| digits.to_owned(), |kept| kept.number.to_string())
        };
        let text = PATH_AND_LINE.replace_all(text, |found: &Captures<'_>| {
            format!("{}:{}", &found[1], number(&found[1], &found[2]))
        });
        let text = LINE_AND_PATH.replace_all(&text, |found: &Captures<'_>| {
            format!("line {}{}{}", number(&found[3], &found[1]), &found[2], &found[3])
        });
        text.into_owned()
    }

    fn original_line(&self, path: &str, line: u32) -> u32 {
        self.kept_line(path, line).map_or(line, |kept| kept.number)
    }

    fn kept_line(&self, path: &str, line: u32) -> Option<&KeptLine> {
        self.kept_lines(path.trim_start_matches("./"))?
            .get((line as usize).checked_sub(1)?)
    }
}
