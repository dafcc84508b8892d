//! The boundary between a render and the native translator that the binary registers.
//!
//! The render knows no resource kinds. It runs the translator's functions inside its units, tracks what they read, and
//! counts their work.

use serde::Serialize;
use serde_json::Value;

use crate::Severity;

/// Native functions that templates call with `translate`.
pub trait Translator: Send + Sync {
    fn has_function(&self, name: &str) -> bool;

    /// Runs a function. The input and the result are JSON. A function with the result null returns what it has printed.
    fn run(&self, function: &str, input: &str, host: &mut dyn TranslationHost) -> Result<String, TranslationError>;

    /// Returns whether it does the work of the built-in plugin that stored configurations name.
    fn replaces_plugin(&self, name: &str) -> bool;
}

/// The unit in which a translation runs.
///
/// After an error, every method fails until the innermost [`Block::Part`] that confines the error is closed.
pub trait TranslationHost {
    /// Returns the result of a lookup, with the fields of each map in alphabetical order. It is null if there is none.
    fn lookup(&mut self, lookup: &Lookup) -> Result<Value, Aborted>;

    /// Calls a template function, such as `map_entry`. `keywords` is a map.
    fn call(&mut self, function: &str, argument: Value, keywords: Value) -> Result<(), Aborted>;

    fn perform(&mut self, action: Action<'_>) -> Result<(), Aborted>;

    /// Counts work against the unit's limit. One step is about as much as one instruction of a template.
    fn spend(&mut self, steps: u64) -> Result<(), Aborted>;

    fn open(&mut self, block: Block) -> Result<(), Aborted>;

    /// Closes the innermost block. Returns `false` for a part that has failed alone.
    fn close(&mut self) -> Result<bool, Aborted>;
}

/// A read of the render. `docs/haproxy/writing-a-library.md` lists the kinds.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Lookup {
    pub kind: &'static str,
    /// The resource, collection or setting.
    pub name: String,
    pub key: Vec<Value>,
    /// The wanted field of each result.
    pub path: Vec<String>,
}

/// What only the native translator can do.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Action<'a> {
    /// Calls `map_entry` with the same keyword arguments for each map and key.
    MapEntries {
        keys: &'a [(&'a str, String)],
        keywords: Value,
    },
    /// Calls `backend`. `lines` is trusted configuration, which templates have printed.
    Backend {
        name: &'a str,
        keywords: Value,
        lines: &'a str,
        servers: Vec<Server>,
    },

    /// Protects the objects that the unit of this snippet has declared for the item.
    KeepResources {
        snippet: &'a str,
    },
    /// Prints a snippet. It sees `item` and the fields of `variables`.
    Include {
        snippet: &'a str,
        variables: Value,
    },
    RenderEach {
        snippet: &'a str,
        items: Items<'a>,
    },
}

/// The arguments of the template function `server`.
#[derive(Serialize)]
pub struct Server {
    pub name: String,
    pub address: String,
    pub port: Value,
    pub keywords: Value,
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
    Named(Vec<(String, String, String)>),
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

/// The unit or its part has failed, and the host has the cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Aborted;

#[derive(Debug, PartialEq, Eq)]
pub enum TranslationError {
    Aborted,
    /// The input has the wrong form.
    InvalidInput(String),
}

impl From<Aborted> for TranslationError {
    fn from(Aborted: Aborted) -> Self {
        Self::Aborted
    }
}
