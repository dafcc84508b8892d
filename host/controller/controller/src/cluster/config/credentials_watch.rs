//! Waits for new agent credentials, and applies renewed ones without a new iteration.

use std::{sync::Arc, time::Duration};

use haptic_model::Finding;
use haptic_status::config_state::ConfigState;
use haptic_store::{RawKey, RawObject};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::cluster::config::{
    credentials::AgentCredentials,
    watch::{ConfigUpdates, CredentialsSecret},
};

/// How often the certificate's expiry is checked.
const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_mins(10);
/// The maximum delay of the first iteration while its credentials are being issued.
const ISSUE_TIMEOUT: Duration = Duration::from_secs(15);

/// Applies rotated credentials in place and reports their findings. Runs until `stop` is cancelled.
pub(crate) async fn watch_credentials(
    mut credentials: AgentCredentials,
    mut config_updates: ConfigUpdates,
    config_state: Arc<watch::Sender<Arc<ConfigState>>>,
    stop: CancellationToken,
) {
    config_updates.mark_changed();
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            changed = config_updates.changed() => {
                if changed.is_err() {
                    return stop.cancelled().await;
                }
                let newest = config_updates.borrow_and_update().clone();
                // A different Secret belongs to a different configuration, which loads its own credentials.
                let is_ours = |key: &RawKey| credentials.is_from_secret(&key.namespace, &key.name);
                if let Some(secret) = newest.as_ref().and_then(|observed| observed.secret(is_ours)) {
                    credentials.update(secret.object.as_ref());
                }
            }
            () = sleep(EXPIRY_CHECK_INTERVAL) => credentials.check_expiry(),
        }
        let findings: Arc<[Finding]> = credentials.findings().into();
        config_state.send_if_modified(|config_state| {
            let differs = config_state.credentials != findings;
            if differs {
                Arc::make_mut(config_state).credentials = findings;
            }
            differs
        });
    }
}

/// Delays the first iteration until this controller has issued its own credentials into the Secret `name`, so that a
/// new installation does not start with an error. Returns at once if the configuration uses another Secret.
pub(crate) async fn wait_until_issued(mut updates: ConfigUpdates, name: &str) {
    let is_pending = |secret: &CredentialsSecret| {
        let has_certificate = |object: &Arc<RawObject>| {
            object.value()["data"]["tls.crt"]
                .as_str()
                .is_some_and(|pem| !pem.is_empty())
        };
        *secret.key.name == *name && !secret.object.as_ref().is_some_and(has_certificate)
    };
    let issued = updates.wait_for(|observed| {
        observed
            .as_ref()
            .is_some_and(|observed| !observed.credentials.as_ref().is_some_and(is_pending))
    });
    // After the timeout, the iteration reports what is missing.
    let _ = timeout(ISSUE_TIMEOUT, issued).await;
}
