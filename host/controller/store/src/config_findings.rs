//! Turns an error in a field of a configuration object into a finding at that field's position.

use haptic_api::FieldError;
use haptic_model::{Finding, FindingCode, Severity};

use crate::{RawObject, template_file};

pub fn config_error(raw: &RawObject, error: FieldError) -> Finding {
    let position = raw
        .manifest
        .as_ref()
        .and_then(|manifest| manifest.position(&error.path));
    let (line, column) = position.map_or((raw.source.line, 0), |at| (at.line, at.column));
    let finding = Finding::error(FindingCode::ConfigInvalid, error.message).about(Some(raw.reference()));
    let finding = match template_file(raw, &error.path) {
        Some(file) => finding.at(file, 1, 0),
        None => finding.at(raw.source.file.clone(), line, column),
    };
    Finding {
        hint: error.hint,
        ..finding
    }
}

pub fn config_warning(raw: &RawObject, error: FieldError) -> Finding {
    Finding {
        severity: Severity::Warning,
        ..config_error(raw, error)
    }
}
