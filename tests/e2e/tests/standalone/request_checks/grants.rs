//! What an operator grants to a request plugin.
