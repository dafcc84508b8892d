//! The boundary between a render and the native translator that the binary registers.
//!
//! The render knows no resource kinds. It runs the translator's functions inside its units, tracks what they read, and
//! counts their work. Objects, settings and the values of templates are JSON texts, which the translator parses into its
//! own types.

mod declarations;
mod shortcuts;
mod values;

use serde_json::Value;

pub use self::{
    declarations::{Backend, Block, Items, KeyPair, MapEntries, Notice, Overflow, Reference, Server},
    shortcuts::{SHORTCUT_MAP, ShortcutLookups, ShortcutRules},
    values::{CollectedValue, KeyPart, NativeValue, ParsedSettings, Report},
};
use crate::{MinorVersion, traits::DeclaredCheck};

/// Native functions that templates call with `translate`.
pub trait Translator: Send + Sync {
    fn has_function(&self, name: &str) -> bool;

    /// Runs a function. The input and the result are JSON. A function with the result null returns what it has printed.
    fn run(&self, function: &str, input: &str, host: &mut dyn TranslationHost) -> Result<String, TranslationError>;

    /// Returns whether it does the work of the built-in plugin that stored configurations name.
    fn replaces_plugin(&self, name: &str) -> bool;

    /// Returns the rules for the [`SHORTCUT_MAP`] of a render with these reports, if it has that map.
    fn shortcut_rules(&self, reports: &[Report]) -> Option<Box<dyn ShortcutRules>>;
}

pub type HostResult<T> = Result<T, Aborted>;

/// The unit in which a translation runs.
///
/// After an error, every method fails until the innermost [`Block::Part`] that confines the error is closed.
pub trait TranslationHost: Inputs + Collections + Decisions + Outputs + TlsFiles + Templates {
    /// Counts work against the unit's limit. One step is about as much as one instruction of a template.
    fn spend(&mut self, steps: u64) -> HostResult<()>;

    fn open(&mut self, block: Block) -> HostResult<()>;

    /// Closes the innermost block. Returns `false` for a part that has failed alone.
    fn close(&mut self) -> HostResult<bool>;
}

/// The objects and the configuration. A `path` selects a field, and a result that is absent or null is `None`.
pub trait Inputs {
    /// Returns the only object with this key. A resource that is not watched has none.
    fn object(&mut self, resource: &str, key: &[&str], path: &[&str]) -> HostResult<Option<String>>;

    /// Returns the objects whose index starts with `prefix`, and skips those without the field.
    fn objects(&mut self, resource: &str, prefix: &[&str], path: &[&str]) -> HostResult<Vec<String>>;

    /// Returns the keys of a map in one object, without reading its values.
    fn object_keys(&mut self, resource: &str, key: &[&str], path: &[&str]) -> HostResult<Vec<String>>;

    fn is_watched(&mut self, resource: &str) -> HostResult<bool>;

    fn item(&mut self, path: &[&str]) -> HostResult<Option<String>>;

    /// Returns one field of each element of a list in the unit's item, or null for an element without it.
    fn item_fields(&mut self, list: &[&str], field: &str) -> HostResult<Vec<String>>;

    /// Returns a key of `extraContext`. It costs no fuel, because only the first unit reads it.
    fn setting(&mut self, name: &str) -> HostResult<Option<String>>;

    /// Returns the template variable `installation`.
    fn installation(&mut self) -> HostResult<String>;

    /// Returns the cache that lives as long as the configuration.
    fn parsed_settings(&self) -> &ParsedSettings;

    fn haproxy_version(&mut self) -> HostResult<MinorVersion>;

    /// Returns the hosts on which the unit's object has accepted routes, if a validator rejects another route of it.
    fn remaining_hosts(&mut self) -> HostResult<Option<Vec<String>>>;
}

/// The values that units pass to later ones.
pub trait Collections {
    /// Adds a value, which is `bytes` long as JSON.
    fn emit(&mut self, collection: &str, key: &[KeyPart], value: Box<dyn NativeValue>, bytes: usize) -> HostResult<()>;

    /// Adds the value `true`.
    fn insert(&mut self, collection: &str, key: &[KeyPart]) -> HostResult<()>;

    /// Returns the first `limit` values whose key starts with `prefix`.
    fn values(&mut self, collection: &str, prefix: &[KeyPart], limit: usize) -> HostResult<Vec<CollectedValue>>;

    fn count_values(&mut self, collection: &str, prefix: &[KeyPart]) -> HostResult<usize>;

