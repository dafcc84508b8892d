//! The types that all stages share, and the traits through which crates call each other.
//!
//! This crate defines identities ([`Digest`], [`PlanId`], [`ObjectRef`]), render output ([`Rendered`], [`Plan`]), diff
//! results ([`Op`], [`Verdict`]), diagnostics ([`Finding`]) and the traits that a plugin host implements ([`traits`]).
//! It performs no I/O, generates no HAProxy text, and uses neither a Kubernetes client nor a template engine. Every
//! other crate depends on it, and it depends on none of them.

pub mod host_names;
pub mod profile;
pub mod servers;
pub mod syntax;
pub mod traits;
pub mod translation;

mod content;
mod declared;
pub mod detail;
mod digest;
mod field_path;
mod file;
mod file_summary;
mod finding;
mod guards;
mod object;
mod op;
mod plan;
mod rendered;
mod rules;
mod set_hash;
mod shared_list;
mod version;

pub use content::{Content, Splice};
pub use declared::{Declarations, DeclaredObject, DeclaredStatus, ObjectKey, StatusLayer, StatusPhase, StatusSubject};
pub use digest::{Digest, Framer, InvalidDigest, PlanId, count_hashed_bytes};
pub use field_path::field_segments;
pub use file::{File, FileKind, FilePath, FileSet, InvalidFilePath};
pub use file_summary::FileSummary;
pub use finding::{Finding, FindingCode, FindingReference, Severity, SourceLocation};
pub use guards::{BackendServers, GuardChanges, MapKeys};
pub use object::ObjectRef;
pub use op::{Mode, Op, Reason, ReasonCode, ServerFault, ServerState, Verdict};
pub use plan::{
    BackendNames, BackendRecord, BindRecord, CHANGED_ROUTES_PATH, CONFIG_PATH, CrtListEntry, Entries, FileRecord,
    Keyword, MapEntry, PLAN_SCHEMA_VERSION, Plan, ProfileRecord, ProxyMode, ROUTES_PATH, SectionKind, SectionRecord,
    ServerAddress, ServerRecord,
};
pub use rendered::{
    CompiledModule, DeclaredPart, EntryPart, ModuleCode, Origin, OutputOwners, Rendered, RequestModules, ServerLines,
    SourceMap, SourceSpans,
};
pub use rules::{
    HOST_OWNERS_MAP, LISTS_ROUTES_SETTING, RuleException, RuleExceptions, RuleModes, ValidatorRules, ViolationScope,
};
pub use set_hash::SetHash;
pub use shared_list::SharedList;
pub use version::MinorVersion;
