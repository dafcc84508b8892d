//! Points the findings of the bundled libraries' public macros at the template line that has called them.
//!
//! The engine has no call stack, so each call that starts an expression is wrapped when the template is compiled.

use std::{borrow::Cow, sync::LazyLock};

use haptic_model::{Finding, FindingCode};
use minijinja::{
    Environment, Error, State, Value,
    value::{Rest, ValueOrKwargs},
};
use regex::{Captures, Regex};

use crate::{failure, session::with};

/// The start of a call of the macro that writes `server` lines.
pub(crate) const SERVERS_CALL: &str = "service_servers(";

struct CallSite {
    /// The display name of the template.
    template: String,
    line: u32,
    has_trailing_words: bool,
}

pub(crate) fn register(env: &mut Environment<'static>) {
    env.add_function(
        "_called_at",
        |template: String, line: u32, has_trailing_words: bool, callee: Value| {
            let site = CallSite {
                template,
                line,
                has_trailing_words,
            };
            Value::from_function(move |state: &mut State, arguments: Rest<ValueOrKwargs>| {
                site.call(state, &callee, &arguments.into_values())
            })
        },
    );
}

/// Wraps the calls in a template with this display name. The lines keep their numbers.
pub(crate) fn mark<'a>(name: &str, source: &'a str) -> Cow<'a, str> {
    // In a raw block, a call is text.
    static RAW_BLOCK_OR_CALL: LazyLock<Regex> = LazyLock::new(|| {
        let raw_block = r"\{%[-+]?\s*raw\s*[-+]?%\}(?s:.*?)\{%[-+]?\s*endraw\s*[-+]?%\}";
        let call = r"(\{\{[-+]?\s*)(declare_route|declare_backend|service_servers)\(";
        Regex::new(&format!("{raw_block}|{call}")).expect("the pattern is valid")
    });
    let name = name.replace(|c: char| c.is_control() || "\"\\#".contains(c), "_");
    RAW_BLOCK_OR_CALL.replace_all(source, |found: &Captures<'_>| {
        let Some(callee) = found.get(2) else {
            return found[0].to_owned();
        };
        let line = source[..callee.end()].matches('\n').count() + 1;
        let rest = source[callee.start()..].lines().next().unwrap_or_default();
        let has_trailing_words = trailing_words(rest).is_some();
        format!(
            "{}_called_at(\"{name}\", {line}, {has_trailing_words}, {})(",
            &found[1],
            callee.as_str()
        )
    })
}

/// Returns the words that follow a call of `service_servers` on its template line. They become a line of their own.
pub(crate) fn trailing_words(line: &str) -> Option<&str> {
    let (_, call) = line.split_once(SERVERS_CALL)?;
    let (_, rest) = call.split_once("}}")?;
    Some(rest.trim()).filter(|words| words.starts_with(|c: char| c.is_ascii_lowercase()))
}

impl CallSite {
    fn call(&self, state: &mut State, callee: &Value, arguments: &[Value]) -> Result<Value, Error> {
        let known = with(|session| session.records().findings.len())?;
        let result = callee.call(state, arguments);
        with(|session| {
            if self.has_trailing_words {
                let message = "the words after the call do not apply to its servers";
                let hint = "pass server options in the third argument of `service_servers`, as in \"check\"";
                session.report(Finding::warning(FindingCode::TemplateWarning, message).hint(hint));
            }
            for finding in session.records().findings.iter_mut().skip(known) {
                self.annotate(finding);
            }
        })?;
        // The engine gives a new error the position of this call.
        result.map_err(|error| failure::cause(&error).cloned().map_or(error, Error::from))
    }

    /// A finding about an object is located in that object, so only its hint can name the call.
    fn annotate(&self, finding: &mut Finding) {
        let Self { template, line, .. } = self;
        if finding.object.is_none() && finding.location.is_none() {
            *finding = finding.clone().at(template.as_str(), *line, 0);
        } else {
            finding.hint = finding
                .hint
                .take()
                .map(|hint| format!("{hint}; the call is in line {line} of {template}"));
        }
    }
}
