//! The filters that follow the policy: rewrites, redirects and header edits.

use route_model::Filters;

use super::{PolicyEvaluation, PolicyResult, to_status};
use crate::{Reason, Reply, headers::split_port, paths};

pub(super) fn without_port(host: &[u8]) -> &[u8] {
    split_port(host).0
}

impl PolicyEvaluation<'_> {
    pub(super) fn apply_filters(&mut self) -> PolicyResult {
        let Filters {
            host,
            path,
            cut,
            redirect,
            request_remove,
            request_add,
            ..
        } = self.filters;
        if let Some(host) = host {
            self.headers.set("host", host.as_bytes());
        }
        let may_traverse = self.forward.target.is_some() || cut.is_some();
        if path.is_some() || cut.is_some() {
            self.forward.target = Some(self.rewritten_target());
        }
        let target = self.forward.target.as_deref().unwrap_or(self.request.target);
        if let Some(status) = redirect {
            return Err(self.redirect_filter(to_status(*status)?, target).into());
        }
        // A rewrite can turn `/files../admin` into `/public/../admin`.
        if may_traverse && paths::has_parent_segment(paths::split_target(target).0) {
            return Err(Reply::error_page(Reason::BadRequest, 400).into());
        }
        request_remove
            .iter()
            .flat_map(|names| &names.0)
            .for_each(|name| self.headers.remove_spellings(name));
        request_add
            .iter()
            .flat_map(|headers| &headers.0)
            .for_each(|[name, value]| self.headers.add(name, value.as_str()));
        // The client of a gRPC stream may be as quiet as its server, and so may any stream on a route without a timeout.
        let may_be_quiet = self.is_rpc() || self.filters.timeout == Some(Filters::MAX_MILLISECONDS);
        if !self.request.body.is_complete && may_be_quiet && !self.headers.has("content-length") {
            self.forward.client_timeout_ms = self
                .filters
                .timeout
                .filter(|timeout| *timeout > self.request.client_timeout_ms);
        }
        Ok(())
    }

    pub(super) fn is_rpc(&self) -> bool {
        let is_rpc = |kind: &[u8]| kind.starts_with(b"application/grpc") || kind.starts_with(b"application/connect+");
        self.headers.values("content-type").any(is_rpc)
    }

    /// `path` replaces the whole path, and `prefix` its first `cut` bytes.
    fn rewritten_target(&self) -> Vec<u8> {
        let target = self.forward.target.as_deref().unwrap_or(self.request.target);
        let (old, query) = target.split_at(paths::split_target(target).0.len());
        let path = self.filters.path.as_ref().map_or(old, |path| path.as_bytes());
        let Some(cut) = self.filters.cut else {
            return [path, query].concat();
        };
        let rest = usize::try_from(cut)
            .ok()
            .and_then(|cut| path.get(cut..))
            .unwrap_or_default();
        let path = [self.filters.prefix.as_deref().unwrap_or_default().as_bytes(), rest].concat();
        [b"/", path.get(1..).unwrap_or_default(), query].concat()
    }

    /// Redirects to the rewritten host and path.
    fn redirect_filter(&self, status: u16, target: &[u8]) -> Reply {
        let scheme = self
            .filters
            .scheme
            .as_ref()
            .map_or(self.scheme(), |scheme| scheme.as_bytes());
        let host = without_port(self.headers.last("host").unwrap_or_default()).to_ascii_lowercase();
        let port = self.filters.port.as_deref().unwrap_or_default().as_bytes();
        let mut headers = vec![(b"location".to_vec(), [scheme, b"://", &host, port, target].concat())];
        if ![301, 308].contains(&status) {
            headers.push((b"cache-control".to_vec(), b"no-cache".to_vec()));
        }
        Reply::empty(Reason::Redirect, status, headers)
    }
}
