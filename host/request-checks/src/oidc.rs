//! Logs users in with OpenID Connect.
