//! The typed route model, and its encoding as map entries and back. docs/reference/routes.md describes the fields.
//!
//! Unknown fields are errors, because a misspelt restriction must never leave a route open.
#![forbid(unsafe_code)]

mod address_lists;
mod block;
mod checks;
pub mod direct;
mod filters;
mod fragments;
mod headers;
mod levels;
mod line;
mod listed;
mod matching;
pub mod pattern;
mod policy;
mod prefixes;
mod restrictions;
mod route;
mod target;
#[cfg(test)]
mod tests;
pub mod text;

pub use self::listed::{ListedFacts, OptionOrigin};
pub use address_lists::{AddressPage, ListReference, MAX_NETWORKS, PageResult, store_networks};
pub use block::{Block, Location, LocationMatch, Rule};
pub use checks::Check;
pub use filters::Filters;
pub use fragments::{FragmentReference, Fragments};
pub use headers::{Header, HeaderNames, Headers, append_block, read_block, write_block};
pub use levels::{Level, OuterPolicy};
pub use line::{CandidateText, ConditionalText, TargetText, TestText, WeightedText};
pub use matching::{Lookup, Match, Operator, PathType, Pattern, Subject, Test};
pub use policy::{
    AccessControl, AddressAction, Affinity, ApiKey, AuthCacheSettings, BasicAuth, Canary, ClientCertificate,
    Destination, ErrorPages, ExternalAuth, FixedResponse, Limits, Policy, Replacement, Replacements,
};
pub use prefixes::can_match_path;
#[doc(hidden)]
pub use regex_lite::Regex;
pub use restrictions::{Restrictions, Winner};
pub use route::{Candidate, MapEntry, Route, RouteEntries};
pub use target::{CLOSED_BACKEND, DEFAULT_BACKEND, MOVED_BACKEND, REJECTING_BACKEND, StoredSettings, Target};