    /// Returns the distinct keys that start with `prefix`.
    fn keys(&mut self, collection: &str, prefix: &[KeyPart]) -> HostResult<Vec<Vec<KeyPart<'static>>>>;

    fn count_keys(&mut self, collection: &str, prefix: &[KeyPart]) -> HostResult<usize>;
}

/// What a unit has decided, which later renders and processes can recall.
pub trait Decisions {
    fn decide(&mut self, key: &str, value: &str) -> HostResult<()>;

    /// Records a decision that holds only until its reservation ends. The unit then runs again.
    fn reserve(&mut self, key: &str, value: &str) -> HostResult<()>;

    /// Returns a decision of the last render. The unit does not run again when only that changes.
    fn recall(&mut self, key: &str) -> HostResult<Option<String>>;

    /// Returns when the reservation of a decision ends, which starts now unless it has one. `None` if it has ended.
    fn reservation_end(&mut self, key: &str) -> HostResult<Option<String>>;

    /// Returns whether the last render was one of a release that kept no decisions.
    fn predates_decisions(&mut self) -> HostResult<bool>;
}

/// What a unit declares. Each method does the work of a template function.
pub trait Outputs {
    fn map_entries(&mut self, keys: &[(&str, String)], entries: &MapEntries) -> HostResult<()>;

    fn backend(&mut self, backend: &Backend) -> HostResult<()>;

    /// Declares status fields of the unit's object.
    fn status(&mut self, phase: &str, fields: &Value) -> HostResult<()>;

    fn resource(&mut self, manifest: &Value) -> HostResult<()>;

    /// Protects the objects that the unit of this snippet has declared for the item.
    fn keep_resources(&mut self, snippet: &str) -> HostResult<()>;

    /// Adds the item to [`Declarations::accepted`](crate::Declarations::accepted). Only one unit may do so for it.
    fn accept(&mut self) -> HostResult<()>;

    fn warn(&mut self, notice: &Notice) -> HostResult<()>;

    /// Fails the unit, or the innermost part.
    fn fail(&mut self, notice: &Notice) -> Aborted;

    /// Revokes the snippet that the template has named with `on_failure`.
    fn revoke_failure_snippet(&mut self) -> HostResult<()>;

    /// Adds a [`Report`] to the render.
    fn report(&mut self, value: Box<dyn NativeValue>) -> HostResult<()>;

    /// Declares a check of the request host. The inner error is why it is invalid.
    fn request_check(&mut self, description: Value) -> HostResult<Result<DeclaredCheck, String>>;

    /// Returns the Secrets that a request plugin may read.
    fn granted_secrets(&mut self, plugin: &str) -> HostResult<Vec<String>>;
}

/// Certificates and CAs. A method that declares a file returns its path.
pub trait TlsFiles {
    fn certificate(&mut self, name: &str, pair: &KeyPair) -> HostResult<String>;

    /// Returns why [`Self::certificate`] would reject the pair.
    fn certificate_error(&mut self, pair: &KeyPair) -> HostResult<Option<String>>;

    /// Returns the DNS names of a certificate that the unit has declared.
    fn certificate_names(&mut self, path: &str) -> HostResult<Vec<String>>;

    fn ca_file(&mut self, name: &str, pem: &str) -> HostResult<String>;

    /// Returns why [`Self::ca_file`] would reject the text.
    fn ca_error(&mut self, pem: &str) -> HostResult<Option<String>>;

    /// Returns the CAs of this machine as PEM. They are read once for each process.
    fn system_cas(&mut self) -> HostResult<&'static str>;

    fn crt_list_entry(&mut self, list: &str, certificate: &str, names: &[String]) -> HostResult<()>;
}

/// The configuration's templates and filters. A snippet sees `item` and the fields of `variables`.
pub trait Templates {
    /// Returns whether a hook or a snippet can print nothing.
    fn is_blank(&mut self, name: &str) -> HostResult<bool>;

    fn hook_text(&mut self, name: &str) -> HostResult<String>;

    /// Adds the text of a snippet to that of the function.
    fn include(&mut self, snippet: &str, variables: &Value) -> HostResult<()>;

    /// Returns the value that a snippet passes to `returns`.
    fn evaluate(&mut self, snippet: &str, variables: &Value) -> HostResult<Option<String>>;

    fn render_each(&mut self, snippet: &str, items: Items) -> HostResult<()>;

    /// Applies a filter to the first argument. The result is `None` if the filter does not exist.
    fn filter(&mut self, name: &str, arguments: &[Value]) -> HostResult<Option<String>>;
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
