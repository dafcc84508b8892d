//! Logins with OpenID Connect.
