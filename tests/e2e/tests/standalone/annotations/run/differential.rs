//! Sends the requests of the cases through the previous release's binary and the current one, and compares the results.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    sync::LazyLock,
};

use anyhow::{Context as _, Result, ensure};
use futures_util::{StreamExt as _, stream};
use haptic_e2e::{HaproxyBuild, Haptic, RunOptions, builds, is_long_run};
use regex::Regex;
use serde_json::Value;

use super::{PARALLEL_CASES, Prepared, Run, Step, prepare, write_manifests};
use crate::annotations::{
    case::{self, ANNOTATION_CASES, GATEWAY_CASES, OneOrMore, Source},
    client::{Call, Client, Exchange},
    group_sources, matrix,
    message::Message,
    mock::{ID_HEADER, Role, Seen},
    selection,
    vocabulary::{self, Key},
};

/// Two values that count as equal.
struct Race {
    /// The start of `FILE:CASE`.
    case: &'static str,
    aspect: &'static str,
    values: [&'static str; 2],
}

/// One observed value of one request.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Subject {
    case: String,
    request: String,
    /// `status`, `page of 413`, `response NAME`, or `backend` or `auth` followed by `request`, `body` or a header's name.
    aspect: String,
}

/// What the hooks of the frontends contain.
#[derive(Clone, Copy, PartialEq)]
enum Hooks {
    Empty,
    WithRules,
}

type Observations = BTreeMap<Subject, String>;

/// The values that a race decides in both versions.
const RACES: &[Race] = &[
    // With TLS 1.3, a backend can reject a missing client certificate before or after HAProxy has sent the request.
    Race {
        case: "ingress-nginx-backends.yaml:backend-tls",
        aspect: "status",
        values: ["{502}", "{503}"],
    },
    // The 413 has HAProxy's page if the hop responds, and a text if it resets the stream first.
    Race {
        case: "",
        aspect: "page of 413",
        values: ["text/html 106 no-cache", "text/plain 52 "],
    },
];
/// The cases that show a fault of the release. Their own expectations hold the right results.
const CORRECTED: [&str; 2] = [
    "native-access.yaml:auth-cache-with-api-keys",
    "native-access.yaml:many-expensive-hashes",
];
/// The options that the release does not have.
const NEW_OPTIONS: [&str; 3] = ["auth-protocol", "auth-sent-headers", "fixed-response-exempt"];
/// The headers that describe a page of HAProxy.
const PAGE_HEADERS: [&str; 3] = ["content-type", "content-length", "cache-control"];
/// The files that run without a long run or `HAPTIC_CASES`.
const SAMPLE: [&str; 4] = [
    "native-access",
    "native-routing",
    "ingress-nginx-paths",
    "ingress-nginx-headers",
];
/// The headers whose values depend on the time or the request.
const IGNORED_HEADERS: [&str; 5] = [ID_HEADER, "date", "retry-after", "ratelimit-reset", "x-ratelimit-reset"];
/// The words of the cases in which chance selects the endpoint. Only their statuses are compared.
const RANDOM_WORDS: [&str; 4] = ["pool", "shards", "flaky", "weight"];

