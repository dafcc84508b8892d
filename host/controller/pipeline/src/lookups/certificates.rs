//! Finds the certificate that HAProxy presents for a host name, and when certificates expire.

use std::collections::{BTreeMap, HashMap};

use haptic_agent_api::tls::LeafSummary;
use haptic_model::{CrtListEntry, Digest, Entries, FileKind, FilePath, Rendered};
use serde::Serialize;

use crate::clock::Timestamp;

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RouteCertificate {
    pub file: FilePath,
    /// `None` if the certificate cannot be parsed.
    pub expires: Option<Timestamp>,
    /// Whether it is the bind's default, because no certificate is configured for the host.
    pub is_default: bool,
}

/// The certificates of a render. Each file is parsed at most once.
pub struct Certificates<'a> {
    rendered: &'a Rendered,
    /// The entries of each crt-list by server name.
    lists: HashMap<&'a FilePath, HashMap<String, Vec<&'a CrtListEntry>>>,
    leaves: HashMap<&'a FilePath, Option<LeafSummary>>,
}

/// The certificates for one host, which differ in their key types.
pub struct Selection<'a> {
    files: Vec<&'a FilePath>,
    pub is_default: bool,
}

/// The expiry of each certificate in a sequence of renders. Each version of a file is parsed once.
#[derive(Default)]
pub struct Expiries(BTreeMap<FilePath, (Digest, Option<Timestamp>)>);

// === impl Certificates ===

impl<'a> Certificates<'a> {
    pub fn new(rendered: &'a Rendered) -> Self {
        Self {
            rendered,
            lists: HashMap::new(),
            leaves: HashMap::new(),
        }
    }

    /// Searches the crt-lists and certificate files of a bind. Of several key types, the one that expires first counts.
    pub fn find(&mut self, files: &[String], host: &str) -> Option<RouteCertificate> {
        let Selection { files, is_default } = self.select(files, host)?;
        let (expires, file) = files.into_iter().map(|file| (self.expiry(file), file)).min()?;
        Some(RouteCertificate {
            file: file.clone(),
            expires,
            is_default,
        })
    }

    /// Searches like [`Self::find`], without parsing what it finds.
    pub fn select(&mut self, files: &[String], host: &str) -> Option<Selection<'a>> {
        let wildcard = host.split_once('.').map(|(_, parent)| format!("*.{parent}"));
        [host]
            .into_iter()
            .chain(wildcard.as_deref())
            .chain(["*"])
            .find_map(|name| {
                let files: Vec<_> = files.iter().flat_map(|file| self.serving(file, name, host)).collect();
                (!files.is_empty()).then_some(Selection {
                    files,
                    is_default: name == "*",
                })
            })
    }

    /// Returns the certificates that a file has under `name`, unless their entry excludes `host`.
    fn serving(&mut self, file: &str, name: &str, host: &str) -> Vec<&'a FilePath> {
        let rendered = self.rendered;
        let Some((path, record)) = rendered.plan.files.get_key_value(file) else {
            return Vec::new();
        };
        let Entries::CrtList(entries) = &record.entries else {
            return Vec::from_iter((record.kind == FileKind::Cert && name == "*").then_some(path));
        };
        let by_name = self.lists.entry(path).or_insert_with(|| {
            let mut by_name = HashMap::<_, Vec<_>>::new();
            for entry in entries {
                let mut names: Vec<_> = entry.sni.iter().map(|name| name.to_ascii_lowercase()).collect();
                if names.is_empty() {
                    names = leaf(rendered, &entry.certificate).map_or_default(|leaf| leaf.names);
                }
                for name in names {
                    by_name.entry(name).or_default().push(entry);
                }
            }
            by_name
        });
        let excludes = |entry: &CrtListEntry| {
            name != host && entry.sni.iter().any(|filter| filter.strip_prefix('!') == Some(host))
        };
        let entries = by_name.get(name).into_iter().flatten().copied();
        entries
            .filter(|entry| !excludes(entry))
            .map(|entry| &entry.certificate)
            .collect()
    }

    pub fn digests(&self, selection: &Selection<'a>) -> Vec<Digest> {
        selection
            .files
            .iter()
            .filter_map(|file| self.rendered.files.get(*file))
            .map(|file| file.digest)
            .collect()
    }

    /// Returns whether a client would accept the names in each of the certificates for this host.
    pub fn all_name(&mut self, selection: &Selection<'a>, host: &str) -> bool {
        let wildcard = host.split_once('.').map(|(_, parent)| format!("*.{parent}"));
        let is_match = |name: &String| name == host || Some(name) == wildcard.as_ref();
        selection
            .files
            .iter()
            .all(|file| self.summary(file).is_some_and(|leaf| leaf.names.iter().any(is_match)))
    }

    fn expiry(&mut self, file: &'a FilePath) -> Option<Timestamp> {
        self.summary(file).map(|leaf| Timestamp(leaf.not_after.as_secs()))
    }

    fn summary(&mut self, file: &'a FilePath) -> Option<&LeafSummary> {
        self.leaves
            .entry(file)
            .or_insert_with(|| leaf(self.rendered, file))
            .as_ref()
    }
}

// === impl Expiries ===

impl Expiries {
    /// Replaces the certificates with those of a render.
    pub fn update(&mut self, rendered: &Rendered) {
        let known = std::mem::take(&mut self.0);
        for file in rendered.files.values().filter(|file| file.kind == FileKind::Cert) {
            let expiry = match known.get(&file.path) {
                Some((digest, expiry)) if *digest == file.digest => *expiry,
                _ => leaf(rendered, &file.path).map(|leaf| Timestamp(leaf.not_after.as_secs())),
            };
            self.0.insert(file.path.clone(), (file.digest, expiry));
        }
    }

    /// Returns the files that have a readable certificate.
    pub fn iter(&self) -> impl Iterator<Item = (&FilePath, Timestamp)> {
        self.0.iter().filter_map(|(file, (_, expiry))| Some((file, (*expiry)?)))
    }
}

fn leaf(rendered: &Rendered, file: &FilePath) -> Option<LeafSummary> {
    LeafSummary::read(&rendered.files.get(file)?.content)
}
