//! Lease-based leader election with a fencing epoch for each term.
//!
//! A term begins with one optimistic write that acquires the Lease *and* records the term's epoch. The epoch is higher
//! than any that was recorded or that an agent has seen. After the first apply of a term, an agent therefore rejects
//! all earlier terms, regardless of clock skew.
//!
//! A Lease expires when it has not changed for its stated duration, measured on the local monotonic clock. The wall
//! clock is used only for the timestamps written to the Lease.
//!
//! An election with the same identity as the holder takes over the Lease immediately and starts a new term. This lets
//! the next iteration in the same process continue without a gap in leadership. Its predecessor exits without releasing
//! the Lease.
//!
//! `kube-lease-manager`, `kube-leader-election` and `kubert` are not used, because they cannot write an epoch together
//! with the Lease.

mod lease;
mod observe;
mod term;

use std::{fmt, sync::Arc, time::Duration, time::SystemTime};

use http::Method;
use k8s_openapi::{api::coordination::v1::Lease, apimachinery::pkg::apis::meta::v1::MicroTime, jiff::Timestamp};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

use crate::{Api, ApiError, Jitter, MalformedResponse};

use lease::{Claim, LeaseExt};
use observe::Observer;
use term::{Term, TermLost};

pub use lease::FENCING_EPOCH;

/// The Lease, identity and timing of an election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElectionSettings {
    pub namespace: String,
    /// The name of the Lease.
    pub name: String,
    /// An identity that is unique to this process, such as the pod name.
    pub identity: Arc<str>,
    /// How long followers wait for a renewal before they take over. Default: 12 s.
    pub lease_duration: Duration,
    /// How long a leader tries to renew before it steps down. Capped at two thirds of the lease duration, because
    /// followers count from when they saw the last renewal. Default: 8 s.
    pub renew_deadline: Duration,
    /// How often the leader renews, and how often a follower without a watch polls. Capped at a quarter of the renew
    /// deadline. Default: 2 s.
    pub retry_period: Duration,
}

/// The role of this process in the election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Leadership {
    /// Another process is the leader, or there is no leader.
    Follower { holder: Option<Arc<str>> },
    /// This process is the leader, and its epoch is recorded in the Lease.
    Leader { epoch: u64 },
}

/// An injectable wall clock.
#[derive(Clone)]
pub struct ElectionClock(Arc<dyn Fn() -> SystemTime + Send + Sync>);

/// The action to take on the Lease when an election stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopMode {
    /// Release the Lease, so that another replica can take over immediately.
    Release,
    /// Keep the Lease for a successor with the same identity.
    Keep,
}

/// The reason why an election stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionExit {
    /// The caller stopped it.
    Stopped(StopMode),
    /// A successor with the same identity took over the Lease.
    Superseded,
}

/// The task that runs an election.
pub struct Election {
    api: Api,
    settings: ElectionSettings,
    clock: ElectionClock,
    jitter: Jitter,
    leadership: watch::Sender<Leadership>,
    lease_error: watch::Sender<LeaseError>,
    agent_epoch: watch::Receiver<u64>,
    /// The highest epoch read from or written to the Lease, remembered in case the Lease is deleted.
    highest_epoch: u64,
    stop_mode: watch::Receiver<Option<StopMode>>,
}

/// The current error from reading or writing the Lease, if any.
pub type LeaseError = Option<Arc<ApiError>>;

/// A handle for observing and stopping an election.
pub struct Candidate {
    leadership: watch::Receiver<Leadership>,
    lease_error: watch::Receiver<LeaseError>,
    agent_epoch: watch::Sender<u64>,
    stop_mode: watch::Sender<Option<StopMode>>,
}

// === impl ElectionSettings ===

