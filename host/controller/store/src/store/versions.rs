//! Detects manifests of a watched kind in an API version that is not watched.
//!
//! An API server converts such an object or rejects it. Nothing converts a file, so its object would never be rendered.

use std::sync::Arc;

use haptic_model::{Finding, FindingCode};

use crate::{RawObject, WatchedResource, api_group};

/// Returns a finding if `object` appears to be meant for `resource` but has a different API version.
pub(super) fn mismatch(resource: &WatchedResource, object: &RawObject) -> Option<Finding> {
    let preferred = resource.versions.first()?;
    let watched = api_group(preferred);
    let written = object.group();
    // Custom groups always contain a dot, and may reuse the name of a built-in kind: Knative has a `Service`.
    let is_built_in = !watched.contains('.') || watched.ends_with(".k8s.io");
    let is_meant = resource.serves_group(object.group(), &object.kind)
        || (is_built_in && (!written.contains('.') || strsim::damerau_levenshtein(written, watched) <= 3));
    if !resource.is_kind(&object.kind) || !is_meant {
        return None;
    }
    let message = format!(
        "apiVersion is {}, but the configuration watches {} only as {}; the object is skipped",
        object.api_version,
        resource.resources,
        resource.versions.join(" or ")
    );
    let finding = Finding::error(FindingCode::InvalidManifest, message)
        .about(Some(object.reference()))
        .at(
            Arc::clone(&object.source.file),
            object.source.line,
            object.source.column,
        )
        .hint(format!("convert the manifest to {preferred}"));
    Some(finding)
}
