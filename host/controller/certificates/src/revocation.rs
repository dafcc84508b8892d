//! Requests to stop trusting all earlier CAs, which the operator makes with an annotation on the CA's Secret.
//!
//! The request stays in place, because a GitOps tool would restore it. The write that replaces the CA also records the
//! request's value, so each value takes effect once, whichever replica acts.

use haptic_model::Digest;
use k8s_openapi::api::core::v1 as core;

use crate::secret::Secret;

/// The operator's request. Its value is arbitrary.
pub(crate) const REQUEST: &str = "haptic.rs/revoke-authority";
/// The digests of the values that have taken effect, newest first.
pub(crate) const COMPLETED: &str = "haptic.rs/completed-revocations";
/// Several values are recorded, so that two tools which overwrite each other's value do not revoke forever.
const MAX_COMPLETED: usize = 16;

/// Returns whether the Secret has a request that has not taken effect.
pub(crate) fn is_requested(secret: &Secret) -> bool {
    let Some(request) = requested_digest(secret) else {
        return false;
    };

    !completed(secret).any(|digest| digest == request)
}

/// Returns whether the request was removed. The record must then go too, so that the same value can be used again.
pub(crate) fn has_obsolete_record(secret: &Secret) -> bool {
    secret.annotation(REQUEST).is_none() && secret.annotation(COMPLETED).is_some()
}

/// Records the request of `secret` as completed in its next version. Without a request, it removes the record.
pub(crate) fn update_record(secret: &Secret, next: &mut core::Secret) {
    let annotations = next.metadata.annotations.get_or_insert_default();
    let Some(request) = requested_digest(secret) else {
        annotations.remove(COMPLETED);
        return;
    };

    let mut digests = vec![request.as_str()];
    digests.extend(completed(secret).filter(|digest| *digest != request));
    digests.truncate(MAX_COMPLETED);
    annotations.insert(COMPLETED.to_owned(), digests.join(","));
}

fn requested_digest(secret: &Secret) -> Option<String> {
    let value = secret.annotation(REQUEST)?;
    Some(Digest::compute(value.as_bytes()).short())
}

fn completed(secret: &Secret) -> impl Iterator<Item = &str> {
    secret.annotation(COMPLETED).unwrap_or_default().split_terminator(',')
}
