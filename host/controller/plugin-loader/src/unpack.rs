//! Unpacks a data file in memory, within a size limit.

use std::{
    io::{self, Read as _},
    path::Path,
};

use bytes::Bytes;
use flate2::bufread::MultiGzDecoder;
use haptic_api::{ArchiveFormat, PluginReason};

use crate::PluginError;

/// How many of an archive's files an error lists.
const MAX_LISTED: usize = 8;

/// Returns the content of a `.gz` file, or the file of a `.tar.gz` archive whose path ends with `entry`. `limit`
/// applies to the whole archive.
pub(crate) fn unpack(packed: &[u8], format: ArchiveFormat, entry: &str, limit: u64) -> Result<Bytes, PluginError> {
    let content = decompress(packed, limit)?;
    match format {
        ArchiveFormat::Gzip => Ok(content.into()),
        ArchiveFormat::TarGzip => extract(&content, entry).map(Bytes::from),
    }
}

fn decompress(packed: &[u8], limit: u64) -> Result<Vec<u8>, PluginError> {
    let mut content = Vec::new();
    let mut decoder = MultiGzDecoder::new(packed).take(limit.saturating_add(1));
    decoder
        .read_to_end(&mut content)
        .map_err(|_| wrong_format("it is not valid gzip data"))?;
    if content.len() as u64 > limit {
        let message = format!("it unpacks to more than {limit} bytes");
        return Err(PluginError::new(
            PluginReason::TooLarge,
            message,
            "use a smaller data file",
        ));
    }
    Ok(content)
}

fn extract(archive: &[u8], wanted: &str) -> Result<Vec<u8>, PluginError> {
    let malformed = |_: io::Error| wrong_format("it is not a valid tar archive");
    let mut archive = tar::Archive::new(archive);
    let mut found = None;
    let mut others = Vec::new();
    for entry in archive.entries().map_err(malformed)? {
        let mut entry = entry.map_err(malformed)?;
        if !entry.header().entry_type().is_file() {
            continue;
        }
        let path = entry.path().map_err(malformed)?.into_owned();
        if !path.ends_with(wanted) {
            if others.len() < MAX_LISTED {
                others.push(printable(&path));
            }
            continue;
        }
        if found.is_some() {
            let message = format!("the archive has more than one `{wanted}`, such as {}", printable(&path));
            return Err(PluginError::new(
                PluginReason::InvalidSource,
                message,
                "add the directory to `entry`",
            ));
        }
        let mut content = Vec::new();
        entry.read_to_end(&mut content).map_err(malformed)?;
        if content.len() as u64 != entry.size() {
            return Err(wrong_format("the tar archive is incomplete"));
        }
        found = Some(content);
    }
    found.ok_or_else(|| {
        let message = format!(
            "the archive has no `{wanted}`; its first files are [{}]",
            others.join(", ")
        );
        PluginError::new(PluginReason::NotFound, message, "set `entry` to the file's name")
    })
}

fn printable(path: &Path) -> String {
    path.to_string_lossy()
        .chars()
        .filter(|character| !character.is_control())
        .take(100)
        .collect()
}

fn wrong_format(message: &str) -> PluginError {
    PluginError::new(
        PluginReason::WrongMediaType,
        message.to_owned(),
        "check the source, or correct `unpack`",
    )
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn compressed(content: &[u8]) -> Vec<u8> {
        let mut packed = Vec::new();
        flate2::bufread::GzEncoder::new(content, flate2::Compression::fast())
            .read_to_end(&mut packed)
            .unwrap();
        packed
    }

    /// Returns an archive in which each file contains its path.
    fn archive(paths: &[&str]) -> Vec<u8> {
        let mut builder = tar::Builder::new(Vec::new());
        for path in paths {
            let mut header = tar::Header::new_gnu();
            header.set_size(path.len() as u64);
            builder.append_data(&mut header, path, path.as_bytes()).unwrap();
        }
        builder.into_inner().unwrap()
    }

    #[test]
    fn the_limit_applies_to_the_unpacked_size() {
        let packed = compressed(&vec![0; 100_000]);
        assert_eq!(
            unpack(&packed, ArchiveFormat::Gzip, "", 100_000).unwrap().len(),
            100_000
        );
        for format in [ArchiveFormat::Gzip, ArchiveFormat::TarGzip] {
            assert_eq!(
                unpack(&packed, format, "a", 99_999).unwrap_err().reason,
                PluginReason::TooLarge
            );
        }
    }

    #[test]
    fn an_entry_is_selected_by_the_end_of_its_path() {
        let packed = compressed(&archive(&[
            "2027/LICENSE",
            "2027/old-a.mmdb",
            "2027/a.mmdb",
            "2026/LICENSE",
        ]));
        let entry = |name: &str| unpack(&packed, ArchiveFormat::TarGzip, name, 1 << 20);
        assert_eq!(entry("a.mmdb").unwrap(), "2027/a.mmdb");
        assert_eq!(entry("2026/LICENSE").unwrap(), "2026/LICENSE");
        assert_eq!(entry("LICENSE").unwrap_err().reason, PluginReason::InvalidSource);
        let missing = entry("b.mmdb").unwrap_err();
        assert!(
            missing.reason == PluginReason::NotFound && missing.message.contains("2027/a.mmdb"),
            "{missing:?}"
        );
    }

    #[test]
    fn damaged_input_is_rejected() {
        let whole = archive(&["a.mmdb"]);
        let inputs = [
            b"quota exceeded".to_vec(),
            compressed(&whole)[..30].to_vec(),
            compressed(b"quota exceeded"),
            compressed(&whole[..514]),
        ];
        for packed in inputs {
            let error = unpack(&packed, ArchiveFormat::TarGzip, "a.mmdb", 1 << 20).unwrap_err();
            assert_eq!(error.reason, PluginReason::WrongMediaType);
        }
    }
}
