//! Records the texts that templates take from Secrets, so that whatever displays their output can mask them.
//!
//! They are the keys of a collection, which makes them incremental like all other declarations.

use std::{ops::RangeInclusive, sync::Arc};

use haptic_model::{FileKind, FileSet};
use minijinja::State;

use crate::{
    sink,
    values::{self, Collections, EmittedValue, Part},
};

const COLLECTION: &str = "@secret-texts";
/// A shorter text would mask unrelated words, and a longer one fits into no line.
const MASKED_BYTES: RangeInclusive<usize> = 4..=sink::MAX_MAP_LINE;

/// Records each encoded value of an object if it is a Secret. `b64decode` records the decoded ones.
pub(crate) fn record_object(state: &State, object: &Arc<haptic_store::Object>) {
    if *object.reference().kind != *"Secret" || is_private(state) {
        return;
    }

    let entries = object.as_value().get_attr("data").unwrap_or_default();
    for key in entries.try_iter().into_iter().flatten() {
        let value = entries.get_item(&key).unwrap_or_default();
        record(state, value.as_str().unwrap_or_default());
    }
}

/// Records a text in each form in which a template can print it.
pub(crate) fn record(state: &State, text: &str) {
    // No directive can have several lines, and certificates stay out of the collection.
    let text = text.trim();
    if !MASKED_BYTES.contains(&text.len()) || text.contains('\n') || is_private(state) {
        return;
    }

    let escaped = [sink::literal(text), sink::log_format(text)];
    for form in escaped.into_iter().flatten().chain([text.to_owned()]) {
        let key = Box::new([Part::Text(form.into())]);
        // No template can read this collection, so it is never sealed.
        let _ = values::add(COLLECTION, key, EmittedValue::present());
    }
}

/// Adds the texts of a finished render to the files whose lines can be displayed.
pub(crate) fn attach(collections: &Collections, files: &mut FileSet) {
    let mut texts = collections.text_keys(COLLECTION);
    if texts.is_empty() {
        return;
    }

    // One text may be a part of another, so the longest is masked first.
    texts.sort_by_key(|text| std::cmp::Reverse(text.len()));
    let texts: Arc<[Arc<str>]> = texts.into();
    let has_lines = |kind| matches!(kind, FileKind::Config | FileKind::Map | FileKind::CrtList);
    let displayed: Vec<_> = files.values().filter(|file| has_lines(file.kind)).cloned().collect();
    for mut file in displayed {
        file.secret_texts = Arc::clone(&texts);
        files.insert(file.path.clone(), file);
    }
}

/// Returns whether a private snippet is running. Those of the bundled libraries write Secrets only to sensitive files.
fn is_private(state: &State) -> bool {
    state.name().starts_with('_')
}
