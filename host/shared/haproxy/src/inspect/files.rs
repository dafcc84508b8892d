//! Compares a file with HAProxy's dump of it. Each file is read by the rules of HAProxy's own loader.

use std::collections::BTreeSet;

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use haptic_model::FilePath;
use rustls_pki_types::{CertificateDer, pem::PemObject as _};

const BLANK: [char; 2] = [' ', '\t'];

/// A dump silently omits an entry that does not fit into `tune.bufsize` together with its address. This is below every
/// practical value of that setting.
const ALWAYS_DUMPED: usize = 4000;

/// A comparison of a file's content with a dump.
pub(super) type Matches = fn(&[u8], &str) -> bool;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MapMatch {
    Equal,
    Reordered,
    Different,
}

/// The parts of a crt-list line that HAProxy dumps as they were written. It prefixes paths with `crt-base` or `ca-base`
/// and rewrites or omits other options.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct CrtListLine<'a> {
    certificate: &'a str,
    options: [Option<&'a str>; 4],
    filters: Vec<&'a str>,
}

/// Returns the files in the output of `show map` or `show acl`: `4 (maps/m.map) pattern loaded from …`.
pub(super) fn pattern_names(listing: &str) -> Vec<FilePath> {
    let name = |line: &str| FilePath::new(line.split_once(" (")?.1.split_once(')')?.0).ok();
    lines(listing).filter_map(name).collect()
}

/// Returns the files in the output of `show ssl …`. An uncommitted transaction starts with `*` and is skipped.
pub(super) fn tls_names(listing: &str) -> Vec<FilePath> {
    lines(listing)
        .filter_map(|line| FilePath::new(line.split(' ').next()?).ok())
        .collect()
}

pub(super) fn compare_map(file: &[u8], dump: &str) -> MapMatch {
    let file = String::from_utf8_lossy(file);
    let mut expected: Vec<_> = lines(&file).map(map_entry).collect();
    let mut actual: Vec<_> = dumped(dump).map(map_entry).collect();
    expected.retain(|entry| entry.0.len() + entry.1.len() <= ALWAYS_DUMPED || actual.contains(entry));
    if expected == actual {
        return MapMatch::Equal;
    }
    // The sort is stable, because the first of two equal keys wins.
    expected.sort_by_key(|(key, _)| *key);
    actual.sort_by_key(|(key, _)| *key);
    if expected == actual {
        MapMatch::Reordered
    } else {
        MapMatch::Different
    }
}

pub(super) fn patterns_match(file: &[u8], dump: &str) -> bool {
    let file = String::from_utf8_lossy(file);
    let actual = dumped(dump).collect::<BTreeSet<_>>();
    lines(&file)
        .filter(|line| line.len() <= ALWAYS_DUMPED || actual.contains(line))
        .collect::<BTreeSet<_>>()
        == actual
}

/// Ignores the order of the entries, which runtime updates change.
pub(super) fn crt_list_matches(file: &[u8], dump: &str) -> bool {
    fn entries(text: &str) -> BTreeSet<CrtListLine<'_>> {
        lines(text).filter_map(crt_list_line).collect()
    }
    // The dump has a NUL byte after an ALPN list.
    entries(&String::from_utf8_lossy(file)) == entries(&dump.replace('\0', ""))
}

pub(super) fn ca_file_matches(file: &[u8], dump: &str) -> bool {
    let expected: BTreeSet<_> = fingerprints(file).collect();
    // A format that HAProxy reads and this code does not, such as `TRUSTED CERTIFICATE`, cannot be compared.
    let is_comparable = !String::from_utf8_lossy(file).contains("-----BEGIN TRUSTED CERTIFICATE");
    expected.is_empty() || !is_comparable || expected == shown_fingerprints(dump).map(str::to_owned).collect()
}

/// Returns the SHA-1 fingerprints of the certificates in a PEM file, in HAProxy's notation.
pub(super) fn fingerprints(pem: &[u8]) -> impl Iterator<Item = String> {
    CertificateDer::pem_slice_iter(pem)
        .map_while(Result::ok)
        .map(|der| hex::encode_upper(digest(&SHA1_FOR_LEGACY_USE_ONLY, &der)))
}

pub(super) fn shown_fingerprints(dump: &str) -> impl Iterator<Item = &str> {
    dump.lines().filter_map(|line| line.strip_prefix("SHA1 FingerPrint: "))
}

/// Returns the lines that HAProxy loads. Only a `#` in the first column starts a comment, and a CR ends the line.
fn lines(text: &str) -> impl Iterator<Item = &str> {
    let content = text.split('\n').filter(|line| !line.starts_with('#'));
    content
        .filter_map(|line| line.trim_start_matches(BLANK).split('\r').next())
        .filter(|line| !line.is_empty())
}

/// Returns the entries of a dump without the address that precedes each.
fn dumped(dump: &str) -> impl Iterator<Item = &str> {
    dump.split('\n').filter_map(|line| Some(line.split_once(' ')?.1))
}

fn map_entry(line: &str) -> (&str, &str) {
    let (key, value) = line.split_once(BLANK).unwrap_or((line, ""));
    (key, value.trim_matches(BLANK))
}

fn crt_list_line(line: &str) -> Option<CrtListLine<'_>> {
    let line = line.split('#').next()?;
    let (certificate, rest) = line.split_at(line.find([' ', '\t', '[']).unwrap_or(line.len()));
    // The dump appends `:LINE`, and lists each member of a bundle.
    let certificate = file_name(certificate.split(':').next().filter(|path| !path.is_empty())?);
    let bundle = [".rsa", ".ecdsa", ".dsa"]
        .into_iter()
        .find_map(|suffix| certificate.strip_suffix(suffix));
    let bracketed = rest
        .trim_start()
        .strip_prefix('[')
        .and_then(|rest| rest.split_once(']'));
    let (options, filters) = bracketed.unwrap_or(("", rest));
    let value = |name| options.split_whitespace().skip_while(|word| *word != name).nth(1);
    Some(CrtListLine {
        certificate: bundle.unwrap_or(certificate),
        options: [
            value("alpn"),
            value("verify"),
            value("ca-file").map(file_name),
            value("crl-file").map(file_name),
        ],
        filters: filters.split_whitespace().collect(),
    })
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use super::{MapMatch, compare_map, patterns_match};

    #[test]
    fn only_entries_too_long_to_dump_may_be_missing() {
        let long = "k".repeat(16_375);
        let file = format!("a v\n{long} v\n");
        assert_eq!(compare_map(file.as_bytes(), "0x1 a v\n"), MapMatch::Equal);
        assert!(patterns_match(file.as_bytes(), "0x1 a v\n"));
        for dump in [format!("0x1 {long} v\n"), format!("0x1 a v\n0x2 {long} other\n")] {
            assert_eq!(compare_map(file.as_bytes(), &dump), MapMatch::Different);
            assert!(!patterns_match(file.as_bytes(), &dump));
        }
    }
}
