//! The longest accepted requests against one namespace's patterns, snippets and hashes cost its neighbour nothing.

use std::{net::SocketAddr, time::Duration};

use anyhow::{Context as _, Result, ensure};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use fastrand::Rng;
use futures_util::future::try_join_all;
use haptic_e2e::{HaproxyBuild, is_long_run, on_haproxy};
use serde_json::{Value, json};
use tokio::time::{MissedTickBehavior, interval};

use super::{
    Apply, Stage,
    client::{Request, status},
    ingress, password_file, pick, seed,
};

/// A host of the rival namespace.
#[derive(Debug)]
struct Rival {
    host: String,
    subject: Subject,
    paths: Vec<String>,
    annotations: Value,
    hash: Option<String>,
}

/// The part of a request that the host's patterns or hash work on.
#[derive(Clone, Copy, Debug)]
enum Subject {
    Path,
    Query,
    Header(&'static str),
    Password,
}

const NEIGHBOUR: &str = "neighbour.test";
const NGINX: &str = "nginx.ingress.kubernetes.io/";
/// Exceeds HAProxy's buffer with the default `max_header_bytes`.
const TOO_LONG: usize = 1 << 16;
const LENGTH_PRECISION: usize = 128;
/// The lengths around the limits that hash functions and their callers have.
const PASSWORD_LENGTHS: [usize; 6] = [72, 128, 256, 511, 4096, 20_000];
const CONCURRENT_REQUESTS: usize = 3;
/// Scans that are quadratic without an anchor, and repetitions that backtrack.
const REPETITIONS: [&str; 8] = [
    "[a-z0-9_-]+",
    "[^/]*a[^/]*",
    ".*a.*a.*",
    "(a+)+",
    "(a|aa)+",
    r"(\w+\.?)*",
    "(?:a?){20}a+",
    "(?=.*a)[a-z]+",
];
/// No generated subject has one of these ends, so a match fails as late as possible.
const ENDS: [&str; 4] = [r"\.(bak|old)$", r"\.(sql|env)$", "[0-9][0-9]$", r"\.x\.y"];

on_haproxy!(neighbour_is_served:
    #[ignore = "make test-proxy, long"]
    no_request_stops_the_worker_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    no_request_stops_the_worker_on_3_4 = "3.4",
);

async fn neighbour_is_served(haproxy: HaproxyBuild) -> Result<()> {
    let seed = seed()?;
    let rounds = if is_long_run() { 10 } else { 1 };
    let mut random = Rng::with_seed(seed);
    let mut stage = Stage::open(&haproxy, &["rival".to_owned(), "neighbour".to_owned()]).await?;
    // HAProxy may reset the connection of a request that does not fit into its buffer.
    let fits = async |length| {
        let response = Request::get("unknown.test", &format!("/{}", "a".repeat(length)))
            .send(stage.shop.http())
            .await;
        Ok(response.is_ok_and(|response| status(&response) == 404))
    };
    let limit = longest(TOO_LONG, fits).await? - LENGTH_PRECISION;
    for round in 0..rounds {
        let rivals = rivals(&mut random);
        // The neighbour's route needs Lua too.
        let pattern = json!({ "haptic.rs/path-type": "regex", "haptic.rs/rewrite-target": "/$1" });
        let neighbour = ingress("neighbour", "web", NEIGHBOUR, &["/v[0-9]/(.*)"], "open", pattern);
        let objects = rivals.iter().flat_map(Rival::objects).chain([neighbour]).collect();
        stage.deploy(objects, Apply::AtRuntimeIfPossible).await?;

        let address = stage.shop.http();
        let before = stage.haptic.processes()?;
        let mut served = 0;
        let mut open = 0;
        for rival in &rivals {
            let result = tokio::select! {
                result = rival.send_requests(address, limit, &mut random) => result,
                lost = load_neighbour(address, &mut served) => lost,
            };
            let context = || {
                format!(
                    "seed {seed}, round {round}: {rival:?}\n{:#?}",
                    stage.haptic.lines_with(0, &["ALERT"])
                )
            };
            ensure!(
                stage.haptic.processes().ok().as_ref() == Some(&before),
                "the worker has restarted; {}",
                context()
            );
            open += usize::from(result.with_context(context)?);
        }
        ensure!(served >= rivals.len(), "the neighbour got only {served} requests");
        // haptic may reject a pattern or a hash, but then its requests test nothing.
        ensure!(
            open > rivals.len() / 2,
            "only {open} of {} hosts are served",
            rivals.len()
        );
    }
    Ok(())
}

/// Finds the greatest accepted length up to `limit`.
async fn longest(limit: usize, is_accepted: impl AsyncFn(usize) -> Result<bool>) -> Result<usize> {
    let (mut accepted, mut rejected) = if is_accepted(limit).await? {
        (limit, limit)
    } else {
        (0, limit)
    };
    while rejected - accepted > LENGTH_PRECISION {
        let length = accepted.midpoint(rejected);
        *if is_accepted(length).await? {
            &mut accepted
        } else {
            &mut rejected
        } = length;
    }
    ensure!(accepted > 0, "no request is accepted");
    Ok(accepted)
}

/// Returns only when a request is lost.
async fn load_neighbour(address: SocketAddr, served: &mut usize) -> Result<bool> {
    let mut ticks = interval(Duration::from_millis(5));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        ticks.tick().await;
        let response = Request::get(NEIGHBOUR, "/v1/a")
            .send(address)
            .await
            .context("the neighbour lost a request")?;
        ensure!(status(&response) == 200, "the neighbour got {}", response.start_line);
        *served += 1;
    }
}

