//! Attributes an error in a rendered file to the smallest piece that a render can do without.

use haptic_model::{CONFIG_PATH, Finding, Rendered, ServerLines};
use haptic_render::content_at;

use crate::{attribution::read_line, quarantine::RejectedUnit};

/// Returns the content to exclude for an error at `line` of `file`, where line 0 is the whole file. Returns `None` if
/// the error is in the configuration itself.
pub(crate) fn attribute(rendered: &Rendered, file: &str, line: u32, finding: &Finding) -> Option<RejectedUnit> {
    let owners = rendered.owners.as_ref();
    let finding = finding.clone();
    if file == CONFIG_PATH {
        let origin = rendered.sources.origin(file, line)?;
        let unit = origin.unit.clone()?;
        let is_server = read_line(file, line, rendered).is_some_and(|text| text.trim_start().starts_with("server "));
        let servers = if is_server {
            ServerLines::Included
        } else {
            ServerLines::Ignored
        };
        let output = owners.and_then(|owners| owners.unit_digest(&unit, servers));
        return Some(RejectedUnit {
            unit,
            object: origin.object.clone(),
            finding,
            file: None,
            output,
        });
    }
    let content = content_at(rendered, file, line)?;
    let (unit, object) = match rendered.sources.origin(file, line.max(1)) {
        Some(origin) => (origin.unit.clone()?, origin.object.clone()),
        None => (owners?.is_optional(file).then(|| file.into())?, None),
    };
    Some(RejectedUnit {
        unit,
        object,
        finding,
        file: Some(content),
        output: None,
    })
}
