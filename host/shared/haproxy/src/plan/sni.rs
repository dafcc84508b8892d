//! Preserves the precedence of certificates that share a server name.
//!
//! For each name, HAProxy presents the certificate that it indexed first. A fresh worker indexes in the order of the
//! `bind` line and its crt-lists. A running worker appends new entries, and moves every entry of an updated certificate
//! to the end. If that would change the certificate for a name, the diff requires a reload.

use std::{
    collections::{BTreeSet, HashMap},
    ops::Bound,
};

use haptic_model::{Entries, FileKind, FileSet, Op, ReasonCode};
use rustls_pki_types::{CertificateDer, pem::PemObject as _};
use webpki::EndEntityCert;

use crate::{
    plan::{
        DiffInput,
        references::{CertificateSource, References, TlsBind},
        script::Script,
    },
    runtime::lines::{self, CrtListLine},
};

/// The name under which HAProxy indexes a default certificate.
const DEFAULT: &str = "*";
/// The DER encoding of the object identifier of a common name.
const COMMON_NAME: &[u8] = &[0x06, 0x03, 0x55, 0x04, 0x03];

/// One certificate on a bind.
struct BoundCertificate<'a> {
    line: CrtListLine<'a>,
    is_default: bool,
    /// The order in which the operations move this certificate to the end, or 0 if they leave it in place.
    rank: usize,
}

/// The ranks that a script's operations assign.
#[derive(Default)]
struct CertificateMoves<'a> {
    certificates: HashMap<&'a str, usize>,
    /// Keyed by crt-list and line.
    entries: HashMap<(&'a str, CrtListLine<'a>), usize>,
    /// The certificates that occur in `certificates` or `entries`.
    paths: BTreeSet<&'a str>,
    /// Updated CA and CRL files. HAProxy rebuilds the entries that use them, in an unspecified order.
    trust: Vec<&'a str>,
}

/// Collects the certificates of a bind that move, or that may share a name with an earlier one that moves.
struct CertificateCollector<'a> {
    moves: &'a CertificateMoves<'a>,
    files: &'a FileSet,
    bind: &'a TlsBind<'a>,
    kept: Vec<BoundCertificate<'a>>,
    /// The number of certificates so far, including those that were not kept.
    count: usize,
    /// The names of the certificates that move.
    names: BTreeSet<String>,
    /// Whether the names of a certificate that moves could not be read.
    has_unknown_names: bool,
    /// A buffer for lookups in `names`.
    lower_case: String,
}

/// Adds a reload reason if the script's operations would change which certificate is presented for a name.
pub(super) fn check(input: DiffInput<'_>, references: &References<'_>, script: &mut Script) {
    let moves = CertificateMoves::from_script(script);
    if moves.certificates.is_empty() && moves.entries.is_empty() && moves.trust.is_empty() {
        return;
    }
    // A crt-list that no known bind references is checked on its own.
    let unbound: Vec<_> = references
        .crt_lists()
        .filter(|list| !references.binds().iter().any(|bind| bind.loads(&list.path)))
        .map(|list| TlsBind {
            sources: vec![CertificateSource::CrtList(list.path.as_str())],
            ..TlsBind::default()
        })
        .collect();
    let mut binds = references.binds().iter().chain(&unbound);
    if let Some(message) = binds.find_map(|bind| inversion(input.files, &moves.affected_certificates(input, bind))) {
        script.reload(ReasonCode::CrtListNotLoaded, message);
    }
}

