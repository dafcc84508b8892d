//! Support for plugins that read a large body, change the path or the query, or inspect the response.

use route_model::Check;

use super::{PolicyEvaluation, PolicyExit, PolicyResult};
use crate::{
    Interrupt, Reason, Reply, ResponseChecks, ResponsePlan, TargetEdit,
    headers::buffered_size,
    paths,
    response::ResponseEdit,
    routing::{Router, TargetText},
    target::PolicyLevel,
};

/// Returns a placeholder in the response plan for each check of a level that inspects responses, in the order in which
/// they run.
pub(super) fn placeholder_edits(level: &PolicyLevel) -> impl Iterator<Item = ResponseEdit> {
    level
        .checks
        .iter()
        .rev()
        .filter(|check| check.sees_responses)
        .map(|check| ResponseEdit::CheckPlaceholder(check.id.clone()))
}

impl PolicyEvaluation<'_> {
    /// Stops before any step has an effect, if a check needs more of the body than fits into the buffer. The request then
    /// comes back with its body.
    pub(super) fn await_large_body(&mut self) -> PolicyResult {
        let readers = self.target.model.checks.iter().filter(|check| check.body_bytes > 0);
        // HAProxy shows a WebSocket over HTTP/2 as an upgrade that has not ended. Such a client cannot send that header itself.
        let is_tunnel = !self.request.version.starts_with('1') && self.headers.has("upgrade");
        if self.request.body.is_complete || readers.clone().next().is_none() || is_tunnel {
            return Ok(());
        }
        let length = self.content_length();
        let needed = |check: &Check| match length {
            // The check rejects it without reading it.
            Some(length) if length > check.body_bytes && !check.accepts_partial_body => 0,
            _ => length.unwrap_or(u64::MAX).min(check.body_bytes),
        };
        let bytes = readers.map(needed).max().unwrap_or(0);
        let headers = buffered_size(self.headers.iter());
        let capacity = self.engine.settings.buffer_bytes();
        if bytes <= capacity.saturating_sub(headers + self.request.target.len()) as u64
            || !self.environment.may_upload()?
        {
            return Ok(());
        }
        Err(PolicyExit::Upload { bytes })
    }

    /// Records a check's new path or query. The first change wins, so an inner object cannot override an outer one.
    pub(super) fn record_target_edit(&mut self, edit: &TargetEdit) {
        self.target_edit.path = self.target_edit.path.take().or_else(|| edit.path.clone());
        self.target_edit.query = self.target_edit.query.take().or_else(|| edit.query.clone());
    }

    /// Returns the target with the rewrites so far, and with the path and the query of the checks.
    pub(super) fn edited_target(&self) -> Vec<u8> {
        let target = self.forward.target.as_deref().unwrap_or(self.request.target);
        if self.target_edit == TargetEdit::default() {
            return target.to_vec();
        }
        let (path, query) = paths::split_target(target);
        let query = self.target_edit.query.as_deref().unwrap_or(query);
        [
            self.target_edit.path.as_deref().unwrap_or(path),
            if query.is_empty() { b"" } else { b"?" },
            query,
        ]
        .concat()
    }

    pub(super) fn apply_target_edit(&mut self) -> PolicyResult {
        if self.target_edit == TargetEdit::default() {
            return Ok(());
        }
        let target = self.edited_target();
        if target.len() > self.engine.settings.max_target_bytes {
            return Err(self.reply(Reason::TooLarge, 414));
        }
        if self.bypasses_access_control(&target)? {
            self.environment.note(format_args!(
                "the target that a plugin has set has other access control"
            ));
            return Err(self.reply(Reason::PathDenied, 403));
        }
        self.forward.target = Some(target);
        Ok(())
    }

    /// Returns whether a direct request for `target` could be subject to access control that this request has not
    /// passed.
    fn bypasses_access_control(&mut self, target: &[u8]) -> PolicyResult<bool> {
        let request = self.request;
        let (path, query) = paths::split_target(target);
        // Snippets have tested the original path and query.
        if self.target.levels.iter().any(PolicyLevel::has_blocks) {
            return Ok(true);
        }
        let text = TargetText {
            backend: request.backend,
            route: request.route,
            parameters: request.parameters,
        };
        let mut router = Router::for_request(self.engine, self.environment, request).with_query(query);
        for interpretation in [path.to_vec()]
            .into_iter()
            .chain(paths::other_interpretations(path, path))
        {
            if router.has_other_protection(request, &interpretation)?
                || router.is_closed(request.listener, text, &interpretation, 3)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the response phases of the objects that the request has reached, the innermost first.
    pub(super) fn response_checks(&self) -> Option<Box<ResponseChecks>> {
        let all = self.target.levels[..self.reached]
            .iter()
            .flat_map(|level| &level.checks);
        let checks = all.filter(|check| check.sees_responses).rev();
        checks.clone().next()?;
        Some(Box::new(ResponseChecks {
            ids: checks
                .clone()
                .map(|check| check.id.as_str())
                .collect::<Vec<_>>()
                .join(","),
            are_optional: checks.clone().all(|check| check.is_optional),
            client: self.client,
            method: self.request.method.to_vec(),
            authority: self.request.headers.last("host").unwrap_or_default().to_vec(),
            target: self.request.target.to_vec(),
        }))
    }

    /// Runs the response phases on one of the engine's own replies.
    pub(super) fn review(&mut self, reply: Reply, plan: &mut ResponsePlan) -> Result<Reply, Interrupt> {
        let Some(checks) = plan.checks() else { return Ok(reply) };
        let review = self.environment.review(checks, &reply)?;
        Ok(plan.apply_review(review.as_deref()).unwrap_or(reply))
    }
}
