//! Measures the CPU time and the latency of a request in haptic and in its peers.
//!
//! All proxies stay up and get the same load in turn, in short rounds, so that noise affects them alike. All processes
//! of a proxy share one core, and the load generator and the backends share another.
//!
//! - [`kinds`] lists the routes and verifies that their features act.
//! - [`proxies`] starts the proxies, and [`manifests`] writes haptic's objects.
//! - [`load`] measures one round of one case.
//! - [`results`] prints the tables and ratios, and [`chart`] draws them.

mod chart;
mod kinds;
mod load;
mod manifests;
mod proxies;
mod results;
mod transfers;

use std::{collections::BTreeMap, fmt, path::Path, time::Instant};

use anyhow::{Result, ensure};

use self::{
    kinds::Kind,
    load::Protocol,
    proxies::{Proxy, Testbed},
    results::Results,
};
use crate::{Subject, arguments::Arguments};

pub(crate) const USAGE: &str = "usage: haptic-bench requests [KIND...] [PROXY...] [PROTOCOL...] [OPTION...]

If nothing of a group is named, all of it runs. `plain` always runs.

kinds:      plain httproute address-list rewrite redirect cors weights auth-url password api-key jwt plugin both-phases
            post download upload handshake
proxies:    haptic           all libraries, without the access log
            haptic-log       the same with the default access log
            haproxy          HAProxy without rules
            haproxy-headers  HAProxy with only the forwarding headers
            nginx
            traefik          TRAEFIK must name its binary
protocols:  h1 (HTTP/1.1), h2 (HTTP/2 over TLS)

options:
  --rounds=N      [default: 7]
  --requests=N    requests per case and round [default: 2000]
  --routes=N      further Ingresses that haptic serves [default: 1000]
  --page=FILE     replace the tables in FILE, and write the chart to images/requests.svg beside it";

/// The requests that warm up a case.
const WARM_UP: usize = 320;

/// One kind of route in one proxy, over one protocol.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Case {
    protocol: Protocol,
    kind: Kind,
    proxy: Proxy,
}

pub(crate) async fn measure(subject: &Subject, arguments: &[&str]) -> Result<()> {
    let mut arguments = Arguments::new(arguments);
    let kinds = arguments.select(&Kind::ALL, |kind| kind.name()).unwrap_or(Kind::ALL.to_vec());
    let proxies = arguments.select(&Proxy::ALL, |proxy| proxy.name()).unwrap_or(Proxy::ALL.to_vec());
    let protocols = arguments.select(&Protocol::ALL, |protocol| protocol.name()).unwrap_or(Protocol::ALL.to_vec());
    let (rounds, requests) = (arguments.number("--rounds", 7, 1)?, arguments.number("--requests", 2_000, WARM_UP)?);
    let (routes, page) = (arguments.number("--routes", 1_000, 0)?, arguments.text("--page"));
    arguments.finish(USAGE)?;

    let mut cases = Vec::new();
    for protocol in protocols {
        for kind in Kind::ALL.into_iter().filter(|kind| *kind == Kind::Plain || kinds.contains(kind)) {
            if kind == Kind::Handshake && protocol == Protocol::Http1 {
                continue;
            }
            cases.extend(proxies.iter().filter(|proxy| proxy.has(kind)).map(|&proxy| Case { protocol, kind, proxy }));
        }
    }
    let (start, all) = (Instant::now(), cases.len());
    let testbed = Testbed::start(subject, &proxies, routes).await?;
    let mut results = Results(BTreeMap::new());
    for &case in &cases {
        match prepare(&testbed, case).await {
            Ok(()) => results.0.extend([(case, Vec::new())]),
            Err(error) => println!("FAILED: {case}: {error:#}"),
        }
    }
    for round in 1..=rounds {
        println!("round {round} of {rounds} (after {} s)", start.elapsed().as_secs());
        // The direction alternates, so that no case always follows the same one.
        cases.reverse();
        for case in &cases {
            let Some(samples) = results.0.get_mut(case) else { continue };
            match load::run(&testbed, *case, requests).await {
                Ok(sample) => samples.push(sample),
                Err(error) => {
                    println!("FAILED: {case}: {error:#}");
                    results.0.remove(case);
                }
            }
        }
    }
    results.print();
    if let Some(page) = page {
        results.write_to(Path::new(page))?;
        chart::write(&results, &Path::new(page).with_file_name("images/requests.svg"))?;
    }
    ensure!(results.0.len() == all, "{} of {all} cases failed", all - results.0.len());
    Ok(())
}

async fn prepare(testbed: &Testbed, case: Case) -> Result<()> {
    let curl = |path: &str| case.protocol.curl(testbed.address(case), &case.kind.host(), path);
    case.kind.verify(curl).await?;
    if case.proxy != Proxy::Haproxy && ![Kind::Redirect, Kind::Download].contains(&case.kind.route()) {
        case.kind.verify_forwarding_headers(curl).await?;
    }
    load::run(testbed, case, WARM_UP).await?;
    testbed.verify_access_log(case.proxy)
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.kind.name(), self.proxy.name(), self.protocol.name())
    }
}
