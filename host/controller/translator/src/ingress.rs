//! Translates an Ingress and its options into routes.

pub(crate) mod access;
mod api_keys;
pub(crate) mod backend;
pub(crate) mod canary;
pub(crate) mod certificates;
pub(crate) mod closed;
pub(crate) mod declarations;
mod facts;
pub(crate) mod guards;
mod headers;
mod marks;
pub(crate) mod neighbours;
pub(crate) mod owners;
mod passwords;
mod paths;
mod plan;
mod redirects;
pub(crate) mod references;
mod rewrites;
mod spec;
pub(crate) mod summary;
pub(crate) mod target;
pub(crate) mod trust;
pub(crate) mod url;
pub(crate) mod variables;

use serde::{Deserialize, Deserializer};

pub(crate) use self::spec::{Path, ServiceRef, Spec};
use crate::translation::{Metadata, Parsed};

/// The item of a unit. The spec has its own result, because only one unit reports its error.
#[derive(Deserialize)]
pub(crate) struct Ingress {
    pub(crate) metadata: Metadata,
    #[serde(default, deserialize_with = "deserialize_spec")]
    pub(crate) spec: Parsed<Spec>,
}

/// Returns the wildcard for the first label of a host.
pub(crate) fn parent_wildcard(host: &str) -> String {
    format!("*{}", host.find('.').map_or("", |dot| &host[dot..]))
}

/// Reads a null spec as an empty one.
fn deserialize_spec<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Parsed<Spec>, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}
