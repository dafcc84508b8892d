//! Finds an HAProxy binary and determines its version.

use std::{
    ffi::OsStr,
    io,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use haptic_model::MinorVersion;
use thiserror::Error;

/// The oldest supported HAProxy. Version 3.0 introduced `wait`, custom payload delimiters and usable dynamic servers.
pub const OLDEST: MinorVersion = MinorVersion { major: 3, minor: 0 };
/// The oldest HAProxy for the bundled libraries. A search takes an older binary only if it finds no other.
pub const PREFERRED: MinorVersion = MinorVersion { major: 3, minor: 2 };
/// The first HAProxy version that can add backends at run time.
pub const DYNAMIC_BACKENDS: MinorVersion = MinorVersion { major: 3, minor: 4 };
/// The newest HAProxy that the tests have run on.
pub const NEWEST_TESTED: MinorVersion = MinorVersion { major: 3, minor: 5 };

/// Each branch's first release with the fixes for request smuggling, and for bypasses of rules and client certificates.
/// `make images` reads the file too.
const SECURE_RELEASES: &str = include_str!("secure-releases.txt");

const HOW_TO_INSTALL: &str = "install 3.2 or newer as `haptic docs binary#haproxy` shows, or specify it with --haproxy";

/// An HAProxy executable of a supported version, i.e. [`OLDEST`] or newer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HaproxyBinary {
    pub path: PathBuf,
    /// The version as the binary reports it, e.g. `3.2.26-1`.
    pub version: String,
    pub minor: MinorVersion,
}

#[derive(Debug, Error)]
pub enum VersionError {
    #[error("could not run `{path} -v`; check that the file exists and is executable")]
    Run {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("`{path} -v` printed `{banner}` instead of an HAProxy version; specify an HAProxy binary with --haproxy")]
    NotHaproxy { path: PathBuf, banner: String },
    #[error("{path} is HAProxy {version}, but haptic needs {OLDEST} or newer; {HOW_TO_INSTALL}")]
    TooOld { path: PathBuf, version: String },
    #[error("found no HAProxy {OLDEST} or newer in PATH{}; {HOW_TO_INSTALL}", in_directory(.0.as_deref()))]
    NoneFound(Option<PathBuf>),
}

/// The locations to search for a binary. If `explicit` is set, only it is used. Otherwise `search_path` (the value of
/// `PATH`) is searched for [`PREFERRED`] or newer. Failing that, the newest binary there or among the `haproxy-…` files
/// of `directory` is used.
#[derive(Clone, Copy, Debug)]
pub struct Search<'a> {
    pub explicit: Option<&'a Path>,
    pub search_path: Option<&'a OsStr>,
    pub directory: Option<&'a Path>,
}

// === impl HaproxyBinary ===

impl HaproxyBinary {
    /// Runs the binary with `-v` and parses its version.
    pub fn probe(path: &Path) -> Result<Self, VersionError> {
        let output = Command::new(path)
            .arg("-v")
            .stdin(Stdio::null())
            .output()
            .map_err(|source| VersionError::Run {
                path: path.to_owned(),
                source,
            })?;
        let banner = String::from_utf8_lossy(&output.stdout);
        let Some((version, minor)) = parse_version(&banner) else {
            let banner = banner.lines().next().unwrap_or_default().chars().take(200).collect();
            return Err(VersionError::NotHaproxy {
                path: path.to_owned(),
                banner,
            });
        };
        if minor < OLDEST {
            return Err(VersionError::TooOld {
                path: path.to_owned(),
                version,
            });
        }
        // HAProxy starts in other directories. A name alone is searched in PATH.
        let absolute = (path.components().count() > 1)
            .then(|| std::path::absolute(path).ok())
            .flatten();
        Ok(Self {
            path: absolute.unwrap_or_else(|| path.to_owned()),
            version,
            minor,
        })
    }

