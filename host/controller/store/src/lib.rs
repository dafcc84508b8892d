//! The indexed object store that templates read, and the directory source that fills it in standalone mode.
//!
//! [`DirectorySource`] reads manifests from directories and reports changes. [`Store`] prunes, compacts and indexes
//! objects. A [`Snapshot`] is an immutable state of the store. Its reads can be stamped ([`Snapshot::stamp`]), so that
//! a render can track its dependencies. The controller writes to the store, and the renderer reads snapshots.
//!
//! ```text
//! directory ──Scan──► Store::sync ──► Snapshot ──list/fetch/get_single──► templates
//! ```

mod bodies;
mod config_findings;
mod directory;
mod field_lines;
mod http;
mod jsonpath;
mod object;
mod objects;
mod packed;
mod raw;
mod resource;
mod selector;
mod snapshot;
mod store;
pub mod strings;
mod yaml;

pub use bodies::{BodyReader, UnreadableBody};
pub use config_findings::{config_error, config_warning};
pub use directory::{
    DirectorySource, LIBRARY_MANIFEST, Notified, OpenDirectoryError, RawObjects, SKIP_MARKER, Scan, SkippedContent,
    SkippedManifest, VALUES_FILE, WatchDirectoryError, Watcher, default_namespace, library_manifest, manifest_text,
    parse_manifest, recorded_manifests, template_file,
};
pub(crate) use field_lines::FieldLines;
pub use http::{HttpAccess, HttpContent, HttpContents, HttpEntry, HttpRequest, UrlPolicy};
pub use jsonpath::{InvalidJsonPath, JsonPath};
pub use object::Object;
pub use objects::{Difference, Objects};
pub use packed::{Interner, Packed, write_packed_json};
pub use raw::{Extent, RawChange, RawKey, RawObject, Transcript};
pub use resource::{WatchedResource, api_group};
pub use selector::{FieldSelector, InvalidSelector, LabelSelector};
pub use snapshot::{Changes, Presence, Read, ReadError, Selection, Snapshot, Stamp};
pub use store::{Changed, Overlay, Store, UnknownResource};
pub use yaml::{InvalidDocument, parse_yaml};
