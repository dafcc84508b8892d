//! Writes the retained configuration in the background. No deployment waits for it.
//!
//! The first change after a checkpoint marks it as out of date immediately, with one small write. Later changes cost
//! nothing until the next checkpoint is due. A checkpoint is written in the order mark, changed parts, head.

use std::{convert::Infallible, sync::Arc, time::Duration};

use haptic_agent_api::BindAddress;
use haptic_kubernetes::{
    Api, ApiError, Backoff, BackoffState, FENCING_EPOCH, Jitter,
    kinds::{LEASE, decode_metadata},
};
use haptic_model::{Digest, Finding, FindingCode, PlanId};
use haptic_pipeline::clock::sleep_until_due;
use haptic_stages::checks::used_modules;
use haptic_status::config_state::{ConfigOwner, ConfigState};
use tokio::{
    sync::watch,
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};

use crate::{
    accepted::{Index, RetainedConfigWriter, Storage as _},
    archive::{Encoder, MAX_INTERVAL, MIN_INTERVAL, next_write},
    cluster::{
        config::watch::ConfigUpdates,
        retained::{
            MAX_PARTS,
            head::{AcceptedSecrets, Checkpoint, Head, Secrets, StoredHead},
        },
        term::{Acknowledged, TermState},
    },
};

/// The time that shutdown waits for the last checkpoint.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct Writer {
    api: Api,
    config_updates: ConfigUpdates,
    state: watch::Receiver<TermState>,
    /// `None` if the Secrets have to be read. A write takes it out, so an error or a cancellation discards it.
    cache: Option<Cache>,
    retained_config: RetainedConfigWriter,
    config_state: Arc<watch::Sender<Arc<ConfigState>>>,
    encoder: Encoder,
    next_checkpoint: Instant,
    too_large: Option<PlanId>,
    /// The warning about what the last checkpoint had no room for.
    oversize: Option<Finding>,
}

/// The known content of the Secrets.
struct Cache {
    owner: ConfigOwner,
    resync_count: u64,
    stored: StoredHead,
    parts: Vec<Digest>,
    /// A later leader has written the head.
    fenced: bool,
    accepted: Parts,
}

/// What is known about the parts of the accepted state.
#[derive(PartialEq)]
enum Parts {
    Unverified,
    Verified,
    Forbidden,
}

