//! Parses the rows of backends and their servers in `show stat`.

use std::collections::HashMap;

/// The counters of a backend since the worker has had it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackendCounters {
    /// The usable servers, without backup servers.
    pub healthy: u64,
    /// The requests, or in TCP mode the connections.
    pub requests: u64,
    /// The responses with a status of 500 to 599, or in TCP mode the failed connections.
    pub errors: u64,
    /// The servers that are neither disabled nor drained, sorted by name.
    pub servers: Vec<ServerCounters>,
}

/// The counters of a server since the worker has had it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerCounters {
    pub name: String,
    /// Whether a health check or an ejection has taken it out of service.
    pub is_down: bool,
    /// The requests or connections, including retries.
    pub attempts: u64,
    /// The attempts that got no response, or were retried.
    pub failures: u64,
    /// The responses with a status of 500 to 599.
    pub errors: u64,
}

/// Only the columns before the first one with free text, which may contain commas, are read.
const MAX_COLUMNS: usize = 50;

struct Row<'a> {
    columns: &'a HashMap<&'a str, usize>,
    values: Vec<&'a str>,
}

/// Returns the backends by name. The row of a backend follows those of its servers.
pub(super) fn parse(statistics: &str) -> HashMap<String, BackendCounters> {
    let mut lines = statistics.lines();
    let header = lines.next().and_then(|line| line.strip_prefix("# "));
    let columns: HashMap<_, _> = header.unwrap_or_default().split(',').zip(0..).collect();

    let mut backends = HashMap::new();
    let mut servers = Vec::new();
    for line in lines {
        let row = Row {
            columns: &columns,
            values: line.split(',').take(MAX_COLUMNS).collect(),
        };
        match row.text("type") {
            "1" => {
                let counters = row.backend(std::mem::take(&mut servers));
                backends.insert(row.text("pxname").to_owned(), counters);
            }
            "2" => servers.extend(row.server()),
            _ => {}
        }
    }
    backends
}

impl Row<'_> {
    fn backend(&self, mut servers: Vec<ServerCounters>) -> BackendCounters {
        servers.sort_by(|first, second| first.name.cmp(&second.name));
        servers.shrink_to_fit();

        // The columns of statuses are empty in TCP mode.
        let errors = if self.text("hrsp_5xx").is_empty() {
            self.count("econ") + self.count("eresp")
        } else {
            self.count("hrsp_5xx")
        };
        BackendCounters {
            healthy: self.count("act"),
            requests: self.count("stot"),
            errors,
            servers,
        }
    }

    /// Returns `None` for a server that is meant to get no requests.
    fn server(&self) -> Option<ServerCounters> {
        let status = self.text("status");
        if status.starts_with("MAINT") || status.starts_with("DRAIN") || self.text("weight") == "0" {
            return None;
        }

        Some(ServerCounters {
            name: self.text("svname").to_owned(),
            is_down: status.starts_with("DOWN"),
            attempts: self.count("stot"),
            failures: self.count("econ") + self.count("eresp") + self.count("wretr") + self.count("wredis"),
            errors: self.count("hrsp_5xx"),
        })
    }

    fn text(&self, column: &str) -> &str {
        let value = self.columns.get(column).and_then(|index| self.values.get(*index));
        value.copied().unwrap_or_default()
    }

    fn count(&self, column: &str) -> u64 {
        self.text(column).parse().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_belong_to_the_backend_that_follows_them() {
        let backends = parse(
            "# pxname,svname,type,status,weight,act,stot,econ,eresp,wretr,wredis,hrsp_5xx,\n\
             web,b,2,DOWN 1/2,1,1,9,1,1,2,3,1,\n\
             web,a,2,no check,1,1,4,0,0,0,0,0,\n\
             web,disabled,2,MAINT,1,1,0,0,0,0,0,0,\n\
             web,drained,2,no check,0,1,0,0,0,0,0,0,\n\
             web,BACKEND,1,UP,1,1,8,1,1,2,3,3,\n\
             tcp,BACKEND,1,UP,0,0,7,4,1,0,0,,\n\n",
        );

        let web = &backends["web"];
        let down = ServerCounters {
            name: "b".to_owned(),
            is_down: true,
            attempts: 9,
            failures: 7,
            errors: 1,
        };
        assert_eq!((web.healthy, web.requests, web.errors), (1, 8, 3));
        assert_eq!(web.servers[0].name, "a");
        assert_eq!(web.servers[1..], [down]);
        assert_eq!((backends["tcp"].errors, backends["tcp"].servers.len()), (5, 0));
    }
}
