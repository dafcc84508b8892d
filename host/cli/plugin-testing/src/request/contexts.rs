//! Passes the context of a case's request to its response, as HAProxy does.

use std::{collections::BTreeMap, net::IpAddr};

use haptic_request_api::CheckRequest;

/// The contexts of the requests that have had no response yet, with the latest one last.
#[derive(Default)]
pub(crate) struct PendingContexts(BTreeMap<RequestKey, Vec<Vec<u8>>>);

/// The fields by which a response is matched to its request.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct RequestKey {
    client: IpAddr,
    authority: String,
    target: String,
}

impl PendingContexts {
    pub(crate) fn keep(&mut self, request: &CheckRequest, context: Vec<u8>) {
        self.pending(request).push(context);
    }

    /// Returns the context for a response. Without an earlier request, it is empty.
    pub(crate) fn take(&mut self, request: &CheckRequest) -> Vec<u8> {
        self.pending(request).pop().unwrap_or_default()
    }

    fn pending(&mut self, request: &CheckRequest) -> &mut Vec<Vec<u8>> {
        let CheckRequest {
            client,
            authority,
            target,
            ..
        } = request;
        self.0
            .entry(RequestKey {
                client: *client,
                authority: authority.clone(),
                target: target.clone(),
            })
            .or_default()
    }
}
