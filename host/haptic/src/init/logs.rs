//! Redirects the logs of an imported configuration from the machine's syslog, which a pod lacks, to standard output.

use haptic_model::syntax::{self, Word};

/// The options of a `log` line, each of which has a value. They precede the facility.
const OPTIONS: [&str; 4] = ["len", "format", "sample", "profile"];

pub(super) enum LogChange {
    Keep,
    /// The target may be a sidecar or a `log-forward` section, so only the operator can decide.
    KeepWithNote,
    Redirect(Vec<Word>),
    /// An earlier line already writes every event to standard output.
    Remove,
}

/// The `log` lines of one section.
#[derive(Default)]
pub(super) struct SectionLogs {
    prints_everything: bool,
}

impl SectionLogs {
    pub(super) fn convert(&mut self, words: &[Word]) -> LogChange {
        let texts = syntax::texts(words);
        let ["log", target, ref rest @ ..] = texts[..] else {
            return LogChange::Keep;
        };
        let address = target.split_once('@').map_or(target, |(_, address)| address);
        let port = ["127.0.0.1", "localhost", "[::1]", "::1"]
            .iter()
            .find_map(|host| address.strip_prefix(host));
        match port {
            None if address.starts_with('/') => {}
            Some("" | ":514") => {}
            Some(port) if port.starts_with(':') => return LogChange::KeepWithNote,
            _ => return LogChange::Keep,
        }
        if self.prints_everything {
            return LogChange::Remove;
        }
        let option_words = 2 * rest.chunks(2).take_while(|pair| OPTIONS.contains(&pair[0])).count();
        let level = rest.get(option_words + 1);
        self.prints_everything = matches!(level, None | Some(&("info" | "debug"))) && !rest.contains(&"sample");
        let format = if rest.contains(&"format") { "" } else { " format raw" };
        // HAProxy expects `len` before `format`.
        LogChange::Redirect(match rest {
            ["len", length, ..] => vec![
                words[1].with_text("stdout"),
                words[3].with_text(format!("{length}{format}")),
            ],
            _ => vec![words[1].with_text(format!("stdout{format}"))],
        })
    }
}
