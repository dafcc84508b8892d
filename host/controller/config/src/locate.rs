//! Maps template lines to lines of the manifests that contain them.

use std::{
    collections::HashMap,
    fmt,
    sync::{Arc, OnceLock},
};

use haptic_api::yaml::Step;
use haptic_model::{Finding, SourceLocation};
use haptic_render::Template;
use haptic_store::RawObject;

/// The source manifest of each template in a candidate. Line numbers are resolved lazily.
#[derive(Clone, Default)]
pub struct TemplateSources(HashMap<Arc<str>, Arc<TemplateSource>>);

struct TemplateSource {
    raw: Arc<RawObject>,
    path: Vec<Step>,
    /// The manifest line on which the template starts, or 0 if unknown.
    first_line: OnceLock<u32>,
}

// === impl TemplateSources ===

impl TemplateSources {
    pub(crate) fn add(&mut self, template: Arc<str>, raw: &Arc<RawObject>, path: Vec<Step>) {
        self.0.insert(
            template,
            Arc::new(TemplateSource {
                raw: raw.clone(),
                path,
                first_line: OnceLock::new(),
            }),
        );
    }

    /// Returns the object that defines a template, and the path of the template's text in it.
    pub(crate) fn origin(&self, template: &Template) -> Option<(&Arc<RawObject>, &[Step])> {
        self.0
            .get(&template.name)
            .map(|source| (&source.raw, source.path.as_slice()))
    }

    /// Rewrites a finding's template location as a manifest location. The template name moves into the message.
    #[must_use]
    pub fn in_manifest(&self, mut finding: Finding) -> Finding {
        let Some(location) = &finding.location else {
            return finding;
        };
        let Some(place) = self.0.get(&location.file) else {
            return finding;
        };
        let source = self
            .place(&location.file, location.line)
            .unwrap_or_else(|| place.raw.source.clone());
        finding.message = match location.line {
            0 => format!("{}: {}", location.file, finding.message),
            line => format!("{}, line {line}: {}", location.file, finding.message),
        };
        // Template columns exclude the YAML indentation, so they do not apply to the manifest.
        finding.at(source.file, source.line, 0)
    }

    /// Returns the manifest location of a template line, or `None` if the object was not read from a file.
    pub fn place(&self, template: &str, line: u32) -> Option<SourceLocation> {
        let place = self.0.get(template)?;
        if let Some(file) = haptic_store::template_file(&place.raw, &place.path) {
            return Some(SourceLocation {
                file,
                line: line.max(1),
                column: 0,
            });
        }
        let first = Some(place.first_line()).filter(|first| *first > 0)?;
        Some(SourceLocation {
            file: place.raw.source.file.clone(),
            line: first + line.saturating_sub(1),
            column: 0,
        })
    }

    #[must_use]
    pub fn all_in_manifests(&self, findings: Vec<Finding>) -> Vec<Finding> {
        findings.into_iter().map(|finding| self.in_manifest(finding)).collect()
    }
}

impl fmt::Debug for TemplateSources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TemplateSources({})", self.0.len())
    }
}

// === impl TemplateSource ===

impl TemplateSource {
    fn first_line(&self) -> u32 {
        *self.first_line.get_or_init(|| self.find().unwrap_or(0))
    }

    fn find(&self) -> Option<u32> {
        let manifest = self.raw.manifest.as_ref()?;
        let field = manifest.position(&self.path)?;
        let index = usize::try_from(field.line).ok()?.checked_sub(1)?;
        let text = manifest.text.lines().nth(index)?;
        let value = text.split_once(':').map_or("", |(_, value)| value.trim_start());
        // A block scalar begins on the line after its indicator.
        Some(if value.starts_with(['|', '>']) {
            field.line + 1
        } else {
            field.line
        })
    }
}
