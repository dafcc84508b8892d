//! How a route matches. The route list and the words of the status page are both derived from it.

use route_list::MatchType;
use serde::{Serialize, Serializer};

#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) enum Matching {
    /// The row stands for an object that has no route.
    #[default]
    Nothing,
    Path(MatchType),
    PathInAnyCase(MatchType),
    /// The paths that a failed object closes for the routes of its namespace.
    ClosedPaths,
    Tcp,
    Tls,
    TlsPassthrough,
}

impl Matching {
    /// Returns whether it matches connections, and not requests.
    pub(crate) fn is_stream(self) -> bool {
        matches!(self, Self::Tcp | Self::Tls | Self::TlsPassthrough)
    }

    pub(crate) fn match_type(self) -> MatchType {
        match self {
            Self::Path(kind) | Self::PathInAnyCase(kind) => kind,
            Self::ClosedPaths => MatchType::Begin,
            Self::Nothing | Self::Tcp | Self::Tls | Self::TlsPassthrough => MatchType::Any,
        }
    }
}

impl Serialize for Matching {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let comparison = match self.match_type() {
            MatchType::Exact => "exact",
            MatchType::Prefix => "prefix",
            MatchType::Begin => "text prefix",
            MatchType::Regex => "regex",
            MatchType::Any => "any other path",
        };
        match self {
            Self::Nothing => serializer.serialize_str(""),
            Self::Path(_) => serializer.serialize_str(comparison),
            Self::PathInAnyCase(_) => serializer.collect_str(&format_args!("{comparison}, any case")),
            Self::ClosedPaths => serializer.collect_str(&format_args!("{comparison}, within the namespace")),
            Self::Tcp => serializer.serialize_str("TCP"),
            Self::Tls => serializer.serialize_str("TLS"),
            Self::TlsPassthrough => serializer.serialize_str("TLS passthrough"),
        }
    }
}
