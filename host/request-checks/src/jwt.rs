//! Verifies bearer tokens.
