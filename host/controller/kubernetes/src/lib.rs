//! Access to the Kubernetes API server: discovery, lists and watches, and leader election.
//!
//! [`connect`] creates a client. [`Source`] watches a set of resources and delivers changes in the store's format.
//! [`Election`] holds a Lease and the fencing epoch of its term. [`Objects`] reads and writes individual objects. The
//! controller decides what the objects mean.
//!
//! ```text
//! WatchRequest ──► discovery ──► list ──► watch ──► Update {resource, changes} ──► Store::apply
//!                      ▲          ▲         │
//!                 CRD change      └─────────┘ on 410 Gone, after a backoff; the last good objects are kept
//!
//! Lease ◄──► Election ──► watch::Receiver<Leadership>
//! ```
//!
//! Every request has a timeout, every body has a size limit, and every failed request is followed by a backoff.

#![forbid(unsafe_code)]

pub mod kinds;
#[cfg(feature = "testing")]
pub mod testing;

mod client;
mod crd_watch;
mod decode;
mod discovery;
mod election;
mod error;
mod list_watch;
mod objects;
mod pager;
mod request;
mod source;
mod transport;
mod version;
mod watch_cache;

pub use client::{ClusterAccess, ConnectError, InCluster, connect};
pub use decode::MalformedResponse;
pub use discovery::{Discovery, ServedResource};
pub use election::{
    Candidate, Election, ElectionClock, ElectionExit, ElectionSettings, FENCING_EPOCH, Leadership, LeaseError,
    StopMode, is_held_by_another,
};
pub use error::{ApiError, ErrorResponse};
pub use haptic_util::{Backoff, BackoffState, Jitter};
pub use kube::Client;
pub use objects::{DeletePreconditions, Deletion, FIELD_MANAGER, ListContent, MAX_REQUEST_BYTES, Objects};
pub use request::{Content, WatchRequest};
pub use source::{Effect, ResourceState, Source, SourceSettings, States, Update, WatchTaskFailed};
pub use transport::{Api, Limits};
pub use version::ResourceVersion;