/// Describes the first pair of certificates that share a name and end up in the wrong order.
fn inversion(files: &FileSet, certificates: &[BoundCertificate<'_>]) -> Option<String> {
    // The earlier certificates that move, by name. `None` collects those whose names are unknown.
    let mut moved = HashMap::<Option<String>, Vec<&BoundCertificate<'_>>>::new();
    for bound in certificates.iter().skip_while(|bound| bound.rank == 0) {
        let names = bound.names(files);
        let rivals: Vec<_> = if names.contains(&None) {
            moved.iter().collect()
        } else {
            names
                .iter()
                .chain([&None])
                .filter_map(|name| moved.get_key_value(name))
                .collect()
        };
        for (name, rivals) in rivals {
            if let Some(rival) = rivals
                .iter()
                .find(|rival| rival.rank > bound.rank && !rival.equals(bound, files))
            {
                let first = rival.line.certificate;
                let second = bound.line.certificate;
                let name = name
                    .as_ref()
                    .map_or("a name that both may have".to_owned(), |name| format!("`{name}`"));
                return Some(format!(
                    "certificate {first} must precede {second} for {name}, and HAProxy can only append entries at \
                     run time"
                ));
            }
        }
        if bound.rank > 0 {
            for name in names {
                moved.entry(name).or_default().push(bound);
            }
        }
    }
    None
}

// === impl CertificateMoves ===

impl<'a> CertificateMoves<'a> {
    fn from_script(script: &'a Script) -> Self {
        let mut moves = Self::default();
        for (op, rank) in script.credentials.iter().chain(&script.crt_list_adds).zip(1..) {
            match op {
                Op::CertSet { certificate } => {
                    moves.certificates.insert(certificate.as_str(), rank);
                    moves.paths.insert(certificate.as_str());
                }
                Op::CrtListAdd { list, entry } => {
                    let sni = entry.sni.iter().map(|name| &**name).collect();
                    let line = CrtListLine {
                        certificate: entry.certificate.as_str(),
                        options: &entry.options,
                        sni,
                    };
                    moves.entries.insert((list.as_str(), line), rank);
                    moves.paths.insert(entry.certificate.as_str());
                }
                Op::CaSet { file } | Op::CrlSet { file } => moves.trust.push(file.as_str()),
                _ => {}
            }
        }
        moves
    }

    /// Lists the certificates of a bind that [`CertificateCollector`] selects, in the order in which a fresh worker
    /// loads them.
    fn affected_certificates(&'a self, input: DiffInput<'a>, bind: &'a TlsBind<'a>) -> Vec<BoundCertificate<'a>> {
        let files = input.files;
        let mut collector = CertificateCollector {
            moves: self,
            files,
            bind,
            kept: Vec::new(),
            count: 0,
            names: BTreeSet::new(),
            has_unknown_names: false,
            lower_case: String::new(),
        };
        for &source in &bind.sources {
            match source {
                CertificateSource::CrtList(list) => {
                    if let Some(Entries::CrtList(entries)) = input.next.files.get(list).map(|file| &file.entries) {
                        for entry in entries {
                            let sni = entry.sni.iter().map(|name| &**name);
                            collector.push(source, entry.certificate.as_str(), &entry.options, sni);
                        }
                    } else {
                        let content = files.get(list).and_then(|file| std::str::from_utf8(&file.content).ok());
                        for line in lines::crt_list(content.unwrap_or_default()) {
                            collector.push(source, line.certificate, line.options, line.sni.iter().copied());
                        }
                    }
                }
                CertificateSource::Crt(path) | CertificateSource::DefaultCrt(path) => {
                    for certificate in certificates_at(files, path) {
                        collector.push(source, certificate, "", std::iter::empty());
                    }
                }
            }
        }
        collector.kept
    }
}

// === impl CertificateCollector ===

impl<'a> CertificateCollector<'a> {
    fn push(
        &mut self,
        source: CertificateSource<'a>,
        certificate: &'a str,
        options: &'a str,
        sni: impl Iterator<Item = &'a str> + Clone,
    ) {
        let moves = self.moves;
        let bind = self.bind;
        let position = self.count;
        self.count += 1;
        let is_default = matches!(source, CertificateSource::DefaultCrt(_)) || (position == 0 && !bind.strict_sni);
        let is_rebuilt = moves
            .trust
            .iter()
            .any(|file| bind.line.contains(file) || options.contains(file));
        if !(is_rebuilt || is_default || moves.paths.contains(certificate) || self.may_share_name(sni.clone())) {
            return;
        }
        let line = CrtListLine {
            certificate,
            options,
            sni: sni.collect(),
        };
        let rank = if is_rebuilt {
            usize::MAX - position
        } else {
            let list = if let CertificateSource::CrtList(list) = source {
                list
            } else {
                ""
            };
            let appended = moves.entries.get(&(list, line.clone()));
            appended
                .or_else(|| moves.certificates.get(certificate))
                .copied()
                .unwrap_or(0)
        };
        let bound = BoundCertificate { line, is_default, rank };
        if rank > 0 {
            for name in bound.names(self.files) {
                self.has_unknown_names |= name.is_none();
                self.names.extend(name);
            }
        }
        self.kept.push(bound);
    }

    /// Returns whether a certificate with these SNI filters may share a name with an earlier one that moves.
    fn may_share_name(&mut self, sni: impl Iterator<Item = &'a str>) -> bool {
        if self.has_unknown_names || self.names.is_empty() {
            return self.has_unknown_names;
        }
        let mut filters = sni.filter(|name| !name.starts_with('!')).peekable();
        // Without filters, the certificate's own names apply.
        filters.peek().is_none()
            || filters.any(|name| {
                name.clone_into(&mut self.lower_case);
                self.lower_case.make_ascii_lowercase();
                self.names.contains(&self.lower_case)
            })
    }
}

// === impl BoundCertificate ===

