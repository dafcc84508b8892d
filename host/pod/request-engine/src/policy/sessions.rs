//! The cookies of OIDC logins. Only logins read them, and no edit of a response removes them.
//!
//! The engine removes them first, and passes them only to an `oidc` check. On a route without a login, it removes them
//! once any login has a cookie domain.

use bstr::ByteSlice as _;
use route_model::Check;

use super::PolicyEvaluation;
use crate::{Field, Headers, response::ResponseEdit};

/// The header in which a login gets the cookies. The login removes it, so that no later check reads it.
const SESSIONS: &str = "x-haptic-sessions";
/// The length of the ID in the names of a login's cookies.
const ID_DIGITS: usize = 8;

#[derive(Default)]
pub(super) struct SessionCookies {
    /// The request's `NAME=VALUE` pairs.
    received: Vec<Vec<u8>>,
    /// The values of the response's `Set-Cookie` headers.
    issued: Vec<Vec<u8>>,
}

impl PolicyEvaluation<'_> {
    /// Removes the cookies of all logins, before a step can copy them or send them anywhere.
    pub(super) fn withhold_sessions(&mut self) {
        if self.engine.settings.stages.hides_sessions || self.target.model.checks.iter().any(Check::is_login) {
            self.sessions.received = take_cookies(&mut self.headers);
        }
    }
}

impl SessionCookies {
    /// Returns the headers for a login, or `None` if the request has no cookies for it.
    pub(super) fn added_to<'a>(&self, headers: &Headers<'a>) -> Option<Headers<'a>> {
        (!self.received.is_empty()).then(|| {
            let mut headers = headers.clone();
            headers.set(SESSIONS, &bstr::join("; ", &self.received));
            headers
        })
    }

    /// Stores a login's `Set-Cookie` headers for [`Self::into_edits`], and returns the other fields.
    pub(super) fn keep_issued(&mut self, fields: &[Field]) -> Vec<Field> {
        let (cookies, others): (Vec<_>, _) = fields
            .iter()
            .cloned()
            .partition(|(name, value)| name == b"set-cookie" && is_login_cookie(value));
        for (_, cookie) in cookies {
            // Nested logins that share a session both send it after a refresh.
            self.issued
                .retain(|earlier| cookie_name(earlier) != cookie_name(&cookie));
            self.issued.push(cookie);
        }
        others
    }

    /// Returns the last edits of the response. A shared cache would give the cookies to other users.
    pub(super) fn into_edits(self) -> Vec<ResponseEdit> {
        if self.issued.is_empty() {
            return Vec::new();
        }
        let cookies = self
            .issued
            .into_iter()
            .map(|cookie| ResponseEdit::add("set-cookie", cookie));
        cookies
            .chain([
                ResponseEdit::remove("cache-control"),
                ResponseEdit::add("cache-control", "no-store"),
            ])
            .collect()
    }
}

/// Removes the cookies of logins from a request, and returns them.
fn take_cookies(headers: &mut Headers<'_>) -> Vec<Vec<u8>> {
    let pairs = headers
        .values("cookie")
        .flat_map(|value| value.split_str(";"))
        .map(<[u8]>::trim_ascii);
    let (login_cookies, others): (Vec<_>, Vec<_>) = pairs
        .filter(|pair| !pair.is_empty())
        .partition(|pair| is_login_cookie(pair));
    if login_cookies.is_empty() {
        return Vec::new();
    }
    let taken = login_cookies.into_iter().map(<[u8]>::to_vec).collect();
    let others = bstr::join("; ", others);
    headers.set("cookie", &others);
    taken
}

/// Returns whether a cookie's name starts with `haptic-ID-`, after a prefix that restricts it in browsers.
fn is_login_cookie(cookie: &[u8]) -> bool {
    let name = cookie
        .strip_prefix(b"__Host-")
        .or_else(|| cookie.strip_prefix(b"__Secure-"))
        .unwrap_or(cookie);
    let parts = name
        .strip_prefix(b"haptic-")
        .and_then(|rest| rest.split_at_checked(ID_DIGITS));
    parts.is_some_and(|(id, rest)| id.iter().all(u8::is_ascii_hexdigit) && rest.starts_with(b"-"))
}

fn cookie_name(cookie: &[u8]) -> &[u8] {
    cookie.split_once_str("=").map_or(cookie, |(name, _)| name)
}
