//! Selects the frozen libraries for a configuration that depends on snippets which the current ones no longer have.
//!
//! A snippet keeps its name only while it keeps its variables and macros, or while one of [`INTERFACES`] distinguishes
//! its versions. That identifies every template that would fail, or silently have no effect, with the current libraries.

mod released;
mod tables;

use std::collections::BTreeSet;

use haptic_api::{FieldError, yaml::Step};
use haptic_model::Finding;
use haptic_store::RawObject;
use serde_json::Value;

pub(super) use self::tables::limit_tables;
use super::{
    bundled::{BUNDLED_LIBRARIES, BundledLibrary, Edition, Library},
    unused::warning,
    usage::Usage,
};

/// The frozen libraries include these snippets by a computed name, so users could add their own.
const FORMS: &str = "annotation-form/";
/// What replaces the retired snippets, by the start of their names. The first match counts.
const REPLACEMENTS: [(&str, &str); 8] = [
    ("annotation-parts/", "spec.requires"),
    ("routing-macros", "declare_route in the snippet `route-declarations`"),
    ("route-declarations", "another name for your snippet"),
    ("annotated-", "an override of `ingress-path` or `ingress-backend`, which also applies to annotated Ingresses"),
    ("ingress", "an override of one of the snippets that `haptic docs ingress#overriding-a-part` lists"),
    ("gateway-", "the plugin `gateway-api`"),
    ("global/", "spec.requires"),
    ("", "the tables in the setting annotation_vocabularies, which the plugin `routes` reads"),
];
/// Text that only the current version of a snippet has. A replacement without it was written for an older one.
const INTERFACES: [(&str, &str); 3] =
    [("ingress", "_ingress-routes"), ("route-declarations", "macro declare_route("), ("gateway-", "run_stage")];
/// The snippets that need the translation of the paths, which only `ingress` provides.
const PATH_SNIPPETS: [&str; 2] = ["ingress-rules", "ingress-path"];
/// The libraries that declare no routes.
const WITHOUT_ROUTES: [&str; 3] = ["base", "ssl", "metrics"];

/// Replaces the unchanged bundled libraries with the frozen ones if another layer needs that. Returns the edition, and
/// a warning for each such layer and for each replaced private snippet.
pub(super) fn select(config: &RawObject, libraries: &mut [Library]) -> (Edition, Vec<Finding>) {
    let original = |library: &Library| Edition::Current.unchanged(library).or_else(|| released::original_of(library));
    let unchanged: Vec<_> = libraries.iter().map(original).collect();
    let others = libraries.iter().zip(&unchanged).filter(|(_, bundled)| bundled.is_none());
    let others: Vec<&Library> = others.map(|(library, _)| library).collect();
    let mut retired: BTreeSet<&str> = unchanged.iter().flatten().flat_map(|bundled| bundled.retired()).collect();
    if !retired.is_empty() {
        let copied = BUNDLED_LIBRARIES.iter().filter(|bundled| others.iter().any(|it| bundled.is_original_of(it)));
        retired.extend(copied.flat_map(BundledLibrary::retired));
    }
    let with_routes = unchanged.iter().flatten().any(|bundled| !WITHOUT_ROUTES.contains(&bundled.name));
    let is_loaded = |bundled: &&BundledLibrary| {
        unchanged.iter().flatten().any(|it| it.name == bundled.name)
            || others.iter().any(|it| bundled.is_original_of(it))
    };
    let loaded: Vec<_> = BUNDLED_LIBRARIES.iter().filter(|_| with_routes).filter(is_loaded).collect();
    let (mut edition, mut warnings) = (Edition::Current, Vec::new());
    for raw in others.iter().map(|(raw, _)| &**raw).chain([config]) {
        let spec = raw.value()["spec"].take();
        if let Some(error) = retired_use(&spec, &retired).or_else(|| older_use(&spec, &loaded)) {
            edition = Edition::Frozen;
            warnings.push(warning(raw, error));
        }
        for (name, _) in entries(&spec["templateSnippets"]).filter(|(name, _)| name.starts_with('_')) {
            if let Some(owner) = unchanged.iter().flatten().find(|it| it.spec().template_snippets.contains_key(name)) {
                let message = format!("`{name}` replaces a private snippet of the library {}", owner.name);
                let hint =
                    Some("it may change in any release; `haptic docs reference/snippets` lists the public ones".into());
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
    let has_released_main = spec.haproxy_config.as_ref().is_some_and(|main| released::has_text(&main.template));
    if has_released_main || spec.haproxy_config == current.spec().haproxy_config {
        spec.haproxy_config.clone_from(&frozen.spec().haproxy_config);
    }
    spec.files.retain(|name, file| current.spec().files.get(name) != Some(file) && !released::has_text(&file.template));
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
    frozen_because(path, name, "do not use")
}

/// Returns the first snippet of a layer that depends on an older version of a snippet of the `loaded` libraries.
fn older_use(spec: &Value, loaded: &[&'static BundledLibrary]) -> Option<FieldError> {
    let current =
        |name: &str| loaded.iter().find_map(|it| it.spec().template_snippets.get(name)).map(|it| &it.template);
    entries(&spec["templateSnippets"]).find_map(|(name, entry)| {
        let text = entry["template"].as_str()?;
        let is_older = INTERFACES.iter().any(|(start, marker)| {
            name.starts_with(start) && current(name).is_some_and(|it| it.contains(marker)) && !text.contains(marker)
        });
        let is_foreign = current(name).is_none();
        let uses = |used: &&str| is_foreign && current(used).is_some() && Usage::of(text).strings.contains(used);
        let lacks_macro = |used: &&str| {
            loaded.iter().flat_map(|it| it.retired_macros(used)).any(|it| is_foreign && text.contains(it))
        };
        let imported = || Usage::of(text).strings.into_iter().find(lacks_macro);
        let changed = if is_older { name } else { PATH_SNIPPETS.into_iter().find(uses).or_else(imported)? };
        frozen_because(path(&["templateSnippets", name]), changed, "have another interface for")
    })
}

fn frozen_because(path: Vec<Step>, name: &str, difference: &str) -> Option<FieldError> {
    let (_, replacement) = REPLACEMENTS.iter().find(|(start, _)| name.starts_with(start))?;
    Some(FieldError {
        path,
        message: format!("the frozen libraries are in use, because the current ones {difference} the snippet `{name}`"),
        hint: Some(format!("they get only security fixes; the replacement is {replacement}")),
    })
}

fn entries(map: &Value) -> impl Iterator<Item = (&String, &Value)> {
    map.as_object().into_iter().flatten()
}

fn path(fields: &[&str]) -> Vec<Step> {
    ["spec"].iter().chain(fields).map(|field| Step::Field((*field).to_owned())).collect()
}
