//! File system notifications for manifest directories.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use notify::{
    Event, EventKind, RecommendedWatcher, RecursiveMode, Watcher as _,
    event::{AccessKind, AccessMode, CreateKind, ModifyKind, RenameMode},
};
use thiserror::Error;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until},
};
use tracing::warn;

use super::tree::is_manifest;

/// The paths that may have changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notified {
    /// These paths, recursively.
    Paths(BTreeSet<PathBuf>),
    /// Any path, because notifications were lost.
    Everything,
}

/// A file system watcher. It stops when dropped.
pub struct Watcher {
    events: mpsc::Receiver<Notification>,
    /// The changes that `next` has not returned yet.
    pending: Option<Notified>,
    /// The time of the first change in `pending`.
    pending_since: Instant,
    /// The paths that may be in the middle of a replacement, each with the end of its timeout.
    incomplete: BTreeMap<PathBuf, Instant>,
    /// The scheduled rescans of new directories.
    rescans: BTreeMap<Instant, Notified>,
    /// Whether the channel overflowed and notifications were lost.
    overflowed: Arc<AtomicBool>,
    _inner: RecommendedWatcher,
}

/// A single notification from the watcher thread.
struct Notification {
    notified: Notified,
    kind: EventKind,
}

#[derive(Debug, Error)]
#[error("failed to watch `{path}` for changes; raise fs.inotify.max_user_watches if the limit is reached")]
pub struct WatchDirectoryError {
    path: PathBuf,
    #[source]
    source: notify::Error,
}

/// The capacity of the notification channel. An overflow becomes [`Notified::Everything`].
const CAPACITY: usize = 256;

/// The delays after which a new directory is rescanned. It is reported before it is watched, so writes in between
/// produce no notification. The second rescan covers busy machines.
const RESCAN_DELAYS: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(1)];

/// The maximum wait for a removed file to return, or for a new one to be closed. Git and many editors remove a file
/// before they write it again, and a scan in between would delete its objects. Other changes wait too, so that none
/// overtakes a removal.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_millis(100);

/// The maximum delay of a change while replacements overlap.
const MAX_DELAY: Duration = Duration::from_secs(1);

const NEW_DIRECTORY: EventKind = EventKind::Create(CreateKind::Folder);

// === impl Watcher ===

impl Watcher {
    pub(super) fn start(roots: &[PathBuf], targets: &BTreeSet<PathBuf>) -> Result<Self, WatchDirectoryError> {
        let (sender, events) = mpsc::channel(CAPACITY);
        let overflowed = Arc::new(AtomicBool::new(false));
        let lost = Arc::clone(&overflowed);
        let deliver = move |event: notify::Result<Event>| {
            let Some(notification) = translate(event) else { return };
            if let Err(mpsc::error::TrySendError::Full(_)) = sender.try_send(notification) {
                lost.store(true, Ordering::Release);
            }
        };
        let failed = |path: &PathBuf| {
            let path = path.clone();
            move |source| WatchDirectoryError { path, source }
        };
        let first = roots.first().cloned().unwrap_or_default();
        let mut inner = notify::recommended_watcher(deliver).map_err(failed(&first))?;
        for root in roots {
            inner.watch(root, RecursiveMode::Recursive).map_err(failed(root))?;
        }
        for target in targets {
            inner
                .watch(target, RecursiveMode::NonRecursive)
                .map_err(failed(target))?;
        }
        let pending = None;
        let incomplete = BTreeMap::new();
        let rescans = BTreeMap::new();
        Ok(Self {
            events,
            pending,
            pending_since: Instant::now(),
            incomplete,
            rescans,
            overflowed,
            _inner: inner,
        })
    }

    /// Waits for changes and returns all pending ones, or `None` if the watcher has stopped. Cancel safe.
    pub async fn next(&mut self) -> Option<Notified> {
        loop {
            while let Ok(notification) = self.events.try_recv() {
                self.record(notification);
            }
            if self.overflowed.swap(false, Ordering::Acquire) {
                // The lost notifications may include new directories.
                self.record(Notification {
                    notified: Notified::Everything,
                    kind: NEW_DIRECTORY,
                });
            }
            let now = Instant::now();
            while let Some(rescan) = self.rescans.first_entry().filter(|rescan| *rescan.key() <= now) {
                let notified = rescan.remove();
                self.add_pending(notified);
            }
            let timeout = self
                .incomplete
                .values()
                .max()
                .map(|last| *last.min(&(self.pending_since + MAX_DELAY)));
            if self.pending.is_some() && timeout.is_none_or(|timeout| timeout <= now) {
                self.incomplete.clear();
                return self.pending.take();
            }
            let due = timeout.or(self.rescans.keys().next().copied());
            tokio::select! {
                notification = self.events.recv() => self.record(notification?),
                () = sleep_until(due.unwrap_or(now)), if due.is_some() => {}
            }
        }
    }

    fn record(&mut self, Notification { notified, kind }: Notification) {
        let now = Instant::now();
        match (kind, &notified) {
            (NEW_DIRECTORY, _) => {
                for delay in RESCAN_DELAYS {
                    let earlier = self.rescans.remove(&(now + delay));
                    self.rescans
                        .insert(now + delay, earlier.into_iter().fold(notified.clone(), Notified::and));
                }
            }
            (
                EventKind::Create(_) | EventKind::Remove(_) | EventKind::Modify(ModifyKind::Name(RenameMode::From)),
                Notified::Paths(paths),
            ) => {
                for path in paths {
                    self.incomplete.insert(path.clone(), now + REPLACEMENT_TIMEOUT);
                }
            }
            (EventKind::Access(_) | EventKind::Modify(ModifyKind::Name(_)), Notified::Paths(paths)) => {
                for path in paths {
                    self.incomplete.remove(path);
                }
            }
            _ => {}
        }
        self.add_pending(notified);
    }

    fn add_pending(&mut self, notified: Notified) {
        self.pending = Some(match self.pending.take() {
            Some(pending) => pending.and(notified),
            None => {
                self.pending_since = Instant::now();
                notified
            }
        });
    }
}

// === impl Notified ===

impl Notified {
    /// Merges two notifications.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Paths(mut paths), Self::Paths(more)) => {
                paths.extend(more);
                Self::Paths(paths)
            }
            _ => Self::Everything,
        }
    }
}

fn translate(event: notify::Result<Event>) -> Option<Notification> {
    let event = event.inspect_err(|error| warn!(%error, "directory watch failed; rescanning all files"));
    let Some(Event { kind, paths, .. }) = event.ok().filter(|event| !event.need_rescan()) else {
        return Some(Notification {
            notified: Notified::Everything,
            kind: EventKind::Other,
        });
    };
    match kind {
        // Ignore read access, which scans cause themselves.
        EventKind::Access(access) if access != AccessKind::Close(AccessMode::Write) => None,
        // A write is in progress, so the file may be incomplete. Closing it produces another event.
        EventKind::Modify(ModifyKind::Data(_)) => None,
        // Each of the two names has its own event. If the new one is that of a backup, the old one may return.
        EventKind::Modify(ModifyKind::Name(RenameMode::Both)) if !paths.last().is_some_and(|to| is_manifest(to)) => {
            None
        }
        _ if paths.is_empty() => None,
        _ => Some(Notification {
            notified: Notified::Paths(paths.into_iter().collect()),
            kind,
        }),
    }
}
