//! Maps a render to the objects that it is published as.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_api::{
    AuxiliaryFiles, HAProxyCRTListFile, HAProxyCRTListFileSpec, HAProxyCfg, HAProxyCfgSpec, HAProxyGeneralFile,
    HAProxyGeneralFileSpec, HAProxyMapFile, HAProxyMapFileSpec, PublishedObject, WithheldFile, WithheldReason,
};
use haptic_kubernetes::kinds::{CFG, CRT_LIST_FILE, GENERAL_FILE, Kind, MAP_FILE, to_json};
use haptic_model::{CONFIG_PATH, Digest, File, FileKind, FilePath, Framer};
use haptic_pipeline::redact::{has_private_key, redacted_from};
use haptic_stages::events::Render;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use crate::{config_state::ConfigOwner, owner::owned_metadata, publisher::encode::Encoded};

/// The label that selects all published objects of a configuration. Its value is the configuration's UID.
pub(super) const OWNER_LABEL: &str = "haptic.rs/config-uid";
/// A label with the configuration's name, for operators. Omitted if the name is too long for a label.
pub(super) const NAME_LABEL: &str = "haptic.rs/template-config";
pub(super) const MAX_LABEL_LENGTH: usize = 63;
/// The number of parts. Set on the first part of a split file.
pub(super) const PARTS_ANNOTATION: &str = "haptic.rs/parts";

/// Increase this when the published format changes, so that the same file gets a new object.
const FORMAT_VERSION: &str = "2";

/// Identifies a published object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    pub(super) kind: Kind,
    pub(super) name: Arc<str>,
}

/// Caches the object kind of each file by digest, so that its content is scanned only once.
#[derive(Debug, Default)]
pub(super) struct KindCache(BTreeMap<FilePath, (Digest, Result<Kind, WithheldReason>)>);

/// The objects that a render is published as.
#[derive(Clone, Debug)]
pub(super) struct Output {
    pub(super) plan: String,
    pub(super) config: PublishedFile,
    pub(super) files: Vec<PublishedFile>,
    pub(super) withheld: Vec<WithheldFile>,
}

/// A file and the name of its object.
#[derive(Clone, Debug)]
pub(super) struct PublishedFile {
    pub(super) key: Key,
    pub(super) path: Arc<str>,
}

// === impl Output ===

impl Output {
    /// Maps a render to its objects, scanning the files that are not cached in `kinds`.
    pub(super) fn from_render(render: &Render, owner: &ConfigOwner, kinds: &mut KindCache) -> Self {
        let plan = render.plan().to_string();
        let mut output = Self {
            config: PublishedFile::new(CFG, owner, CONFIG_PATH, &plan),
            plan,
            files: Vec::new(),
            withheld: Vec::new(),
        };
        for (path, file) in render.output.rendered.files.iter() {
            if path.as_str() == CONFIG_PATH {
                continue;
            }
            match kinds.classify(file) {
                Ok(kind) => {
                    output
                        .files
                        .push(PublishedFile::new(kind, owner, path.as_str(), &file.digest.to_string()));
                }
                Err(reason) => output.withheld.push(WithheldFile {
                    path: path.to_string(),
                    reason,
                }),
            }
        }
        kinds
            .0
            .retain(|path, _| render.output.rendered.files.contains_key(path));
        output
    }

    /// Excludes a file that cannot be published.
    pub(super) fn withhold(&mut self, path: &str, reason: WithheldReason) {
        self.files.retain(|file| &*file.path != path);
        self.withheld.push(WithheldFile {
            path: path.to_owned(),
            reason,
        });
    }

    /// Returns the keys of the file objects, without their additional parts.
    pub(super) fn keys(&self) -> BTreeSet<Key> {
        self.files.iter().map(|file| file.key.clone()).collect()
    }

    pub(super) fn auxiliary(&self, namespace: &str) -> AuxiliaryFiles {
        let files_with_kind = |kind: Kind| {
            let files = self.files.iter().filter(|file| file.key.kind == kind);
            files
                .map(|file| PublishedObject {
                    kind: kind.name.to_owned(),
                    name: file.key.name.to_string(),
                    namespace: namespace.to_owned(),
                })
                .collect()
        };
        AuxiliaryFiles {
            map_files: files_with_kind(MAP_FILE),
            ssl_certificates: Vec::new(),
            general_files: files_with_kind(GENERAL_FILE),
            crt_list_files: files_with_kind(CRT_LIST_FILE),
        }
    }
}

// === impl KindCache ===

impl KindCache {
    fn classify(&mut self, file: &File) -> Result<Kind, WithheldReason> {
        // These need no scan, and the mark can change while the digest does not.
        if file.sensitive || file.kind == FileKind::Cert {
            return classify_file(file);
        }
        match self.0.get(&file.path) {
            Some((digest, kind)) if *digest == file.digest => *kind,
            _ => {
                let kind = classify_file(file);
                self.0.insert(file.path.clone(), (file.digest, kind));
                kind
            }
        }
    }
}

// === impl PublishedFile ===

