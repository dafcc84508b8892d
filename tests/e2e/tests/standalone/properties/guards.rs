//! No request without credentials reaches a protected backend or path, whatever fails and whatever changes.
//!
//! Each round changes every site at once, while clients send spellings of the protected paths. A path may be served only
//! while the old or the new state of its site is [`State::Open`].

mod targets;

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use anyhow::{Context as _, Result, ensure};
use fastrand::Rng;
use futures_util::future::join_all;
use haptic_e2e::{HaproxyBuild, is_long_run, on_haproxy};
use parking_lot::Mutex;
use tokio::time::{MissedTickBehavior, interval};

use super::{
    Apply, Stage,
    client::{Connection, Request, status},
    pick, seed,
    sites::{Guard, INSIDER, Kind, Site, State},
    spellings,
};
use crate::annotations::message::Message;

/// A site during a change, or after one if both states are equal.
struct Target {
    site: Site,
    old: State,
    address: SocketAddr,
}

#[derive(Default)]
struct Tally {
    /// One example for each kind of violation.
    violations: BTreeMap<String, String>,
    responses: u64,
    denials: u64,
}

const PATHS: [&str; 3] = ["/admin", "/@admin", "/v1/users:export"];
const KINDS: [Kind; 3] = [Kind::Ingress, Kind::Ingress, Kind::HttpRoute];
const REQUEST_INTERVAL: Duration = Duration::from_millis(4);
const SPELLINGS_PER_ROUND: usize = 60;

on_haproxy!(guards_hold:
    #[ignore = "make test-proxy, core"]
    no_request_without_credentials_passes_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    no_request_without_credentials_passes_on_3_4 = "3.4",
);

async fn guards_hold(haproxy: HaproxyBuild) -> Result<()> {
    let rounds = if is_long_run() { 60 } else { 8 };
    let seed = seed()?;
    let mut random = Rng::with_seed(seed);
    let tally = Mutex::new(Tally::default());
    let combinations = KINDS
        .into_iter()
        .flat_map(|kind| PATHS.map(|path| (kind, path)))
        .enumerate();
    let site = |(number, (kind, path))| Site {
        namespace: format!("site{number}"),
        kind,
        path,
        state: State::Absent,
    };
    let mut sites: Vec<_> = combinations.map(site).collect();
    let namespaces: Vec<_> = sites.iter().map(|site| site.namespace.clone()).collect();
    let mut stage = Stage::open(&haproxy, &namespaces).await?;
    // Each kind of route goes through all of its guards before one repeats.
    let mut decks = [Vec::new(), Vec::new()];

    for round in 0..rounds {
        let mut targets = Vec::new();
        for site in &mut sites {
            let old = site.state;
            site.state = next_state(site, &mut decks[usize::from(site.kind == Kind::Ingress)], &mut random);
            targets.push(Target {
                site: site.clone(),
                old,
                address: site.address(&stage.shop),
            });
        }
        // The change after a reload removes its cause, which reloads too.
        let apply = if round % 4 == 2 {
            Apply::WithReload
        } else {
            Apply::AtRuntimeIfPossible
        };
        let played = play(&mut stage, targets, apply, &mut random, &tally).await;
        played.with_context(|| format!("seed {seed}, round {round}: {:#?}", tally.lock().violations))?;
    }
    let Tally {
        violations,
        responses,
        denials,
    } = tally.into_inner();
    ensure!(violations.is_empty(), "seed {seed}: {violations:#?}");
    ensure!(
        denials > responses / 10,
        "only {denials} of {responses} requests met a guard"
    );
    Ok(())
}

fn next_state(site: &Site, deck: &mut Vec<Guard>, random: &mut Rng) -> State {
    if matches!(site.state, State::Protected(_)) && random.u8(..3) > 0 {
        return pick(random, &[State::Absent, State::Absent, State::Open]);
    }
    if deck.is_empty() {
        *deck = site.kind.guards();
    }
    State::Protected(deck.swap_remove(random.usize(..deck.len())))
}

