//! Packs the templates of a library directory into the `HAProxyTemplateLibrary` of its manifest.

use std::{path::Path, sync::Arc};

use haptic_api::yaml::Step;
use haptic_model::{Finding, FindingCode};
use serde_json::{Value, json};

use super::{
    manifest::Parsed,
    tree::{self, LIBRARY_MANIFEST, MAX_FILE_BYTES, Read},
};
use crate::RawObject;

pub(super) const SNIPPET_EXTENSION: &str = "j2";
const MAIN_TEMPLATE: &str = "haproxy.cfg.j2";
/// Each field of `spec` with its directory, and the suffix that its files have in addition to their names.
const DIRECTORIES: [(&str, &str, &str); 5] = [
    ("templateSnippets", "snippets/", ".j2"),
    ("files", "files/", ""),
    ("maps", "maps/", ""),
    ("sslCertificates", "certificates/", ""),
    ("crtLists", "crt-lists/", ""),
];

/// Returns the file with the template at `path`, if the object is from a library directory.
pub fn template_file(library: &RawObject, path: &[Step]) -> Option<Arc<str>> {
    let manifest = Some(Path::new(&*library.source.file)).filter(|file| tree::is_library_manifest(file))?;
    let file = match path {
        [_, Step::Field(field), ..] if field == "haproxyConfig" => MAIN_TEMPLATE.to_owned(),
        [_, Step::Field(field), Step::Field(name), ..] if field == "validationTests" => {
            format!("tests/{}.yaml", name.strip_prefix(&*library.name)?.strip_prefix('-')?)
        }
        [_, Step::Field(field), Step::Field(name), ..] => {
            let (_, directory, suffix) = DIRECTORIES.iter().find(|(known, ..)| known == field)?;
            format!("{directory}{name}{suffix}")
        }
        _ => return None,
    };
    Some(manifest.with_file_name(file))
        .filter(|file| file.is_file())
        .map(|file| file.to_string_lossy().into())
}

/// Adds the templates to a parsed manifest. After any error, the library keeps its last valid version.
pub(super) fn pack(manifest: &Path, parsed: Parsed) -> Parsed {
    let packed = match parsed.objects.as_slice() {
        [] if !parsed.findings.is_empty() => return parsed,
        [library] if &*library.kind == "HAProxyTemplateLibrary" => with_templates(manifest, library),
        _ => Err(error(
            manifest,
            0,
            "expected exactly one HAProxyTemplateLibrary",
            "put only the library here",
        )),
    };
    match packed {
        Ok(library) => Parsed {
            objects: vec![library],
            ..parsed
        },
        Err(finding) => Parsed::unreadable(*finding),
    }
}

fn with_templates(manifest: &Path, library: &RawObject) -> Result<RawObject, Box<Finding>> {
    let files = tree::library_files(manifest).map_err(|cause| {
        error(
            manifest,
            0,
            format!("failed to read the library: {cause}"),
            "keep only readable files in its directory",
        )
    })?;
    let mut value = library.value();
    let mut bytes = 0;
    for relative in files.keys() {
        let file = manifest.with_file_name(relative);
        if relative.starts_with("tests") {
            add_test(&mut value, &library.name, &file)?;
            continue;
        }
        let fields = relative.to_str().and_then(file_field_path).ok_or_else(|| {
            let names = DIRECTORIES
                .map(|(_, directory, suffix)| format!("{directory}NAME{suffix}"))
                .join(", ");
            let hint = format!("name it {names} or {MAIN_TEMPLATE}, or move it to tests/");
            error(&file, 0, "the file is not part of a library's layout", &hint)
        })?;
        let text = match tree::read(&file) {
            Read::Text { text, .. } => text,
            Read::Failed {
                message, hint, line, ..
            } => return Err(error(&file, line, message, hint)),
            Read::Gone => return Err(error(&file, 0, "the template is not a regular file", "remove it")),
        };
        bytes += text.len() as u64;
        if bytes > MAX_FILE_BYTES {
            let message = format!("the templates exceed the limit of {MAX_FILE_BYTES} bytes");
            return Err(error(manifest, 0, message, "split the library"));
        }
        let entry = fields.iter().try_fold(&mut value, |value, field| {
            Some(value.as_object_mut()?.entry(*field).or_insert(json!({})))
        });
        let entry = entry.and_then(Value::as_object_mut).ok_or_else(|| {
            let message = format!("{} or a field above it is not a mapping", fields.join("."));
            error(
                manifest,
                library.source.line,
                message,
                "give the field its content, or remove it",
            )
        })?;
        if entry.insert("template".to_owned(), text.into()).is_some() {
            return Err(error(
                &file,
                0,
                format!("{LIBRARY_MANIFEST} also sets {}", fields.join(".")),
                "remove one of the two",
            ));
        }
    }
    let mut packed = RawObject::new(&value, &library.namespace, library.source.clone()).expect("only `spec` changed");
    packed.manifest.clone_from(&library.manifest);
    Ok(packed)
}

/// Adds the test in a file as `LIBRARY-FILE`, or its `validationTests`. Any other file is data, such as a manifest.
fn add_test(library: &mut Value, library_name: &str, file: &Path) -> Result<(), Box<Finding>> {
    let Read::Text { text, .. } = tree::read(file) else {
        return Ok(());
    };
    let tests = match crate::parse_yaml(&text) {
        Ok(test) if !test["kind"].is_null() => return Ok(()),
        Ok(test) if ["assertions", "fixtures"].iter().any(|field| test.get(field).is_some()) => {
            vec![(
                format!("{library_name}-{}", file.file_stem().unwrap_or_default().display()),
                test,
            )]
        }
        Ok(several) => several["validationTests"]
            .as_object()
            .cloned()
            .into_iter()
            .flatten()
            .collect(),
        Err(cause) if text.lines().any(|line| line.starts_with("assertions:")) => {
            return Err(error(file, 1, format!("the test {cause}"), "correct its YAML"));
        }
        Err(_) => return Ok(()),
    };
    for (name, test) in tests {
        let known = ["spec", "validationTests"]
            .iter()
            .try_fold(&mut *library, |value, field| {
                Some(value.as_object_mut()?.entry(*field).or_insert(json!({})))
            });
        if known
            .and_then(Value::as_object_mut)
            .is_none_or(|known| known.insert(name.clone(), test).is_some())
        {
            return Err(error(
                file,
                0,
                format!("the library cannot have another test `{name}`"),
                "rename the test",
            ));
        }
    }
    Ok(())
}

pub(super) fn has_templates(manifest: &Path) -> bool {
    let places = DIRECTORIES
        .iter()
        .map(|(_, directory, _)| *directory)
        .chain([MAIN_TEMPLATE]);
    places
        .map(|place| manifest.with_file_name(place))
        .any(|path| path.exists())
}

fn file_field_path(file: &str) -> Option<Vec<&str>> {
    if file == MAIN_TEMPLATE {
        return Some(vec!["spec", "haproxyConfig"]);
    }
    DIRECTORIES.into_iter().find_map(|(field, directory, suffix)| {
        Some(vec!["spec", field, file.strip_prefix(directory)?.strip_suffix(suffix)?])
    })
}

fn error(file: &Path, line: u32, message: impl Into<String>, hint: &str) -> Box<Finding> {
    let finding = Finding::error(FindingCode::InvalidManifest, message);
    Box::new(finding.at(file.to_string_lossy().into_owned(), line, 0).hint(hint))
}
