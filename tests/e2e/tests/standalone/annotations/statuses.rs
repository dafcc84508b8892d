//! Compares the statuses of routes and policies with a case's expectations.

use haptic_e2e::Haptic;
use serde_json::Value;

use super::case::{Case, Texts, text};

/// The list of entries in a status, an entry's reference, and its controller name.
const LISTS: [(&str, &str, &str); 2] = [
    ("ancestors", "ancestorRef", "haptic.rs/ingress"),
    ("parents", "parentRef", "haptic.rs/gateway"),
];

/// Returns one message for each object whose status is not as expected.
pub(super) fn problems(haptic: &Haptic, namespace: &str, case: &Case) -> Vec<String> {
    let check = |(object, expected): (&String, &Texts)| {
        let is_qualified = object.matches('/').count() > 1;
        let file = if is_qualified {
            object.clone()
        } else {
            object.replace('/', &format!("/{namespace}/"))
        };
        let actual = entries(&haptic.status(&format!("statuses/{file}")).unwrap_or_default());
        let holds = |((wanted, conditions), (found, summary)): ((&String, &String), &(String, String))| {
            wanted == found
                && conditions
                    .split(' ')
                    .all(|start| summary.split(' ').any(|part| part.starts_with(start)))
        };
        let is_met = expected.len() == actual.len() && expected.iter().zip(&actual).all(holds);
        (!is_met).then(|| format!("status of {object}: expected {expected:?}, got {actual:?}"))
    };
    case.statuses.iter().filter_map(check).collect()
}

/// Returns the sorted entries of haptic, each as `KIND/NAME[/SECTION]` and its conditions as `Type=Status/Reason`.
fn entries(status: &Value) -> Vec<(String, String)> {
    let summary = |condition: &Value| {
        format!(
            "{}={}/{}",
            text(&condition["type"]),
            text(&condition["status"]),
            text(&condition["reason"])
        )
    };
    let mut entries = Vec::new();
    for (list, reference, controller) in LISTS {
        for entry in items(&status[list]).filter(|entry| entry["controllerName"] == controller) {
            let part = |name: &str| entry[reference][name].as_str();
            let parts = [part("kind").or(Some("Gateway")), part("name"), part("sectionName")];
            let parts: Vec<_> = parts.into_iter().flatten().collect();
            entries.push((
                parts.join("/"),
                items(&entry["conditions"]).map(summary).collect::<Vec<_>>().join(" "),
            ));
        }
    }
    entries.sort();
    entries
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
