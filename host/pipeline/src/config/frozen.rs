//! Selects the frozen libraries for a configuration that depends on snippets which the current ones no longer have.
//!
//! A snippet keeps its name only while it keeps its variables and macros. A missing name therefore identifies every
//! template that would fail, or silently have no effect, with the current libraries.

use std::collections::BTreeSet;

use haptic_api::{FieldError, yaml::Step};
use haptic_model::Finding;
use haptic_store::RawObject;
use serde_json::Value;

use super::{
    bundled::{BUNDLED_LIBRARIES, BundledLibrary, Edition, Library},
    unused::warning,
    usage::Usage,
};

/// The frozen libraries include these snippets by a computed name, so users could add their own.
const FORMS: &str = "annotation-form/";
/// What replaces the retired snippets, by the start of their names. The first match counts.
const REPLACEMENTS: [(&str, &str); 6] = [
    ("annotation-parts/", "spec.requires"),
    ("routing-macros", "declare_route in the snippet `route-declarations`"),
    ("annotated-", "declare_route in the snippet `route-declarations`"),
    ("gateway-", "the Gateway API filters of the plugin `routes`"),
    ("global/", "spec.requires"),
    ("", "the tables in the setting annotation_vocabularies, which the plugin `routes` reads"),
];

/// Replaces the unchanged bundled libraries with the frozen ones if another layer needs that. Returns the edition, and
/// a warning for each such layer and for each replaced private snippet.
pub(super) fn select(config: &RawObject, libraries: &mut [Library]) -> (Edition, Vec<Finding>) {
    let unchanged: Vec<_> = libraries.iter().map(|library| Edition::Current.unchanged(library)).collect();
    let others = libraries.iter().zip(&unchanged).filter(|(_, bundled)| bundled.is_none());
    let others: Vec<&Library> = others.map(|(library, _)| library).collect();
    let mut retired: BTreeSet<&str> = unchanged.iter().flatten().flat_map(|bundled| bundled.retired()).collect();
    if !retired.is_empty() {
        let copied = BUNDLED_LIBRARIES.iter().filter(|bundled| others.iter().any(|it| bundled.is_original_of(it)));
        retired.extend(copied.flat_map(BundledLibrary::retired));
    }
    let (mut edition, mut warnings) = (Edition::Current, Vec::new());
    for raw in others.iter().map(|(raw, _)| &**raw).chain([config]) {
        let spec = raw.value()["spec"].take();
        if let Some(error) = retired_use(&spec, &retired) {
            edition = Edition::Frozen;
            warnings.push(warning(raw, error));
        }
        for (name, _) in entries(&spec["templateSnippets"]).filter(|(name, _)| name.starts_with('_')) {
            if let Some(owner) = unchanged.iter().flatten().find(|it| it.spec().template_snippets.contains_key(name)) {
                let message = format!("`{name}` replaces a private snippet of the library {}", owner.name);
                let hint =
                    Some("it may change in any release; docs/reference/snippets.md lists the public ones".into());
                warnings.push(warning(raw, FieldError { path: path(&["templateSnippets", name]), message, hint }));
            }
        }
    }
    for (library, bundled) in libraries.iter_mut().zip(unchanged).filter(|_| edition == Edition::Frozen) {
        if let Some(bundled) = bundled {
            freeze(library, bundled);
        }
    }
    (edition, warnings)
}

/// Replaces only the templates, because an exported copy may have other settings, watches or files.
fn freeze((raw, library): &mut Library, current: &BundledLibrary) {
    let (frozen, spec) = (current.frozen(), &mut library.spec);
    *raw = frozen.object().clone();
    spec.template_snippets.clone_from(&frozen.spec().template_snippets);
    if spec.haproxy_config == current.spec().haproxy_config {
        spec.haproxy_config.clone_from(&frozen.spec().haproxy_config);
    }
    spec.files.retain(|name, file| current.spec().files.get(name) != Some(file));
    for (name, file) in &frozen.spec().files {
        spec.files.entry(name.clone()).or_insert_with(|| file.clone());
    }
}

/// Returns the first place in which a layer replaces, includes or extends a retired snippet.
fn retired_use(spec: &Value, retired: &BTreeSet<&str>) -> Option<FieldError> {
    let reads_annotations = retired.iter().any(|name| name.starts_with(FORMS));
    let is_retired = |name: &&str| retired.contains(name) || (reads_annotations && name.starts_with(FORMS));
    let snippets = entries(&spec["templateSnippets"]).map(|(name, _)| name.as_str());
    let replaced = snippets.filter(is_retired).map(|name| (path(&["templateSnippets", name]), name));

    let fields = ["templateSnippets", "maps", "files", "sslCertificates", "crtLists"].into_iter();
    let templates = fields.flat_map(|field| entries(&spec[field]).map(move |(name, it)| (path(&[field, name]), it)));
    let included = templates.chain([(path(&["haproxyConfig"]), &spec["haproxyConfig"])]).filter_map(|(path, entry)| {
        Some((path, Usage::of(entry["template"].as_str()?).strings.into_iter().find(is_retired)?))
    });

    // A table can name a snippet of its own that combines its keys.
    let tables = entries(&spec["extraContext"]["annotation_vocabularies"]).filter(|_| reads_annotations);
    let finishing = tables.filter_map(|(name, table)| {
        let snippet = table["finish"]
            .as_str()
            .filter(|it| !BUNDLED_LIBRARIES.iter().any(|known| known.text.contains(&format!("finish: {it}\n"))))?;
        Some((path(&["extraContext", "annotation_vocabularies", name, "finish"]), snippet))
    });

    let (path, name) = replaced.chain(included).chain(finishing).next()?;
    let (_, replacement) = REPLACEMENTS.iter().find(|(start, _)| name.starts_with(start))?;
    Some(FieldError {
        path,
        message: format!("the frozen libraries are in use, because the current ones do not use the snippet `{name}`"),
        hint: Some(format!("they get only security fixes; the replacement is {replacement}")),
    })
}

fn entries(map: &Value) -> impl Iterator<Item = (&String, &Value)> {
    map.as_object().into_iter().flatten()
}

fn path(fields: &[&str]) -> Vec<Step> {
    ["spec"].iter().chain(fields).map(|field| Step::Field((*field).to_owned())).collect()
}
