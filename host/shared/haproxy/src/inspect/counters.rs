//! Parses the row of one backend in `show stat`.

/// The counters of a backend since the worker has had it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackendCounters {
    /// The usable servers, without backup servers.
    pub healthy: u64,
    /// The requests, or in TCP mode the connections.
    pub requests: u64,
    /// The responses with a status of 500 to 599, or in TCP mode the failed connections.
    pub errors: u64,
}

/// Returns `None` if the response has no row for the backend.
pub(super) fn parse(statistics: &str, backend: &str) -> Option<BackendCounters> {
    let mut lines = statistics.lines();
    let header = lines.next()?.strip_prefix("# ")?;
    let row = lines.find(|row| {
        row.strip_prefix(backend)
            .is_some_and(|rest| rest.starts_with(",BACKEND,"))
    })?;
    let column = |name: &str| {
        header
            .split(',')
            .zip(row.split(','))
            .find(|column| column.0 == name)?
            .1
            .parse::<u64>()
            .ok()
    };
    // The columns of statuses are empty in TCP mode.
    let errors = column("hrsp_5xx").or_else(|| Some(column("econ")? + column("eresp")?))?;
    Some(BackendCounters {
        healthy: column("act")?,
        requests: column("stot")?,
        errors,
    })
}
