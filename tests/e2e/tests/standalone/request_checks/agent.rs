//! The agent supervises the request host.
