//! Cross-origin requests. Without a mode, this follows Gateway API. With one, `*` is sent as it is, a wildcard stands for
//! one label, and every response has all headers. In the mode `options`, any OPTIONS request counts as a preflight, and in
//! `pass` none does.

use route_model::Filters;

use super::{PolicyEvaluation, PolicyResult};
use crate::{Reason, Reply, response::ResponseEdit};

/// Returns whether an origin in lower case matches a text in which `*` stands for letters, digits and `others`.
fn is_allowed(allowed: &str, origin: &[u8], others: &[u8]) -> bool {
    let Some((before, after)) = allowed.rsplit_once('*') else {
        return allowed.as_bytes() == origin;
    };
    let middle = origin
        .strip_prefix(before.as_bytes())
        .and_then(|rest| rest.strip_suffix(after.as_bytes()));
    let is_labels = |labels: &[u8]| {
        !labels.is_empty()
            && labels
                .iter()
                .all(|byte| byte.is_ascii_alphanumeric() || others.contains(byte))
    };
    allowed == "*" || allowed.as_bytes() == origin || middle.is_some_and(is_labels)
}

impl PolicyEvaluation<'_> {
    /// Prepares the headers of the response, and responds to a preflight.
    pub(super) fn apply_cors(&mut self) -> PolicyResult {
        let Filters {
            cors: Some(origins),
            cors_mode: mode,
            ..
        } = self.filters
        else {
            return Ok(());
        };
        let granted = self.granted_origin(origins)?;
        let is_preflight = self.request.method == b"OPTIONS"
            && match mode.as_deref() {
                Some(mode) => mode == "options" && granted.is_some(),
                None => self.headers.has("origin") && self.headers.has("access-control-request-method"),
            };
        self.environment.note(format_args!(
            "CORS {} the origin",
            if granted.is_some() { "allows" } else { "does not allow" }
        ));
        // The route's policy replaces that of the backend. As in nginx, its routes keep the exposed headers unless they name any.
        let replaced = [
            "access-control-allow-origin",
            "access-control-allow-credentials",
            "access-control-expose-headers",
        ];
        let mut edits: Vec<_> = replaced[..if self.target.is_nginx() { 2 } else { 3 }]
            .iter()
            .map(ResponseEdit::remove)
            .collect();
        for (name, value) in granted.map_or_default(|origin| self.cors_headers(origin, is_preflight)) {
            edits.extend([ResponseEdit::remove(name), ResponseEdit::add(name, value)]);
        }
        edits.push(ResponseEdit::add("vary", "Origin"));
        self.response.cors = edits;
        match is_preflight {
            true if self.entered < self.target.outer_count => Err(self.reply(Reason::Preflight, 204)),
            true => Err(Reply::empty(Reason::Preflight, 204, Vec::new()).into()),
            false => Ok(()),
        }
    }

    fn granted_origin(&mut self, origins: &[String]) -> PolicyResult<Option<Vec<u8>>> {
        let has_mode = self.filters.cors_mode.is_some();
        if has_mode && origins.iter().any(|origin| origin == "*") {
            return Ok(Some(b"*".to_vec()));
        }
        let Some(origin) = self.headers.last("origin").map(<[u8]>::to_vec) else {
            return Ok(None);
        };
        let lower = origin.to_ascii_lowercase();
        let others = if has_mode { &b"_-"[..] } else { b"._-" };
        let is_granted = origins.iter().any(|allowed| is_allowed(allowed, &lower, others))
            || self
                .filters
                .cors_pattern
                .as_ref()
                .map(|pattern| self.find(pattern, &origin))
                .transpose()?
                .flatten()
                .is_some();
        Ok(is_granted.then_some(origin))
    }

    fn cors_headers(&self, origin: Vec<u8>, is_preflight: bool) -> Vec<(&'static str, Vec<u8>)> {
        let filters = self.filters;
        let joined = |list: &Option<Vec<String>>| list.as_deref().unwrap_or_default().join(", ").into_bytes();
        // Browsers take `*` literally in requests with credentials, so the response repeats what was requested.
        let allowed = |list: &Option<Vec<String>>, requested: &str| {
            let has_star = list.iter().flatten().any(|item| item == "*");
            if has_star {
                self.headers.last(requested).unwrap_or_default().to_vec()
            } else {
                joined(list)
            }
        };
        // Gateway API forbids `*` beside credentials, where browsers would take it for the name of a header.
        let mut exposed = filters.cors_expose.clone();
        if let Some(names) = exposed
            .as_mut()
            .filter(|_| filters.cors_credentials.is_some() && filters.cors_mode.is_none())
        {
            names.retain(|name| name != "*");
        }
        let mut headers = vec![
            ("access-control-allow-origin", origin),
            (
                "access-control-allow-credentials",
                filters.cors_credentials.clone().unwrap_or_default().into(),
            ),
            ("access-control-expose-headers", joined(&exposed)),
        ];
        if is_preflight || filters.cors_mode.is_some() {
            headers.extend([
                (
                    "access-control-allow-methods",
                    allowed(&filters.cors_methods, "access-control-request-method"),
                ),
                (
                    "access-control-allow-headers",
                    allowed(&filters.cors_headers, "access-control-request-headers"),
                ),
                (
                    "access-control-max-age",
                    filters.cors_max_age.map_or_default(|age| age.to_string()).into(),
                ),
            ]);
        }
        headers.retain(|(_, value)| !value.is_empty());
        headers
    }
}
