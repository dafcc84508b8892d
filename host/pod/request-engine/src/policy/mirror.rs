//! Copies of a request.
//!
//! The destination may lead back to HAProxy. A copy therefore has a mark in `X-Haptic-Copy`, which a client cannot
//! compute.

use bstr::ByteSlice as _;

use super::{PolicyEvaluation, PolicyResult};
use crate::{EngineError, Headers, Mirror, Subrequest};

const HOP_HEADERS: [&[u8]; 5] = [b"connection", b"content-length", b"expect", b"te", b"upgrade"];
const BODILESS_METHODS: [&[u8]; 4] = [b"GET", b"HEAD", b"DELETE", b"OPTIONS"];
const MILLION: u64 = 1_000_000;

impl PolicyEvaluation<'_> {
    /// Returns the policy's own destination for copies. Its variables see the request before the edits.
    pub(super) fn locate_mirror(&mut self) -> PolicyResult<Option<Subrequest>> {
        self.level
            .policy
            .mirror
            .as_ref()
            .map(|destination| self.subrequest(destination, Headers::default()))
            .transpose()
    }

    pub(super) fn send_mirrors(&mut self, destination: Option<&Subrequest>) -> PolicyResult {
        let Some(mirrors) = &self.filters.mirror else {
            return Ok(());
        };
        let omits_body = self
            .level
            .policy
            .mirror
            .as_ref()
            .is_some_and(|mirror| mirror.body.as_deref() == Some(""));
        let Some(body_bytes) = omits_body.then_some(0).or_else(|| self.mirrored_bytes()) else {
            return Ok(());
        };
        let mut headers = self.headers.clone();
        headers.remove_where(|name| HOP_HEADERS.contains(&name));
        // The headers that detect loops are those from before the route's edits.
        let original = |name| self.request.headers.last(name).unwrap_or_default();
        headers.set("x-haptic-depth", original("x-haptic-depth"));
        let target = self.forward.target.as_deref().unwrap_or(self.request.target).to_vec();
        let mut copy = Subrequest {
            target,
            method: self.request.method.to_str_lossy().into(),
            ..Subrequest::default()
        };
        if let Some(destination) = destination {
            // The destination may lead back here. Only the route's own mark prevents a copy.
            let mark = self.environment.mark(&format!("copy|{}", self.request.route))?;
            if original("x-haptic-copy").contains_str(&mark) {
                return Ok(());
            }
            headers.set("x-haptic-copy", &[original("x-haptic-copy"), mark.as_bytes()].concat());
            destination
                .headers
                .iter()
                .filter(|(name, _)| name == b"host")
                .for_each(|(name, host)| headers.set(name, host));
            copy.target.clone_from(&destination.target);
            copy.remote.clone_from(&destination.remote);
        }
        copy.headers = headers.to_fields();
        for mirror in mirrors {
            let (share, backend) = mirror.split_once(':').ok_or(EngineError::InvalidTarget)?;
            if self.environment.draw(MILLION) < share.parse().map_err(|_| EngineError::InvalidTarget)? {
                self.environment
                    .note(format_args!("a copy goes to the backend {backend}"));
                let request = Subrequest {
                    backend: backend.to_owned(),
                    ..copy.clone()
                };
                self.forward.mirrors.push(Mirror { request, body_bytes });
            }
        }
        Ok(())
    }

    /// Returns `None` if the size of the body is unknown.
    fn mirrored_bytes(&self) -> Option<u64> {
        let is_empty = !self.headers.has("transfer-encoding")
            && (self.request.version.starts_with('1') || BODILESS_METHODS.contains(&self.request.method));
        self.content_length().or(is_empty.then_some(0))
    }
}
