//! Finds the object and the template line that produced a rendered line.
//!
//! A template either prints a line, which then resembles it, or calls a function that writes the line.

use std::sync::Arc;

use haptic_model::{CONFIG_PATH, DeclaredPart, File, FileKind, ObjectRef, Origin, SourceLocation, syntax};
use haptic_pipeline::compiled::find;
use haptic_render::usage::calls;
use serde::Serialize;

use crate::Explainer;

/// Maximum number of template lines listed for one line.
const MAX_TEMPLATE_LINES: usize = 6;
/// The keywords of the lines that `backend()` and `profile()` write below the header. A comment has the empty one.
const SECTION_SETTINGS: [&str; 5] = ["", "guid", "mode", "balance", "hash-type"];
/// A shorter string in a call's arguments occurs in any line.
const MIN_ARGUMENT_BYTES: usize = 3;

/// The object and template lines that produced a line.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LineOrigin {
    /// For example `Ingress shop/web`, or `None` if the line belongs to no single object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub object: Option<String>,
    /// The manifest file and line, if it was read from a file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub object_at: Option<String>,
    /// The template lines that may have produced the line. There are several if the same function is called more than
    /// once.
    pub templates: Vec<TemplateLine>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TemplateLine {
    /// The display name, such as `HAProxyTemplateLibrary ingress, snippet ingress`.
    pub template: String,
    /// 0 if unknown.
    pub line: u32,
    /// The manifest file and line, if it was read from a file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
}

/// A line among all lines of its file.
#[derive(Clone, Copy)]
pub(crate) struct FileLine<'a> {
    pub(crate) file: &'a File,
    pub(crate) lines: &'a [&'a str],
    pub(crate) index: usize,
}

/// What a function call that has written a line looks like.
struct WantedCall<'a> {
    function: &'static str,
    /// The first argument, which is the name of a map, a frontend, a backend or a server.
    name: &'a str,
    /// The output, in which the call's other arguments may occur.
    output: &'a str,
    /// The part of the render that the line is, if the engine records its writer.
    part: Option<DeclaredPart<'a>>,
}

// === impl Explainer ===

