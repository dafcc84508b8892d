//! Converts messages from HAProxy and validators about rendered lines into findings about objects and template lines.

mod causes;
mod files;
mod lint;
mod sandbox;
pub(crate) mod sections;
pub mod traps;
pub(crate) mod units;
pub mod validators;

use std::{borrow::Cow, sync::Arc};

use haptic_config::BundledLibrary;
use haptic_model::{File, Finding, FindingCode, Origin, Rendered, Severity};
use haptic_render::Renderer;
use haptic_util::truncate;

pub use self::causes::from_haproxy;
pub(crate) use self::lint::lint;
use crate::{
    config_check::ConfigCheckMessage,
    quarantine::RejectedUnit,
    redact::{is_displayable, redacted_about, redacted_from},
};

/// Maximum length of a line that a finding quotes.
const MAX_QUOTED_BYTES: usize = 200;
/// Length of the start of a line that identifies it when findings are compared.
const MAX_MATCHED_CHARS: usize = 200;

/// The findings and affected units for a render that HAProxy rejected.
#[derive(Clone, Debug, Default)]
pub struct HAProxyRejection {
    pub findings: Vec<Finding>,
    /// The units that wrote rejected lines or files, once per unit and file.
    pub units: Vec<RejectedUnit>,
}

pub fn rejection(messages: &[ConfigCheckMessage], rendered: &Rendered, renderer: &Renderer) -> HAProxyRejection {
    let mut rejection = HAProxyRejection::default();
    for message in relevant_messages(messages, rendered) {
        let (finding, rejected) = match crate::attribution::files::owner(&message, rendered) {
            Some(rejected) => (rejected.finding.clone(), Some(rejected)),
            None => rejected_line(&message, rendered, renderer),
        };
        rejection.findings.push(finding);
        let Some(rejected) = rejected else { continue };
        if rejection
            .units
            .iter()
            .all(|known| (&known.unit, &known.file) != (&rejected.unit, &rejected.file))
        {
            rejection.units.push(rejected);
        }
    }
    if rejection.units.is_empty()
        && messages
            .iter()
            .any(|message| sandbox::hint(message, rendered).is_some())
    {
        rejection
            .findings
            .extend(sandbox::unread_lines(messages, rendered, renderer));
    }
    causes::remove_repeats(&mut rejection.findings);
    rejection
}

fn rejected_line(
    message: &ConfigCheckMessage,
    rendered: &Rendered,
    renderer: &Renderer,
) -> (Finding, Option<RejectedUnit>) {
    let (mut finding, _) = message_finding(message, Severity::Error, rendered, renderer);
    if let Some(cause) = causes::rule_in_defaults(message, rendered).filter(|_| finding.object.is_none()) {
        let hint = "move the rule into a frontend or backend, such as the hook `frontend`";
        finding = message_finding(&cause, Severity::Error, rendered, renderer)
            .0
            .hint(hint);
    }
    if message.text.contains("too many words") {
        finding =
            finding.hint("put the values into a file, as in `-f {{ file(\"names.list\", names | join(\"\\n\")) }}`");
    }
    if finding.object.is_none() {
        finding.hint = sandbox::hint(message, rendered).or(finding.hint);
    }
    // The rejection discards the render's warnings, although one about the same template line is the likely cause.
    let is_about_line =
        |other: &&Finding| other.object.is_none() && other.location.is_some() && other.location == finding.location;
    if let Some(Finding {
        message,
        hint: Some(hint),
        ..
    }) = rendered.findings.iter().find(is_about_line)
    {
        finding.hint = Some(format!("{hint} ({message})"));
    }
    let rejected = crate::attribution::units::attribute(rendered, &message.file, message.line, &finding);
    (finding, rejected)
}

/// Returns the messages that locate an error. Summary lines such as `Fatal errors found in configuration.` are dropped
/// if any message names a file.
pub fn relevant_messages(messages: &[ConfigCheckMessage], rendered: &Rendered) -> Vec<ConfigCheckMessage> {
    let named = messages.iter().any(|message| !message.file.is_empty());
    let relevant_messages = messages.iter().filter(|message| !message.file.is_empty() || !named);
    relevant_messages
        .flat_map(|message| crate::attribution::files::implicated(message, rendered))
        .collect()
}

/// Masks the line numbers in a message, because they shift when earlier lines are added or removed.
pub fn without_line_numbers(message: &str) -> String {
    let mut plain = String::with_capacity(message.len());
    let mut rest = message;
    while let Some(at) = rest.find(|c: char| c.is_ascii_digit()) {
        let (before, digits) = rest.split_at(at);
        let end = digits.find(|c: char| !c.is_ascii_digit()).unwrap_or(digits.len());
        plain.push_str(before);
        let is_line = before.ends_with(':') || before.ends_with("line ");
        plain.push_str(if is_line { "#" } else { &digits[..end] });
        rest = &digits[end..];
    }
    plain + rest
}

/// Strips the location in the rendered text, which shifts with every change while the template line does not.
pub fn without_rendered_location(message: &str) -> &str {
    message.rsplit_once(RENDERED_AS).map_or(message, |(text, _)| text)
}

