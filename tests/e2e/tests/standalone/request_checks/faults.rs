//! A dead, slow or leaking host or plugin closes only its own routes.
