//! Runs the cases that share one haptic process.

mod differential;

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
    ops::Range,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail, ensure};
use futures_util::{StreamExt as _, stream};
use haptic_e2e::{HaproxyBuild, Haptic, RunOptions, is_alive};
use serde_json::{Value, json};
use tokio::time::{MissedTickBehavior, interval};

use super::{
    case::{Case, OneOrMore, Source, text},
    client::{Call, Client, Exchange, Proxy},
    conversion::Conversion,
    expect::{Expectation, differences, is_denial, is_match, violations},
    findings::{Finding, check_findings},
    gateways, manifests,
    matrix::{self, Bodies, Variant, Version},
    mock::Role,
    stage::{MOVED_PORTS, Stage},
    statuses,
    vocabulary::{Key, field_name},
};

struct Run<'a> {
    stage: Stage,
    haptic: Haptic,
    cases: Vec<Prepared<'a>>,
    variants: &'a [Variant],
    /// The plan that HAProxy runs.
    plan: Value,
}

struct Prepared<'a> {
    source: &'a Source,
    case: Case,
    objects: Vec<Value>,
    proxy: Proxy,
    /// The hosts that have another address after a conversion.
    moved: BTreeMap<String, Proxy>,
    /// The first step in which the objects have their annotations.
    step: Step,
}

/// The cases that have their annotations and policies. Each step includes those of the earlier ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Plain,
    /// A numbered batch of the cases that need no reload.
    WithoutReload(usize),
    All,
}

/// The state that the requests of one case share.
#[derive(Default)]
struct Session {
    client: Client,
    nginx_client: Client,
    previous_backend: String,
}

type Files = BTreeMap<PathBuf, Vec<u8>>;

const PARALLEL_CASES: usize = 16;
/// haptic reloads if a change replaces more than 100 backends.
const INGRESSES_PER_BATCH: usize = 70;
/// The last octets of the addresses of the cases' own Gateways.
const GATEWAY_ADDRESSES: Range<u8> = 101..254;
const DEPLOY_TIMEOUT: Duration = Duration::from_mins(2);
/// Limits the wait for a mirrored request, and the retries of a request with `wait`.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(50);
/// Limits the lines of a log or a file in a failure message.
const MAX_SHOWN_LINES: usize = 12;

/// Returns one message for each failure.
pub(super) async fn group(
    haproxy: &HaproxyBuild,
    sources: &[Source],
    keys: &[Key],
    variants: &[Variant],
) -> Vec<String> {
    let mut failures = Vec::new();
    if let Err(error) = try_group(haproxy, sources, keys, variants, &mut failures).await {
        failures.push(format!(
            "{} and {} other cases: {error:#}",
            sources[0].label,
            sources.len() - 1
        ));
    }
    failures
}

async fn try_group(
    haproxy: &HaproxyBuild,
    sources: &[Source],
    keys: &[Key],
    variants: &[Variant],
    failures: &mut Vec<String>,
) -> Result<()> {
    let (stage, mut cases) = prepare(haproxy, sources, keys, variants).await?;
    let is_converted = cases[0].case.converted;
    if is_converted {
        convert(&stage, &mut cases).await?;
    }
    let first = if haproxy.has_dynamic_backends() && !is_converted {
        Step::Plain
    } else {
        Step::All
    };
    write_manifests(&stage, &cases, first)?;
    let haptic = Haptic::start(&stage.shop, haproxy, RunOptions::default())?;
    let mut run = Run {
        stage,
        haptic,
        cases,
        variants,
        plan: Value::Null,
    };
    let deployed = run.wait_for(first).await;
    run.keep(haproxy)?;
    deployed?;
    if first == Step::All {
        failures.extend(run.check(&[Step::All]).await?);
        return run.keep(haproxy);
    }

    let plain = run.haptic.file_set()?;
    let mut batches: Vec<_> = run
        .cases
        .iter()
        .map(|case| case.step)
        .filter(|step| *step != Step::All)
        .collect();
    batches.dedup();
    for batch in &batches {
        failures.extend(run.deploy_at_runtime(*batch).await?);
    }
    failures.extend(run.check(&batches).await?);
    if run.cases.iter().any(|case| case.step == Step::All) {
        run.deploy(Step::All).await?;
        failures.extend(run.check(&[Step::All]).await?);
    }
    run.keep(haproxy)?;
    run.deploy(Step::Plain).await?;
    failures.extend(changed_files(&plain, &run.haptic.file_set()?));
    Ok(())
}

