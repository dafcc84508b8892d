//! Runs the cases in `tests/annotations` with real requests. `tests/annotations/README.md` describes their format.

mod case;
mod client;
mod dns;
mod expect;
pub(crate) mod http2;
mod manifests;
mod matrix;
pub(crate) mod message;
pub(crate) mod mock;
mod resumption;
mod run;
mod stage;
mod verdicts;
mod vocabulary;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    env,
    path::{Path, PathBuf},
};

use anyhow::{Result, ensure};
use futures_util::{StreamExt as _, stream};
use haptic_e2e::{HaproxyBuild, on_haproxy};

use self::{case::Source, matrix::Variant};

/// The number of haptic processes that one test runs at a time.
const PARALLEL_GROUPS: usize = 2;

on_haproxy!(cases_pass: cases_pass_on_3_0 = "3.0", cases_pass_on_3_4 = "3.4");

mod oauth2_proxy {
    use super::oauth2_proxy_signs_in;

    haptic_e2e::on_haproxy!(oauth2_proxy_signs_in: signs_in_on_3_0 = "3.0", signs_in_on_3_4 = "3.4");
}

mod http3 {
    use haptic_e2e::{builds, is_long_run};

    use super::{Result, Source, matrix, run_cases};

    const FILES: [&str; 3] = ["native-access", "native-policies", "native-routing"];

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_sample_of_cases_passes() -> Result<()> {
        let is_sampled = |source: &Source| {
            source.case.has_default_configuration() && FILES.iter().any(|file| source.label.starts_with(file))
        };
        for haproxy in builds(if is_long_run() { &["3.0", "3.4"] } else { &["3.4"] }) {
            run_cases(&haproxy, &matrix::HTTP3, is_sampled).await?;
        }
        Ok(())
    }
}

async fn cases_pass(haproxy: HaproxyBuild) -> Result<()> {
    run_cases(&haproxy, matrix::variants(&haproxy), |source| !source.case.oauth2_proxy).await
}

async fn oauth2_proxy_signs_in(haproxy: HaproxyBuild) -> Result<()> {
    run_cases(&haproxy, matrix::variants(&haproxy), |source| source.case.oauth2_proxy).await
}

#[test]
fn every_key_is_set_in_a_case_with_requests() -> Result<()> {
    let sources = case::load("")?;
    let cases = sources.iter().map(|source| &source.case).filter(|case| !case.requests.is_empty());
    let tested: BTreeSet<_> = cases.flat_map(case::Case::keys).collect();
    let keys = vocabulary::keys()?;
    ensure!(!keys.is_empty(), "no library has a table of annotations");
    let untested = keys.iter().filter(|key| key.names.iter().all(|name| !tested.contains(name.as_str())));
    let untested: Vec<_> = untested.map(|key| key.names[0].as_str()).collect();
    ensure!(untested.is_empty(), "add a case to tests/annotations for each of:\n{}", untested.join("\n"));
    Ok(())
}

async fn run_cases(haproxy: &HaproxyBuild, variants: &[Variant], filter: fn(&Source) -> bool) -> Result<()> {
    let selection = env::var("HAPTIC_CASES").unwrap_or_default();
    let sources = case::load(&selection)?;
    ensure!(!sources.is_empty(), "HAPTIC_CASES={selection} selects no case");
    let keys = vocabulary::keys()?;
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for source in sources.into_iter().filter(filter) {
        groups.entry(source.group()).or_default().push(source);
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_by_key(|group| Reverse(group.len()));
    let runs = groups.iter().map(|group| run::group(haproxy, group, &keys, variants));
    let failures = stream::iter(runs).buffer_unordered(PARALLEL_GROUPS).concat().await;
    ensure!(
        failures.is_empty(),
        "{} failures on HAProxy {}:\n{}",
        failures.len(),
        haproxy.version,
        failures.join("\n")
    );
    Ok(())
}

/// Resolves a path that is relative to the root of the repository.
fn repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}
