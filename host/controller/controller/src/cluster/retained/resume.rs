//! Reads the accepted state from the Secrets.

use std::{sync::Arc, time::Duration};

use haptic_kubernetes::{Api, ApiError};
use haptic_pipeline::load_gate::{Inheritance, LastGood};
use haptic_status::config_state::ConfigOwner;
use tokio::time::sleep;

use crate::{
    accepted::{Restored, restore, restore_last_good},
    cluster::{
        config::watch::{ObservedConfig, credentials_secret_key},
        context::ProcessContext,
        retained::head::{AcceptedSecrets, Secrets},
    },
};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Parts also differ from their digests while the leader writes them.
const READS_OF_DAMAGED_PARTS: u32 = 10;

/// Returns the configuration that was active last, with the current credentials, and what every first iteration inherits.
pub(crate) async fn last_accepted(shared: &ProcessContext) -> (Option<Arc<ObservedConfig>>, Inheritance) {
    let restored = read_with_retries(shared).await;
    let losses = restored.report_damage();
    let Restored { objects, last_good, .. } = restored;
    let inheritance = Inheritance {
        last_good,
        losses,
        ..Inheritance::default()
    };
    let config = objects.as_ref().and_then(|objects| objects.configs.first().cloned());
    let Some((objects, config)) = objects.zip(config) else {
        return (None, inheritance);
    };
    let Some(key) = credentials_secret_key(&config) else {
        return (None, inheritance);
    };
    // The live configuration may name another Secret.
    shared.credentials_in_use.send_replace(Some(key.clone()));
    let secret =
        |observed: &Option<Arc<ObservedConfig>>| observed.as_ref()?.secret(|candidate| *candidate == key).cloned();
    let mut updates = shared.config_updates.clone();
    let credentials = updates
        .wait_for(|observed| secret(observed).is_some())
        .await
        .ok()
        .and_then(|observed| secret(&observed));
    let observed = ObservedConfig {
        objects,
        credentials_in_use: credentials.clone(),
        credentials,
        owner: shared.owner(),
        generation: config.generation(),
        ..ObservedConfig::default()
    };
    (Some(Arc::new(observed)), inheritance)
}

/// Reads the owners of hosts and the skipped violations of an installed configuration. `None` if they are damaged.
///
/// # Errors
/// Fails if the Secrets cannot be read.
pub async fn stored_decisions(api: &Api, owner: &ConfigOwner) -> Result<Option<LastGood>, ApiError> {
    let secrets = Secrets::new(api, owner);
    let storage = AcceptedSecrets {
        secrets: &secrets,
        stored: &mut secrets.head().await?,
    };

    let mut damaged = Vec::new();
    let last_good = restore_last_good(&storage, &mut damaged).await?;
    let is_intact = damaged.is_empty() && !storage.stored.is_damaged;
    Ok(is_intact.then(|| last_good.only_decisions()))
}

async fn read_with_retries(shared: &ProcessContext) -> Restored {
    let mut reads = 1;
    loop {
        match read(shared).await {
            Ok(restored) if restored.damaged.is_empty() || reads == READS_OF_DAMAGED_PARTS => return restored,
            Ok(_) => reads += 1,
            Err(error) if error.is_forbidden() => {
                let hint = "apply the output of `haptic rbac`";
                tracing::warn!(%error, hint, "starting without the retained configuration");
                return Restored::default();
            }
            Err(error) => tracing::warn!(%error, "cannot read the retained configuration; retrying"),
        }
        sleep(RETRY_INTERVAL).await;
    }
}

async fn read(shared: &ProcessContext) -> Result<Restored, ApiError> {
    let live = shared.observed().await;
    let Some(owner) = &live.owner else {
        return Ok(Restored::default());
    };
    let secrets = Secrets::new(&shared.api, owner);
    let storage = AcceptedSecrets {
        secrets: &secrets,
        stored: &mut secrets.head().await?,
    };
    let mut restored = restore(&storage, live.objects.clone(), shared.gate.loader.modules().clone()).await?;
    if storage.stored.is_damaged {
        restored.damaged.push("head".to_owned());
    }
    Ok(restored)
}