/// Generates one host for each place that takes a pattern, and for each family of hashes.
fn rivals(random: &mut Rng) -> Vec<Rival> {
    let mut lines = |count: usize, format: &str| -> String {
        let mut line = || format.replace("PATTERN", &[pick(random, &REPETITIONS), pick(random, &ENDS)].concat());
        (0..count).map(|_| line()).collect::<Vec<_>>().join("\n")
    };
    let snippet = |kind: &str, text: String| json!({ format!("{NGINX}{kind}-snippet"): text });
    let paths = lines(12, "/.*PATTERN");
    let patterns = [
        (Subject::Path, json!({ "haptic.rs/path-type": "regex" })),
        (
            Subject::Path,
            json!({ "haptic.rs/replace-path": lines(20, "PATTERN /moved") }),
        ),
        (
            Subject::Path,
            snippet("server", lines(12, r#"location ~* "PATTERN" { deny all; }"#)),
        ),
        (
            Subject::Path,
            snippet("configuration", lines(12, r#"rewrite "PATTERN" /moved break;"#)),
        ),
        (
            Subject::Query,
            snippet("configuration", lines(12, r#"if ($args ~ "PATTERN") { return 403; }"#)),
        ),
        (
            Subject::Header("User-Agent"),
            snippet(
                "server",
                lines(12, r#"if ($http_user_agent ~* "PATTERN") { return 403; }"#),
            ),
        ),
        (
            Subject::Header("Origin"),
            json!({ "haptic.rs/cors": "true", "haptic.rs/cors-origin-pattern": lines(1, "PATTERN") }),
        ),
    ];
    let mut rivals = Vec::new();
    let mut add = |subject, annotations: Value, hash| {
        let own_paths = paths
            .lines()
            .filter(|_| annotations.get("haptic.rs/path-type").is_some());
        let paths = own_paths.chain(["/"]).map(str::to_owned).collect();
        rivals.push(Rival {
            host: format!("rival{}.test", rivals.len()),
            subject,
            paths,
            annotations,
            hash,
        });
    };
    for (subject, annotations) in patterns {
        add(subject, annotations, None);
    }
    // Each has a cost up to the highest that the manual lists, and a digest that no password gives.
    let hashes = [
        ("$5$rounds=499999$salt$".to_owned(), 43),
        (format!("$5$rounds={}$salt$", random.u32(1000..20_000)), 43),
        (
            format!("$6$rounds={}$salt$", pick(random, &[5000, 50_000, 200_000])),
            86,
        ),
        (format!("$2y${:02}$", random.u8(8..=12)), 53),
        ("$apr1$salt$".to_owned(), 22),
    ];
    for (setting, length) in hashes {
        add(Subject::Password, json!({}), Some(setting + &".".repeat(length)));
    }
    rivals
}

// === impl Rival ===

impl Rival {
    fn objects(&self) -> Vec<Value> {
        let name = self.host.replace('.', "-");
        let mut annotations = self.annotations.clone();
        let secret = self
            .hash
            .as_ref()
            .map(|hash| password_file("rival", &name, &format!("ann:{hash}")));
        if secret.is_some() {
            annotations["haptic.rs/basic-auth-secret"] = name.as_str().into();
        }
        let paths: Vec<_> = self.paths.iter().map(String::as_str).collect();
        secret
            .into_iter()
            .chain([ingress("rival", &name, &self.host, &paths, "open", annotations)])
            .collect()
    }

    /// Sends the longest requests, each of which must get a response. Returns whether the host is served at all.
    async fn send_requests(&self, address: SocketAddr, limit: usize, random: &mut Rng) -> Result<bool> {
        let is_served = matches!(self.send(address, "a", 4).await?, 200 | 401);
        if matches!(self.subject, Subject::Password) {
            for length in PASSWORD_LENGTHS {
                let status = self.send(address, "a", length).await?;
                ensure!(status != 200, "a wrong password of {length} bytes was accepted");
            }
            return Ok(is_served);
        }
        for unit in ["a", pick(random, &["aa.", "a-", "a/", "%61"])] {
            let is_accepted = async |length| Ok(!matches!(self.send(address, unit, length).await?, 400 | 414 | 431));
            let accepted = longest(limit, is_accepted).await?;
            try_join_all((0..CONCURRENT_REQUESTS).map(|_| self.send(address, unit, accepted))).await?;
        }
        Ok(is_served)
    }

    /// Sends a subject of about `length` bytes, and returns the status.
    async fn send(&self, address: SocketAddr, unit: &str, length: usize) -> Result<u16> {
        let text = format!("{}.x", unit.repeat((length - 2) / unit.len()));
        let (target, header) = match self.subject {
            Subject::Path => (format!("/{text}"), None),
            Subject::Query => (format!("/?{text}"), None),
            Subject::Header(name) => ("/".to_owned(), Some((name, text))),
            Subject::Password => (
                "/".to_owned(),
                Some((
                    "Authorization",
                    format!("Basic {}", STANDARD.encode(format!("ann:{text}"))),
                )),
            ),
        };
        let response = Request {
            headers: Vec::from_iter(header),
            ..Request::get(&self.host, &target)
        }
        .send(address)
        .await;
        Ok(status(&response.with_context(|| {
            format!("{length} bytes of `{unit}` got no response")
        })?))
    }
}