fn message_finding<'a>(
    message: &'a ConfigCheckMessage,
    severity: Severity,
    rendered: &'a Rendered,
    renderer: &Renderer,
) -> (Finding, Option<&'a Arc<Origin>>) {
    let source = LineSource::locate(&message.file, message.line, rendered, renderer);
    let code = match severity {
        Severity::Error => FindingCode::RefusedByHAProxy,
        Severity::Warning => FindingCode::TemplateWarning,
    };
    let text = without_keyword_list(&message.text);
    let finding = Finding {
        severity,
        ..Finding::error(code, format!("HAProxy: {}", redacted_about(&rendered.files, &text)))
    };
    let origin = source.origin;
    (source.annotate(finding, 0), origin)
}

/// Omits the list of all valid keywords from a message in which HAProxy suggests one of them.
fn without_keyword_list(text: &str) -> String {
    let shortened = text.split_once(" expects '").and_then(|(subject, rest)| {
        let (_, typo) = rest
            .split_once("', but got ")
            .filter(|(_, typo)| typo.contains("Did you mean"))?;
        Some(format!("{subject} has no keyword {typo}"))
    });
    shortened.unwrap_or_else(|| text.to_owned())
}

/// The start of the message suffix that gives the location in the rendered text.
const RENDERED_AS: &str = " (rendered as ";

/// The origin of a rendered line.
struct LineSource<'a> {
    file: &'a str,
    line: u32,
    /// The redacted text of the line.
    text: Option<String>,
    origin: Option<&'a Arc<Origin>>,
    template: Option<(Arc<str>, u32)>,
}

// === impl LineSource ===

impl<'a> LineSource<'a> {
    fn locate(file: &'a str, line: u32, rendered: &'a Rendered, renderer: &Renderer) -> Self {
        let text = (line > 0).then(|| redacted_line(file, line, rendered)).flatten();
        let origin = (line > 0).then(|| rendered.sources.origin(file, line)).flatten();
        let template = read_line(file, line, rendered).and_then(|_| renderer.locate_line(rendered, file, line));
        // A template function generated the whole line, so only the unit's snippet is known.
        let unit = origin.filter(|origin| origin.unit.is_some());
        let template = template.or_else(|| unit.map(|origin| (renderer.display(&origin.template), 0)));
        Self {
            file,
            line,
            text,
            origin,
            template,
        }
    }

    /// Returns whether the line is known to come from a template outside the bundled libraries.
    fn is_users(&self) -> bool {
        self.template.as_ref().is_some_and(|(name, _)| {
            // A template's name reads `HAProxyTemplateLibrary NAMESPACE/NAME, PART`.
            let object = name
                .strip_prefix("HAProxyTemplateLibrary ")
                .and_then(|rest| rest.split(',').next());
            object
                .and_then(|object| BundledLibrary::find(object.rsplit('/').next()?))
                .is_none()
        })
    }

    /// Adds the object, a hint and the location to a finding. Uses the template line if it is known, and otherwise the
    /// rendered line.
    fn annotate(self, mut finding: Finding, column: u32) -> Finding {
        finding.object = self.origin.and_then(|origin| origin.object.clone());
        let rendered_as = format!("{RENDERED_AS}{}:{})", self.file, self.line);
        match (self.template, self.origin) {
            (Some((template, line)), _) => {
                finding = finding.at(template, line, 0);
                finding.message.push_str(&rendered_as);
            }
            (None, Some(origin)) => {
                finding = finding.at(origin.template.clone(), 0, 0);
                finding.message.push_str(&rendered_as);
            }
            (None, None) if !self.file.is_empty() => finding = finding.at(self.file, self.line, column),
            (None, None) => {}
        }
        let hint = match (&finding.object, &self.text) {
            (Some(object), _) => format!("fix {object}, or the template that renders it"),
            (None, Some(text)) => format!("fix the template line that writes `{}`", text.trim()),
            (None, None) if !self.file.is_empty() => format!("fix the template that renders {}", self.file),
            (None, None) => "inspect the rendered configuration with `haptic render`".to_owned(),
        };
        finding.hint(hint)
    }
}

/// Returns the unredacted line, for matching only. Never display it.
pub fn read_line(file: &str, line: u32, rendered: &Rendered) -> Option<String> {
    use haptic_model::FileKind::{Ca, Cert, Crl};
    let file = rendered
        .files
        .get(file)
        .filter(|file| !matches!(file.kind, Cert | Ca | Crl))?;
    Some(text_at(file, line)?.chars().take(MAX_MATCHED_CHARS).collect())
}

/// Returns the redacted line, or `None` if the file must not be displayed.
fn redacted_line(file: &str, line: u32, rendered: &Rendered) -> Option<String> {
    let file = rendered.files.get(file).filter(|file| is_displayable(file))?;
    Some(truncate(&redacted_from(file, &text_at(file, line)?), MAX_QUOTED_BYTES))
}

fn text_at(file: &File, line: u32) -> Option<Cow<'_, str>> {
    let index = usize::try_from(line).ok()?.checked_sub(1)?;
    file.content
        .split(|byte| *byte == b'\n')
        .nth(index)
        .map(String::from_utf8_lossy)
}

#[cfg(test)]
mod tests;
