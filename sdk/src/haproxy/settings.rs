//! The settings that sections inherit.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{Directive, LineOption, Options, Unknown, inheritance::Inherited, proxy_keywords::alternatives};

/// The settings of a frontend or backend, with those of its `defaults` section.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxySettings {
    mode: Option<String>,
    timeouts: BTreeMap<String, Duration>,
    options: BTreeSet<String>,
    /// By the first two words of the line that causes it.
    unknown: BTreeMap<String, Unknown>,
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

    /// Returns the timeouts in milliseconds, rounded up as HAProxy does.
    pub fn timeout_milliseconds(&self) -> impl Iterator<Item = (&str, i64)> {
        self.timeouts.iter().map(|(name, timeout)| {
            let milliseconds = timeout.as_micros().div_ceil(1000);
            (name.as_str(), i64::try_from(milliseconds).unwrap_or(i64::MAX))
        })
    }

    /// Returns the names that a line `option` enables, and no later `no option` disables.
    pub fn options(&self) -> &BTreeSet<String> {
        &self.options
    }

    /// Returns what variables make unknown. The settings are `mode`, `timeout`, and `option` with its `no` and `default`.
    pub fn unknown(&self) -> impl Iterator<Item = &Unknown> {
        self.unknown.values()
    }
}

impl Inherited for ProxySettings {
    fn reads(keyword: &[u8]) -> bool {
        matches!(keyword, b"mode" | b"timeout" | b"option" | b"no" | b"default")
    }

    fn apply(&mut self, directive: &Directive<'_>) {
        let words = directive.words();
        let subject = match directive.keyword() {
            b"mode" => String::new(),
            _ => format!("{} {}", words.text(0), words.text(1)),
        };
        self.unknown.remove(&subject);
        self.unknown.extend(words.unknown().map(|unknown| (subject, unknown)));

        match directive.keyword() {
            b"mode" => self.mode = Some(words.text(1)),
            b"timeout" => {
                self.timeouts.remove(&words.text(1));
                if let Some(timeout) = parse_timeout(&words.text(2)) {
                    self.timeouts.insert(words.text(1), timeout);
                }
            }
            b"option" => {
                let replaced = alternatives(&format!("option {}", words.text(1)));
                self.options
                    .retain(|name| !replaced.contains(&format!("option {name}").as_str()));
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
    fn reads(keyword: &[u8]) -> bool {
        matches!(keyword, b"default-server" | b"default-bind")
    }

    fn apply(&mut self, directive: &Directive<'_>) {
        match directive.keyword() {
            b"default-server" => self.server.apply(&directive.options()),
            _ => self.bind.apply(&directive.options()),
        }
    }
}

// === impl GlobalOptions ===

impl Inherited for GlobalOptions {
    fn reads(keyword: &[u8]) -> bool {
        keyword.starts_with(b"ssl-default-") || keyword == b"ssl-server-verify"
    }

    fn apply(&mut self, directive: &Directive<'_>) {
        let words = directive.words();
        match words.text(0).as_str() {
            "ssl-default-server-options" => self.server.apply(&directive.options()),
            "ssl-default-bind-options" => self.bind.apply(&directive.options()),
            "ssl-server-verify" => self.server_verify = Some(LineOption::from_global("verify", &words)),
            // HAProxy accepts this line, but applies it to no bind.
            "ssl-default-bind-client-sigalgs" => {}
            keyword if let Some(name) = keyword.strip_prefix("ssl-default-bind-") => {
                self.bind.set(LineOption::from_global(name, &words));
            }
            keyword if let Some(name) = keyword.strip_prefix("ssl-default-server-") => {
                self.server.set(LineOption::from_global(name, &words));
            }
            _ => {}
        }
    }
}