/// Writes the configuration, starts the other programs, and builds the objects of each case.
async fn prepare<'a>(
    haproxy: &HaproxyBuild,
    sources: &'a [Source],
    keys: &[Key],
    variants: &[Variant],
) -> Result<(Stage, Vec<Prepared<'a>>)> {
    let mut stage = Stage::open().await?;
    let expanded = sources
        .iter()
        .map(|source| Ok((source, source.expand(&stage.placeholders)?)));
    let expanded = expanded.collect::<Result<Vec<_>>>()?;
    stage.configure(&expanded[0].1)?;
    stage.share_hosts(expanded.iter().map(|(source, case)| (*source, case)))?;
    if variants.iter().any(|variant| variant.version == Version::Http3) {
        stage.shop.configure(&json!({ "http3": { "enabled": true } }))?;
    }
    stage.start_programs(haproxy, &expanded).await?;
    let has_routes = sources.iter().any(|source| !source.case.routes.is_empty());
    let ingress_proxy = if has_routes {
        stage.add_gateways()?
    } else {
        stage.haptic()
    };
    let names = keys
        .iter()
        .filter(|key| key.row["reload"] == true)
        .flat_map(|key| &key.names);
    let reloading: BTreeSet<_> = names
        .flat_map(|name| field_name(name).into_iter().chain([name.clone()]))
        .collect();
    let mut cases = Vec::new();
    let mut ingresses = 0;
    let mut addresses = GATEWAY_ADDRESSES;
    for (source, case) in expanded {
        let is_marked = case
            .keys()
            .chain(case.policy_fields().map(String::as_str))
            .any(|key| reloading.contains(key));
        let reloads = !haproxy.has_dynamic_backends() || case.reload || is_marked;
        let step = if reloads {
            Step::All
        } else {
            Step::WithoutReload(ingresses / INGRESSES_PER_BATCH)
        };
        ingresses += if reloads {
            0
        } else {
            case.ingresses.len() + case.routes.len()
        };
        let mut objects = manifests::objects(&stage, source, &case)?;
        let proxy = match &case.gateway {
            Some(written) => {
                let proxy = stage.proxy_at(addresses.next().context("too many cases have a Gateway")?)?;
                objects.push(gateways::gateway(
                    &stage,
                    &source.namespace,
                    proxy.http,
                    "edge-tls",
                    written,
                ));
                proxy
            }
            None if case.routes.is_empty() => ingress_proxy,
            None => stage.haptic(),
        };
        cases.push(Prepared {
            source,
            case,
            objects,
            proxy,
            moved: BTreeMap::new(),
            step,
        });
    }
    Ok((stage, cases))
}

