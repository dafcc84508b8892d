//! The settings without which isolating the tenants takes requests from routes. The bundled libraries compute them.

use haptic_config::Candidate;
use haptic_model::Finding;
use serde_json::Value;

/// The private setting that makes the libraries report them.
const REPORT_SETTING: &str = "_reports_missing_values";
/// The reason of the reports. Each message is a JSON array with the pointer to a list, and an item for it.
const MISSING_VALUE: &str = "MissingValue";

pub fn request(candidate: &mut Candidate) {
    if let Some(settings) = candidate.templates.extra_context.as_object_mut() {
        settings.insert(REPORT_SETTING.to_owned(), true.into());
    }
}

/// Removes the reports from the findings, and returns their settings.
pub fn take(findings: &mut Vec<Finding>) -> Option<Value> {
    let mut settings = Value::Null;
    for report in findings.extract_if(.., |finding| finding.reason() == MISSING_VALUE) {
        let Ok((pointer, item)) = serde_json::from_str::<(String, Value)>(&report.message) else {
            continue;
        };

        match pointer
            .split('/')
            .skip(1)
            .fold(&mut settings, |parent, name| &mut parent[name])
        {
            Value::Array(items) => items.push(item),
            unset => *unset = Value::Array(vec![item]),
        }
    }
    Some(settings).filter(Value::is_object)
}
