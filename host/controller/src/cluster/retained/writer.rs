//! Writes the retained configuration in the background. No deployment waits for it.
//!
//! The first change after a checkpoint marks it as out of date immediately, with one small write. Later changes cost
//! nothing until the next checkpoint is due. A checkpoint is written in the order mark, changed parts, head.

use std::{convert::Infallible, time::Duration};

use haptic_agent_api::BindAddress;
use haptic_kubernetes::{
    Api, ApiError, Backoff, BackoffState, FENCING_EPOCH, Jitter,
    kinds::{LEASE, decode_metadata},
};
use haptic_model::{Digest, PlanId};
use haptic_pipeline::clock::sleep_until_due;
use haptic_stages::checks::used_modules;
use haptic_status::config_state::ConfigOwner;
use tokio::{
    sync::watch,
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};

use crate::cluster::{
    config::watch::ConfigUpdates,
    retained::{
        MAX_PARTS,
        archive::Encoder,
        head::{Checkpoint, Head, Secrets, StoredHead},
    },
    term::{Acknowledged, TermState},
};

/// The interval between checkpoints is this many times the duration of the last one, within the two limits.
const INTERVAL_FACTOR: u32 = 20;
const MIN_INTERVAL: Duration = Duration::from_secs(2);
const MAX_INTERVAL: Duration = Duration::from_secs(30);
/// The time that shutdown waits for the last checkpoint.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct Writer {
    api: Api,
    config_updates: ConfigUpdates,
    state: watch::Receiver<TermState>,
    /// `None` if the Secrets have to be read. A write takes it out, so an error or a cancellation discards it.
    cache: Option<Cache>,
    encoder: Encoder,
    next_checkpoint: Instant,
    too_large: Option<PlanId>,
}

/// The known content of the Secrets.
struct Cache {
    owner: ConfigOwner,
    resync_count: u64,
    stored: StoredHead,
    parts: Vec<Digest>,
    /// A later leader has written the head.
    fenced: bool,
}

impl Writer {
    pub(crate) fn new(api: Api, config_updates: ConfigUpdates, state: watch::Receiver<TermState>) -> Self {
        let (encoder, next_checkpoint) = (Encoder::default(), Instant::now());
        Self { api, config_updates, state, cache: None, encoder, next_checkpoint, too_large: None }
    }

    pub(crate) async fn run(&mut self) -> Infallible {
        let mut failures = BackoffState::new(Backoff::default(), Jitter::random());
        loop {
            match self.sync().await {
                Ok(due) => {
                    failures.reset();
                    tokio::select! {
                        Ok(()) = self.state.changed() => {}
                        () = sleep_until_due(due) => {}
                    }
                }
                Err(error) => {
                    let backoff = failures.next_delay(Some(&error)).max(MIN_INTERVAL);
                    let hint = error.is_forbidden().then_some("apply the output of `haptic rbac`");
                    tracing::warn!(%error, ?backoff, hint, "cannot store the retained configuration");
                    sleep(backoff).await;
                }
            }
        }
    }

    /// Writes a checkpoint that is not due yet. Call it after the last term has ended.
    pub(crate) async fn flush(&mut self) {
        self.next_checkpoint = Instant::now();
        match timeout(FLUSH_TIMEOUT, self.sync()).await.unwrap_or(Err(ApiError::TimedOut(FLUSH_TIMEOUT))) {
            // In a conflict, the next leader has taken over the Secrets.
            Err(error) if !error.is_conflict() => {
                tracing::warn!(%error, "cannot store the last retained configuration");
            }
            _ => {}
        }
    }

    /// Brings the Secrets up to date. Returns when a postponed checkpoint is due.
    pub(super) async fn sync(&mut self) -> Result<Option<Instant>, ApiError> {
        let state = self.state.borrow_and_update().clone();
        let owner = self.config_updates.borrow().as_ref().and_then(|observed| observed.owner.clone());
        let (Some(owner), Some((_, intent))) = (owner, state.intent) else { return Ok(None) };
        let secrets = Secrets::new(&self.api, &owner);
        let mut cache =
            match self.cache.take().filter(|cache| cache.owner == owner && cache.resync_count == state.resync_count) {
                Some(cache) => cache,
                None => self.read(&secrets, owner, &state).await?,
            };
        let mut due = None;
        if !cache.fenced {
            let head = &cache.stored.head;
            if head.epoch != state.epoch || head.current().is_some_and(|current| current.plan != intent) {
                let marked = Head { epoch: state.epoch, intent: Some(intent), checkpoint: head.checkpoint.clone() };
                cache.stored = secrets.put_head(marked, &cache.stored).await?;
            }
            let missing = |settled: &&Acknowledged| !cache.holds(settled, &state) && self.too_large != Some(intent);
            if let Some(settled) = state.settled().filter(missing) {
                if Instant::now() >= self.next_checkpoint {
                    self.write_checkpoint(&secrets, &mut cache, settled, &state).await?;
                } else {
                    due = Some(self.next_checkpoint);
                }
            }
        }
        self.cache = Some(cache);
        Ok(due)
    }