    /// Returns the release of its branch that has known security fixes, if the binary is older.
    pub fn missing_security_release(&self) -> Option<&'static str> {
        let branch = format!("{}.", self.minor);
        let patch = |version: &str| -> Option<u32> {
            let rest = version.strip_prefix(&branch)?;
            rest.split(['-', '+', '~']).next()?.parse().ok()
        };
        // A development version has no number, and precedes its branch's releases.
        let own = patch(&self.version).unwrap_or(0);
        SECURE_RELEASES
            .lines()
            .find(|release| patch(release).is_some_and(|secure| own < secure))
    }

    /// Returns the names of the optional features that the binary was built with, such as `QUIC`.
    pub fn features(&self) -> Result<Vec<String>, VersionError> {
        let output = Command::new(&self.path).arg("-vv").stdin(Stdio::null()).output();
        let output = output.map_err(|source| VersionError::Run {
            path: self.path.clone(),
            source,
        })?;
        let text = String::from_utf8_lossy(&output.stdout);
        let words = text
            .lines()
            .filter(|line| line.starts_with("Feature list"))
            .flat_map(str::split_whitespace);
        Ok(words
            .filter_map(|word| word.strip_prefix('+'))
            .map(str::to_owned)
            .collect())
    }

    /// Finds a binary. An explicitly given binary is either used or rejected, and never replaced by another.
    pub fn find(search: Search<'_>) -> Result<Self, VersionError> {
        if let Some(path) = search.explicit {
            return Self::probe(path);
        }

        let in_path: Vec<_> = search.search_path.into_iter().flat_map(std::env::split_paths).collect();
        // Distributions install HAProxy in /usr/sbin, which is not in an ordinary user's PATH on Debian.
        let siblings = in_path
            .iter()
            .filter(|directory| directory.ends_with("bin"))
            .map(|bin| bin.with_file_name("sbin"));
        let mut usable = Vec::new();
        let mut too_old = None;
        for (position, directory) in in_path.iter().cloned().chain(siblings).enumerate() {
            match Self::probe(&directory.join("haproxy")) {
                Ok(binary) if binary.minor >= PREFERRED && position < in_path.len() => return Ok(binary),
                Ok(binary) => usable.push(binary),
                Err(error @ VersionError::TooOld { .. }) => too_old = Some(error),
                Err(_) => {}
            }
        }

        usable.extend(search.directory.map(Self::all_in).and_then(|mut all| all.pop()));
        // Of equal versions, the first one wins.
        let newest = usable.into_iter().rev().max_by_key(|binary| binary.minor);
        newest.ok_or_else(|| too_old.unwrap_or_else(|| VersionError::NoneFound(search.directory.map(Path::to_owned))))
    }

    /// Lists the usable `haproxy-…` binaries in a directory, oldest first. Binaries that fail to run or are too old are
    /// skipped.
    pub fn all_in(directory: &Path) -> Vec<Self> {
        let Ok(entries) = std::fs::read_dir(directory) else {
            return Vec::new();
        };
        let mut found: Vec<Self> = entries
            .filter_map(Result::ok)
            .filter(|entry| entry.file_name().to_string_lossy().starts_with("haproxy-"))
            .filter_map(|entry| Self::probe(&entry.path()).ok())
            .collect();
        found.sort_by(|a, b| (a.minor, &a.version).cmp(&(b.minor, &b.version)));
        found
    }
}

/// Parses a line such as `HAProxy version 3.2.26-1 2026/10/14 - https://haproxy.org/`.
pub(crate) fn parse_version(banner: &str) -> Option<(String, MinorVersion)> {
    let rest = banner.lines().find_map(|line| {
        line.strip_prefix("HAProxy version ")
            .or_else(|| line.strip_prefix("HA-Proxy version "))
    })?;
    let version = rest.split_whitespace().next()?;
    let mut numbers = version.split(['.', '-', '+']);
    let major = numbers.next()?.parse().ok()?;
    let minor = numbers.next().unwrap_or("0").parse().ok()?;
    Some((version.to_owned(), MinorVersion { major, minor }))
}

fn in_directory(directory: Option<&Path>) -> String {
    directory.map_or_default(|directory| format!(" or {}", directory.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_distribution_and_development_versions() {
        let parsed = |text| parse_version(text).map(|(version, minor)| (version, minor.major, minor.minor));
        let release = parsed("HAProxy version 3.0.11-1+deb13u4 2026/10/15 - https://haproxy.org/\nStatus: …");
        assert_eq!(release, Some(("3.0.11-1+deb13u4".to_owned(), 3, 0)));
        assert_eq!(
            parsed("HAProxy version 3.5-dev1-abc 2026/10/15"),
            Some(("3.5-dev1-abc".to_owned(), 3, 5))
        );
        assert_eq!(parsed("nginx version: nginx/1.2"), None);
    }

    #[test]
    fn a_release_before_the_security_fixes_of_its_branch_is_reported() {
        for (version, expected) in [
            ("3.4.7-1", Some("3.4.10")),
            ("3.4-dev3", Some("3.4.10")),
            ("3.4.10-1+deb14u1", None),
            ("3.2.28", Some("3.2.29")),
            ("3.5.0", None),
        ] {
            let (version, minor) = parse_version(&format!("HAProxy version {version}")).expect("a version");
            let path = PathBuf::new();
            let binary = HaproxyBinary { path, version, minor };
            assert_eq!(binary.missing_security_release(), expected, "{}", binary.version);
        }
    }

    #[test]
    fn error_names_the_missing_binary() {
        let error = HaproxyBinary::probe(Path::new("/nonexistent/haproxy")).expect_err("no such file");
        assert!(error.to_string().contains("/nonexistent/haproxy"), "{error}");
    }
}
