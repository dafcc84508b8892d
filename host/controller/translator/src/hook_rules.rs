//! Analyses the HAProxy rules that users add in hooks, so that the bundled rules can adapt to them.
//!
//! All functions are pure. A template passes the result of the filter `directives`, because only the render can remove
//! its markers from a hook's text.

mod connections;
mod engine_calls;
mod logging;

use serde::Deserialize;

pub(crate) use self::{connections::BackendRules, engine_calls::StageRules, logging::FrontendRules};

/// The lines of one text, without comments.
#[derive(Deserialize)]
pub(crate) struct Rules(Vec<Directive>);

/// The words of one line.
#[derive(Deserialize)]
struct Directive(Vec<String>);

// === impl Rules ===

impl Rules {
    fn directives(&self) -> impl Iterator<Item = &Directive> {
        self.0.iter()
    }

    #[cfg(test)]
    fn parse(text: &str) -> Self {
        let mut directives = Vec::new();
        for line in text.lines() {
            let words = haptic_model::syntax::words(line);
            directives.push(Directive(words.into_iter().map(|word| word.text).collect()));
        }
        Self(directives)
    }
}

// === impl Directive ===

impl Directive {
    fn keyword(&self) -> &str {
        self.0.first().map_or("", String::as_str)
    }

    /// Returns the second word, such as the action of a rule or the name of an option.
    fn argument(&self) -> &str {
        self.0.get(1).map_or("", String::as_str)
    }

    fn last_word(&self) -> &str {
        self.0.last().map_or("", String::as_str)
    }

    fn words(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }

    fn text(&self) -> String {
        self.0.join(" ")
    }
}