/// Matches UUIDs, other IDs, and HTTP dates.
static VARYING: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{16,}|\w{3}, \d\d.\w{3}.\d+ [\d:]{8} GMT";
    Regex::new(pattern).expect("the pattern is valid")
});

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-upgrade"]
async fn cases_get_the_same_responses_as_from_the_release() -> Result<()> {
    compare_cases(Hooks::Empty).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-upgrade"]
async fn rules_in_hooks_see_the_same_as_in_the_release() -> Result<()> {
    compare_cases(Hooks::WithRules).await
}

async fn compare_cases(hooks: Hooks) -> Result<()> {
    let haproxy = builds(&["3.4"]).remove(0);
    let keys = vocabulary::keys()?;
    let mut count = 0;
    let mut differences = Vec::new();
    for directory in [ANNOTATION_CASES, GATEWAY_CASES] {
        for group in group_sources(load(directory)?) {
            count += group.len();
            let compared = Box::pin(compare(&haproxy, &group, &keys, hooks)).await;
            differences.extend(compared.unwrap_or_else(|error| vec![format!("{}: {error:#}", group[0].label)]));
        }
    }
    ensure!(count > 0, "HAPTIC_CASES={} selects no case", selection());
    ensure!(
        differences.is_empty(),
        "these results differ from those of the release:\n{}",
        differences.join("\n")
    );
    Ok(())
}

fn load(directory: &str) -> Result<Vec<Source>> {
    let wants_all = is_long_run() || !selection().is_empty();
    let mut sources = Vec::new();
    for source in case::load(directory, &selection())? {
        let is_sampled =
            source.case.has_default_configuration() && SAMPLE.iter().any(|file| source.label.starts_with(file));
        let needs_only_haproxy = !source.case.oauth2_proxy && !source.mentions("gunicorn");
        let is_new = NEW_OPTIONS.iter().any(|option| source.mentions(option));
        let is_comparable =
            !is_new && source.case.edited_library.is_none() && !CORRECTED.contains(&source.label.as_str());
        if (wants_all || is_sampled) && needs_only_haproxy && is_comparable {
            let mut document = source.document.clone();
            document["nginx"] = Value::Null;
            sources.push(source.with_document(&source.label, document)?);
        }
    }
    Ok(sources)
}

/// Runs one haptic after the other, so that both have the same addresses and certificates.
async fn compare(haproxy: &HaproxyBuild, sources: &[Source], keys: &[Key], hooks: Hooks) -> Result<Vec<String>> {
    let variants = matrix::first_variants(2);
    let (mut stage, mut cases) = prepare(haproxy, sources, keys, variants).await?;
    write_manifests(&stage, &cases, Step::All)?;
    if hooks == Hooks::WithRules {
        stage.add_hook_rules()?;
    }
    stage.shop.use_bundled_libraries()?;

    let mut results = Vec::new();
    for (binary, options) in [
        ("the checkout", RunOptions::default()),
        ("the release", RunOptions::previous_release()),
    ] {
        let haptic = Haptic::start(&stage.shop, haproxy, options)?;
        let mut run = Run {
            stage,
            haptic,
            cases,
            variants,
            plan: Value::Null,
        };
        run.wait_for(Step::All)
            .await
            .with_context(|| format!("deploy with the binary of {binary}"))?;
        results.push(run.observe().await);
        run.haptic.stop().await;
        drop(run.haptic);
        stage = run.stage;
        cases = run.cases;
        fs::remove_dir_all(stage.shop.state())?;
    }
    Ok(differences(&results[0], &results[1]))
}

fn differences(current: &Observations, released: &Observations) -> Vec<String> {
    let mut differences = Vec::new();
    for subject in current.keys().chain(released.keys()).collect::<BTreeSet<_>>() {
        let Subject { case, request, aspect } = subject;
        let [now, before] = [current, released].map(|all| all.get(subject).map_or("absent", String::as_str));
        let mut races = RACES
            .iter()
            .filter(|race| case.starts_with(race.case) && aspect == race.aspect);
        let is_race = races.any(|race| race.values.contains(&now) && race.values.contains(&before));
        if now != before && !is_race {
            differences.push(format!(
                "{case}: {request}: {aspect} was {before:.200}, and is {now:.200}"
            ));
        }
    }
    differences
}

fn headers(side: &str, message: &Message) -> Vec<(String, String)> {
    let names = message
        .headers
        .iter()
        .map(|(name, _)| name.as_str())
        .filter(|name| !IGNORED_HEADERS.contains(name));
    names
        .map(|name| (format!("{side} {name}"), message.header(name).unwrap_or_default()))
        .collect()
}

// === impl Run ===

impl Run<'_> {
    async fn observe(&self) -> Observations {
        let cases = self.cases.iter().map(|prepared| self.observe_case(prepared));
        stream::iter(cases)
            .buffer_unordered(PARALLEL_CASES)
            .concat()
            .await
            .into_iter()
            .collect()
    }

    async fn observe_case(&self, prepared: &Prepared<'_>) -> Vec<(Subject, String)> {
        let source = prepared.source;
        let mut observations = Vec::new();
        let default_host = source.host();
        let default_paths = ["/".to_owned()];
        let is_random = RANDOM_WORDS.iter().any(|word| source.mentions(word));
        for (round, variants) in (1..).zip(matrix::runs(source, &prepared.case, self.variants)) {
            let mut client = Client::default();
            // From a request that waits for a state on, the results depend on timing.
            let requests = prepared.case.requests.iter().take_while(|request| !request.wait);
            for (number, (request, wanted)) in (1..).zip(requests.zip(variants)) {
                let host = request.host.as_deref().unwrap_or(&default_host);
                for path in request.path.as_ref().map_or(&default_paths[..], OneOrMore::as_slice) {
                    for variant in wanted.apply(request, path) {
                        let call = Call {
                            request,
                            variant,
                            host,
                            path,
                            namespace: &source.namespace,
                        };
                        let exchanges = self.send(&call, prepared.proxy, &mut client).await;
                        let statuses: BTreeSet<_> = exchanges.iter().map(|exchange| exchange.status).collect();
                        let mut aspects = vec![("status".to_owned(), format!("{statuses:?}"))];
                        if exchanges.len() == 1 && !is_random {
                            aspects.extend(self.aspects(&exchanges[0]));
                        }
                        let name = format!("round {round}, request {number} ({variant} {path:.200})");
                        observations.extend(aspects.into_iter().map(|(aspect, value)| {
                            let subject = Subject {
                                case: source.label.clone(),
                                request: name.clone(),
                                aspect,
                            };
                            (subject, VARYING.replace_all(&value, "<varies>").into_owned())
                        }));
                    }
                }
            }
        }
        observations
    }

    /// Returns the response's headers, and the last request at a backend and at the auth service.
    fn aspects(&self, exchange: &Exchange) -> Vec<(String, String)> {
        let mut aspects = headers("response", &exchange.response);
        if exchange.status == 413 {
            aspects.retain(|(aspect, _)| PAGE_HEADERS.iter().all(|name| *aspect != format!("response {name}")));
            let page = PAGE_HEADERS.map(|name| exchange.response.header(name).unwrap_or_default());
            aspects.push(("page of 413".to_owned(), page.join(" ")));
        }
        for (side, role) in [("backend", Role::Backend), ("auth", Role::Auth)] {
            // A mirrored copy can reach a backend before or after the client's request.
            let is_original =
                |seen: &Seen| role == Role::Auth || seen.request.header("user-agent").as_deref() != Some("HAProxy");
            if let Some(seen) = exchange.seen(&self.stage, role).into_iter().max_by_key(is_original) {
                aspects.push((
                    format!("{side} request"),
                    format!("{} at {}", seen.request.start_line, seen.server),
                ));
                aspects.push((format!("{side} body"), format!("{} bytes", seen.body_bytes)));
                aspects.extend(headers(side, &seen.request));
            }
        }
        aspects
    }
}
