//! Diffs certificates, CA files and CRL files.

use std::{cell::OnceCell, collections::BTreeSet};

use haptic_model::{Entries, FileKind, FilePath, Op, ReasonCode};

use crate::plan::{
    DiffInput,
    backends::ServerCertificates,
    references::{References, Usage},
    script::Script,
};

/// Extensions of the files that HAProxy loads along with a certificate of the same name, without a reference.
const COMPANIONS: &[&str] = &["dsa", "ecdsa", "issuer", "key", "ocsp", "rsa", "sctl"];

/// The diff of TLS files. It runs after the crt-lists and servers, which determine the files that must be loaded.
pub(super) struct Certificates<'a> {
    input: DiffInput<'a>,
    references: &'a References<'a>,
    servers: &'a ServerCertificates,
    /// Certificates of the entries and servers that this diff adds.
    needed: BTreeSet<FilePath>,
    /// The changed files that are certificates in the crt-lists of the next plan.
    listed: OnceCell<BTreeSet<&'a FilePath>>,
}

// === impl Certificates ===

impl<'a> Certificates<'a> {
    pub(super) fn new(
        input: DiffInput<'a>,
        references: &'a References<'a>,
        servers: &'a ServerCertificates,
        script: &Script,
    ) -> Self {
        let mut needed = servers.certificates.clone();
        needed.extend(script.crt_list_adds.iter().filter_map(|op| match op {
            Op::CrtListAdd { entry, .. } => Some(entry.certificate.clone()),
            _ => None,
        }));
        Self {
            input,
            references,
            servers,
            needed,
            listed: OnceCell::new(),
        }
    }

    pub(super) fn changed(&self, path: &FilePath, kind: FileKind, script: &mut Script) {
        let usages = self.references.usages(path, kind);
        let loaded = self.is_loaded(path, kind);
        let needs_load = if loaded || self.needed.contains(path) {
            usages
                .iter()
                .any(|usage| !matches!(usage, Usage::Store | Usage::Directory))
        } else {
            !usages.is_empty() || is_companion(path) || self.is_listed(path)
        };
        if needs_load {
            let message = format!("{kind} {path} changed, and HAProxy uses it in a way that only a reload updates");
            script.reload(ReasonCode::FileReloadsOnChange, message);
        }
        if loaded {
            script.credentials.push(match kind {
                FileKind::Ca => Op::CaSet { file: path.clone() },
                FileKind::Crl => Op::CrlSet { file: path.clone() },
                _ => Op::CertSet {
                    certificate: path.clone(),
                },
            });
        } else if !needs_load && !self.needed.contains(path) {
            script.note(
                ReasonCode::Note,
                format!("{kind} {path} is not loaded, so only its file changes"),
            );
        }
    }

    pub(super) fn added(&self, path: &FilePath, kind: FileKind, script: &mut Script) {
        // The worker may still hold the content of an earlier file with this name.
        if self.is_loaded(path, kind) {
            self.changed(path, kind, script);
        }
        let implicit = || {
            self.references
                .usages(path, kind)
                .iter()
                .any(|usage| *usage != Usage::Store)
        };
        if script.reasons.is_empty() && ((is_companion(path) && !self.needed.contains(path)) || implicit()) {
            let message = format!("{kind} {path} is new, and HAProxy discovers it only on a reload");
            script.reload(ReasonCode::FileReloadsOnChange, message);
        }
    }

    pub(super) fn removed(&self, path: &FilePath, kind: FileKind, script: &mut Script) {
        let loaded = self.is_loaded(path, kind);
        let in_use = (if loaded {
            kind != FileKind::Cert
        } else {
            is_companion(path)
        }) || self.servers.released.contains(path.as_str())
            || self.is_listed(path)
            || !self.references.usages(path, kind).is_empty();
        if in_use {
            let message = format!("{kind} {path} was removed, and the running HAProxy has it loaded");
            script.reload(ReasonCode::FileRemoved, message);
        } else if loaded {
            script.credential_deletes.push(Op::CertDel {
                certificate: path.clone(),
            });
        } else {
            script.note(ReasonCode::Note, format!("{kind} {path} was removed"));
        }
    }

    /// Creates the certificates that new entries and servers need.
    pub(super) fn finish(self, script: &mut Script) {
        let missing = self.needed.iter().filter(|path| !self.is_loaded(path, FileKind::Cert));
        script.credentials.extend(missing.map(|path| Op::CertNew {
            certificate: path.clone(),
        }));
    }

    fn is_loaded(&self, path: &FilePath, kind: FileKind) -> bool {
        let inventory = self.input.baseline.inventory;
        match kind {
            FileKind::Ca => inventory.ca_files.contains(path),
            FileKind::Crl => inventory.crl_files.contains(path),
            _ => inventory.certificates.contains(path),
        }
    }

    fn is_listed(&self, path: &FilePath) -> bool {
        let listed = self.listed.get_or_init(|| {
            let lists = self.input.next.files.values().filter_map(|file| match &file.entries {
                Entries::CrtList(entries) => Some(entries.iter()),
                _ => None,
            });
            lists
                .flatten()
                .map(|entry| &entry.certificate)
                .filter(|path| self.references.covers(path))
                .collect()
        });
        listed.contains(path)
    }
}

fn is_companion(path: &FilePath) -> bool {
    path.as_str()
        .rsplit_once('.')
        .is_some_and(|(_, extension)| COMPANIONS.contains(&extension))
}
