//! The head Secret, which describes the checkpoint, and access to all Secrets of the retained configuration.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    time::Duration,
};

use haptic_agent_api::BindAddress;
use haptic_kubernetes::{
    Api, ApiError, Objects,
    kinds::{SECRET, decode, decode_metadata, to_json},
};
use haptic_model::{Digest, MinorVersion, PlanId};
use haptic_status::{
    config_state::ConfigOwner,
    owner::{is_owned_by, owned_metadata},
};
use k8s_openapi::{ByteString, api::core::v1::Secret};
use serde::{Deserialize, Serialize};

use crate::{
    accepted::{Index, Storage},
    cluster::retained::{head_name, part_name, secret_names},
};

/// The type of a Secret is immutable, so the API server rejects a write over an unrelated Secret of the same name.
const SECRET_TYPE: &str = "haptic.rs/retained-config";
/// The keys name the format. A reader ignores keys of other formats.
const HEAD_KEY: &str = "head.v1.json";
const PART_KEY: &str = "part.v1.zst";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Head {
    /// The fencing epoch of the leader that wrote this.
    pub(super) epoch: u64,
    /// A plan that was sent to the pods. If it is not the checkpoint's plan, the checkpoint is out of date.
    pub(super) intent: Option<PlanId>,
    pub(super) checkpoint: Option<Checkpoint>,
    /// A leader of an earlier release drops this field, so it is never out of date after a rollback.
    #[serde(default)]
    pub(super) accepted: Index,
}

/// An acknowledged plan, with the settings that a controller without an active configuration needs to deploy it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Checkpoint {
    pub(super) plan: PlanId,
    /// The digests of the archive's parts, in order.
    pub(super) parts: Vec<Digest>,
    /// The digests of the parts with the modules of checks, which follow the others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) module_parts: Vec<Digest>,
    pub(super) binds: BTreeSet<BindAddress>,
    pub(super) pod_labels: BTreeMap<String, String>,
    /// The minor versions of the fleet.
    pub(super) haproxy: BTreeSet<MinorVersion>,
    /// The version that the libraries of the plan need.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) min_haproxy: Option<MinorVersion>,
    pub(super) check_timeout: Duration,
    pub(super) check_memory: u64,
}

/// A head as it is stored.
#[derive(Clone, Debug, Default)]
pub(super) struct StoredHead {
    pub(super) head: Head,
    /// `None` if the Secret does not exist.
    pub(super) resource_version: Option<String>,
    /// Whether the Secret has a head that cannot be parsed.
    pub(super) is_damaged: bool,
}

/// The Secrets of one configuration object.
pub(super) struct Secrets {
    objects: Objects,
    owner: ConfigOwner,
}

/// The Secrets of the accepted state, whose index is in the head.
pub(super) struct AcceptedSecrets<'a> {
    pub(super) secrets: &'a Secrets,
    pub(super) stored: &'a mut StoredHead,
}

impl Head {
    /// Returns the checkpoint unless a newer plan was sent to the pods.
    pub(super) fn current(&self) -> Option<&Checkpoint> {
        self.checkpoint
            .as_ref()
            .filter(|checkpoint| self.intent == Some(checkpoint.plan))
    }
}

impl Secrets {
    pub(super) fn new(api: &Api, owner: &ConfigOwner) -> Self {
        Self {
            objects: SECRET.objects(api, &owner.namespace),
            owner: owner.clone(),
        }
    }

    /// Reads the head. It is empty if the Secret is missing, damaged or owned by another configuration object.
    pub(super) async fn head(&self) -> Result<StoredHead, ApiError> {
        let Some(secret) = self.objects.get(&head_name(&self.owner.name)).await? else {
            return Ok(StoredHead::default());
        };
        let secret: Secret = decode(&secret)?;
        let resource_version = secret.metadata.resource_version.clone();
        let content = self.content(secret, HEAD_KEY);
        let head = serde_json::from_slice::<Head>(&content);
        let is_damaged = head.is_err() && !content.is_empty();
        Ok(StoredHead {
            head: head.unwrap_or_default(),
            resource_version,
            is_damaged,
        })
    }

