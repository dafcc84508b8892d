//! Whether the backend gets the path as the client has sent it.

use super::{PolicyEvaluation, PolicyResult};
use crate::{inspection, paths, routing::Router};

impl<'a> PolicyEvaluation<'a> {
    pub(super) fn decide_on_original_path(&mut self) -> PolicyResult {
        let Some(sent) = self.request.sent_target.filter(|sent| *sent != self.request.target) else {
            return Ok(());
        };
        let is_wanted = self.target.model.policy.preserve_path
            || self.engine.settings.restores_nginx_paths && self.target.follows_nginx("path");
        // An operator's rule may have edited the path or the query since their normalization.
        if !is_wanted || !is_spelling_of(sent, self.request.target) {
            return Ok(());
        }

        self.forward.restores_target = self.may_restore(paths::split_target(sent).0)?;
        if !self.forward.restores_target {
            self.environment.note(format_args!(
                "the path is normalized, because its spelling could pass a guard"
            ));
        }
        Ok(())
    }

    /// Returns the target for a redirect.
    pub(super) fn sent_target(&self) -> &'a [u8] {
        self.request
            .sent_target
            .filter(|_| self.forward.restores_target)
            .unwrap_or(self.request.target)
    }

    /// Returns whether it is safe to forward the path as it was sent. No interpretation of it may have different access
    /// control than the route. It must also not resolve to another location than the normalized path, because
    /// user-defined rules have tested only that.
    fn may_restore(&mut self, sent: &[u8]) -> PolicyResult<bool> {
        let request = self.request;
        let segments = paths::lenient_segments(sent);
        // Snippets, checks and authentication services get the normalized path too, so they allow no `.` segments either.
        let reads_path = !self.target.model.checks.is_empty()
            || self
                .target
                .levels
                .iter()
                .any(|level| level.has_blocks() || level.policy.auth.is_some());
        // A backend may not resolve `/admin/../a`, and a URL parser takes `//a/admin` for `/admin`.
        let has_host = segments.first().is_some_and(Vec::is_empty)
            && segments.iter().filter(|segment| !segment.is_empty()).count() > 1;
        if has_host
            || segments
                .iter()
                .any(|segment| segment == b".." || reads_path && segment == b".")
        {
            return Ok(false);
        }
        for interpretation in paths::other_interpretations(sent, self.raw_path()) {
            let mut router = Router::for_request(self.engine, self.environment, request);
            if router.has_other_protection(request, &interpretation)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Returns whether the normalization of `sent` results in `target`.
fn is_spelling_of(sent: &[u8], target: &[u8]) -> bool {
    let path = paths::split_target(sent).0;
    let query = &sent[path.len()..];
    inspection::normalize_path(path).is_some_and(|normal| target.strip_suffix(query) == Some(&normal[..]))
}
