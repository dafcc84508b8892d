//! Reads and updates a managed Secret. Its contents are never logged.

use std::collections::BTreeMap;

use haptic_pipeline::clock::Timestamp;
use k8s_openapi::{ByteString, api::core::v1 as core};

use crate::CertificateRole;

/// The full Secret object.
pub(crate) struct Secret(Box<core::Secret>);

/// Updates to a Secret's data. `None` removes an entry.
pub(crate) type Entries<'a> = &'a [(&'static str, Option<&'a str>)];
/// Updates to a Secret's timestamp annotations. `None` removes one.
pub(crate) type Timestamps<'a> = &'a [(&'static str, Option<u64>)];

pub(crate) const CERTIFICATE: &str = "tls.crt";
pub(crate) const KEY: &str = "tls.key";
pub(crate) const CA: &str = "ca.crt";
pub(crate) const CA_KEY: &str = "ca.key";
/// The key of the previous CA, which keeps signing while the new CA propagates.
pub(crate) const PREVIOUS_KEY: &str = "ca-previous.key";

/// Marks the contents as managed by haptic and names their role.
pub(crate) const MANAGED_ANNOTATION: &str = "haptic.rs/certificate";
/// When the newest CA starts signing.
pub(crate) const SIGNS_FROM: &str = "haptic.rs/authority-signs-from";
/// When the previous CA stops being trusted.
pub(crate) const PREVIOUS_UNTIL: &str = "haptic.rs/previous-authority-until";

// === impl Secret ===

impl Secret {
    pub(crate) fn new(object: core::Secret) -> Self {
        Self(Box::new(object))
    }

    /// Returns a data entry, or `None` if it is missing or empty. A Secret whose type requires an entry can only be
    /// created blank by leaving that entry empty.
    pub(crate) fn entry(&self, name: &str) -> Option<Vec<u8>> {
        let ByteString(content) = self.0.data.as_ref()?.get(name)?;
        (!content.is_empty()).then(|| content.clone())
    }

    /// Returns whether the Secret holds no certificate or key.
    pub(crate) fn is_blank(&self) -> bool {
        [CERTIFICATE, KEY, CA, CA_KEY]
            .iter()
            .all(|name| self.entry(name).is_none())
    }

    /// Returns whether the Secret is marked as managed in this role, regardless of its contents.
    pub(crate) fn is_managed_as(&self, role: CertificateRole) -> bool {
        self.annotation(MANAGED_ANNOTATION) == Some(role.name())
    }

    pub(crate) fn timestamp(&self, name: &str) -> Option<u64> {
        self.annotation(name)?
            .parse::<Timestamp>()
            .ok()
            .map(|Timestamp(seconds)| seconds)
    }

    /// Returns the full object with these updates applied, keeping the resource version that was read.
    pub(crate) fn with(
        &self,
        role: CertificateRole,
        entries: Entries<'_>,
        timestamps: Timestamps<'_>,
    ) -> Box<core::Secret> {
        let mut object = self.0.clone();
        for (name, content) in entries {
            set(
                object.data.get_or_insert_default(),
                name,
                content.map(|content| ByteString(content.into())),
            );
        }
        let annotations = object.metadata.annotations.get_or_insert_default();
        set(annotations, MANAGED_ANNOTATION, Some(role.name().to_owned()));
        for (name, timestamp) in timestamps {
            set(
                annotations,
                name,
                timestamp.map(|seconds| Timestamp(seconds).to_string()),
            );
        }
        object
    }

    pub(crate) fn annotation(&self, name: &str) -> Option<&str> {
        self.0.metadata.annotations.as_ref()?.get(name).map(String::as_str)
    }
}

fn set<T>(map: &mut BTreeMap<String, T>, name: &str, value: Option<T>) {
    match value {
        Some(value) => map.insert(name.to_owned(), value),
        None => map.remove(name),
    };
}
