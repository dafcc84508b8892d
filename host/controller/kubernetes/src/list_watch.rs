//! The list and watch loop for one scope.
//!
//! A list is accepted only if it is complete and not older than the cached state. An interrupted watch resumes from the
//! last seen resource version. Only an expired version or an unreadable response forces a relist. Failures are retried
//! with backoff, and the last good objects are kept meanwhile.
//!
//! An API server that was restored from a backup blocks until it reaches the requested version. After a timeout or a
//! quiet period, the loop therefore checks the server's current version.
//!
//! `kube-runtime` is not used, because it does not limit the size of a response, detect an etcd restore, or follow a
//! change of the served versions.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::{
    Api, ApiError, BackoffState, ErrorResponse, ResourceVersion,
    decode::{Decoder, Event, read_event, read_page},
    pager::Pager,
    request::WatchScope,
    source::{SourceClosed, UpdateSink},
    transport::Lines,
    watch_cache::{PendingList, WatchCache, WatchEvent},
};

pub(crate) struct ListWatch {
    api: Api,
    scope: WatchScope,
    decoder: Decoder,
    cache: WatchCache,
    backoff: BackoffState,
    sink: UpdateSink,
    /// Whether the cache reflects a complete list of this scope.
    listed: bool,
    /// Whether this scope has ever been listed.
    ever_listed: bool,
    /// Whether the server may have been restored to a state older than the cache.
    suspect_restore: bool,
    streaming: Streaming,
}

/// The reason why the loop exited.
#[derive(Debug)]
pub(crate) enum ListWatchExit {
    /// The server does not currently serve the resource.
    NotServed,
    /// The receiver was dropped.
    Closed,
}

/// Whether to use streaming lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Streaming {
    Yes,
    /// The last streaming list failed, so the next list is paginated.
    Failed,
    No,
}

/// Whether a list is requested in pages.
#[derive(Clone, Copy)]
enum Pagination {
    Pages,
    OneResponse,
}

/// A list that was received in full.
struct CompleteList {
    listing: PendingList,
    version: ResourceVersion,
}

/// The reason why a list or watch stopped.
enum Stop {
    Error(ApiError),
    Closed,
}

// === impl ListWatch ===

impl ListWatch {
    /// Creates the loop. `cache` holds the objects delivered so far, possibly from another API version of the resource.
    pub(crate) fn new(api: Api, scope: WatchScope, cache: WatchCache, backoff: BackoffState, sink: UpdateSink) -> Self {
        let decoder = Decoder::new(scope.served.clone(), scope.extent).with_body_limit(scope.body_limit());
        Self {
            api,
            scope,
            decoder,
            cache,
            backoff,
            sink,
            listed: false,
            ever_listed: false,
            suspect_restore: false,
            streaming: Streaming::Yes,
        }
    }

    pub(crate) fn namespace(&self) -> Option<&str> {
        self.scope.namespace.as_deref()
    }

    pub(crate) fn into_cache(self) -> WatchCache {
        self.cache
    }

    /// Delivers changes until the resource is no longer served. Cancel safe, and may be called again.
    pub(crate) async fn run(&mut self) -> ListWatchExit {
        let mut lines = None;
        loop {
            let stop = match self.run_once(lines.take()).await {
                Ok(open) => {
                    lines = open;
                    continue;
                }
                Err(Stop::Closed) => return ListWatchExit::Closed,
                Err(Stop::Error(error)) => error,
            };
            let not_served = stop.is_not_found();
            if needs_list(&stop) {
                self.listed = false;
            }
            // If the restore check itself failed, skip it next time: a list or watch may still succeed.
            self.suspect_restore = !self.suspect_restore && may_be_restored(&stop);
            let delay = self.backoff.next_delay(Some(&stop));
            self.sink.api_error(self.scope.namespace.as_ref(), stop, delay);
            sleep(delay).await;
            if not_served {
                return ListWatchExit::NotServed;
            }
        }
    }

    /// Lists if necessary, and otherwise watches. Returns the watch that a streaming list leaves open.
    async fn run_once(&mut self, open: Option<Lines>) -> Result<Option<Lines>, Stop> {
        if self.suspect_restore {
            self.detect_restore().await?;
        }
        if !self.listed {
            return self.list().await;
        }
        let started = Instant::now();
        match self.watch(open).await {
            // Without bookmarks, the version of a quiet resource expires in normal operation.
            Err(Stop::Error(error)) if error.is_gone() => {
                tracing::debug!(resource = %self.sink.resource(), %error, "the watch has expired; relisting");
                self.listed = false;
            }
            ended => ended?,
        }
        // The server normally closes a watch at its timeout. Back off if it closes early, to avoid a busy loop.
        if started.elapsed() < self.api.limits().watch / 2 {
            sleep(self.backoff.next_delay(None)).await;
        } else {
            self.backoff.reset();
        }
        Ok(None)
    }