impl PublishedFile {
    fn new(kind: Kind, owner: &ConfigOwner, path: &str, content: &str) -> Self {
        let mut framer = Framer::default();
        for field in [FORMAT_VERSION, &owner.uid, kind.name, path, content] {
            framer.field(field);
        }
        let identity: String = framer.finish().to_string().chars().take(16).collect();
        let suffix = match kind {
            MAP_FILE => "map",
            GENERAL_FILE => "file",
            CRT_LIST_FILE => "crtlist",
            _ => "cfg",
        };
        let start = owner.name[..owner.name.floor_char_boundary(200)].trim_end_matches(['.', '-']);
        let name = format!("{start}-{suffix}-{identity}");
        Self {
            key: Key {
                kind,
                name: name.into(),
            },
            path: path.into(),
        }
    }

    /// Builds the object for one part, for server-side apply.
    pub(super) fn object(
        &self,
        owner: &ConfigOwner,
        plan: &str,
        redacted_text: &RedactedText,
        encoded: &Encoded,
        part: usize,
    ) -> Value {
        let count = encoded.parts.len();
        let metadata = self.metadata(owner, part, count);
        let path = self.path.to_string();
        let checksum = redacted_text.checksum.clone();
        let text = encoded.parts[part].clone();
        let compressed = encoded.compressed;
        let name = self.path.rsplit('/').next().unwrap_or(&self.path).to_owned();
        let if_split = |number: usize| i32::try_from(number).ok().filter(|_| count > 1);
        let part = if_split(part + 1);
        let parts = if_split(count);
        match self.key.kind {
            MAP_FILE => {
                let spec = HAProxyMapFileSpec {
                    map_name: name,
                    path,
                    entries: text,
                    checksum,
                    compressed,
                    part,
                    parts,
                };
                to_json(&HAProxyMapFile {
                    metadata,
                    spec,
                    status: None,
                })
            }
            CRT_LIST_FILE => {
                let spec = HAProxyCRTListFileSpec {
                    list_name: name,
                    path,
                    entries: text,
                    checksum,
                    compressed,
                    part,
                    parts,
                };
                to_json(&HAProxyCRTListFile {
                    metadata,
                    spec,
                    status: None,
                })
            }
            GENERAL_FILE => {
                let spec = HAProxyGeneralFileSpec {
                    file_name: name,
                    path,
                    content: text,
                    checksum,
                    compressed,
                    part,
                    parts,
                };
                to_json(&HAProxyGeneralFile {
                    metadata,
                    spec,
                    status: None,
                })
            }
            _ => {
                let plan = Some(plan.to_owned());
                let spec = HAProxyCfgSpec {
                    path,
                    plan,
                    content: text,
                    checksum,
                    compressed,
                    part,
                    parts,
                };
                to_json(&HAProxyCfg {
                    metadata,
                    spec,
                    status: None,
                })
            }
        }
    }

    fn metadata(&self, owner: &ConfigOwner, part: usize, parts: usize) -> ObjectMeta {
        let mut labels = BTreeMap::from([(OWNER_LABEL.to_owned(), owner.uid.to_string())]);
        if owner.name.len() <= MAX_LABEL_LENGTH {
            labels.insert(NAME_LABEL.to_owned(), owner.name.to_string());
        }
        let annotations = (parts > 1 && part == 0).then(|| [(PARTS_ANNOTATION.to_owned(), parts.to_string())].into());
        ObjectMeta {
            labels: Some(labels),
            annotations,
            ..owned_metadata(owner, part_name(&self.key.name, part))
        }
    }
}

/// A file's text with its secrets redacted.
pub(super) struct RedactedText {
    pub(super) text: String,
    pub(super) checksum: String,
}

// === impl RedactedText ===

impl RedactedText {
    /// Redacts a file. Slow for large files.
    pub(super) fn from_file(file: &File) -> Result<Self, WithheldReason> {
        classify_file(file)?;
        let text = String::from_utf8_lossy(&file.content);
        Ok(Self::new(redacted_from(file, &text).into_owned()))
    }

    /// Returns the placeholder that is published instead of a withheld configuration.
    pub(super) fn withheld(reason: WithheldReason) -> Self {
        Self::new(format!(
            "# This configuration is deployed but not published: {reason:?}.\n"
        ))
    }

    fn new(text: String) -> Self {
        let checksum = Digest::compute(text.as_bytes()).to_string();
        Self { text, checksum }
    }
}

/// Returns the object name of a zero-based part.
pub(super) fn part_name(name: &str, part: usize) -> String {
    if part == 0 {
        name.to_owned()
    } else {
        format!("{name}-p{}", part + 1)
    }
}

/// Returns the object name of the first part.
pub(super) fn first_name(name: &str) -> &str {
    match name.rsplit_once("-p") {
        Some((first, part)) if !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit()) => first,
        _ => name,
    }
}

/// Returns the kind that a file is published as. Scans the whole file.
fn classify_file(file: &File) -> Result<Kind, WithheldReason> {
    if file.kind == FileKind::Cert {
        return Err(WithheldReason::Certificate);
    }
    if file.sensitive {
        return Err(WithheldReason::Sensitive);
    }
    let Ok(text) = str::from_utf8(&file.content) else {
        return Err(WithheldReason::Binary);
    };
    if has_private_key(text) {
        return Err(WithheldReason::PrivateKey);
    }
    Ok(match file.kind {
        FileKind::Config | FileKind::Cert => CFG,
        FileKind::Map => MAP_FILE,
        FileKind::CrtList => CRT_LIST_FILE,
        FileKind::General | FileKind::Ca | FileKind::Crl => GENERAL_FILE,
    })
}

#[cfg(test)]
mod tests;
