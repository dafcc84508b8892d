//! The last keys of identity providers, which outlast the request host and the agent.
//!
//! Stored keys keep the time of their fetch, so they expire when they would have on the pod that fetched them. A host
//! that receives them still fetches its own at once. Only checks of the same namespace, with the same URL or issuer,
//! use them.

mod errors;
mod wait;

use std::{collections::BTreeMap, fs, path::PathBuf, sync::Arc};

use haptic_agent_api::{KeyExchange, KeyRing, ProviderKeys};
use haptic_model::Digest;
use haptic_request_api::FetchedKeys;
use haptic_util::AtomicFile;
use parking_lot::Mutex;
use tokio::{sync::Notify, task::spawn_blocking};
use tracing::warn;

pub(super) use self::errors::KeyErrors;
use self::wait::KeyWait;
use crate::{AgentError, tree::file_error};

#[derive(Debug)]
pub(crate) struct KeyStore {
    pub(crate) wait: KeyWait,
    /// The directory with one file for each source.
    directory: PathBuf,
    ring: Mutex<KeyRing>,
    changed: Notify,
}

// === impl KeyStore ===

impl KeyStore {
    pub(super) fn open(directory: PathBuf) -> Result<Self, AgentError> {
        fs::create_dir_all(&directory).map_err(file_error("create", &directory))?;
        let entries = fs::read_dir(&directory)
            .map_err(file_error("list", &directory))?
            .flatten();
        let stored = entries
            .filter_map(|entry| serde_json::from_slice(&fs::read(entry.path()).ok()?).ok())
            .collect();
        let store = Self {
            wait: KeyWait::default(),
            directory,
            ring: Mutex::default(),
            changed: Notify::new(),
        };
        store.merge(stored);
        Ok(store)
    }

    /// Stores the controller's keys, and returns the newer ones of this pod.
    pub(crate) fn exchange(&self, KeyExchange { known, keys }: KeyExchange) -> KeyExchange {
        self.merge(keys);
        self.ring
            .lock()
            .message(|keys| known.get(&keys.source).is_none_or(|at| *at < keys.fetched_at_ms))
    }

    pub(super) fn get(&self, source: Digest) -> Option<FetchedKeys> {
        let ProviderKeys {
            fetched_at_ms,
            key_set,
            discovery,
            ..
        } = (**self.ring.lock().get(source)?).clone();
        Some(FetchedKeys {
            source: *source.as_bytes(),
            fetched_at_ms,
            key_set,
            discovery,
        })
    }

    /// Stores the keys that the host has fetched for the sources that have a tenant.
    pub(super) fn add(&self, fetched: Vec<FetchedKeys>, find_tenant: impl Fn(Digest) -> Option<String>) {
        let convert = |FetchedKeys {
                           source,
                           fetched_at_ms,
                           key_set,
                           discovery,
                       }| {
            let source = Digest::from_bytes(source);
            Some(Arc::new(ProviderKeys {
                source,
                tenant: find_tenant(source)?,
                fetched_at_ms,
                key_set,
                discovery,
            }))
        };
        if !fetched.is_empty() {
            self.merge(fetched.into_iter().filter_map(convert).collect());
        }
    }

    /// Updates the files after each change.
    pub(super) async fn write_changes(self: Arc<Self>) {
        loop {
            self.changed.notified().await;
            let store = self.clone();
            if let Ok(Err(error)) = spawn_blocking(move || store.write()).await {
                warn!(%error, "could not store the keys of identity providers; they are lost if the agent restarts");
            }
        }
    }

    fn merge(&self, keys: Vec<Arc<ProviderKeys>>) {
        if self.ring.lock().merge(keys) {
            self.changed.notify_one();
        }
    }

    fn write(&self) -> std::io::Result<()> {
        let ring = self.ring.lock().clone();
        let path = |keys: &ProviderKeys| {
            self.directory
                .join(format!("{}-{}.json", keys.source, keys.fetched_at_ms))
        };
        let files: BTreeMap<_, _> = ring.all().map(|keys| (path(keys), keys)).collect();
        for (path, keys) in files.iter().filter(|(path, _)| !path.exists()) {
            AtomicFile::new(path)
                .owner_only()
                .single_writer()
                .write(&serde_json::to_vec(keys)?)?;
        }
        let stored = fs::read_dir(&self.directory)?.flatten().map(|entry| entry.path());
        stored
            .filter(|path| !files.contains_key(path))
            .try_for_each(fs::remove_file)
    }
}
