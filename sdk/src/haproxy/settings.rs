//! The settings that sections inherit.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{Directive, LineOption, Options, SectionKind, inheritance::Inherited};

/// The settings of a frontend or backend, with those of its `defaults` section.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxySettings {
    mode: Option<String>,
    timeouts: BTreeMap<String, Duration>,
    options: BTreeSet<String>,
}

/// The options for the servers and binds on later lines.
#[derive(Clone, Default, PartialEq)]
pub(super) struct DefaultOptions {
    pub(super) server: Options,
    /// Only a `peers` section has these.
    pub(super) bind: Options,
}

/// The options that `global` sets for connections with TLS.
#[derive(Clone, Default, PartialEq)]
pub(super) struct GlobalOptions {
    pub(super) server: Options,
    pub(super) bind: Options,
    pub(super) server_verify: Option<LineOption>,
}

// === impl ProxySettings ===

impl ProxySettings {
    /// Returns the mode, such as `http`. HAProxy's default is `tcp`.
    pub fn mode(&self) -> &str {
        self.mode.as_deref().unwrap_or("tcp")
    }

    /// Returns the timeouts by name, such as `server`. It omits one that is 0, which means none, or that is a variable.
    pub fn timeouts(&self) -> &BTreeMap<String, Duration> {
        &self.timeouts
    }

    /// Returns the names that a line `option` enables, and no later `no option` disables.
    pub fn options(&self) -> &BTreeSet<String> {
        &self.options
    }
}

impl Inherited for ProxySettings {
    const SOURCE: SectionKind = SectionKind::Defaults;
    const KEYWORDS: &[&str] = &["mode", "timeout", "option", "no", "default"];

    fn apply(&mut self, directive: &Directive<'_>) {
        let words = directive.words();
        match directive.keyword() {
            b"mode" => self.mode = Some(words.text(1)),
            b"timeout" => {
                self.timeouts.remove(&words.text(1));
                if let Some(timeout) = parse_timeout(&words.text(2)) {
                    self.timeouts.insert(words.text(1), timeout);
                }
            }
            b"option" => {
                self.options.insert(words.text(1));
            }
            _ if words.get(1) == Some(b"option") => {
                self.options.remove(&words.text(2));
            }
            _ => {}
        }
    }
}

fn parse_timeout(text: &str) -> Option<Duration> {
    let digits = text.trim_end_matches(char::is_alphabetic);
    let unit = match &text[digits.len()..] {
        "us" => Duration::from_micros(1),
        "" | "ms" => Duration::from_millis(1),
        "s" => Duration::from_secs(1),
        "m" => Duration::from_mins(1),
        "h" => Duration::from_hours(1),
        "d" => Duration::from_hours(24),
        _ => return None,
    };
    unit.checked_mul(digits.parse().ok()?)
        .filter(|timeout| !timeout.is_zero())
}

// === impl DefaultOptions ===

impl Inherited for DefaultOptions {
    const SOURCE: SectionKind = SectionKind::Defaults;
    const KEYWORDS: &[&str] = &["default-server", "default-bind"];

    fn apply(&mut self, directive: &Directive<'_>) {
        match directive.keyword() {
            b"default-server" => self.server.apply(&directive.options()),
            _ => self.bind.apply(&directive.options()),
        }
    }
}

// === impl GlobalOptions ===

impl Inherited for GlobalOptions {
    const SOURCE: SectionKind = SectionKind::Global;
    const KEYWORDS: &[&str] = &[
        "ssl-default-server-options",
        "ssl-default-bind-options",
        "ssl-server-verify",
    ];

    fn apply(&mut self, directive: &Directive<'_>) {
        match directive.keyword() {
            b"ssl-default-server-options" => self.server.apply(&directive.options()),
            b"ssl-default-bind-options" => self.bind.apply(&directive.options()),
            _ => {
                let words = directive.words();
                self.server_verify = Some(LineOption {
                    name: "verify".to_owned(),
                    value: words.text(1),
                    line: words.line(),
                    column: words.column(1),
                });
            }
        }
    }
}