impl Explainer<'_> {
    pub(crate) fn author(&self, line: FileLine<'_>) -> LineOrigin {
        if line.text().trim().is_empty() {
            return LineOrigin::default();
        }
        if line.file.kind != FileKind::Config {
            return self.entry_author(line.file, line.number(), line.text());
        }

        let origin = self.rendered.sources.origin(CONFIG_PATH, line.number());
        let origin = origin.map(AsRef::as_ref);
        self.line_origin(origin, self.config_templates(line, origin))
    }

    /// Finds the origin of `text`, which is line `number` of a map or a crt-list.
    pub(crate) fn entry_author(&self, file: &File, number: u32, text: &str) -> LineOrigin {
        let path = file.path.as_str();
        let origin = self.rendered.sources.origin(path, number).map(AsRef::as_ref);
        let (function, part) = if file.kind == FileKind::Map {
            let key = text.split_whitespace().next().unwrap_or_default();
            ("map_entry", DeclaredPart::MapEntry { map: path, key })
        } else {
            ("crt_list_entry", DeclaredPart::CrtListEntry { list: path, line: text })
        };
        let call = WantedCall {
            function,
            name: path.split_once('/').map_or(path, |(_, name)| name),
            output: text,
            part: Some(part),
        };

        let templates = self
            .recorded_writers(origin, &call)
            .or_else(|| self.located(self.renderer.locate_line(self.rendered, path, number)))
            .or_else(|| self.possible_calls(origin, &call))
            .or_else(|| self.located(self.renderer.guess_line(self.rendered, path, number)));
        self.line_origin(origin, templates)
    }

    fn config_templates(&self, line: FileLine<'_>, origin: Option<&Origin>) -> Option<Vec<TemplateLine>> {
        if let Some(calls) = self.bind_calls(line, origin) {
            return Some(calls);
        }

        let header = line.header();
        let declared = header.filter(|header| self.is_declared(*header));
        if let Some(header) = declared.filter(|header| line.index < header.body_start()) {
            return self.section_calls(header, origin);
        }

        let section = header.map_or("", FileLine::name);
        let server = (line.keyword() == "server").then(|| WantedCall {
            function: "server",
            name: line.name(),
            output: line.text(),
            part: Some(DeclaredPart::Servers(section)),
        });
        server
            .as_ref()
            .and_then(|call| self.recorded_writers(origin, call))
            .or_else(|| self.printing_line(line))
            .or_else(|| self.located(self.renderer.guess_line(self.rendered, CONFIG_PATH, line.number())))
            .or_else(|| self.possible_calls(origin, server.as_ref()?))
            .or_else(|| self.section_calls(declared?, origin))
    }

    /// Returns the calls of `bind()` for a line that it has written, which may be a condition around the `bind` lines.
    fn bind_calls(&self, line: FileLine<'_>, origin: Option<&Origin>) -> Option<Vec<TemplateLine>> {
        let bind = match line.keyword() {
            ".if" | ".else" => line.at(line.index + 1),
            ".endif" => line.at(line.index.checked_sub(1)?),
            _ => line,
        };
        if bind.keyword() != "bind" || self.printing_line(bind).is_some() {
            return None;
        }

        let call = WantedCall {
            function: "bind",
            name: bind.header()?.name(),
            output: bind.text(),
            part: None,
        };
        self.possible_calls(origin, &call)
    }

    /// Returns whether a section is the result of `backend()` or `profile()`.
    fn is_declared(&self, header: FileLine<'_>) -> bool {
        let plan = &self.rendered.plan;
        match header.keyword() {
            "backend" => plan.backends.contains_key(header.name()),
            "defaults" => plan.profiles.contains_key(header.name()),
            _ => false,
        }
    }

    fn section_calls(&self, header: FileLine<'_>, origin: Option<&Origin>) -> Option<Vec<TemplateLine>> {
        let output = header.lines[header.index..header.body_start()].join("\n");
        let backend = WantedCall {
            function: "backend",
            name: header.name(),
            output: &output,
            part: Some(DeclaredPart::Backend(header.name())),
        };
        if header.keyword() == "backend" {
            return self
                .recorded_writers(origin, &backend)
                .or_else(|| self.possible_calls(origin, &backend));
        }

        // `backend()` declares the profile of its settings too.
        let profile = WantedCall {
            function: "profile",
            part: None,
            ..backend
        };
        self.possible_calls(origin, &profile)
            .or_else(|| self.possible_calls(origin, &backend))
    }

    /// Returns the calls in the templates that the render has recorded for a part. The translator has no lines.
    fn recorded_writers(&self, origin: Option<&Origin>, call: &WantedCall<'_>) -> Option<Vec<TemplateLine>> {
        let writers = self
            .rendered
            .owners
            .as_ref()?
            .writers(origin?.unit.as_ref()?, call.part?);
        if writers.is_empty() {
            return None;
        }

        let whole = |name: &Arc<str>| self.template_line(&self.renderer.display(name), 0);
        let lines = self.best_calls(call, |name| writers.contains(name));
        Some(lines.unwrap_or_else(|| writers.iter().map(whole).collect()))
    }

    /// Returns the calls in a unit's templates. A line outside of units can come from any template.
    fn possible_calls(&self, origin: Option<&Origin>, call: &WantedCall<'_>) -> Option<Vec<TemplateLine>> {
        let Some(unit) = origin.filter(|origin| origin.unit.is_some()) else {
            return self.best_calls(call, |_| true);
        };
        let included = self.renderer.with_includes(&unit.template);
        self.best_calls(call, |name| included.contains(name))
    }

    /// Returns the calls whose literal arguments fit best. A call with another name cannot have written the line.
    fn best_calls(&self, wanted: &WantedCall<'_>, is_writer: impl Fn(&Arc<str>) -> bool) -> Option<Vec<TemplateLine>> {
        let mut candidates = Vec::new();
        for (name, template) in self.renderer.templates() {
            if !is_writer(name) || !template.source.contains(wanted.function) {
                continue;
            }
            for call in calls(&template.source, wanted.function) {
                let name_start = call.name.unwrap_or_default();
                if !wanted.name.starts_with(name_start) {
                    continue;
                }
                let printed = call.strings.iter().filter(|string| wanted.output.contains(**string));
                let lengths = printed.map(|string| string.len());
                let printed_bytes: usize = lengths.filter(|bytes| *bytes >= MIN_ARGUMENT_BYTES).sum();
                candidates.push(((name_start.len(), printed_bytes), &template.name, call.line));
            }
        }

        let best_fit = candidates.iter().map(|(fit, ..)| *fit).max()?;
        candidates.retain(|(fit, ..)| *fit == best_fit);
        candidates.dedup();
        candidates.truncate(MAX_TEMPLATE_LINES);
        let lines = candidates.iter().map(|(_, name, line)| self.template_line(name, *line));
        Some(lines.collect())
    }

    fn printing_line(&self, line: FileLine<'_>) -> Option<Vec<TemplateLine>> {
        self.located(self.renderer.locate_line(self.rendered, CONFIG_PATH, line.number()))
    }

    fn located(&self, found: Option<(Arc<str>, u32)>) -> Option<Vec<TemplateLine>> {
        let (template, line) = found?;
        Some(vec![self.template_line(&template, line)])
    }

    /// Adds the object. Without a line of a template, a unit's line belongs to its snippet as a whole.
    fn line_origin(&self, origin: Option<&Origin>, templates: Option<Vec<TemplateLine>>) -> LineOrigin {
        let unit = origin.filter(|origin| origin.unit.is_some());
        let snippet = || Some(vec![self.template_line(&self.renderer.display(&unit?.template), 0)]);
        let object = origin.and_then(|origin| origin.object.as_ref());
        LineOrigin {
            object: object.map(ToString::to_string),
            object_at: object.and_then(|object| self.manifest_location(object)),
            templates: templates.or_else(snippet).unwrap_or_default(),
        }
    }

    pub(crate) fn template_line(&self, template: &str, line: u32) -> TemplateLine {
        let at = self.sources.place(template, line.max(1)).map(file_and_line);
        TemplateLine {
            template: template.to_owned(),
            line,
            at,
        }
    }

    fn manifest_location(&self, object: &ObjectRef) -> Option<String> {
        let location = find(self.snapshot, object)?
            .source()
            .filter(|location| !location.file.is_empty())?;
        Some(file_and_line(location))
    }
}