impl ElectionSettings {
    /// Creates settings with the default timing.
    pub fn new(namespace: impl Into<String>, name: impl Into<String>, identity: impl Into<Arc<str>>) -> Self {
        Self {
            namespace: namespace.into(),
            name: name.into(),
            identity: identity.into(),
            lease_duration: Duration::from_secs(12),
            renew_deadline: Duration::from_secs(8),
            retry_period: Duration::from_secs(2),
        }
    }

    /// Clamps the timing, so that there are never two leaders and a failed renewal can be retried.
    fn clamped(mut self) -> Self {
        self.renew_deadline = self.renew_deadline.min(self.lease_duration * 2 / 3);
        self.retry_period = self.retry_period.min(self.renew_deadline / 4);
        self
    }

    /// Returns the timeout for one request, which leaves time for one retry before the renew deadline. With a shorter
    /// one, no renewal would succeed while the API server is slow.
    fn request_timeout(&self) -> Duration {
        self.renew_deadline / 2
    }
}

// === impl ElectionClock ===

impl ElectionClock {
    pub fn new(now: impl Fn() -> SystemTime + Send + Sync + 'static) -> Self {
        Self(Arc::new(now))
    }

    fn now(&self) -> MicroTime {
        MicroTime(Timestamp::try_from((self.0)()).unwrap_or(Timestamp::UNIX_EPOCH))
    }
}

impl fmt::Debug for ElectionClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ElectionClock")
    }
}

// === impl Candidate ===

impl Candidate {
    /// Subscribes to leadership changes. The epoch increases within a term if agents have seen a higher one.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    pub fn lease_error(&self) -> watch::Receiver<LeaseError> {
        self.lease_error.clone()
    }

    /// Records an epoch that an agent has seen. A leader whose epoch is not higher moves to a higher one immediately.
    /// Otherwise agents would reject it forever after the Lease was deleted.
    pub fn observe_agent_epoch(&self, epoch: u64) {
        self.agent_epoch.send_if_modified(|agent_epoch| {
            let higher = epoch > *agent_epoch;
            *agent_epoch = epoch.max(*agent_epoch);
            higher
        });
    }

    /// Stops the election. Only the first call has an effect.
    pub fn end(&self, stop_mode: StopMode) {
        self.stop_mode.send_if_modified(|current| {
            let first = current.is_none();
            current.get_or_insert(stop_mode);
            first
        });
    }
}

// === impl Election ===

impl Election {
    pub fn new(api: Api, settings: ElectionSettings, clock: ElectionClock, jitter: Jitter) -> (Self, Candidate) {
        let (leadership, leadership_receiver) = watch::channel(Leadership::Follower { holder: None });
        let (lease_error, lease_error_receiver) = watch::channel(None);
        let (agent_epoch_sender, agent_epoch) = watch::channel(0);
        let (stop_sender, stop_mode) = watch::channel(None);
        let candidate = Candidate {
            leadership: leadership_receiver,
            lease_error: lease_error_receiver,
            agent_epoch: agent_epoch_sender,
            stop_mode: stop_sender,
        };
        let settings = settings.clamped();
        (
            Self {
                api,
                settings,
                clock,
                jitter,
                leadership,
                lease_error,
                agent_epoch,
                highest_epoch: 0,
                stop_mode,
            },
            candidate,
        )
    }

    /// Runs until the election is stopped or a successor takes over the Lease. Dropping the [`Candidate`] keeps the
    /// Lease. A release also covers a Lease that a predecessor with the same identity kept.
    pub async fn run(mut self) -> ElectionExit {
        let mut stop_mode = self.stop_mode.clone();
        loop {
            let mut term = tokio::select! {
                biased;
                stop_request = stop_request(&mut stop_mode) => {
                    if stop_request == StopMode::Release {
                        self.release_if_held().await;
                    }
                    return ElectionExit::Stopped(stop_request);
                }
                term = self.campaign() => term,
            };
            let stop_request = tokio::select! {
                biased;
                stop_request = stop_request(&mut stop_mode) => stop_request,
                lost = self.lead(&mut term) => {
                    let holder = lost.holder();
                    self.become_follower(holder);
                    if matches!(lost, TermLost::Superseded) {
                        return ElectionExit::Superseded;
                    }
                    continue;
                }
            };
            // Step down before releasing, so that this process stops acting before another one starts.
            self.become_follower((stop_request == StopMode::Keep).then(|| Arc::clone(&self.settings.identity)));
            if stop_request == StopMode::Release {
                self.release(term).await;
            }
            return ElectionExit::Stopped(stop_request);
        }
    }