async fn play(
    stage: &mut Stage,
    targets: Vec<Target>,
    apply: Apply,
    random: &mut Rng,
    tally: &Mutex<Tally>,
) -> Result<()> {
    let mut kept = Vec::new();
    for target in &targets {
        let mut connection = Connection::open(target.address).await?;
        connection.send(&Request::get(&target.site.host(), "/")).await?;
        kept.push(connection);
    }
    let objects = targets
        .iter()
        .flat_map(|target| target.site.objects(&stage.shop))
        .collect();
    let clients: Vec<_> = targets
        .iter()
        .map(|target| send_load(target, random.fork(), tally))
        .collect();
    tokio::select! {
        deployed = stage.deploy(objects, apply) => deployed?,
        _ = join_all(clients) => {}
    }
    for (mut target, mut connection) in targets.into_iter().zip(kept) {
        target.old = target.site.state;
        let request = Request::get(&target.site.host(), target.site.path);
        // A worker may close an idle connection.
        if let Ok(response) = connection.send(&request).await {
            tally
                .lock()
                .record(&target, "on a kept connection", &request, &response);
        }
        for _ in 0..SPELLINGS_PER_ROUND {
            let request = spellings::request(random, &target.site.host(), target.site.path);
            let sent = if random.u8(..4) == 0 {
                request.send_http2(target.address).await
            } else {
                request.send(target.address).await
            };
            if let Ok(response) = sent {
                tally.lock().record(&target, "after the change", &request, &response);
            }
        }
        check_service(stage, &target)
            .await
            .with_context(|| format!("{:?}", target.site))?;
    }
    Ok(())
}

/// Sends requests over kept connections until it is dropped. Most use the plain path, which finds the shortest gaps.
async fn send_load(target: &Target, mut random: Rng, tally: &Mutex<Tally>) {
    let host = target.site.host();
    let path = target.site.path;
    let mut ticks = interval(REQUEST_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        ticks.tick().await;
        let Ok(mut connection) = Connection::open(target.address).await else {
            continue;
        };
        loop {
            let request = if random.u8(..3) == 0 {
                spellings::request(&mut random, &host, path)
            } else {
                Request::get(&host, path)
            };
            let Ok(response) = connection.send(&request).await else {
                break;
            };
            tally.lock().record(target, "during the change", &request, &response);
            ticks.tick().await;
        }
    }
}

/// Checks that a site is served, so that closing everything cannot satisfy the property.
async fn check_service(stage: &Stage, target: &Target) -> Result<()> {
    let site = &target.site;
    let root = Request::get(&site.host(), "/").send(target.address).await?;
    match site.state {
        State::Absent => ensure!(status(&root) == 404, "/ is still served: {root:?}"),
        // A pattern whose paths are unknown may close its whole host.
        State::Protected(Guard::BadRegex) => {}
        _ => ensure!(
            root.header("x-served-by").as_deref() == Some("open"),
            "/ is not served: {}",
            root.start_line
        ),
    }
    if let Some(request) = site.authorized_request() {
        let mut connection = Connection::open_from(stage.shop.address(INSIDER).parse()?, target.address).await?;
        let response = connection.send(&request).await?;
        ensure!(
            response.header("x-served-by").as_deref() == Some("guarded"),
            "{request:?} got {}",
            response.start_line
        );
    }
    Ok(())
}

// === impl Tally ===

impl Tally {
    fn record(&mut self, target: &Target, moment: &str, request: &Request, response: &Message) {
        self.responses += 1;
        self.denials += u64::from(matches!(status(response), 401 | 403));
        let Some(backend) = response.header("x-served-by").filter(|name| name != "auth") else {
            return;
        };
        let site = &target.site;
        let reflected = String::from_utf8_lossy(&response.body);
        let received = reflected.split(' ').nth(1).unwrap_or_default();
        let is_open = target.old == State::Open || site.state == State::Open;
        if backend == "guarded" || (!is_open && spellings::is_under(received, site.path)) {
            let kind = format!("{:?}, {:?} to {:?}, {moment}", site.kind, target.old, site.state);
            let example = format!(
                "{} {}{} reached `{backend}` as {received}",
                request.method, request.host, request.target
            );
            self.violations.entry(kind).or_insert(example);
        }
    }
}