/// Formats a location without its column, which is meaningless for a whole object or line.
fn file_and_line(location: SourceLocation) -> String {
    SourceLocation { column: 0, ..location }.to_string()
}

// === impl FileLine ===

impl<'a> FileLine<'a> {
    pub(crate) fn number(self) -> u32 {
        u32::try_from(self.index + 1).unwrap_or(u32::MAX)
    }

    pub(crate) fn text(self) -> &'a str {
        self.lines.get(self.index).copied().unwrap_or_default()
    }

    /// Returns the header of the line's section, which may be the line itself. Only haproxy.cfg has sections.
    pub(crate) fn header(self) -> Option<Self> {
        if self.file.kind != FileKind::Config {
            return None;
        }
        let mut upwards = (0..=self.index).rev().map(|index| self.at(index));
        upwards.find(|line| syntax::is_section(line.keyword()))
    }

    fn at(self, index: usize) -> Self {
        Self { index, ..self }
    }

    fn keyword(self) -> &'a str {
        syntax::keyword(self.text())
    }

    /// Returns the word after the keyword.
    fn name(self) -> &'a str {
        self.text().split_whitespace().nth(1).unwrap_or_default()
    }

    /// Returns the index of the first line below this header that `backend()` or `profile()` does not write itself.
    fn body_start(self) -> usize {
        let is_setting = |text: &&&str| !text.is_empty() && SECTION_SETTINGS.contains(&syntax::keyword(text));
        self.index + 1 + self.lines[self.index + 1..].iter().take_while(is_setting).count()
    }
}