    /// Replaces the head. The API server reports a conflict if it has changed since `previous` was read.
    pub(super) async fn put_head(&self, head: Head, previous: &StoredHead) -> Result<StoredHead, ApiError> {
        let name = head_name(&self.owner.name);
        let mut secret = self.secret(
            &name,
            HEAD_KEY,
            &serde_json::to_vec(&head).expect("a head is plain data"),
        );
        secret.metadata.resource_version.clone_from(&previous.resource_version);
        let written = self.objects.apply(&name, &to_json(&secret)).await?;
        Ok(StoredHead {
            head,
            resource_version: decode_metadata(&written)?.resource_version,
            is_damaged: false,
        })
    }

    /// Reads a part. Returns `None` if its Secret does not exist.
    pub(super) async fn part(&self, part: impl Display) -> Result<Option<Vec<u8>>, ApiError> {
        let secret = self.objects.get(&part_name(&self.owner.name, part)).await?;
        secret
            .map(|secret| Ok(self.content(decode(&secret)?, PART_KEY)))
            .transpose()
    }

    pub(super) async fn put_part(&self, part: impl Display, content: &[u8]) -> Result<(), ApiError> {
        let name = part_name(&self.owner.name, part);
        self.objects
            .apply(&name, &to_json(&self.secret(&name, PART_KEY, content)))
            .await
            .map(drop)
    }

    /// Takes over the Secrets that were restored from a backup, so that they are deleted with the configuration.
    pub(super) async fn adopt_restored(&self) -> Result<(), ApiError> {
        let head = head_name(&self.owner.name);
        if !self.has_restored(&head).await? {
            return Ok(());
        }
        let owners = owned_metadata(&self.owner, String::new()).owner_references;
        // The head comes last, so that an interrupted attempt is repeated.
        for name in secret_names(&self.owner.name).skip(1).chain([head]) {
            if self.has_restored(&name).await? {
                self.objects
                    .merge(&name, &serde_json::json!({ "metadata": { "ownerReferences": owners } }))
                    .await?;
            }
        }
        Ok(())
    }

    async fn has_restored(&self, name: &str) -> Result<bool, ApiError> {
        Ok(self
            .objects
            .get(name)
            .await?
            .as_ref()
            .map(decode)
            .transpose()?
            .as_ref()
            .is_some_and(is_restored))
    }

    fn content(&self, secret: Secret, key: &str) -> Vec<u8> {
        let is_ours = is_restored(&secret) || (has_type(&secret) && is_owned_by(&secret.metadata, &self.owner));
        secret
            .data
            .filter(|_| is_ours)
            .and_then(|mut data| data.remove(key))
            .unwrap_or_default()
            .0
    }

    fn secret(&self, name: &str, key: &str, content: &[u8]) -> Secret {
        Secret {
            metadata: owned_metadata(&self.owner, name.to_owned()),
            type_: Some(SECRET_TYPE.to_owned()),
            data: Some([(key.to_owned(), ByteString(content.to_vec()))].into()),
            ..Secret::default()
        }
    }
}

fn has_type(secret: &Secret) -> bool {
    secret.type_.as_deref() == Some(SECRET_TYPE)
}

/// Backup tools restore an object without its owners.
fn is_restored(secret: &Secret) -> bool {
    has_type(secret) && secret.metadata.owner_references.iter().flatten().next().is_none()
}

impl Storage for AcceptedSecrets<'_> {
    type Error = ApiError;

    fn index(&self) -> &Index {
        &self.stored.head.accepted
    }

    async fn put_index(&mut self, accepted: Index) -> Result<(), ApiError> {
        *self.stored = self
            .secrets
            .put_head(
                Head {
                    accepted,
                    ..self.stored.head.clone()
                },
                self.stored,
            )
            .await?;
        Ok(())
    }

    async fn part(&self, name: &str) -> Result<Vec<u8>, ApiError> {
        Ok(self.secrets.part(name).await?.unwrap_or_default())
    }

    async fn put_part(&self, name: &str, content: &[u8]) -> Result<(), ApiError> {
        self.secrets.put_part(name, content).await
    }
}
