//! Explains a render: which object and template line produced a configuration line, what happens to a request, and
//! which routes exist.
//!
//! The queries use the render's source map and plan records. HAProxy configuration text is searched and displayed but
//! never parsed. Results contain no secrets: credentials are redacted *before* searching, so they cannot be
//! guessed character by character, and certificates and general files are not searched at all. The status page,
//! `/debug/explain` and `haptic explain` return the same results.

mod effects;
mod lines;
mod list;
mod notes;
mod query;
mod route;
mod text;

use std::sync::Arc;

use haptic_config::TemplateSources;
use haptic_model::{DeclaredPart, File, ObjectRef, Origin, Rendered, SourceLocation};
use haptic_pipeline::compiled::find;
use haptic_render::Renderer;
use haptic_store::Snapshot;
use serde::Serialize;

use self::lines::{declared_part, generating_call};
pub use effects::EffectCache;
pub use lines::{LineMatch, LineResult, MAX_MATCHES};
pub use list::{ListedRoute, ListedTarget, RouteCertificate, RouteList, RouteState};
pub use query::{InvalidRequest, RouteQuery};
pub use route::{Action, Decision, RouteResult, RouteTracer};

/// A render together with its inputs.
#[derive(Clone, Copy)]
pub struct Explainer<'a> {
    pub rendered: &'a Rendered,
    pub snapshot: &'a Snapshot,
    pub renderer: &'a Renderer,
    pub sources: &'a TemplateSources,
}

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

/// Maximum number of template lines listed for one line.
const MAX_TEMPLATE_LINES: usize = 6;

// === impl Explainer ===

impl Explainer<'_> {
    /// Finds the origin of `text`, which is line `line` of `file`, under the header `section`.
    fn author(&self, file: &File, line: u32, text: &str, section: Option<&str>) -> LineOrigin {
        let Some(origin) = self.rendered.sources.origin(file.path.as_str(), line) else {
            return LineOrigin {
                templates: self.search_all_templates(text),
                ..LineOrigin::default()
            };
        };
        let template = self.renderer.display(&origin.template);
        let search = |candidates: &[Arc<str>], find_lines: &dyn Fn(&str) -> Vec<u32>| -> Vec<TemplateLine> {
            let lines = candidates
                .iter()
                .flat_map(|name| find_lines(name).into_iter().map(move |line| (name, line)));
            let lines = lines.take(MAX_TEMPLATE_LINES);
            lines
                .map(|(name, line)| self.template_line(&self.renderer.display(name), line))
                .collect()
        };
        let calls =
            |name: &str| generating_call(file, text).map_or(Vec::new(), |call| self.renderer.lines_with(name, call));
        // A call that names another map cannot have written the entry.
        let own = format!("map_entry(\"{}\"", file.path.as_str().trim_start_matches("maps/"));
        let calls = |name: &str| {
            let named = self.renderer.lines_with(name, "map_entry(\"");
            let own = self.renderer.lines_with(name, &own);
            calls(name)
                .into_iter()
                .filter(|line| own.contains(line) || !named.contains(line))
                .collect()
        };
        let writers = self.writers(origin, declared_part(file, text, section));
        let included = self.renderer.with_includes(&origin.template);
        let mut templates = search(&writers, &calls);
        if templates.is_empty() {
            templates = writers
                .iter()
                .map(|name| self.template_line(&self.renderer.display(name), 0))
                .collect();
        }
        if templates.is_empty() {
            templates = search(&included, &|name| self.renderer.lines_like(name, text));
        }
        if templates.is_empty() {
            templates = search(&included, &calls);
        }
        if templates.is_empty() {
            templates = self.search_all_templates(text);
        }
        if templates.is_empty() && origin.unit.is_some() {
            templates = vec![self.template_line(&template, 0)];
        }
        let object = origin.object.as_ref();
        LineOrigin {
            object: object.map(ToString::to_string),
            object_at: object.and_then(|object| self.manifest_location(object)),
            templates,
        }
    }

    fn writers(&self, origin: &Origin, part: Option<DeclaredPart<'_>>) -> Vec<Arc<str>> {
        let (Some(owners), Some(unit), Some(part)) = (&self.rendered.owners, &origin.unit, part) else {
            return Vec::new();
        };
        owners.writers(unit, part).into_iter().collect()
    }

    /// Searches all templates, because text outside of units can come from any snippet.
    fn search_all_templates(&self, text: &str) -> Vec<TemplateLine> {
        let found = self.renderer.locate(text);
        found
            .map(|(template, line)| self.template_line(&template, line))
            .into_iter()
            .collect()
    }

    fn template_line(&self, template: &str, line: u32) -> TemplateLine {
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

#[cfg(test)]
mod tests;
