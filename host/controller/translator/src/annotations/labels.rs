//! Finds the annotations that are written as labels.

use crate::translation::{Finding, Metadata, Query, Reason, Result, Translation};
use route_model::regex;
use serde_json::Value;

use super::{basic, fields::PREFIX, restricting::suggests_restriction};

/// Reports the labels that are keys of haptic, or that would restrict access. Other labels may be selectors.
pub(crate) fn report(translation: &mut Translation, metadata: &Metadata) -> Result<()> {
    let is_suspect = |(key, _): &(&String, &Value)| {
        metadata.annotation(key).is_none()
            && regex!(r"^haptic[.]rs/|ingress[.]kubernetes[.]io/|haproxy[a-z.-]*/").is_match(key)
    };
    let labels: Vec<_> = metadata
        .labels
        .as_object()
        .into_iter()
        .flatten()
        .filter(is_suspect)
        .collect();
    if labels.is_empty() {
        return Ok(());
    }

    let known: Vec<String> =
        translation.get(Query::setting_keys("annotation_vocabularies").field(&["haptic", "keys"]))?;
    let report = |(key, value): (&String, &Value)| {
        let is_known = basic::is_basic(key)
            || key
                .strip_prefix(PREFIX)
                .is_some_and(|name| known.iter().any(|known_name| known_name == name));
        let restricts = suggests_restriction(key, value);
        let effect = if restricts {
            ", so it does not protect the routes"
        } else {
            ""
        };
        let message = format!("{key} is a label{effect}; only annotations have an effect");
        let finding = Finding::warning(Reason::IgnoredAnnotation, message, "move it to metadata.annotations")
            .at(format!("metadata.labels['{key}']"));
        (is_known || restricts).then(|| finding.error_if(restricts && (is_known || !key.starts_with(PREFIX))))
    };
    labels
        .into_iter()
        .filter_map(report)
        .for_each(|finding| translation.warn(&finding));
    Ok(())
}
