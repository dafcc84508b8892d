//! The checks of the request host, and firewalls.

use route_model::Check;

use super::{PolicyEvaluation, PolicyResult};
use crate::{CheckCall, CheckResult, EngineError, FirewallVerdict, HeaderEdits, Reply, response::ResponseEdit};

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
            None if is_outer => Err(self.reply(503)),
            None => Err(Reply::error_page(503).into()),
            Some(CheckResult::Respond { status, headers, body }) => {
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
                Err(self.reply_with(*status, headers, Some(body.clone()).filter(|body| !body.is_empty())))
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
            FirewallVerdict::Denied(status) => Err(Reply::error_page(status).into()),
        }
    }
}
