//! Watches the configuration objects, loads them, and requests a new iteration when they change.

pub(super) mod change;
pub(super) mod credentials;
pub(super) mod credentials_watch;
pub(super) mod load;
pub(super) mod reload_authority;
pub(super) mod schema_watch;
pub(super) mod watch;
