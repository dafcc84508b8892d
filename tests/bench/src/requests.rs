//! Measures the CPU time and the latency of a request in haptic and in its peers.
//!
//! All proxies stay up and get the same load in turn, in short rounds, so that noise affects them alike. All processes
//! of a proxy share one core, and the load generator and the backends share another.
//!
//! - [`kinds`] lists the routes and verifies that their features act.
//! - [`variants`] has the headers of a direct client and of a trusted proxy.
//! - [`proxies`] starts the proxies, and [`manifests`] writes haptic's objects.
//! - [`load`] measures one round of one case.
//! - [`results`] prints the tables and ratios, and [`chart`] draws them.
//! - [`comparison`] prints the ratios against the previous release and Traefik.

mod chart;
mod comparison;
mod kinds;
mod load;
mod manifests;
mod proxies;
mod results;
mod transfers;
mod variants;

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fmt,
    path::Path,
    time::Instant,
};

use anyhow::{Result, ensure};
use haptic_e2e::Curl;

use self::{
    kinds::Kind,
    load::Protocol,
    proxies::{BASELINE_VARIABLE, Instance, Proxy, Testbed},
    results::Results,
    variants::Variant,
};
use crate::{Subject, arguments::Arguments};

pub(crate) const USAGE: &str =
    "usage: haptic-bench requests [KIND...] [PROXY...] [VARIANT...] [PROTOCOL...] [OPTION...]

If nothing of a group is named, all of it runs. `plain` always runs.

kinds:      plain httproute address-list rewrite redirect cors weights auth-url auth-cache password api-key jwt plugin
            both-phases post tls-post grpc download upload handshake
proxies:    haptic           all libraries, with the default access log
            haptic-hooks     the same with a rule in each of two hooks
            baseline         the previous release; skipped unless HAPTIC_BASELINE names its directory
            haproxy          HAProxy without rules and without a log
            haproxy-headers  HAProxy with only the forwarding headers
            nginx
            traefik          TRAEFIK must name its binary
variants:   direct           a browser connects to the proxy
            proxied          a trusted proxy forwards the browser's requests; only for haptic, baseline and traefik,
                             with plain, address-list, rewrite, cors, auth-url, plugin, tls-post and grpc
protocols:  h1 (HTTP/1.1), h2 (HTTP/2 over TLS); grpc and handshake need h2

options:
  --rounds=N      [default: 7]
  --requests=N    requests per case and round [default: 2000]
  --routes=N      further Ingresses that haptic serves [default: 1000]
  --page=FILE     replace the tables in FILE, and write the chart to images/requests.svg beside it";

/// The requests that warm up a case.
const WARM_UP: usize = 320;

/// One kind of route in one proxy, in one variant and over one protocol.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Case {
    protocol: Protocol,
    variant: Variant,
    kind: Kind,
    proxy: Proxy,
}

pub(crate) async fn measure(subject: &Subject, arguments: &[&str]) -> Result<()> {
    let mut arguments = Arguments::new(arguments);
    let kinds = arguments
        .select(&Kind::ALL, |kind| kind.name())
        .unwrap_or(Kind::ALL.to_vec());
    let mut proxies = arguments
        .select(&Proxy::ALL, |proxy| proxy.name())
        .unwrap_or(Proxy::ALL.to_vec());
    let variants = arguments
        .select(&Variant::ALL, |variant| variant.name())
        .unwrap_or(Variant::ALL.to_vec());
    let protocols = arguments
        .select(&Protocol::ALL, |protocol| protocol.name())
        .unwrap_or(Protocol::ALL.to_vec());
    let rounds = arguments.number("--rounds", 7, 1)?;
    let requests = arguments.number("--requests", 2_000, WARM_UP)?;
    let routes = arguments.number("--routes", 1_000, 0)?;
    let page = arguments.text("--page");
    arguments.finish(USAGE)?;
    if proxies.contains(&Proxy::Baseline) && env::var_os(BASELINE_VARIABLE).is_none_or(|path| path.is_empty()) {
        println!("skipping the previous release: {BASELINE_VARIABLE} is not set");
        proxies.retain(|proxy| *proxy != Proxy::Baseline);
    }

    let mut cases = Vec::new();
    for protocol in protocols {
        for &variant in &variants {
            for kind in Kind::ALL
                .into_iter()
                .filter(|kind| *kind == Kind::Plain || kinds.contains(kind))
            {
                cases.extend(proxies.iter().map(|&proxy| Case {
                    protocol,
                    variant,
                    kind,
                    proxy,
                }));
            }
        }
    }
    cases.retain(|case| case.is_measured());
    ensure!(!cases.is_empty(), "the arguments select no case\n\n{USAGE}");
    let instances: BTreeSet<_> = cases.iter().copied().map(Case::instance).collect();
    let start = Instant::now();
    let all = cases.len();
    let testbed = Testbed::start(subject, &instances, routes).await?;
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
            let Some(samples) = results.0.get_mut(case) else {
                continue;
            };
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
    comparison::print(&results);
    if let Some(page) = page {
        results.write_to(Path::new(page))?;
        chart::write(&results, &Path::new(page).with_file_name("images/requests.svg"))?;
    }
    ensure!(
        results.0.len() == all,
        "{} of {all} cases failed",
        all - results.0.len()
    );
    Ok(())
}

async fn prepare(testbed: &Testbed, case: Case) -> Result<()> {
    let curl = |path: &str| {
        let curl = case.protocol.curl(testbed.address(case), &case.kind.host(), path);
        case.variant.headers().fold(curl, Curl::header)
    };
    case.kind.verify(curl).await?;
    if case.proxy != Proxy::Haproxy && ![Kind::Redirect, Kind::Download].contains(&case.kind.route()) {
        case.kind.verify_forwarding_headers(curl, case.variant).await?;
    }
    load::run(testbed, case, WARM_UP).await?;
    testbed.verify_access_log(case.instance())
}

// === impl Case ===

impl Case {
    fn instance(self) -> Instance {
        Instance {
            proxy: self.proxy,
            variant: self.variant,
        }
    }

    fn is_measured(self) -> bool {
        let has_protocol = self.protocol == Protocol::Http2 || !matches!(self.kind, Kind::Grpc | Kind::Handshake);
        let is_compared = comparison::KINDS.contains(&self.kind) && comparison::PROXIES.contains(&self.proxy);
        self.proxy.has(self.kind) && has_protocol && (self.variant == Variant::Direct || is_compared)
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {} {} {}",
            self.kind.name(),
            self.proxy.name(),
            self.variant.name(),
            self.protocol.name()
        )
    }
}
