//! Distinguishes a challenge from a failure. Git, browsers and many libraries send credentials only after a 401.

use haptic_plugin_sdk::{PluginError, Request, ResponseHead, set_context};

/// The context of a request without credentials.
const ANONYMOUS: &[u8] = b"anonymous";
/// What haptic adds to its own 401, which can precede the request phase.
const ANONYMOUS_HEADER: (&str, &[u8]) = ("haptic-authorization", b"absent");
/// Parts of the names of headers with credentials, such as `authorization` and `x-api-key`.
const CREDENTIAL_WORDS: [&str; 3] = ["auth", "key", "token"];

/// Keeps for the response phase whether the request has credentials.
pub(crate) fn note_credentials(request: &Request) -> Result<(), PluginError> {
    let is_credential = |name: &str| CREDENTIAL_WORDS.iter().any(|word| name.contains(word));
    if request.headers.iter().any(|(name, _)| is_credential(name)) {
        Ok(())
    } else {
        set_context(ANONYMOUS)
    }
}

/// Returns whether a response only requests credentials that the client has not sent.
pub(crate) fn is_challenge(response: &ResponseHead) -> bool {
    let mut headers = response
        .headers
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_slice()));
    let is_anonymous = response.context == ANONYMOUS || headers.clone().any(|header| header == ANONYMOUS_HEADER);
    response.status == 401
        && is_anonymous
        && headers.any(|(name, value)| name == "www-authenticate" && needs_header(value, &response.request.method))
}

/// Returns whether a `WWW-Authenticate` value shows that only an `Authorization` header could have succeeded.
fn needs_header(value: &[u8], method: &str) -> bool {
    let value = String::from_utf8_lossy(value).to_ascii_lowercase();
    match value.split([' ', ',']).next() {
        Some("basic" | "digest" | "negotiate" | "ntlm") => true,
        // Some token endpoints send this for a wrong password in a form, and an error concerns a token in a cookie.
        Some("bearer") => matches!(method, "GET" | "HEAD") && !value.contains("error="),
        _ => false,
    }
}