impl BoundCertificate<'_> {
    /// Returns the names that select this certificate, in lower case. `None` represents names that could not be read.
    fn names(&self, files: &FileSet) -> Vec<Option<String>> {
        let filters = self.line.sni.iter().filter(|name| !name.starts_with('!'));
        let mut names: Vec<_> = filters.map(|name| Some(name.to_ascii_lowercase())).collect();
        if names.is_empty() {
            match files
                .get(self.line.certificate)
                .and_then(|file| certificate_names(&file.content))
            {
                Some(own) => names.extend(own.into_iter().map(Some)),
                None => names.push(None),
            }
        }
        names.extend(self.is_default.then(|| Some(DEFAULT.to_owned())));
        names
    }

    /// Returns whether a client gets the same handshake from both certificates.
    fn equals(&self, other: &Self, files: &FileSet) -> bool {
        let digest = |bound: &Self| files.get(bound.line.certificate).map(|file| file.digest);
        self.line.options == other.line.options && digest(self).is_some() && digest(self) == digest(other)
    }
}

/// Expands the argument of `crt`, which is a file or a directory.
fn certificates_at<'f>(files: &'f FileSet, path: &'f str) -> Vec<&'f str> {
    if files.contains_key(path) {
        return vec![path];
    }
    let directory = format!("{}/", path.trim_end_matches('/'));
    let following = files.range::<_, str>((Bound::Included(directory.as_str()), Bound::Unbounded));
    let inside = following.take_while(|(path, _)| path.as_str().starts_with(&directory));
    let inside: Vec<_> = inside
        .filter(|(_, file)| file.kind == FileKind::Cert)
        .map(|(path, _)| path.as_str())
        .collect();
    if inside.is_empty() { vec![path] } else { inside }
}

/// Reads the DNS names and common names of the first certificate in a PEM file.
fn certificate_names(pem: &[u8]) -> Option<Vec<String>> {
    let der = CertificateDer::from_pem_slice(pem).ok()?;
    let certificate = EndEntityCert::try_from(&der).ok()?;
    let mut names: Vec<_> = certificate.valid_dns_names().map(str::to_ascii_lowercase).collect();
    let subject = certificate.subject();
    for start in (0..subject.len()).filter(|&start| subject[start..].starts_with(COMMON_NAME)) {
        // A string tag and a one-byte length follow the identifier.
        let [_, length @ 0..0x80, value @ ..] = &subject[start + COMMON_NAME.len()..] else {
            return None;
        };
        names.push(String::from_utf8_lossy(value.get(..usize::from(*length))?).to_ascii_lowercase());
    }
    Some(names)
}

#[cfg(test)]
mod tests {
    use haptic_model::{CrtListEntry, Digest, FilePath, FileRecord, MinorVersion, PLAN_SCHEMA_VERSION, Plan};
    use imbl::OrdMap;

    use super::*;
    use crate::plan::{Baseline, Inventory};

    const LIST: &str = "l.list";

    fn path(path: &str) -> FilePath {
        FilePath::new(path).expect("the path is valid")
    }

    /// Returns a plan whose last entry has the name of the fourth, in upper case.
    fn plan(size: usize) -> Plan {
        let entry = |number: usize| CrtListEntry {
            certificate: path(&format!("{number}.pem")),
            options: "".into(),
            sni: vec![if number == size {
                "H3".into()
            } else {
                format!("h{number}").into()
            }],
        };
        let record = FileRecord {
            digest: Digest::compute(b""),
            size: 0,
            kind: FileKind::CrtList,
            reload_on_change: false,
            sensitive: false,
            entries: Entries::CrtList((0..=size).map(entry).collect()),
        };
        let files = OrdMap::unit(path(LIST), std::sync::Arc::new(record));
        Plan {
            schema_version: PLAN_SCHEMA_VERSION,
            id: Plan::identify(&files),
            sections: haptic_model::SharedList::new(),
            profiles: std::collections::BTreeMap::new(),
            backends: OrdMap::new(),
            binds: Vec::new(),
            files,
        }
    }

    #[test]
    fn only_entries_that_share_a_name_are_compared() {
        let mut script = Script::default();
        script.credentials.push(Op::CertSet {
            certificate: path("3.pem"),
        });
        let moves = CertificateMoves::from_script(&script);
        let bind = TlsBind {
            line: "",
            sources: vec![CertificateSource::CrtList(LIST)],
            strict_sni: true,
        };
        let files = FileSet::new();
        let inventory = Inventory::default();
        let pending_deletes = BTreeSet::new();
        for size in [10, 5_000] {
            let plan = plan(size);
            let baseline = Baseline {
                plan: Some(&plan),
                haproxy: MinorVersion::new(3, 4),
                inventory: &inventory,
                pending_deletes: &pending_deletes,
                reload_pending: false,
                pending: None,
            };
            let certificates = moves.affected_certificates(
                DiffInput {
                    next: &plan,
                    files: &files,
                    old: &plan,
                    baseline: &baseline,
                },
                &bind,
            );
            assert_eq!(certificates.len(), 2);
            assert!(inversion(&files, &certificates).is_some());
        }
    }
}
