//! Reports the annotations and labels of an Ingress that no loaded library implements.

use serde_json::Value;

use super::{
    fields::PREFIX,
    restricting::FOREIGN_REFERENCES,
    table::{native_key, vocabularies},
    unenforced::{Protection, UnenforcedKeys, meant_name, name_under_similar_prefix},
};
use crate::{
    ingress::owners::{MOVE_ANNOTATION, SHARE_ANNOTATION},
    options::OptionMap,
    translation::{Detail, Finding, Reason, Result, Translation, annotation_field, controller_key_name},
};

/// Keys, each with its text for a message.
#[derive(Default)]
struct KeyList(Vec<(String, String)>);

/// Reports the keys that neither the tables have `handled` nor another library. Returns whether the routes must be
/// closed.
pub(crate) fn report(
    translation: &mut Translation,
    annotations: &OptionMap,
    labels: &Value,
    handled: &[String],
    protection: Protection,
) -> Result<bool> {
    let claimed = translation.claimed_annotations()?;
    translation.spend_comparisons(annotations.len(), handled.len() + claimed.len())?;
    let is_handled = |key: &str| {
        [SHARE_ANNOTATION, MOVE_ANNOTATION].contains(&key) || handled.iter().chain(&claimed).any(|known| known == key)
    };
    let unenforced = UnenforcedKeys::find(translation, annotations, labels, is_handled)?;
    let closes = unenforced.report(translation, protection)?;

    let mut foreign = KeyList::default();
    let mut unknown = KeyList::default();
    for key in annotations
        .keys()
        .filter(|key| !is_handled(key) && !unenforced.has_annotation(key))
    {
        if controller_key_name(key).is_some() || FOREIGN_REFERENCES.contains(&key.as_str()) {
            foreign.add(key, None);
        } else if let Some(name) = key.strip_prefix(PREFIX) {
            unknown.add(
                key,
                meant_name(translation, name)?.filter(|meant| meant != name).as_deref(),
            );
        } else if let Some(name) = name_under_similar_prefix(key)
            // Other names may belong to the user's own templates.
            && is_native_name(translation, name)?
        {
            unknown.add(key, Some(name));
        }
    }

    report_foreign(translation, foreign);
    report_unknown(translation, unknown);
    if !closes {
        report_labels(translation, annotations, labels)?;
    }
    Ok(closes)
}

fn is_native_name(translation: &mut Translation, name: &str) -> Result<bool> {
    let tables = vocabularies(translation)?;
    Ok(native_key(&tables, name).is_some())
}

fn report_foreign(translation: &mut Translation, keys: KeyList) {
    if let Some((keys, field)) = keys.describe() {
        let message = format!("annotations of another ingress controller have no effect: {keys}");
        let hint = "load the library for that controller, or remove them";
        let finding = Finding::warning(Reason::TemplateWarning, message, hint);
        translation.warn(&finding.at(field).with_detail(Detail::ForeignKeys));
    }
}

fn report_unknown(translation: &mut Translation, keys: KeyList) {
    if let Some((keys, field)) = keys.describe() {
        let message = format!("unknown annotations have no effect: {keys}");
        let hint = "`haptic docs reference/annotations` lists the keys";
        let finding = Finding::warning(Reason::InvalidValue, message, hint);
        translation.warn(&finding.at(field).with_detail(Detail::UnknownKeys));
    }
}

/// Reports haptic's annotations that are written as labels. Other labels may be selectors.
fn report_labels(translation: &mut Translation, annotations: &OptionMap, labels: &Value) -> Result<()> {
    for key in labels.as_object().into_iter().flat_map(OptionMap::keys) {
        if let Some(name) = key.strip_prefix(PREFIX)
            && !annotations.contains_key(key)
            && is_native_name(translation, name)?
        {
            let message = format!("{key} is a label; only annotations have an effect");
            let finding = Finding::warning(Reason::IgnoredAnnotation, message, "move it to metadata.annotations");
            translation.warn(&finding.at(format!("metadata.labels['{key}']")));
        }
    }
    Ok(())
}

impl KeyList {
    fn add(&mut self, key: &str, meant: Option<&str>) {
        let text = match meant {
            Some(name) => format!("{key} (did you mean {PREFIX}{name}?)"),
            None => key.to_owned(),
        };
        self.0.push((key.to_owned(), text));
    }

    /// Returns the text that lists the keys, and the path of the first.
    fn describe(mut self) -> Option<(String, String)> {
        self.0.sort_by_key(|(_, text)| text.to_ascii_lowercase());
        let field = annotation_field(&self.0.first()?.0);
        let texts: Vec<_> = self.0.into_iter().map(|(_, text)| text).collect();
        Some((texts.join(", "), field))
    }
}
