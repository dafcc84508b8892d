//! Reads and watches the manifest directories.

use std::{path::PathBuf, sync::Arc};

use haptic_stages::events::Change;
use haptic_store::{
    DirectorySource, Notified, RawChange, RawObjects, Scan, SkippedManifest, WatchDirectoryError, Watcher,
};
use thiserror::Error;
use tokio::task::{JoinError, JoinHandle};

#[derive(Clone, Debug)]
pub(super) struct SourceUpdate {
    pub scan: Scan,
    /// The effect of each of the scan's changes.
    pub effects: Vec<Change>,
}

#[derive(Debug, Error)]
pub enum SourceError {
    #[error("failed to watch the manifest directories")]
    Watch(#[from] WatchDirectoryError),
    #[error("the watch of the manifest directories stopped")]
    WatchEnded,
    #[error("the scan of the manifest directories stopped unexpectedly")]
    Read(#[source] JoinError),
}

/// A source that reads manifests from directories.
pub(super) struct Directories {
    /// `None` only while a scan runs on a blocking thread.
    source: Option<DirectorySource>,
    watcher: Option<Watcher>,
    /// The running scan.
    scan: Option<JoinHandle<(DirectorySource, Scan)>>,
    known: RawObjects,
    skipped: Vec<Arc<SkippedManifest>>,
}

// === impl Directories ===

impl Directories {
    /// Opens `dirs`. The last valid objects of each file are saved in `last_good` for the next start.
    pub(super) fn open(dirs: &[PathBuf], last_good: PathBuf) -> Result<Self, haptic_store::OpenDirectoryError> {
        let source = DirectorySource::open(dirs.iter().cloned())?.with_last_good(last_good);
        Ok(Self {
            source: Some(source),
            watcher: None,
            scan: None,
            known: RawObjects::new(),
            skipped: Vec::new(),
        })
    }

    /// Returns all current objects. The changes that [`Self::next`] returns start from them.
    pub(super) async fn first(&mut self) -> Result<SourceUpdate, SourceError> {
        let source = self.source.as_ref().ok_or(SourceError::WatchEnded)?;
        // The watch starts before the scan, so that a change in between is seen twice rather than missed.
        self.watcher = Some(source.watch()?);
        self.run_scan(None).await
    }

    /// Returns the state after the last update, with `changes` as its changes.
    pub(super) fn state(&self, changes: Vec<RawChange>) -> Scan {
        Scan {
            objects: self.known.clone(),
            changes,
            skipped: self.skipped.clone(),
            ..Scan::default()
        }
    }

    /// Returns the state after the last update, in which every object is a change.
    pub(super) fn full_state(&self) -> Scan {
        self.state(self.known.values().cloned().map(RawChange::Upsert).collect())
    }

    /// Waits for the next changes. Cancel-safe.
    pub(super) async fn next(&mut self) -> Result<SourceUpdate, SourceError> {
        if self.scan.is_some() {
            return self.finish_scan().await;
        }
        let watcher = self.watcher.as_mut().ok_or(SourceError::WatchEnded)?;
        let notified = watcher.next().await.ok_or(SourceError::WatchEnded)?;
        self.run_scan(Some(notified)).await
    }

    async fn run_scan(&mut self, notified: Option<Notified>) -> Result<SourceUpdate, SourceError> {
        let mut source = self.source.take().ok_or(SourceError::WatchEnded)?;
        self.scan = Some(tokio::task::spawn_blocking(move || {
            let scan = match notified {
                None => source.scan(),
                Some(notified) => source.rescan(&notified),
            };
            (source, scan)
        }));
        self.finish_scan().await
    }

    /// Waits for the running scan. This also resumes a scan whose caller was cancelled.
    async fn finish_scan(&mut self) -> Result<SourceUpdate, SourceError> {
        let running = self.scan.as_mut().ok_or(SourceError::WatchEnded)?;
        let scanned = running.await;
        self.scan = None;
        let (source, scan) = scanned.map_err(SourceError::Read)?;
        self.source = Some(source);
        let before = std::mem::replace(&mut self.known, scan.objects.clone());
        self.skipped.clone_from(&scan.skipped);

        let effect = |change: &RawChange| match change {
            RawChange::Delete(_) => Change::Removed,
            RawChange::Upsert(object) if before.contains_key(&object.key()) => Change::Changed,
            RawChange::Upsert(_) => Change::Added,
        };
        let effects = scan.changes.iter().map(effect).collect();
        Ok(SourceUpdate { scan, effects })
    }
}
