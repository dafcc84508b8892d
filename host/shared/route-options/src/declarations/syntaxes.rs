//! The syntaxes that several keys share.

use crate::Syntax;

pub(crate) const HAPROXY_TIME: Syntax = Syntax::Pattern {
    pattern: "[0-9]{1,9}(?:us|ms|s|m|h|d)?",
    expected: "a duration with units, such as 500ms, 30s or 1h30m",
};
pub(crate) const OWN_SECRET: Syntax = Syntax::Pattern {
    pattern: "[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?",
    expected: "a Secret in the same namespace",
};
pub(crate) const REDIRECT_CODES: Syntax = Syntax::Numbers(&[301, 302, 303, 307, 308]);
pub(crate) const PROVIDER_URL: Syntax = Syntax::Pattern {
    pattern: "https?://[!-~]{1,1000}",
    expected: "an http or https URL",
};
pub(crate) const LOGIN_PATH: Syntax = Syntax::Pattern {
    pattern: "/[A-Za-z0-9._~/-]{1,255}",
    expected: "a path",
};
pub(crate) const COOKIE_DOMAIN: Syntax = Syntax::Pattern {
    pattern: "\\.?[A-Za-z0-9.-]{1,253}",
    expected: "a DNS name",
};
