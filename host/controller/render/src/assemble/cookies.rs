//! Gives each pod a value for the persistence cookie of its backend.
//!
//! The value is derived from the pod's name, so it is the same in every HAProxy of the fleet and after every reload.

use haptic_model::{Digest, Keyword, servers::parse_keywords, syntax};

use super::core::CoreSections;

/// The settings of a backend that decide whether its servers need a `cookie` keyword.
#[derive(Clone, Copy, Default)]
pub(super) struct CookieSettings {
    has_cookie: bool,
    is_dynamic: bool,
    has_dynamic_key: bool,
}

/// Adds the `cookie` keyword to the pods' `server` lines in a section of the main template.
pub(super) fn add_to_section(core: &mut CoreSections, index: usize) {
    let lines = core.effective_lines(Some(index)).map(|line| line.text.as_str());
    let settings = CookieSettings::default().with_lines(lines);
    if !settings.needs_values() || core.mode(index) != "http" {
        return;
    }
    for line in core.sections[index].lines.iter_mut().filter(|line| line.is_pod()) {
        let words = syntax::words(&line.text);
        let [_, name, _, ref keywords @ ..] = syntax::texts(&words)[..] else {
            continue;
        };
        if let Some(value) = pod_cookie(name, &parse_keywords(keywords)) {
            line.insert_after(2, &format!(" cookie {value}"));
        }
    }
}

/// Returns the cookie value for a pod, unless it already has one. A backup server gets none, so that clients return to
/// the regular servers after an outage.
pub(super) fn pod_cookie(name: &str, keywords: &[Keyword]) -> Option<String> {
    let is_decided = keywords
        .iter()
        .any(|keyword| matches!(&*keyword.name, "cookie" | "backup"));
    (!is_decided).then(|| Digest::compute(name.as_bytes()).short())
}

impl CookieSettings {
    /// Returns the settings with these additional configuration lines applied.
    pub(super) fn with_lines<'a>(mut self, lines: impl IntoIterator<Item = &'a str>) -> Self {
        for line in lines {
            match syntax::keyword(line) {
                "cookie" => {
                    self.has_cookie = true;
                    self.is_dynamic = syntax::words(line).iter().skip(2).any(|word| word.text == "dynamic");
                }
                "dynamic-cookie-key" => self.has_dynamic_key = true,
                _ => {}
            }
        }
        self
    }

    /// Returns whether the backend has a cookie whose values HAProxy does not compute itself.
    pub(super) fn needs_values(self) -> bool {
        self.has_cookie && !(self.is_dynamic && self.has_dynamic_key)
    }
}
