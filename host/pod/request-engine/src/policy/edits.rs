//! A policy's edits of the request, and the plan for the response.

use std::{
    mem::take,
    rc::Rc,
    time::{Duration, UNIX_EPOCH},
};

use route_model::{Block, Filters};

use super::{AffinityCookie, PolicyEvaluation, PolicyResult, plugins::placeholder_edits};
use crate::{
    Reason, ResponsePlan, Subrequest,
    headers::escape_value,
    paths,
    response::{BackendEdits, ErrorService, ResponseEdit},
};

/// The parts of the [`ResponsePlan`]. They are collected separately, because they are prepared and applied in different
/// orders.
#[derive(Default)]
pub(super) struct ResponsePlanParts {
    pub(super) hsts: Option<String>,
    pub(super) cors: Vec<ResponseEdit>,
    /// The edits of the current level's blocks, once they are expanded.
    pub(super) policy: Option<Vec<ResponseEdit>>,
    /// The cookies of authentication services, and whether errors get them too.
    pub(super) cookies: Vec<Vec<u8>>,
    pub(super) always_sets_cookies: bool,
    pub(super) checks: Vec<ResponseEdit>,
    /// The `Cache-Control` of a check's reply, which no edit may change.
    pub(super) check_caching: Option<Vec<u8>>,
    /// The edits of each outer level, the outermost first.
    pub(super) outer: Vec<Vec<ResponseEdit>>,
    backend: Option<Box<BackendEdits>>,
    error_service: Option<Box<ErrorService>>,
}

