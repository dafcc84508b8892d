//! Renews a term until leadership is lost.

use std::sync::Arc;

use http::Method;
use k8s_openapi::api::coordination::v1::Lease;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::{
    ApiError,
    election::{
        Election, Leadership,
        lease::{Claim, LeaseExt as _},
        observe::Observer,
    },
};

/// A period of leadership.
pub(super) struct Term {
    /// The Lease as last seen on the server.
    pub(super) lease: Lease,
    pub(super) epoch: u64,
    /// When the last successful write was sent.
    pub(super) renewed: Instant,
}

/// The reason why a term was lost.
pub(super) enum TermLost {
    /// A successor with the same identity started a new term.
    Superseded,
    /// The Lease has another holder, or none.
    Taken(Option<Arc<str>>),
    /// The Lease could not be renewed in time.
    Expired(Arc<str>),
}

// === impl TermLost ===

impl TermLost {
    pub(super) fn holder(&self) -> Option<Arc<str>> {
        match self {
            Self::Superseded => None,
            Self::Taken(holder) => holder.clone(),
            Self::Expired(holder) => Some(Arc::clone(holder)),
        }
    }
}

// === impl Term ===

impl Term {
    fn owns(&self, lease: &Lease) -> bool {
        lease.holder() == self.lease.holder() && lease.acquired() == self.lease.acquired()
    }

    /// Classifies the loss of this term, given a Lease that no longer belongs to it.
    fn lost_to(&self, lease: &Lease) -> TermLost {
        if lease.holder().is_some() && lease.holder() == self.lease.holder() {
            return TermLost::Superseded;
        }
        TermLost::Taken(lease.holder().map(Arc::from))
    }
}

// === impl Election ===

impl Election {
    /// Renews the Lease until the term is lost, keeping `term` in sync with the server.
    pub(super) async fn lead(&mut self, term: &mut Term) -> TermLost {
        self.leadership.send_replace(Leadership::Leader { epoch: term.epoch });
        let mut observer = Observer::new(&self.api, &self.settings);
        let mut next = term.renewed + self.settings.retry_period;
        loop {
            let deadline = term.renewed + self.settings.renew_deadline;
            let epoch = term.epoch;
            tokio::select! {
                // Check the deadline first, so that a hanging request cannot delay stepping down.
                biased;
                () = sleep_until(deadline) => return self.expired(),
                () = epoch_superseded(&mut self.agent_epoch, epoch) => {}
                () = sleep_until(next) => {}
                observed = observer.next() => match observed {
                    Ok(Some(lease)) if term.owns(&lease) => {
                        term.lease = lease;
                        continue;
                    }
                    Ok(Some(lease)) => return term.lost_to(&lease),
                    // The Lease was deleted.
                    Ok(None) => {}
                    Err(error) => {
                        tracing::debug!(%error, "failed to watch the lease");
                        // The next renewal will reveal the state.
                        sleep_until(next.min(deadline)).await;
                    }
                }
            }
            let renewed = timeout_at(deadline, self.renew(term)).await;
            match renewed {
                Err(_) => return self.expired(),
                Ok(Ok(None)) => {
                    self.set_lease_error(None);
                    next = Instant::now() + self.settings.retry_period;
                }
                Ok(Ok(Some(lost))) => return lost,
                Ok(Err(error)) => {
                    self.set_lease_error(Some(error));
                    next = Instant::now() + self.jitter.at_least(0.5, self.settings.retry_period / 2);
                    // Wait, because an earlier renewal would most likely fail too.
                    sleep_until(next.min(deadline)).await;
                }
            }
            self.highest_epoch = self.highest_epoch.max(term.epoch);
            if term.epoch != epoch {
                tracing::info!(from = epoch, to = term.epoch, "agents have seen a higher epoch");
                self.leadership.send_replace(Leadership::Leader { epoch: term.epoch });
            }
        }
    }

    /// Releases the Lease on a best-effort basis. If this fails, the Lease simply expires.
    pub(super) async fn release(&self, mut term: Term) {
        for _ in 0..2 {
            let released = Claim::released(&term.lease, self.clock.now(), term.epoch);
            match self.write(Method::PUT, &released).await {
                Ok(_) => return,
                Err(error) if error.is_conflict() => match self.read().await {
                    Ok(Some(lease)) if term.owns(&lease) => term.lease = lease,
                    _ => return,
                },
                Err(error) => return self.set_lease_error(Some(error)),
            }
        }
    }

    /// Releases a Lease that this identity holds without leading. A predecessor may have kept it, or a cancelled write
    /// may have acquired it.
    pub(super) async fn release_if_held(&self) {
        match self.read().await {
            Ok(Some(lease)) if lease.holder() == Some(&*self.settings.identity) => {
                let epoch = lease.epoch();
                self.release(Term {
                    lease,
                    epoch,
                    renewed: Instant::now(),
                })
                .await;
            }
            Ok(_) => {}
            Err(error) => self.set_lease_error(Some(error)),
        }
    }

    /// Renews the term. Raises the epoch if agents have seen an equal or higher one.
    async fn renew(&self, term: &mut Term) -> Result<Option<TermLost>, ApiError> {
        // A deleted Lease is recreated in the same term.
        let mut deleted = false;
        loop {
            let sent = Instant::now();
            let agent_epoch = *self.agent_epoch.borrow();
            let epoch = if agent_epoch >= term.epoch {
                agent_epoch.saturating_add(1)
            } else {
                term.epoch
            };
            let claim = Claim::renewed(&term.lease, &self.settings, self.clock.now(), epoch);
            let written = if deleted {
                self.write(Method::POST, &claim.for_recreation().lease).await
            } else {
                self.write(Method::PUT, &claim.lease).await
            };
            match written {
                Ok(lease) => {
                    *term = Term {
                        lease,
                        epoch,
                        renewed: sent,
                    };
                    return Ok(None);
                }
                Err(error) if error.is_conflict() => match self.read().await? {
                    // An earlier attempt succeeded after all, or another client changed an annotation.
                    Some(lease) if term.owns(&lease) => (term.lease, deleted) = (lease, false),
                    Some(lease) => return Ok(Some(term.lost_to(&lease))),
                    // The Lease was deleted. The server reports an update of the old version as a conflict.
                    None => deleted = true,
                },
                Err(error) if error.is_not_found() && !deleted => deleted = true,
                Err(error) => return Err(error),
            }
        }
    }

    fn expired(&self) -> TermLost {
        let deadline = self.settings.renew_deadline;
        tracing::warn!(?deadline, "failed to renew the lease in time; stepping down");
        TermLost::Expired(Arc::clone(&self.settings.identity))
    }
}

/// Waits until an agent has seen an epoch equal to or higher than `epoch`.
async fn epoch_superseded(agent_epoch: &mut tokio::sync::watch::Receiver<u64>, epoch: u64) {
    if agent_epoch
        .wait_for(|agent_epoch| *agent_epoch >= epoch && epoch < u64::MAX)
        .await
        .is_err()
    {
        std::future::pending::<()>().await;
    }
}