    async fn read(&self, secrets: &Secrets, owner: ConfigOwner, state: &TermState) -> Result<Cache, ApiError> {
        let stored = secrets.head().await?;
        // Epochs restart if the Lease and all pods are deleted, so a higher one fences only if the Lease has moved on.
        let mut fenced = stored.head.epoch > state.epoch;
        if fenced {
            let lease = LEASE.objects(&self.api, &owner.namespace).get(&state.settings.lease).await?;
            let annotations = lease.as_ref().map(decode_metadata).transpose()?.and_then(|lease| lease.annotations);
            fenced = annotations.unwrap_or_default().get(FENCING_EPOCH) != Some(&state.epoch.to_string());
        }
        let mut parts = Vec::new();
        while parts.len() < MAX_PARTS
            && let Some(content) = secrets.part(parts.len()).await?
        {
            parts.push(Digest::of(&content));
        }
        Ok(Cache { owner, resync_count: state.resync_count, stored, parts, fenced })
    }

    async fn write_checkpoint(
        &mut self,
        secrets: &Secrets,
        cache: &mut Cache,
        Acknowledged { plan, files, modules, .. }: &Acknowledged,
        state: &TermState,
    ) -> Result<(), ApiError> {
        let started = Instant::now();
        let (mut encoder, files, modules) = (std::mem::take(&mut self.encoder), files.clone(), modules.clone());
        let encode = move || (encoder.encode(&files), encoder.encode_modules(&used_modules(&files, &modules)), encoder);
        // The task is lost only when the runtime shuts down.
        let Ok((parts, mut module_parts, encoder)) = spawn_blocking(encode).await else { return Ok(()) };
        self.encoder = encoder;
        if parts.len() > MAX_PARTS {
            tracing::warn!(
                megabytes = parts.len(),
                limit = MAX_PARTS,
                "the compressed configuration is too large to retain; new pods get none while rendering fails"
            );
            (self.too_large, self.next_checkpoint) = (Some(plan.id), Instant::now() + MAX_INTERVAL);
            return Ok(());
        }
        if parts.len() + module_parts.len() > MAX_PARTS {
            tracing::warn!(
                megabytes = module_parts.len(),
                "the modules of request plugins are too large to retain; their checks fail on new pods while rendering fails"
            );
            module_parts.clear();
        }
        let all: Vec<_> = parts.iter().chain(&module_parts).collect();
        // Parts beyond the end are emptied, so that they keep no old private keys.
        let (empty, count) = (Digest::of(&[]), all.len().max(cache.parts.len()));
        cache.parts.resize(count, empty);
        for index in 0..count {
            let (content, digest) = all.get(index).map_or((&[][..], empty), |part| (&part.content, part.digest));
            if cache.parts[index] != digest {
                secrets.put_part(index, content).await?;
                cache.parts[index] = digest;
            }
        }
        let checkpoint = Checkpoint {
            plan: plan.id,
            parts: parts.iter().map(|part| part.digest).collect(),
            module_parts: module_parts.iter().map(|part| part.digest).collect(),
            binds: plan.binds.iter().map(|bind| BindAddress { address: bind.address, port: bind.port }).collect(),
            pod_labels: state.settings.pod_labels.clone(),
            haproxy: state.haproxy.clone(),
            check_timeout: state.settings.check_budget.time,
            check_memory: state.settings.check_budget.memory,
        };
        // A plan that was sent meanwhile has already superseded this checkpoint.
        let intent = self.state.borrow().intent.map_or(plan.id, |(_, newest)| newest);
        let head = Head { epoch: state.epoch, intent: Some(intent), checkpoint: Some(checkpoint) };
        cache.stored = secrets.put_head(head, &cache.stored).await?;
        self.next_checkpoint = Instant::now() + (started.elapsed() * INTERVAL_FACTOR).clamp(MIN_INTERVAL, MAX_INTERVAL);
        tracing::debug!(plan = %plan.id.0.short(), parts = parts.len(), "stored the retained configuration");
        Ok(())
    }
}

impl Cache {
    fn holds(&self, settled: &Acknowledged, state: &TermState) -> bool {
        self.stored.head.current().is_some_and(|checkpoint| {
            checkpoint.plan == settled.plan.id
                && self.parts.starts_with(&[checkpoint.parts.as_slice(), &checkpoint.module_parts].concat())
                && (&checkpoint.pod_labels, &checkpoint.haproxy) == (&state.settings.pod_labels, &state.haproxy)
        })
    }
}