    /// Waits until the Lease is free and acquires it.
    async fn campaign(&mut self) -> Term {
        let mut observer = Observer::new(&self.api, &self.settings);
        // The last observed Lease, and when it was last seen to change.
        let mut last: Option<(Option<Lease>, Instant)> = None;
        loop {
            let expiry = last
                .as_ref()
                .and_then(|(lease, since)| Some(*since + lease.as_ref()?.duration()?));
            let lease = tokio::select! {
                observed = observer.next() => match observed {
                    Ok(lease) => lease,
                    Err(error) => {
                        self.set_lease_error(Some(error));
                        sleep(self.jitter.at_least(0.5, self.settings.retry_period)).await;
                        continue;
                    }
                },
                () = sleep_until_opt(expiry) => {
                    let (lease, _) = last.clone().expect("only an observed lease can expire");
                    tracing::info!(holder = ?lease.as_ref().and_then(LeaseExt::holder), "the lease expired");
                    match self.acquire(lease, &mut observer).await {
                        Ok(term) => return term,
                        // The next observation shows the winner.
                        Err(AcquireError::Race) => last = None,
                        // The Lease stays expired until the server reports otherwise.
                        Err(AcquireError::Api) => {}
                    }
                    continue;
                }
            };
            self.set_lease_error(None);
            self.highest_epoch = self.highest_epoch.max(lease.as_ref().map_or(0, LeaseExt::epoch));
            let holder = lease.as_ref().and_then(LeaseExt::holder).map(Arc::<str>::from);
            let was_held = last.as_ref().is_some_and(|(lease, _)| lease.is_some());
            self.become_follower(holder.clone());
            if lease.is_none() && was_held {
                // The Lease was deleted. Give a live holder time to recreate it.
                sleep(self.jitter.at_least(0.5, self.settings.retry_period / 2)).await;
                last = Some((None, Instant::now()));
                observer.reset();
                continue;
            }
            if holder.as_ref().is_none_or(|holder| *holder == self.settings.identity) {
                if let Ok(term) = self.acquire(lease, &mut observer).await {
                    return term;
                }
                last = None;
                continue;
            }
            let renewed = last
                .as_ref()
                .is_none_or(|(before, _)| !same_claim(before.as_ref(), lease.as_ref()));
            let since = last.filter(|_| !renewed).map_or_else(Instant::now, |(_, since)| since);
            last = Some((lease, since));
        }
    }

    /// Makes one attempt to acquire the Lease. A failure resets the observer.
    async fn acquire(&mut self, lease: Option<Lease>, observer: &mut Observer) -> Result<Term, AcquireError> {
        let sent = Instant::now();
        let agent_epoch = self.highest_epoch.max(*self.agent_epoch.borrow());
        let claim = Claim::new(lease.as_ref(), &self.settings, self.clock.now(), agent_epoch);
        let method = if lease.is_some() { Method::PUT } else { Method::POST };
        match self.write(method, &claim.lease).await {
            Ok(lease) => {
                self.set_lease_error(None);
                self.highest_epoch = claim.epoch;
                tracing::info!(identity = %self.settings.identity, epoch = claim.epoch, "leading");
                Ok(Term {
                    lease,
                    epoch: claim.epoch,
                    renewed: sent,
                })
            }
            Err(error) => {
                observer.reset();
                // A 404 when creating the Lease is not a race: it means that the namespace does not exist.
                let raced = error.is_conflict() || (lease.is_some() && error.is_not_found());
                let failure = if raced { AcquireError::Race } else { AcquireError::Api };
                let delay = match failure {
                    AcquireError::Race => self.settings.retry_period / 50,
                    AcquireError::Api => self.settings.retry_period / 2,
                };
                if failure == AcquireError::Api {
                    self.set_lease_error(Some(error));
                }
                sleep(self.jitter.at_least(0.5, delay)).await;
                Err(failure)
            }
        }
    }

