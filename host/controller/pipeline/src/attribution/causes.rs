//! Reports each of HAProxy's messages once, on the line that the user can change.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use haptic_model::{CONFIG_PATH, Finding, Rendered, Severity, syntax};
use haptic_render::Renderer;
use regex::Regex;

use super::{LineSource, message_finding, without_line_numbers, without_rendered_location};
use crate::config_check::ConfigCheckMessage;

static MISPLACED: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("placed after an? '([^']+)' rule").expect("the pattern is a constant"));
static PROXY_NAME: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("(?i)(frontend|backend|proxy|defaults) '([^']*)'").expect("the pattern is a constant"));

/// Converts HAProxy's warnings about an accepted output into findings.
pub fn from_haproxy(messages: &[ConfigCheckMessage], rendered: &Rendered, renderer: &Renderer) -> Vec<Finding> {
    // Locating a line reads every template, and hundreds of warnings can follow the same few rules.
    let mut located = BTreeMap::new();
    let mut is_users = |line| {
        *located
            .entry(line)
            .or_insert_with(|| LineSource::locate(CONFIG_PATH, line, rendered, renderer).is_users())
    };
    let convert = |message| match early_rule(message, rendered, &mut is_users) {
        Some(cause) => {
            let (finding, _) = message_finding(&cause, Severity::Warning, rendered, renderer);
            finding.hint("move it behind them, for example into a snippet `routed/99-own`")
        }
        None => {
            let located = at_header(message, rendered).filter(|location| is_users(location.line));
            message_finding(
                located.as_ref().unwrap_or(message),
                Severity::Warning,
                rendered,
                renderer,
            )
            .0
        }
    };
    let mut findings = messages.iter().map(convert).collect();
    remove_repeats(&mut findings);
    findings
}

/// Keeps one of the findings that a template line causes in several sections.
pub(super) fn remove_repeats(findings: &mut Vec<Finding>) {
    let mut seen = BTreeSet::new();
    findings.retain(|finding| {
        let message = without_line_numbers(without_rendered_location(&finding.message));
        let Some(location) = finding.location.clone().filter(|location| location.line > 0) else {
            return true;
        };
        seen.insert((
            finding.object.clone(),
            location,
            PROXY_NAME.replace_all(&message, "").into_owned(),
        ))
    });
}

/// HAProxy warns about every rule that follows one of a later phase. If this is a bundled rule, returns the warning for
/// the user's rule before it.
fn early_rule(
    message: &ConfigCheckMessage,
    rendered: &Rendered,
    mut is_users: impl FnMut(u32) -> bool,
) -> Option<ConfigCheckMessage> {
    let kind = MISPLACED
        .captures(&message.text)
        .filter(|_| message.file == CONFIG_PATH)?
        .get(1)?
        .as_str();
    let config = String::from_utf8_lossy(&rendered.files.get(CONFIG_PATH)?.content);
    let earlier: Vec<_> = (1..message.line).zip(config.lines()).collect();
    let mut section = earlier
        .into_iter()
        .rev()
        .take_while(|(_, text)| !syntax::is_section(syntax::keyword(text)));
    let (line, _) = section.find(|(line, text)| text.trim_start().starts_with(kind) && is_users(*line))?;
    let text = format!("this '{kind}' rule is processed after the bundled rules that follow it");
    (!is_users(message.line)).then(|| ConfigCheckMessage {
        line,
        text,
        ..message.clone()
    })
}

/// Puts a message that names a proxy, but no line, at the header of that proxy's section.
fn at_header(message: &ConfigCheckMessage, rendered: &Rendered) -> Option<ConfigCheckMessage> {
    let name = PROXY_NAME
        .captures(&message.text)
        .filter(|_| message.line == 0)?
        .get(2)?
        .as_str();
    // A warning about each of thousands of declared backends must not cost a search.
    if rendered
        .plan
        .backends
        .get(name)
        .is_some_and(|backend| !backend.is_written())
    {
        return None;
    }
    let config = String::from_utf8_lossy(&rendered.files.get(CONFIG_PATH)?.content);
    let is_header =
        |text: &str| syntax::is_section(syntax::keyword(text)) && text.split_whitespace().nth(1) == Some(name);
    let (line, _) = (1..).zip(config.lines()).find(|(_, text)| is_header(text))?;
    // An object's owner cannot change what its section inherits.
    let is_of_unit = rendered
        .sources
        .origin(CONFIG_PATH, line)
        .is_some_and(|origin| origin.unit.is_some());
    (!is_of_unit).then(|| ConfigCheckMessage {
        file: CONFIG_PATH.to_owned(),
        line,
        ..message.clone()
    })
}

/// HAProxy rejects the section that cannot inherit the rules of a `defaults` section. Returns the error for the first rule.
pub(super) fn rule_in_defaults(message: &ConfigCheckMessage, rendered: &Rendered) -> Option<ConfigCheckMessage> {
    let (_, place) = message
        .text
        .split_once("TCP/HTTP rules (defaults section at haproxy.cfg:")?;
    let header = place.split(')').next()?.parse().ok()?;
    let config = String::from_utf8_lossy(&rendered.files.get(CONFIG_PATH)?.content);
    let is_rule = |text| {
        ["-request", "-response"]
            .iter()
            .any(|end| syntax::keyword(text).ends_with(end))
    };
    let (line, _) = (1..).zip(config.lines()).skip(header).find(|(_, text)| is_rule(text))?;
    Some(ConfigCheckMessage {
        line,
        ..message.clone()
    })
}