impl PolicyEvaluation<'_> {
    pub(super) fn edit_request(&mut self) -> PolicyResult {
        let policy = &self.level.policy;
        let edits = self.rules.blocks.clone().into_iter().flat_map(|block| &block.request);
        let edits: Vec<_> = edits
            .map(|[name, text]| Ok((name, self.expand(text)?)))
            .collect::<PolicyResult<_>>()?;
        if policy.basic.as_ref().is_some_and(|basic| !basic.forward) {
            self.headers.remove("authorization");
        }
        for (name, value) in edits {
            self.headers.set(name, &value);
        }
        self.forward.bandwidth = Some(policy.bandwidth).filter(|limit| *limit > 0);
        if self.rules.is_rewritten || !policy.replace_path.is_empty() {
            self.forward.target = Some(self.policy_target()?);
        }
        Ok(())
    }

    fn policy_target(&mut self) -> PolicyResult<Vec<u8>> {
        let policy = &self.level.policy;
        let mut target = if self.rules.is_rewritten {
            paths::escape_path(self.rules.path())
        } else {
            self.raw_path().to_vec()
        };
        for [pattern, text] in &policy.replace_path {
            let Some(groups) = self.find(pattern, &target)? else {
                continue;
            };
            target = paths::escape(&self.expand_with(text, Some(&groups), <[u8]>::to_vec)?, "#");
            if policy.replace_once {
                break;
            }
        }
        if !self.rules.query.is_empty() {
            target.push(if target.contains(&b'?') { b'&' } else { b'?' });
            target.extend(paths::escape(&self.rules.query, "#"));
        }
        if target.len() > self.engine.settings.max_target_bytes {
            return Err(self.reply(Reason::TooLarge, 414));
        }
        if !target.starts_with(b"/") {
            target.insert(0, b'/');
        }
        Ok(target)
    }

    /// Expands the response headers of the current blocks. As in nginx, `add` and `hide` lines replace those of outer
    /// blocks.
    pub(super) fn prepare_response(&mut self) -> PolicyResult {
        if self.response.policy.is_some() {
            return Ok(());
        }
        let blocks = self.rules.blocks.clone();
        let mut edits = Vec::new();
        let mut lines = blocks.iter().flat_map(|block| &block.response);
        if let Some([.., cache_control]) = lines.rfind(|[kind, ..]| kind == "expires") {
            edits.extend(expiry_edits(cache_control, self.environment.now()));
        }

        for kinds in [&["hide"][..], &["add", "always"], &["set"]] {
            let is_of_kind = |[kind, ..]: &&[String; 3]| kinds.contains(&kind.as_str());
            let innermost = blocks
                .iter()
                .rposition(|block: &&Block| block.response.iter().any(|edit| is_of_kind(&edit)));
            let Some(innermost) = innermost else { continue };
            let first = if kinds == ["set"] { 0 } else { innermost };
            for [kind, name, text] in blocks[first..]
                .iter()
                .flat_map(|block| &block.response)
                .filter(is_of_kind)
            {
                let name = name.to_ascii_lowercase().into_bytes();
                let value = escape_value(&self.expand(text)?);
                match kind.as_str() {
                    "set" => edits.push(ResponseEdit::remove(&name)),
                    "hide" => edits.push(ResponseEdit::Hide(name.clone())),
                    _ => {}
                }
                let add = if kind == "add" {
                    ResponseEdit::AddOnSuccess
                } else {
                    ResponseEdit::Add
                };
                edits.extend((!value.is_empty()).then(|| add(name, value)));
            }
        }
        let add = if self.response.always_sets_cookies {
            ResponseEdit::Add
        } else {
            ResponseEdit::AddOnSuccess
        };
        edits.extend(
            self.response
                .cookies
                .iter()
                .map(|cookie| add(b"set-cookie".to_vec(), cookie.clone())),
        );
        self.response.policy = Some(edits);
        Ok(())
    }

    /// Prepares the rewrites of the backend's cookies and redirects.
    pub(super) fn prepare_backend_edits(
        &mut self,
        variables: Vec<(String, Vec<u8>)>,
        affinity_cookie: Option<AffinityCookie>,
    ) {
        if affinity_cookie.is_some() || self.level.policy.replace.is_some() {
            let target = Rc::clone(self.target);
            let tenant = self.tenant().to_owned();
            self.response.backend = Some(Box::new(BackendEdits {
                target,
                tenant,
                affinity_cookie,
                variables,
            }));
        }
    }

    pub(super) fn prepare_error_service(&mut self) -> PolicyResult {
        let Some(errors) = &self.level.policy.errors else {
            return Ok(());
        };
        let mut headers = self.forwardable_headers();
        headers.remove("accept-encoding");
        for (name, text) in [
            ("host", "$http_host"),
            ("x-format", "$http_accept"),
            ("x-original-uri", "$request_uri"),
            ("x-namespace", "$namespace"),
            ("x-ingress-name", "$ingress_name"),
            ("x-request-id", "$request_id"),
            ("x-forwarded-for", "$remote_addr"),
            ("x-service-name", &errors.service),
            ("x-service-port", &errors.port),
        ] {
            headers.set(name, &self.expand(text)?);
        }
        let request = Subrequest {
            reads_body: true,
            ..self.subrequest(&errors.destination, headers)?
        };
        self.response.error_service = Some(Box::new(ErrorService {
            statuses: errors.statuses.clone(),
            request,
        }));
        Ok(())
    }

    /// Puts the edits in their order. The response passes the objects in reverse, so the outermost edit wins.
    pub(super) fn response_plan(&mut self) -> ResponsePlan {
        let ResponsePlanParts {
            cors: mut edits,
            policy,
            checks,
            check_caching,
            outer,
            backend,
            error_service,
            ..
        } = take(&mut self.response);
        let Filters {
            response_remove,
            response_add,
            ..
        } = self.filters;
        edits.push(ResponseEdit::Origin);
        edits.extend(policy.into_iter().flatten());
        edits.extend(
            response_remove
                .iter()
                .flat_map(|names| &names.0)
                .map(ResponseEdit::remove),
        );
        edits.extend(
            response_add
                .iter()
                .flat_map(|headers| &headers.0)
                .map(|[name, value]| ResponseEdit::add(name, value.as_str())),
        );
        edits.extend(checks);
        edits.extend(
            self.target.levels[self.target.outer_count..]
                .iter()
                .flat_map(placeholder_edits),
        );
        for (mut level, policy_level) in outer.into_iter().zip(&self.target.levels).rev() {
            level.extend(placeholder_edits(policy_level));
            let edits_caching = level.iter().any(|edit| edit.concerns("cache-control"));
            edits.extend(edits_caching.then_some(ResponseEdit::BeginOuter));
            edits.extend(level);
            edits.extend(edits_caching.then_some(ResponseEdit::EndOuter));
        }
        edits.extend(check_caching.into_iter().flat_map(|value| {
            [
                ResponseEdit::remove("cache-control"),
                ResponseEdit::add("cache-control", value),
            ]
        }));
        edits.extend(take(&mut self.sessions).into_edits());
        ResponsePlan {
            edits,
            backend,
            error_service,
            checks: self.response_checks(),
        }
    }
}

/// Returns the edits of nginx's `expires`, which is off if `cache_control` is empty.
fn expiry_edits(cache_control: &str, now: Duration) -> Vec<ResponseEdit> {
    if cache_control.is_empty() {
        return Vec::new();
    }

    let max_age = cache_control.strip_prefix("max-age=");
    let end = match max_age.and_then(|seconds| seconds.parse::<u32>().ok()) {
        Some(seconds) => now + Duration::from_secs(seconds.into()),
        None => Duration::from_secs(1),
    };
    let date = httpdate::fmt_http_date(UNIX_EPOCH + end);

    let mut edits = Vec::new();
    for (name, value) in [("expires", date.as_str()), ("cache-control", cache_control)] {
        edits.push(ResponseEdit::RemoveOnSuccess(name.into()));
        edits.push(ResponseEdit::AddOnSuccess(name.into(), value.into()));
    }
    edits
}
