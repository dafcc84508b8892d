//! The settings without which isolating the tenants takes requests from routes. The bundled libraries compute them.

use haptic_config::Candidate;
use haptic_model::translation::Report;
use haptic_translator::MissingValues;
use serde_json::{Value, json};

pub fn request(candidate: &mut Candidate) {
    if let Some(settings) = candidate.templates.extra_context.as_object_mut() {
        settings.insert(MissingValues::SETTING.to_owned(), true.into());
    }
}

/// Returns the settings that a render has reported.
pub fn find(reports: &[Report]) -> Option<Value> {
    reports
        .iter()
        .find_map(Report::get::<MissingValues>)
        .map(|values| json!(values))
}