    /// Fetches the server's current resource version. If it is older than the cached one, the server was restored.
    async fn detect_restore(&mut self) -> Result<(), ApiError> {
        let uri = self.scope.page(&ResourceVersion::unknown(), Some(1), None);
        let body = self.api.get(&uri, self.scope.accept_page()).await?;
        let newest = read_page(&body, self.decoder.served())?.version;
        if newest.is_older_than(self.cache.version()) {
            let resource = self.sink.resource();
            let cache = self.cache.version();
            tracing::warn!(%resource, %cache, %newest, "the API server was restored to an older state; relisting");
            self.cache.forget_version();
            self.listed = false;
        }
        self.suspect_restore = false;
        Ok(())
    }

    async fn list(&mut self) -> Result<Option<Lines>, Stop> {
        let api = self.api.clone();
        let permit = api.list_permit().await;
        let (complete, lines) = self.complete_list().await?;
        // Release the permit first, so that waiting for channel capacity does not block other lists.
        drop(permit);
        self.apply_list(complete).await?;
        Ok(lines)
    }

    /// Fetches a complete list. Also returns the watch that a streaming list leaves open.
    ///
    /// Any failure of a streaming list leads to a paginated list. For example, an API server whose etcd cannot report
    /// progress rejects every streaming list with 500.
    async fn complete_list(&mut self) -> Result<(CompleteList, Option<Lines>), ApiError> {
        loop {
            let mut forbidden = None;
            if self.streaming == Streaming::Yes {
                let error = match self.streaming_list().await {
                    Ok((complete, lines)) => return Ok((complete, Some(lines))),
                    Err(error) => error,
                };
                self.streaming = if error.is_unsupported() {
                    Streaming::No
                } else {
                    Streaming::Failed
                };
                if !error.is_rejected_without_delay() {
                    // The paginated list follows after the backoff.
                    return Err(error);
                }
                tracing::debug!(resource = %self.sink.resource(), %error, "the server rejected a streaming list; using a paginated list");
                forbidden = error.is_forbidden().then_some(error);
            }
            let listed = self.paged_list().await;
            if self.streaming == Streaming::Failed {
                self.streaming = Streaming::Yes;
            }
            match listed {
                Ok(complete) => return Ok((complete, None)),
                Err(error) if error.is_unsupported() && self.scope.drop_custom_field_selectors() => {
                    tracing::debug!(resource = %self.sink.resource(), %error, "the server rejected the field selector; filtering locally");
                    // The server rejected the field selector, so it may support streaming lists after all.
                    self.streaming = Streaming::Yes;
                }
                // Report a missing `watch` permission first, because `list` alone is never enough.
                Err(error) if error.is_forbidden() => return Err(forbidden.unwrap_or(error)),
                Err(error) => return Err(error),
            }
        }
    }

    async fn streaming_list(&mut self) -> Result<(CompleteList, Lines), ApiError> {
        let limits = *self.api.limits();
        let uri = self.scope.streaming_list(&self.min_version(), self.watch_timeout());
        let deadline = Instant::now() + limits.streaming_list;
        let mut lines = self.api.lines(&uri, self.scope.accept_watch()).await?;
        let mut listing = PendingList::default();
        loop {
            let line = timeout_at(deadline, lines.next()).await;
            let line = line.map_err(|_| ApiError::TimedOut(limits.streaming_list))??;
            let line = line.ok_or(ApiError::TruncatedList)?;
            match read_event(&line, self.decoder.served())? {
                Event::Upsert(object) => listing.add(self.decoder.object(object)?, &self.cache),
                Event::Delete(object) => listing.remove(&self.decoder.key(&object)?),
                Event::Bookmark {
                    version,
                    ends_initial_events: true,
                } => {
                    return Ok((CompleteList { listing, version }, lines));
                }
                Event::Bookmark { .. } => {}
                Event::Error(status) => return Err(ApiError::Rejected(status.into())),
            }
        }
    }

    async fn paged_list(&mut self) -> Result<CompleteList, ApiError> {
        match self.pages(Pagination::Pages).await {
            // The first page's version expired before the last page arrived. Retry without pagination.
            Err(ApiError::TruncatedList) => match self.pages(Pagination::OneResponse).await {
                // The size is not the cause: the next attempt uses pages again.
                Err(ApiError::TooLarge { .. }) => Err(ApiError::TruncatedList),
                done => done,
            },
            done => done,
        }
    }

