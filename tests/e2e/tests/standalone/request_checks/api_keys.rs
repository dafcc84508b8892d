//! API keys from a Secret.
