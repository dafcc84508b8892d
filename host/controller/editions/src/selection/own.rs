//! The user's templates, and the reasons why they require an older edition.

use haptic_api::{FieldError, LibraryEdition, yaml::Step};
use haptic_render::usage::Usage;
use haptic_store::RawObject;
use serde_json::Value;

use crate::bundled::{BUNDLED_LIBRARIES, BundledLibrary, Library};

/// A source of user templates: the configuration, or a library that does not belong to the current edition.
pub(super) struct UserLayer<'a> {
    pub(super) raw: &'a RawObject,
    pub(super) library: Option<&'a Library>,
    pub(super) spec: Value,
}

/// A field of a user's object that requires an older edition or engine interface, with the cause and a remedy.
pub(super) struct EditionRequirement<'a> {
    pub(super) edition: LibraryEdition,
    pub(super) layer: &'a RawObject,
    pub(super) path: Vec<Step>,
    pub(super) cause: String,
    pub(super) remedy: String,
}

/// Returns this edition's version of each bundled library that is loaded, either directly or as a copy.
pub(super) fn loaded(libraries: &[Library], edition: LibraryEdition) -> Vec<&'static BundledLibrary> {
    let originals: Vec<_> = libraries.iter().map(|library| (library, super::find_original(library))).collect();
    let is_loaded = |bundled: &&BundledLibrary| {
        originals.iter().any(|(library, original)| {
            original.map_or_else(|| bundled.is_original_of(library), |original| original.name == bundled.name)
        })
    };
    BUNDLED_LIBRARIES
        .iter()
        .filter(|bundled| bundled.has_editions())
        .filter(is_loaded)
        .map(|bundled| bundled.in_edition(edition))
        .collect()
}

pub(super) fn entries(map: &Value) -> impl Iterator<Item = (&String, &Value)> {
    map.as_object().into_iter().flatten()
}

pub(super) fn path(fields: &[&str]) -> Vec<Step> {
    ["spec"].iter().chain(fields).map(|field| Step::Field((*field).to_owned())).collect()
}

// === impl UserLayer ===

impl<'a> UserLayer<'a> {
    pub(super) fn from_config(raw: &'a RawObject) -> Self {
        Self { raw, library: None, spec: raw.value()["spec"].take() }
    }

    pub(super) fn from_library(library: &'a Library) -> Self {
        Self { library: Some(library), ..Self::from_config(&library.0) }
    }

    /// Returns the bundled library of which this layer is a copy.
    pub(super) fn original(&self) -> Option<&'static BundledLibrary> {
        let library = self.library?;
        let named = BundledLibrary::find(&self.raw.name).into_iter();
        named.chain(&BUNDLED_LIBRARIES).find(|bundled| bundled.is_original_of(library))
    }

    /// Returns the name and the text of each snippet.
    pub(super) fn snippets(&self) -> impl Iterator<Item = (&str, &str)> {
        entries(&self.spec["templateSnippets"])
            .filter_map(|(name, snippet)| Some((name.as_str(), snippet["template"].as_str()?)))
    }

    /// Returns the field path and the text of each template.
    pub(super) fn templates(&self) -> impl Iterator<Item = (Vec<Step>, &str)> {
        let fields = ["templateSnippets", "maps", "files", "sslCertificates", "crtLists"].into_iter();
        let named =
            fields.flat_map(|field| entries(&self.spec[field]).map(move |(name, entry)| (path(&[field, name]), entry)));
        let all = named.chain([(path(&["haproxyConfig"]), &self.spec["haproxyConfig"])]);
        all.filter_map(|(path, entry)| Some((path, entry["template"].as_str()?)))
    }

    /// Returns the names of the snippets that the templates include, import or render, each with the template's field
    /// path.
    ///
    /// If any template computes a name, the result also has every string literal appended to that name's literal
    /// prefix, which may be empty.
    pub(super) fn references(&self) -> Vec<(Vec<Step>, String)> {
        let usages: Vec<_> = self.templates().map(|(path, text)| (path, Usage::scan(text))).collect();
        let starts: Vec<_> = usages.iter().flat_map(|(_, usage)| &usage.computed_snippets).collect();
        let mut references = Vec::new();
        for (path, usage) in &usages {
            let computed = starts.iter().flat_map(|start| usage.strings.iter().map(move |end| format!("{start}{end}")));
            let names = usage.snippets.iter().map(|name| (*name).to_owned()).chain(computed);
            references.extend(names.map(|name| (path.clone(), name)));
        }
        references
    }
}

// === impl EditionRequirement ===

impl EditionRequirement<'_> {
    pub(super) fn describe(&self, summary: &str) -> FieldError {
        let hint = format!("{}; see `haptic docs editions`", self.remedy);
        FieldError { path: self.path.clone(), message: format!("{summary}: {}", self.cause), hint: Some(hint) }
    }
}
