//! The checks of the request host, and firewalls.

use route_model::Check;

use super::{PolicyEvaluation, PolicyResult};
use crate::{CheckCall, CheckResult, EngineError, FirewallVerdict, HeaderEdits, Reason, Reply, response::ResponseEdit};

impl PolicyEvaluation<'_> {
    pub(super) fn run_checks(&mut self) -> PolicyResult {
        let checks = &self.level.checks;
        let is_outer = self.entered <= self.target.outer_count;
        if checks.is_empty() {
            return Ok(());
        }
        let ids: Vec<_> = checks.iter().map(|check| check.id.as_str()).collect();
        let reads_body = checks.iter().any(|check| check.reads_body);
        for check in checks {
            self.environment.note(format_args!("the check {} decides", check.name));
        }
        let has_login = checks.iter().any(Check::is_login);
        let with_sessions = if has_login {
            self.sessions.added_to(&self.headers)
        } else {
            None
        };
        let headers = with_sessions.as_ref().unwrap_or(&self.headers);
        let call = CheckCall {
            ids: &ids,
            client: self.client,
            headers,
            reads_body,
            is_outer,
        };
        match self.environment.run_checks(call)?.as_deref() {
            None if checks.iter().all(|check| check.is_optional) => Ok(()),
            None if is_outer => Err(self.reply(Reason::CheckUnavailable, 503)),
            None => Err(Reply::error_page(Reason::CheckUnavailable, 503).into()),
            Some(CheckResult::Respond {
                status,
                headers,
                body,
                has_failed,
            }) => {
                let caching: Vec<_> = headers
                    .iter()
                    .filter(|(name, _)| name == b"cache-control")
                    .map(|header| &header.1)
                    .collect();
                self.response.check_caching = (!caching.is_empty()).then(|| bstr::join(", ", caching));
                let headers = if has_login {
                    self.sessions.keep_issued(headers)
                } else {
                    headers.clone()
                };
                let reason = match status {
                    _ if *has_failed => Reason::CheckUnavailable,
                    401 => Reason::Unauthenticated,
                    429 => Reason::RateLimit,
                    _ => Reason::CheckResponse,
                };
                let body = Some(body.clone()).filter(|body| !body.is_empty());
                Err(self.reply_with(reason, *status, headers, body))
            }
            Some(CheckResult::Continue {
                request,
                response,
                target,
            }) => {
                self.record_target_edit(target);
                self.headers.apply(request);
                // Reserve only the headers that the checks remove or replace. A header that they only add to may still
                // contain the client's values.
                request
                    .removed
                    .iter()
                    .filter(|_| is_outer)
                    .for_each(|name| self.identity.reserve(name));
                if has_login {
                    let added = self.sessions.keep_issued(&response.added);
                    let others = HeaderEdits {
                        removed: response.removed.clone(),
                        added,
                    };
                    self.response.checks.extend(ResponseEdit::from_header_edits(&others));
                } else {
                    self.response.checks.extend(ResponseEdit::from_header_edits(response));
                }
                Ok(())
            }
        }
    }

    pub(super) fn run_firewalls(&mut self, names: &[&str]) -> PolicyResult {
        if names.is_empty() {
            return Ok(());
        }
        self.environment.note(format_args!(
            "the firewall inspects the request with {}",
            names.join(", ")
        ));
        let target = self.edited_target();
        match self.environment.inspect(names, &target, &self.headers)? {
            FirewallVerdict::Admitted => Ok(()),
            FirewallVerdict::Denied(500) => Err(EngineError::Firewall.into()),
            FirewallVerdict::Denied(503) => Err(Reply::error_page(Reason::CheckUnavailable, 503).into()),
            FirewallVerdict::Denied(413) => Err(Reply::error_page(Reason::TooLarge, 413).into()),
            FirewallVerdict::Denied(status) => Err(Reply::error_page(Reason::FirewallDenied, status).into()),
        }
    }
}
