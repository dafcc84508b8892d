//! The defaults of ingress-nginx that depend on more than the route. docs/routing/annotations.md lists them.

use bstr::ByteSlice as _;
use route_model::text;

use super::{PolicyEvaluation, PolicyResult};
use crate::{MapName, paths};

const MAX_FORWARDED_HOST_BYTES: usize = 260;

impl<'a> PolicyEvaluation<'a> {
    pub(super) fn start_nginx_defaults(&mut self) {
        if self.target.is_nginx() {
            let sent = self.request.forwarding.sent("x-forwarded-host").unwrap_or_default();
            self.headers.remove("x-original-forwarded-host");
            if !sent.is_empty() {
                self.headers.add("x-original-forwarded-host", sent);
            }
        }
    }

    /// These come after the policy, so that an authentication service never sees them. A route's own edits win.
    pub(super) fn finish_nginx_defaults(&mut self) -> PolicyResult {
        if !self.target.is_nginx() {
            return Ok(());
        }
        let forwarding = self.request.forwarding;
        let names = match forwarding.is_from_trusted_proxy {
            true => &["x-forwarded-method", "x-forwarded-uri", "x-forwarded-prefix"][..],
            false if self.is_auth_request()? => &["x-forwarded-method", "x-forwarded-uri"],
            false => &[],
        };
        for name in names {
            if let Some(sent) = forwarding.sent(name).filter(|_| !self.headers.has(name)) {
                self.headers.add(name, sent);
            }
        }
        for name in ["x-forwarded-host", "host"] {
            if let Some(host) = self
                .forwarded_host()
                .filter(|_| self.headers.last(name) == self.request.headers.last("host"))
            {
                self.headers.set(name, host);
            }
        }
        // Many application servers need the length of a body.
        let has = |name| self.headers.has(name);
        let body = self.request.body;
        self.forward.buffers_body = self.target.follows_nginx("stream")
            && (!body.is_complete || body.known_bytes > 0 || has("transfer-encoding"))
            && !(has("content-length") || has("upgrade") || self.is_rpc());
        Ok(())
    }

    /// Returns whether this is an authentication subrequest to an `auth-url` listed in `auth-endpoints.map`, for the
    /// route's namespace or for all namespaces.
    fn is_auth_request(&mut self) -> PolicyResult<bool> {
        if !self.request.headers.has("x-haptic-depth") || paths::has_parent_segment(self.raw_path()) {
            return Ok(false);
        }
        for namespace in [self.tenant(), ""] {
            let key = [namespace.as_bytes(), b"|", self.request.host, self.raw_path()].concat();
            if self.environment.lookup(MapName::AuthEndpoints, &key)?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the host that a trusted proxy names.
    fn forwarded_host(&self) -> Option<&'a [u8]> {
        let forwarding = self.request.forwarding;
        let is_relayed =
            self.engine.settings.relays_forwarded_host && forwarding.is_from_trusted_proxy && self.target.is_nginx();
        let first = forwarding
            .sent("x-forwarded-host")
            .filter(|_| is_relayed)?
            .split(|byte| b", ".contains(byte))
            .next()?;
        text::is_word(first.to_str().ok()?, 1..=MAX_FORWARDED_HOST_BYTES, "_.:[]-").then_some(first)
    }

    pub(super) fn best_host(&self) -> &[u8] {
        self.forwarded_host().or(self.headers.last("host")).unwrap_or_default()
    }
}