    async fn pages(&mut self, pagination: Pagination) -> Result<CompleteList, ApiError> {
        let mut listing = PendingList::default();
        let mut version = None;
        let mut next: Option<String> = None;
        let mut pager = Pager::new(&self.api);
        let scope = &self.scope;
        let min_version = self.min_version();
        loop {
            let uri = |limit| scope.page(&min_version, limit, next.as_deref());
            let response = match pagination {
                Pagination::Pages => pager.get(|limit| uri(Some(limit)), scope.accept_page()).await,
                Pagination::OneResponse => self.api.get(&uri(None), scope.accept_page()).await,
            };
            let body = response.map_err(|error| match error {
                gone if gone.is_gone() && next.is_some() => ApiError::TruncatedList,
                other => other,
            })?;
            let page = read_page(&body, self.decoder.served())?;
            for item in page.items {
                listing.add(self.decoder.object(item)?, &self.cache);
            }
            if *version.get_or_insert_with(|| page.version.clone()) != page.version {
                // Pages from different versions do not form a consistent list.
                return Err(ApiError::TruncatedList);
            }
            next = page.next;
            if next.is_none() {
                return Ok(CompleteList {
                    listing,
                    version: page.version,
                });
            }
        }
    }

    /// Delivers a complete list, or rejects it if it is older than the cache.
    async fn apply_list(&mut self, CompleteList { listing, version }: CompleteList) -> Result<(), Stop> {
        self.cache.check_list_version(&version)?;
        // No `await` may follow this one, so that the cache always matches what was delivered.
        let delivery = self.sink.reserve().await?;
        let objects = listing.len();
        let changes = self.cache.replace(listing, &version);
        self.listed = true;
        self.ever_listed = true;
        tracing::debug!(resource = %delivery.resource(), objects, changes = changes.len(), %version, "listed");
        delivery.list(self.scope.namespace.as_ref(), changes);
        Ok(())
    }

    async fn watch(&mut self, open: Option<Lines>) -> Result<(), Stop> {
        let limits = *self.api.limits();
        let mut lines = match open {
            Some(lines) => lines,
            None => {
                let uri = self.scope.watch(self.cache.version(), self.watch_timeout());
                let lines = self.api.lines(&uri, self.scope.accept_watch()).await?;
                self.sink.recovered(self.scope.namespace.as_ref());
                lines
            }
        };
        loop {
            let Ok(next) = timeout(limits.idle, lines.next()).await else {
                // A server need not send bookmarks. The restore check shows whether it still responds.
                tracing::debug!(resource = %self.sink.resource(), "the watch is quiet; reopening it");
                self.suspect_restore = true;
                return Ok(());
            };
            let Some(line) = next? else { return Ok(()) };
            let mut events = Vec::new();
            let mut read = self.read(&line, &mut events);
            // Batch the events that have already arrived into one update.
            while read.is_ok()
                && events.len() < MAX_EVENTS_PER_UPDATE
                && let Some(line) = lines.next_buffered()
            {
                read = self.read(&line, &mut events);
            }
            if !events.is_empty() {
                self.backoff.reset();
                let delivery = self.sink.reserve().await?;
                delivery.increment(self.cache.apply_events(events));
            }
            read?;
        }
    }

    fn read(&mut self, line: &[u8], events: &mut Vec<WatchEvent>) -> Result<(), ApiError> {
        let event = read_event(line, self.decoder.served())?;
        events.push(WatchEvent::read(event, &mut self.decoder)?);
        Ok(())
    }

    /// Returns the minimum resource version for a list. A version cached from another API version is not used, so the
    /// server returns its latest state.
    fn min_version(&self) -> ResourceVersion {
        if self.ever_listed {
            self.cache.version().clone()
        } else {
            ResourceVersion::unknown()
        }
    }

    /// Returns a jittered watch timeout, so that watches opened together do not close together.
    fn watch_timeout(&self) -> Duration {
        self.backoff.jitter().at_least(0.75, self.api.limits().watch)
    }
}

/// Returns true if resuming from the last version cannot succeed.
fn needs_list(error: &ApiError) -> bool {
    error.is_gone()
        || error.is_unsupported()
        || matches!(
            error,
            ApiError::MalformedResponse(_) | ApiError::TooLarge { .. } | ApiError::ObjectTooLarge { .. }
        )
}

/// Returns true if a restored server could cause this error, by waiting for the cached version or by listing an older
/// one.
fn may_be_restored(error: &ApiError) -> bool {
    matches!(
        error,
        ApiError::TimedOut(_) | ApiError::StaleList { .. } | ApiError::Rejected(ErrorResponse { code: 504, .. })
    )
}

// === impl Stop ===

impl From<ApiError> for Stop {
    fn from(error: ApiError) -> Self {
        Self::Error(error)
    }
}

impl From<SourceClosed> for Stop {
    fn from(_: SourceClosed) -> Self {
        Self::Closed
    }
}

/// The maximum number of events per update, so that a long backlog does not starve the receiver.
const MAX_EVENTS_PER_UPDATE: usize = 1000;