impl Writer {
    pub(crate) fn new(
        api: Api,
        config_updates: ConfigUpdates,
        state: watch::Receiver<TermState>,
        retained_config: RetainedConfigWriter,
        config_state: Arc<watch::Sender<Arc<ConfigState>>>,
    ) -> Self {
        let encoder = Encoder::default();
        let next_checkpoint = Instant::now();
        Self {
            api,
            config_updates,
            state,
            cache: None,
            retained_config,
            config_state,
            encoder,
            next_checkpoint,
            too_large: None,
            oversize: None,
        }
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
                    if error.is_forbidden() {
                        self.report(vec![not_stored(&error)]);
                    }
                    sleep(backoff).await;
                }
            }
        }
    }

    /// Writes a checkpoint that is not due yet. Call it between the end of the last term and the release of the Lease.
    pub(crate) async fn flush(&mut self) {
        self.next_checkpoint = Instant::now();
        self.retained_config.expedite();
        match timeout(FLUSH_TIMEOUT, self.sync())
            .await
            .unwrap_or(Err(ApiError::TimedOut(FLUSH_TIMEOUT)))
        {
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
        let owner = self
            .config_updates
            .borrow()
            .as_ref()
            .and_then(|observed| observed.owner.clone());
        let has_content = state.intent.is_some() || state.last_good.is_some();
        let Some(owner) = owner.filter(|_| has_content) else {
            return Ok(None);
        };
        let secrets = Secrets::new(&self.api, &owner);
        let mut cache = match self
            .cache
            .take()
            .filter(|cache| cache.owner == owner && cache.resync_count == state.resync_count)
        {
            Some(cache) => cache,
            None => self.read(&secrets, owner, &state).await?,
        };
        let mut due = Vec::new();
        if !cache.fenced {
            let head = &cache.stored.head;
            let intent = state.intent.map(|(_, plan)| plan).or(head.intent);
            if head.epoch != state.epoch || head.current().is_some_and(|current| Some(current.plan) != intent) {
                let marked = Head {
                    epoch: state.epoch,
                    intent,
                    ..head.clone()
                };
                cache.stored = secrets.put_head(marked, &cache.stored).await?;
            }
            due.extend(self.sync_accepted(&secrets, &mut cache, &state).await?);
            let missing = |settled: &&Acknowledged| !cache.holds(settled, &state) && self.too_large != intent;
            if let Some(settled) = state.settled().filter(missing) {
                if Instant::now() >= self.next_checkpoint {
                    self.write_checkpoint(&secrets, &mut cache, settled, &state).await?;
                } else {
                    due.push(self.next_checkpoint);
                }
            }
        }
        // A warning about a failed write stays until all writes succeed.
        if !cache.fenced && cache.accepted != Parts::Forbidden && due.is_empty() {
            self.report(
                self.retained_config
                    .warnings()
                    .into_iter()
                    .chain(self.oversize.clone())
                    .collect(),
            );
        }
        self.cache = Some(cache);
        Ok(due.into_iter().min())
    }

    async fn sync_accepted(
        &mut self,
        secrets: &Secrets,
        cache: &mut Cache,
        state: &TermState,
    ) -> Result<Option<Instant>, ApiError> {
        let Some(config) = state
            .settings
            .config
            .as_ref()
            .filter(|_| cache.accepted != Parts::Forbidden)
        else {
            return Ok(None);
        };
        let mut storage = AcceptedSecrets {
            secrets,
            stored: &mut cache.stored,
        };
        let sync = async {
            if std::mem::replace(&mut cache.accepted, Parts::Verified) == Parts::Unverified {
                self.retained_config.verify(&storage).await?;
            }
            self.retained_config
                .sync(&mut storage, config, state.last_good.as_ref())
                .await
        };
        match sync.await {
            Ok(due) => Ok(due),
            // The permissions of an earlier release still cover the checkpoint.
            Err(error) if error.is_forbidden() => {
                self.report(vec![not_stored(&error)]);
                cache.accepted = Parts::Forbidden;
                storage.put_index(Index::default()).await.map(|()| None)
            }
            Err(error) => Err(error),
        }
    }

    fn report(&self, warnings: Vec<Finding>) {
        self.config_state.send_if_modified(|state| {
            if *state.retention == warnings {
                return false;
            }
            for warning in &warnings {
                tracing::warn!(target: "haptic::config", "{warning}");
            }
            Arc::make_mut(state).retention = warnings.into();
            true
        });
    }

    async fn read(&self, secrets: &Secrets, owner: ConfigOwner, state: &TermState) -> Result<Cache, ApiError> {
        secrets.adopt_restored().await?;
        let stored = secrets.head().await?;
        // Epochs restart if the Lease and all pods are deleted, so a higher one fences only if the Lease has moved on.
        let mut fenced = stored.head.epoch > state.epoch;
        if fenced {
            let lease = LEASE
                .objects(&self.api, &owner.namespace)
                .get(&state.settings.lease)
                .await?;
            let annotations = lease
                .as_ref()
                .map(decode_metadata)
                .transpose()?
                .and_then(|lease| lease.annotations);
            fenced = annotations.unwrap_or_default().get(FENCING_EPOCH) != Some(&state.epoch.to_string());
        }
        let mut parts = Vec::new();
        while parts.len() < MAX_PARTS
            && let Some(content) = secrets.part(parts.len()).await?
        {
            parts.push(Digest::compute(&content));
        }
        Ok(Cache {
            owner,
            resync_count: state.resync_count,
            stored,
            parts,
            fenced,
            accepted: Parts::Unverified,
        })
    }

    async fn write_checkpoint(
        &mut self,
        secrets: &Secrets,
        cache: &mut Cache,
        Acknowledged {
            plan, files, modules, ..
        }: &Acknowledged,
        state: &TermState,
    ) -> Result<(), ApiError> {
        let started = Instant::now();
        let mut encoder = std::mem::take(&mut self.encoder);
        let files = files.clone();
        let modules = modules.clone();
        let encode = move || {
            (
                encoder.encode(&files),
                encoder.encode_modules(&used_modules(&files, &modules)),
                encoder,
            )
        };
        // The task is lost only when the runtime shuts down.
        let Ok((parts, mut module_parts, encoder)) = spawn_blocking(encode).await else {
            return Ok(());
        };
        self.encoder = encoder;
        if parts.len() > MAX_PARTS {
            let loss = format!("the compressed configuration has more than {MAX_PARTS} MB, so new pods get none");
            self.oversize = Some(too_large_to_retain(&loss));
            self.too_large = Some(plan.id);
            self.next_checkpoint = Instant::now() + MAX_INTERVAL;
            return Ok(());
        }
        self.oversize = None;
        if parts.len() + module_parts.len() > MAX_PARTS {
            let loss = "the modules of request plugins are too large to retain, so their checks fail on new pods";
            self.oversize = Some(too_large_to_retain(loss));
            module_parts.clear();
        }
        let all: Vec<_> = parts.iter().chain(&module_parts).collect();
        // Parts beyond the end are emptied, so that they keep no old private keys.
        let empty = Digest::compute(&[]);
        let count = all.len().max(cache.parts.len());
        cache.parts.resize(count, empty);
        for (index, stored) in cache.parts.iter_mut().enumerate() {
            let (content, digest) = all
                .get(index)
                .map_or((&[][..], empty), |part| (&part.content, part.digest));
            if *stored != digest {
                secrets.put_part(index, content).await?;
                *stored = digest;
            }
        }
        let checkpoint = Checkpoint {
            plan: plan.id,
            parts: parts.iter().map(|part| part.digest).collect(),
            module_parts: module_parts.iter().map(|part| part.digest).collect(),
            binds: plan
                .binds
                .iter()
                .map(|bind| BindAddress {
                    address: bind.address,
                    port: bind.port,
                })
                .collect(),
            pod_labels: state.settings.pod_labels.clone(),
            haproxy: state.haproxy.clone(),
            min_haproxy: state.settings.min_haproxy,
            check_timeout: state.settings.check_budget.time,
            check_memory: state.settings.check_budget.memory,
        };
        // A plan that was sent meanwhile has already superseded this checkpoint.
        let intent = self.state.borrow().intent.map_or(plan.id, |(_, newest)| newest);
        let head = Head {
            intent: Some(intent),
            checkpoint: Some(checkpoint),
            ..cache.stored.head.clone()
        };
        cache.stored = secrets.put_head(head, &cache.stored).await?;
        self.next_checkpoint = next_write(started);
        tracing::debug!(plan = %plan.id.0.short(), parts = parts.len(), "stored the retained configuration");
        Ok(())
    }
}

impl Cache {
    fn holds(&self, settled: &Acknowledged, state: &TermState) -> bool {
        self.stored.head.current().is_some_and(|checkpoint| {
            checkpoint.plan == settled.plan.id
                && self
                    .parts
                    .starts_with(&[checkpoint.parts.as_slice(), &checkpoint.module_parts].concat())
                && (&checkpoint.pod_labels, &checkpoint.haproxy) == (&state.settings.pod_labels, &state.haproxy)
                && checkpoint.min_haproxy == state.settings.min_haproxy
        })
    }
}

fn too_large_to_retain(loss: &str) -> Finding {
    Finding::warning(FindingCode::ConfigInvalid, format!("{loss} while rendering fails"))
        .hint("reduce the number of certificates and the size of files, or split the installation")
}

fn not_stored(error: &ApiError) -> Finding {
    let message = format!("a restart would lose the accepted configuration, because it cannot be stored: {error}");
    Finding::warning(FindingCode::ConfigInvalid, message)
        .hint("apply the output of `haptic rbac`, and check the namespace's quota of Secrets")
}
