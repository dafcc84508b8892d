//! HAProxy versions.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A major and minor version of HAProxy, which determines the available keywords and commands.
///
/// It displays as `3.2`. The agent API and retained configurations serialize it as `[3, 2]`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "[u16; 2]", into = "[u16; 2]")]
pub struct MinorVersion {
    /// The 3 in 3.2.
    pub major: u16,
    /// The 2 in 3.2.
    pub minor: u16,
}

impl MinorVersion {
    /// Creates the version `major.minor`.
    pub const fn new(major: u16, minor: u16) -> Self {
        Self { major, minor }
    }
}

impl fmt::Display for MinorVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

impl std::str::FromStr for MinorVersion {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (major, minor) = text.split_once('.').unwrap_or_default();
        match (major.parse(), minor.parse()) {
            (Ok(major), Ok(minor)) => Ok(Self { major, minor }),
            _ => Err("expected MAJOR.MINOR, e.g. 3.4"),
        }
    }
}

impl From<[u16; 2]> for MinorVersion {
    fn from([major, minor]: [u16; 2]) -> Self {
        Self { major, minor }
    }
}

impl From<MinorVersion> for [u16; 2] {
    fn from(version: MinorVersion) -> Self {
        [version.major, version.minor]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn serializes_as_a_pair_and_sorts_numerically() {
        let version = MinorVersion::new(3, 10);
        assert_eq!(serde_json::to_string(&version).expect("a version serializes"), "[3,10]");
        assert_eq!(
            serde_json::from_str::<MinorVersion>("[3,10]").expect("a valid version"),
            version
        );
        assert!(MinorVersion::new(3, 2) < version && version < MinorVersion::new(4, 0));
    }
}
