//! The request host: a process beside HAProxy that runs checks on requests.