/// Replaces the Ingresses. Of a case that the converter reports, only the denials are checked.
async fn convert(stage: &Stage, cases: &mut [Prepared<'_>]) -> Result<()> {
    let objects: Vec<_> = cases.iter().flat_map(|prepared| prepared.objects.clone()).collect();
    let conversion = Conversion::run(stage, &objects).await?;
    let mut addresses = GATEWAY_ADDRESSES;
    for Prepared {
        source,
        case,
        objects,
        moved,
        step,
        ..
    } in &mut *cases
    {
        *moved = conversion.replace(source, objects, || {
            let mut own = stage.proxy_at(addresses.next().context("too many cases have a Gateway")?)?;
            own.http.set_port(MOVED_PORTS.0);
            own.https.set_port(MOVED_PORTS.1);
            Ok(own)
        })?;
        *step = Step::All;
        case.only_denials = conversion.reports(source);
        (case.findings, case.forbidden_findings, case.statuses) = Default::default();
    }
    let reported = cases.iter().filter(|prepared| prepared.case.only_denials).count();
    ensure!(
        cases.len() < 30 || reported < cases.len() / 2,
        "the converter reports {reported} of {} cases",
        cases.len()
    );
    Ok(())
}

fn write_manifests(stage: &Stage, cases: &[Prepared], step: Step) -> Result<()> {
    let mut objects = manifests::marker(stage, &step.marker());
    for case in cases {
        let prepare = if case.step <= step {
            Some
        } else {
            manifests::without_options
        };
        objects.extend(case.objects.iter().cloned().filter_map(prepare));
    }
    stage.shop.apply("cases", &objects)
}

// === impl Step ===

impl Step {
    fn marker(self) -> String {
        match self {
            Self::Plain => "marker-plain".to_owned(),
            Self::WithoutReload(batch) => format!("marker-batch-{batch:03}"),
            Self::All => "marker-all".to_owned(),
        }
    }
}

// === impl Run ===

impl Run<'_> {
    async fn deploy(&mut self, step: Step) -> Result<()> {
        write_manifests(&self.stage, &self.cases, step)?;
        self.wait_for(step).await
    }

    /// Deploys a step that must not reload, and describes the reload if it does.
    async fn deploy_at_runtime(&mut self, step: Step) -> Result<Option<String>> {
        let reloads = self.haptic.processes()?.reloads;
        let lines = self.haptic.lines().len();
        self.deploy(step).await?;
        if self.haptic.processes()?.reloads == reloads {
            return Ok(None);
        }
        let labels: Vec<_> = self
            .cases
            .iter()
            .filter(|case| case.step == step)
            .map(|prepared| &prepared.source.label)
            .collect();
        let lines = shown(self.haptic.lines_with(lines, &["reload", "because"]));
        Ok(Some(format!("one of {labels:?} caused a reload:\n{lines}")))
    }

    /// Waits until HAProxy has validated and runs the step's plan, and the findings are those of the step.
    async fn wait_for(&mut self, step: Step) -> Result<()> {
        let start = Instant::now();
        let mut ticks = interval(POLL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let config = self.haptic.status("config")?;
            let pods = self.haptic.status("pods")?;
            let plan = &config["observedPlan"];
            let short_plan: String = text(plan).chars().take(12).collect();
            let validated = &config["validated"];
            if *plan != self.plan
                && self.haptic.deployed_plan().is_some_and(|deployed| *plan == deployed)
                && validated["status"] == "True"
                && text(&validated["message"]).contains(&short_plan)
                && self.haptic.status_text("objects").contains(&step.marker())
            {
                self.plan = plan.clone();
                return Ok(());
            }
            let is_rejected = !config["renderError"].is_null()
                || !self
                    .haptic
                    .lines_with(0, &["waiting for a valid configuration"])
                    .is_empty();
            if is_rejected || !is_alive(self.haptic.pid()) || start.elapsed() > DEPLOY_TIMEOUT {
                let lines = self.haptic.lines();
                let tail = shown(lines[lines.len().saturating_sub(MAX_SHOWN_LINES)..].to_vec());
                bail!("{} was not deployed:\n{config}\n{pods}\n{tail}", step.marker());
            }
        }
    }

    /// Checks the findings and requests of the cases that got their annotations in these steps.
    async fn check(&self, steps: &[Step]) -> Result<Vec<String>> {
        let status = self.haptic.status("objects")?;
        let objects = status.as_object().context("the status has no findings")?;
        let mut failures = Vec::new();
        let worker = self.haptic.processes()?.worker;
        let mut findings: BTreeMap<&str, Vec<Finding>> = BTreeMap::new();
        for (object, found) in objects {
            let namespace = object.split([' ', '/']).nth(1).unwrap_or_default();
            let owns = |prepared: &&Prepared| {
                prepared.source.namespace == namespace || prepared.source.other_namespace() == namespace
            };
            let found = found
                .as_array()
                .into_iter()
                .flatten()
                .map(|finding| Finding::new(object, finding));
            match self.cases.iter().find(owns) {
                Some(case) => findings.entry(&case.source.label).or_default().extend(found),
                None if namespace == "marker" => {}
                None => failures.extend(
                    found
                        .filter(|finding| finding.is_error)
                        .map(|finding| format!("unexpected {}", finding.line)),
                ),
            }
        }
        let cases = self.cases.iter().filter(|case| steps.contains(&case.step));
        let findings = &findings;
        let check = async |prepared: &Prepared<'_>| {
            let label = prepared.source.label.as_str();
            let mut problems = Vec::new();
            if !prepared.case.only_denials {
                problems = check_findings(&prepared.case, findings.get(label).map_or(&[], Vec::as_slice));
                problems.extend(self.check_statuses(prepared).await);
            }
            match self.check_requests(prepared).await {
                Ok(more) => problems.extend(more),
                Err(error) => problems.push(format!("{error:#}")),
            }
            problems
                .into_iter()
                .map(|problem| format!("{label}: {problem}"))
                .collect::<Vec<_>>()
        };
        // The cases that depend on timing run afterwards, so that the others' requests do not delay theirs.
        let (timed, others): (Vec<_>, Vec<_>) = cases.partition(|case| matrix::is_timed(case.source));
        for batch in [others, timed] {
            failures.extend(
                stream::iter(batch.into_iter().map(&check))
                    .buffer_unordered(PARALLEL_CASES)
                    .concat()
                    .await,
            );
        }
        if !is_alive(worker) {
            let lines = shown(self.haptic.lines_with(0, &["exited"]));
            failures.push(format!("the worker {worker} exited during the requests:\n{lines}"));
        }
        Ok(failures)
    }

    async fn check_statuses(&self, prepared: &Prepared<'_>) -> Vec<String> {
        let start = Instant::now();
        let mut ticks = interval(POLL);
        loop {
            ticks.tick().await;
            let problems = statuses::problems(&self.haptic, &prepared.source.namespace, &prepared.case);
            if problems.is_empty() || start.elapsed() > SETTLE_TIMEOUT {
                return problems;
            }
        }
    }

    async fn check_requests(&self, prepared: &Prepared<'_>) -> Result<Vec<String>> {
        let mut problems = Vec::new();
        let mut sent = BTreeSet::new();
        for variants in matrix::runs(prepared.source, &prepared.case, self.variants) {
            // Another variant would only repeat a failure.
            if problems.is_empty() {
                problems = self.check_run(prepared, &variants, &mut sent).await?;
            }
        }
        if let Some(matcher) = prepared
            .case
            .access_log
            .as_ref()
            .filter(|_| !prepared.case.only_denials)
        {
            problems.extend(self.check_access_log(&prepared.source.host(), matcher).await?);
        }
        Ok(problems)
    }

    /// Sends each request in its variant. Skips the calls in `sent`, unless a later request may need their results.
    async fn check_run(
        &self,
        prepared: &Prepared<'_>,
        variants: &[Variant],
        sent: &mut BTreeSet<(usize, usize, Variant)>,
    ) -> Result<Vec<String>> {
        let case = &prepared.case;
        let mut problems = Vec::new();
        let mut session = Session::default();
        let default_host = prepared.source.host();
        let default_paths = ["/".to_owned()];
        for (number, (request, wanted)) in (1..).zip(case.requests.iter().zip(variants)) {
            ensure!(
                request.differs.is_none() || request.expect.is_some(),
                "request {number}: `differs` needs `expect`"
            );
            let host = request.host.as_deref().unwrap_or(&default_host);
            let paths = request.path.as_ref().map_or(&default_paths[..], OneOrMore::as_slice);
            for (position, path) in paths.iter().enumerate() {
                for variant in wanted.apply(request, path) {
                    let is_new = variant.bodies == wanted.bodies && sent.insert((number, position, variant));
                    if !is_new && !case.is_sequential() {
                        continue;
                    }
                    let call = Call {
                        request,
                        variant,
                        host,
                        path,
                        namespace: &prepared.source.namespace,
                    };
                    let found = self.check_call(prepared, &call, &mut session).await?.join("; ");
                    if !found.is_empty() {
                        problems.push(format!(
                            "request {number} ({variant} {} {path:.200}): {found}",
                            call.method()
                        ));
                    }
                }
            }
        }
        Ok(problems)
    }

    async fn check_access_log(&self, host: &str, matcher: &Value) -> Result<Option<String>> {
        let start = Instant::now();
        let mut ticks = interval(POLL);
        loop {
            ticks.tick().await;
            let lines = self.haptic.lines_with(0, &[host, "request_id"]);
            if is_match(matcher, Some(&lines.join("\n")))? {
                return Ok(None);
            }
            if start.elapsed() > SETTLE_TIMEOUT {
                return Ok(Some(format!("access log: expected {matcher}, got:\n{}", shown(lines))));
            }
        }
    }

    async fn check_call(&self, prepared: &Prepared<'_>, call: &Call<'_>, session: &mut Session) -> Result<Vec<String>> {
        let case = &prepared.case;
        let proxy = *prepared.moved.get(call.host).unwrap_or(&prepared.proxy);
        let stage = &self.stage;
        let request = call.request;
        let default = Expectation::default();
        let expectation = request.expect.as_ref().or(case.nginx.is_none().then_some(&default));
        let start = Instant::now();
        let mut ticks = interval(POLL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut exchanges = self.send(call, proxy, &mut session.client).await;
        if case.only_denials {
            let served = exchanges
                .iter()
                .flat_map(|exchange| exchange.seen(stage, Role::Backend))
                .filter(|_| is_denial(request));
            return Ok(served.map(|seen| format!("{} got the request", seen.server)).collect());
        }
        let mut problems = loop {
            let Some(expectation) = expectation else {
                break Vec::new();
            };
            let problems = expectation.check(stage, call, &exchanges, &session.previous_backend);
            let may_settle = request.wait || expectation.is_asynchronous();
            if problems.is_empty() || !may_settle || start.elapsed() > SETTLE_TIMEOUT {
                break problems;
            }
            ticks.tick().await;
            if request.wait {
                exchanges = self.send(call, proxy, &mut session.client).await;
            }
        };
        session.previous_backend = exchanges.last().context("`repeat` is 0")?.served_by();
        problems.extend(
            exchanges
                .iter()
                .flat_map(|exchange| violations(stage, call, exchange))
                .collect::<BTreeSet<_>>(),
        );
        if case.nginx.is_some() && call.variant.bodies == Bodies::AsWritten {
            let reference = Call {
                variant: Variant {
                    version: Version::Http1,
                    ..call.variant
                },
                ..*call
            };
            let references = self
                .send(&reference, stage.nginx(request)?, &mut session.nginx_client)
                .await;
            let pairs = references.iter().zip(&exchanges);
            let found: Vec<_> = pairs
                .flat_map(|(nginx, haptic)| differences(stage, call, &case.compare, nginx, haptic))
                .collect();
            match request.differs {
                None => problems.extend(found),
                Some(_) if found.is_empty() => problems.push("nginx behaves the same: remove `differs`".to_owned()),
                Some(_) => {}
            }
        }
        Ok(problems)
    }

    async fn send(&self, call: &Call<'_>, proxy: Proxy, client: &mut Client) -> Vec<Exchange> {
        let concurrency = call.request.concurrency.unwrap_or(1);
        let requests = (0..call.request.repeat.unwrap_or(concurrency)).map(|_| call.send(&self.stage, proxy, client));
        let exchanges: Vec<_> = stream::iter(requests).buffered(concurrency).collect().await;
        for exchange in &exchanges {
            client.store_cookies(&exchange.response);
        }
        exchanges
    }

    /// Copies the manifests, rendered files and log to `HAPTIC_CASES_KEEP/VERSION/FIRST_CASE`, if that variable is set.
    fn keep(&self, haproxy: &HaproxyBuild) -> Result<()> {
        let Some(root) = env::var_os("HAPTIC_CASES_KEEP") else {
            return Ok(());
        };
        let mut files = self.haptic.file_set().unwrap_or_default();
        files.insert("haptic.log".into(), self.haptic.lines().join("\n").into());
        files.insert("findings.yaml".into(), self.haptic.status_text("objects").into());
        for name in ["config.yaml", "fixtures.yaml", "cases.yaml"] {
            files.insert(
                Path::new("manifests").join(name),
                self.stage.shop.read(&format!("common/{name}"))?.into(),
            );
        }
        for (path, content) in files {
            let path = Path::new(&root)
                .join(haproxy.version)
                .join(&self.cases[0].source.namespace)
                .join(path);
            fs::create_dir_all(path.parent().context("the file has no directory")?)?;
            fs::write(path, content)?;
        }
        Ok(())
    }
}

/// Describes the files that differ after annotations were set and removed again.
fn changed_files(before: &Files, after: &Files) -> Vec<String> {
    let paths: BTreeSet<_> = before.keys().chain(after.keys()).collect();
    let describe = |path: &PathBuf| {
        let [before, after] = [before, after].map(|files| {
            let content = String::from_utf8_lossy(files.get(path).map_or(&[], Vec::as_slice));
            content.lines().map(str::to_owned).collect::<BTreeSet<_>>()
        });
        let lines = shown(before.symmetric_difference(&after).cloned().collect());
        format!(
            "{} differs after the annotations were removed:\n{lines}",
            path.display()
        )
    };
    paths
        .into_iter()
        .filter(|path| before.get(*path) != after.get(*path))
        .map(describe)
        .collect()
}

fn shown(mut lines: Vec<String>) -> String {
    lines.truncate(MAX_SHOWN_LINES);
    lines.join("\n")
}
