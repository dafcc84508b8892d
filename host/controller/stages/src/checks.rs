//! Deploys file sets that have request checks, which the request host of each pod runs.

pub(crate) mod key_relay;

use std::{collections::BTreeMap, ops::Bound};

use bytes::Bytes;
use haptic_agent_api::{ApplyManifest, ConflictReason, FailedCheck};
use haptic_model::{Digest, File, FileSet, Finding, FindingCode, ObjectRef, RequestModules};
use haptic_request_api::{CHECKS_DIRECTORY, CheckKind, CheckSpec};

use crate::agent::{Agent, AgentError, ApplyResponse};

/// Maximum number of times that an agent may request modules for one apply.
const MAX_UPLOAD_ROUNDS: usize = 3;
/// A larger data file would leave no room for the modules in the retained configuration.
const MAX_RETAINED_DATA_BYTES: usize = 1 << 20;

pub fn has_checks(files: &FileSet) -> bool {
    check_files(files).next().is_some()
}

/// Returns the modules and small data files that the checks among `files` use. It parses every check if there is any module.
pub fn used_modules(files: &FileSet, modules: &RequestModules) -> RequestModules {
    if modules.is_empty() {
        return modules.clone();
    }
    let plugins =
        check_files(files).filter_map(
            |file| match serde_json::from_slice::<CheckSpec>(&file.content).ok()?.kind {
                CheckKind::Plugin(plugin) => Some(plugin),
                _ => None,
            },
        );
    let find = |digest: &str| {
        modules
            .get_key_value(&digest.parse::<Digest>().ok()?)
            .map(|(key, module)| (*key, module.clone()))
    };
    let mut used = BTreeMap::new();
    for plugin in plugins {
        used.extend(find(&plugin.module));
        let data = plugin.data.values().filter_map(|digest| find(digest));
        used.extend(data.filter(|(_, file)| file.wasm.len() <= MAX_RETAINED_DATA_BYTES));
    }
    RequestModules::new(used)
}

/// Applies a set that has checks. Gives a new pod the other pods' keys, uploads the modules that the agent lacks, and
/// repeats the request while its request host is loading. The agent paces and limits these repetitions.
pub async fn apply(
    agent: &dyn Agent,
    mut manifest: ApplyManifest,
    parts: Vec<Bytes>,
    modules: &RequestModules,
) -> Result<ApplyResponse, AgentError> {
    if manifest.expected_plan.is_none()
        && let Err(error) = agent.hand_over_keys().await
    {
        tracing::warn!(%error, "a new pod starts without the other pods' keys of identity providers");
    }
    manifest.modules = modules.keys().copied().collect();
    let mut rounds = 0;
    loop {
        match agent.apply(manifest.clone(), parts.clone()).await? {
            ApplyResponse::Conflict(conflict) if conflict.reason == ConflictReason::Loading => {}
            ApplyResponse::Conflict(conflict) if !conflict.missing_modules.is_empty() && rounds < MAX_UPLOAD_ROUNDS => {
                rounds += 1;
                for (digest, module) in modules
                    .iter()
                    .filter(|(digest, _)| conflict.missing_modules.contains(digest))
                {
                    agent.put_module(*digest, module.clone()).await?;
                }
            }
            response => return Ok(response),
        }
    }
}

/// Describes a failed check to the owner of its object.
pub(crate) fn finding(check: &FailedCheck) -> Finding {
    let object = check
        .owner
        .split_once('/')
        .map(|(kind, name)| ObjectRef::new(kind, &check.tenant, name));
    if check.is_refusal {
        return refusal_finding(&check.error).about(object);
    }
    if check.lacks_keys {
        let message = format!(
            "a check has no keys of its identity provider, so requests get 503: {}",
            check.error
        );
        let hint = "check the provider and its URL; the fetch is retried";
        return Finding::error(FindingCode::FetchFailed, message)
            .about(object)
            .hint(hint);
    }
    Finding::error(
        FindingCode::PluginFailed,
        format!("check {} is not deployed: {}", check.id, check.error),
    )
    .about(object)
    .hint("read the log of the HAProxy pods; the check is tried again automatically")
}

fn refusal_finding(logged_reason: &str) -> Finding {
    let (reason, problem, hint) = if logged_reason == "private_destination" {
        (
            "PrivateDestination",
            "the name of its ExternalName or auth-url resolves to a private address",
            "have the operator add the name to the setting external_names.allowed_names, or its network to allowed_networks",
        )
    } else {
        (
            "UntrustedCertificate",
            "the server of its ExternalName or auth-url has no trusted certificate for its name",
            "check the name, and have the operator add the CA to the setting trusted_cas; or set backend-ca-secret or auth-ca-secret",
        )
    };

    Finding {
        reason: Some(reason.into()),
        ..Finding::error(FindingCode::FetchFailed, format!("requests fail, because {problem}")).hint(hint)
    }
}

fn check_files(files: &FileSet) -> impl Iterator<Item = &File> {
    let following = files.range::<_, str>((Bound::Included(CHECKS_DIRECTORY), Bound::Unbounded));
    following
        .map(|(_, file)| file)
        .take_while(|file| file.path.as_str().starts_with(CHECKS_DIRECTORY))
}
