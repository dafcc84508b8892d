//! Limits request rates across all pods.
