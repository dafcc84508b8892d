//! The arguments with which the translator declares its results.

use serde::Serialize;
use serde_json::{Map, Value};

use crate::Severity;

/// The arguments of `map_entry` that several keys have in common.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct MapEntries {
    pub value: String,
    pub join: Option<char>,
    pub order: Vec<i64>,
    pub backends: Vec<String>,
    pub guard: bool,
    pub yields: bool,
    pub shadowed_by_guards: bool,
    pub condition: Option<String>,
    pub overflow: Option<Overflow>,
}

/// How a joined line continues in other entries if it is too long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Overflow {
    /// The text before the key of each such entry.
    pub prefix: &'static str,
    /// The last part of the line if claims are skipped.
    pub skipped: &'static str,
}

/// The arguments and the body of `backend`.
#[derive(Serialize)]
pub struct Backend<'a> {
    pub name: &'a str,
    pub from: &'a str,
    pub mode: &'a str,
    pub balance: &'a str,
    pub hash_type: Option<&'a str>,
    /// Trusted configuration, which templates have printed.
    pub lines: &'a str,
    pub servers: Vec<Server>,
}

/// The arguments of `server`.
#[derive(Serialize)]
pub struct Server {
    pub name: String,
    pub address: String,
    pub port: i64,
    pub keywords: Map<String, Value>,
}

/// The arguments of `certificate`. It has no `Debug`, because of the private key.
pub struct KeyPair<'a> {
    pub certificate: &'a str,
    pub key: &'a str,
    /// Whether the last valid pair with the same `uid` replaces an invalid one.
    pub keeps_last: bool,
    pub uid: Option<&'a str>,
}

/// The arguments of `warn` and `fail`.
#[derive(Serialize)]
pub struct Notice<'a> {
    pub message: &'a str,
    pub reason: String,
    pub severity: Severity,
    pub hint: Option<&'a str>,
    /// The path of the field in the unit's object.
    pub field: Option<&'a str>,
    pub reference: Option<&'a Reference>,
    pub detail: Option<String>,
    /// A map and keys. The warning holds only while the map has one of them.
    pub while_entry: Option<(&'a str, Vec<&'a str>)>,
}

/// The other object that a finding is about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Reference {
    pub kind: String,
    pub namespace: String,
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<String>,
}

/// The items of `render_each`. A resource that is not watched has no objects.
#[derive(Serialize)]
pub enum Items<'a> {
    Objects {
        resource: &'a str,
    },
    /// The objects that have one of these values in a field.
    Selected {
        resource: &'a str,
        field: &'a str,
        values: Vec<String>,
    },
    /// Objects by resource, namespace and name.
    Named(Vec<(&'a str, String, String)>),
    Keys {
        collection: &'a str,
    },
    Values(Vec<Value>),
}

/// A group of calls, which behaves like the template block of that kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Block {
    /// `on_failure`
    OnFailure,
    /// `try_part(field=…, at=…, severity=…)`
    Part {
        field: String,
        at: Option<String>,
        severity: Severity,
    },
    /// `try_part(only="rejection")`
    RejectablePart,
}
