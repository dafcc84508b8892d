//! HAProxy's rules around the request host.
