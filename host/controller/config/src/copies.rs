//! Exports the bundled libraries, and recognizes the copies that a configuration lists.
//!
//! The bundled libraries include each other's private snippets and call private filters, which change with every
//! release. An unedited copy is therefore replaced by the bundled library, and an edited one loads only in the release
//! that exported it.

use std::sync::Arc;

use haptic_api::{FieldError, HAProxyTemplateLibrarySpec};
use haptic_model::{Digest, Finding};
use haptic_store::{RawObject, config_error};
use serde_json::Value;

use crate::{BUNDLED_LIBRARIES, BundledLibrary, Library, private::Access};

/// The annotation of an export, with the value `LIBRARY@RELEASE`.
const COPY_OF: &str = "haptic.rs/copy-of";
/// The annotation that the releases from 0.3.0 to 0.5.0 have in its place.
const EDITION: &str = "haptic.rs/library-edition";
const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// A line `DIGEST NAME` for each library of each earlier release. A test compares it with their recordings.
const RELEASED_DIGESTS: &str = include_str!("copies/released.txt");
/// A library without an annotation is a copy if at least this many snippets, and most, have private names.
const MIN_PRIVATE_NAMES: usize = 5;

/// A library that a configuration loads.
#[derive(Clone)]
pub(crate) struct LoadedLibrary {
    pub(crate) raw: Arc<RawObject>,
    pub(crate) spec: HAProxyTemplateLibrarySpec,
    /// The bundled library that this is, or that it was exported from. `None` for a user's own library.
    pub(crate) original: Option<&'static BundledLibrary>,
}

// === impl LoadedLibrary ===

impl LoadedLibrary {
    pub(crate) fn from_bundled(library: &'static BundledLibrary) -> Self {
        Self {
            raw: library.object().clone(),
            spec: library.spec().clone(),
            original: Some(library),
        }
    }

    /// Returns what to load for a library's object.
    ///
    /// # Errors
    /// Rejects an edited copy from another release.
    #[expect(clippy::result_large_err, reason = "it runs once for each library")]
    pub(crate) fn from_object((raw, library): Library) -> Result<Self, Finding> {
        let spec = library.spec;
        if let Some(original) = find_unedited(&raw.name, &spec) {
            return Ok(Self::from_bundled(original));
        }

        let annotations = library.metadata.annotations.unwrap_or_default();
        if let Some((name, release)) = annotations.get(COPY_OF).and_then(|value| value.split_once('@')) {
            return match BundledLibrary::find(name) {
                Some(original) if release == RELEASE => Ok(Self {
                    raw,
                    spec,
                    original: Some(original),
                }),
                _ => Err(outdated_copy(&raw, &format!("release {release}"))),
            };
        }

        if annotations.contains_key(EDITION) || has_private_snippets(&raw.name, &spec) {
            return Err(outdated_copy(
                &raw,
                "another release, or without the annotation of an export",
            ));
        }
        Ok(Self {
            raw,
            spec,
            original: None,
        })
    }

    pub(crate) fn is_unedited(&self) -> bool {
        self.original
            .is_some_and(|original| Arc::ptr_eq(original.object(), &self.raw))
    }

    /// Returns whether this library meets a requirement of that name.
    pub(crate) fn provides(&self, name: &str) -> bool {
        *self.raw.name == *name || self.original.is_some_and(|original| original.name == name)
    }
}

// === impl BundledLibrary ===

impl BundledLibrary {
    /// Returns the manifest of a copy. It names this release, and has a comment after the name of each private snippet
    /// and file. The annotation takes the place of the first line's comment, so findings have the same line numbers.
    pub fn export(&self) -> String {
        let mut manifest = String::new();
        let mut field = "";
        for line in self.text().lines().filter(|line| !line.starts_with('#')) {
            field = key_at(line, "  ").unwrap_or(field);
            let access = match (field, key_at(line, "    ")) {
                ("templateSnippets", Some(name)) => Access::for_snippet(name),
                ("files", Some(_)) => Access::Private,
                _ => Access::Replace,
            };

            manifest.push_str(line);
            if let Some(note) = access.note() {
                manifest.extend([" # ", note]);
            }
            if line == "metadata:" {
                manifest.extend(["\n  annotations: {", COPY_OF, ": ", self.name, "@", RELEASE, "}"]);
            }
            manifest.push('\n');
        }
        manifest
    }
}

/// Returns the key of a packed manifest's line that has exactly this indentation.
fn key_at<'a>(line: &'a str, indentation: &str) -> Option<&'a str> {
    let rest = line.strip_prefix(indentation).filter(|rest| !rest.starts_with(' '))?;
    rest.split_once(':').map(|(key, _)| key)
}

/// Returns the bundled library that had exactly this content in some release. The object's name may have a prefix.
fn find_unedited(name: &str, spec: &HAProxyTemplateLibrarySpec) -> Option<&'static BundledLibrary> {
    let digest = content_digest(spec);
    let mut released = RELEASED_DIGESTS.lines().filter_map(|line| line.split_once(' '));
    if let Some((_, original)) = released.find(|(known, _)| *known == digest) {
        return BundledLibrary::find(original);
    }

    BUNDLED_LIBRARIES
        .iter()
        .find(|bundled| name.ends_with(bundled.name) && content_digest(bundled.spec()) == digest)
}

/// Returns a digest that does not depend on how Helm or the API server have stored the library.
pub(crate) fn content_digest(spec: &HAProxyTemplateLibrarySpec) -> String {
    let mut content = serde_json::to_value(spec).expect("a library is JSON");
    remove_nulls(&mut content);
    content.sort_all_objects();
    Digest::compute(content.to_string().as_bytes()).to_string()
}

fn remove_nulls(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(remove_nulls);
        }
        _ => {}
    }
}

/// Returns whether the names of a library's snippets show that it is a copy.
fn has_private_snippets(library_name: &str, spec: &HAProxyTemplateLibrarySpec) -> bool {
    let names = || spec.template_snippets.keys();
    if let Some(namesake) = BundledLibrary::find(library_name)
        && names().any(|name| is_private_in(namesake, name))
    {
        return true;
    }

    if names().len() < MIN_PRIVATE_NAMES {
        return false;
    }
    let private = names()
        .filter(|name| BUNDLED_LIBRARIES.iter().any(|library| is_private_in(library, name)))
        .count();
    private >= MIN_PRIVATE_NAMES && 2 * private > names().len()
}

fn is_private_in(library: &BundledLibrary, name: &str) -> bool {
    library.snippet(name).is_some() && Access::for_snippet(name) != Access::Replace
}

fn outdated_copy(raw: &RawObject, origin: &str) -> Finding {
    let error = FieldError {
        path: Vec::new(),
        message: format!(
            "this is an edited copy of a bundled library from {origin}, so haptic {RELEASE} cannot load it"
        ),
        hint: Some(
            "use the bundled library with hooks and settings, or run `haptic library export` and repeat the edit; see \
             `haptic docs templates#copies`"
                .to_owned(),
        ),
    };
    config_error(raw, error)
}