    fn become_follower(&self, holder: Option<Arc<str>>) {
        let next = Leadership::Follower { holder };
        self.leadership.send_if_modified(|leadership| {
            let changed = *leadership != next;
            *leadership = next;
            changed
        });
    }

    fn set_lease_error(&self, failure: Option<ApiError>) {
        if let Some(failure) = &failure {
            let error: &(dyn std::error::Error + 'static) = failure;
            let namespace = &self.settings.namespace;
            let name = &self.settings.name;
            tracing::warn!(%namespace, %name, error, "failed to read or write the lease");
        }
        self.lease_error.send_if_modified(|lease_error| {
            let changed = lease_error.is_some() || failure.is_some();
            *lease_error = failure.map(Arc::new);
            changed
        });
    }

    async fn read(&self) -> Result<Option<Lease>, ApiError> {
        observe::read(&self.api, &self.settings).await
    }

    async fn write(&self, method: Method, lease: &Lease) -> Result<Lease, ApiError> {
        let uri = match method {
            Method::POST => observe::leases(&self.settings),
            _ => observe::path(&self.settings),
        };
        let body = serde_json::to_vec(lease).expect("a Lease is always serializable");
        let request_timeout = self.settings.request_timeout();
        let written = timeout(request_timeout, self.api.write(method, &uri, body)).await;
        let written = written.map_err(|_| ApiError::TimedOut(request_timeout))??;
        Ok(serde_json::from_slice(&written).map_err(MalformedResponse::Json)?)
    }
}

/// The reason why the Lease was not acquired.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AcquireError {
    /// Another candidate changed the Lease first.
    Race,
    Api,
}

/// Compares only the specs, so that renewals count as changes but metadata writes do not.
fn same_claim(a: Option<&Lease>, b: Option<&Lease>) -> bool {
    a.map(|lease| &lease.spec) == b.map(|lease| &lease.spec)
}

/// Waits for a request to stop. Dropping the [`Candidate`] counts as a request to stop and keep the Lease.
async fn stop_request(stop_mode: &mut watch::Receiver<Option<StopMode>>) -> StopMode {
    match stop_mode.wait_for(Option::is_some).await {
        Ok(stop_mode) => (*stop_mode).unwrap_or(StopMode::Keep),
        Err(_) => StopMode::Keep,
    }
}

async fn sleep_until_opt(instant: Option<Instant>) {
    match instant {
        Some(instant) => tokio::time::sleep_until(instant).await,
        None => std::future::pending().await,
    }
}

/// Returns true if an identity other than `settings.identity` holds the Lease and, by the wall clock, it has not
/// expired.
///
/// # Errors
///
/// Fails if the Lease cannot be read.
pub async fn is_held_by_another(
    api: &Api,
    settings: &ElectionSettings,
    clock: &ElectionClock,
) -> Result<bool, ApiError> {
    let lease = observe::read(api, settings).await?;
    Ok(lease.is_some_and(|lease| {
        let renewed = lease.spec.as_ref().and_then(|spec| spec.renew_time.clone());
        let end = renewed
            .zip(lease.duration())
            .and_then(|(renewed, duration)| renewed.0.checked_add(duration).ok());
        let holder = lease.holder();
        holder.is_some_and(|holder| *holder != *settings.identity) && end.is_some_and(|end| end > clock.now().0)
    }))
}

#[cfg(test)]
mod tests;
