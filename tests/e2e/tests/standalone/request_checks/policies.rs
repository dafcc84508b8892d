//! Checks as annotations and as policies.
