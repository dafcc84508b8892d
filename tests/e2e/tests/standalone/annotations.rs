//! Runs the cases in `tests/cases/annotations` with real requests. `tests/cases/annotations/README.md` describes their format.

mod case;
mod client;
mod conversion;
mod dns;
mod expect;
mod findings;
mod gateways;
pub(crate) mod http2;
mod manifests;
mod matrix;
pub(crate) mod message;
pub(crate) mod mock;
mod offline;
mod pairs;
mod resumption;
mod run;
mod stage;
mod statuses;
mod translation;
mod verdicts;
mod vocabulary;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    env,
};

use anyhow::{Result, ensure};
use futures_util::{StreamExt as _, stream};
use haptic_e2e::{HaproxyBuild, builds, on_haproxy};
use haptic_test_support::repository_path;

use self::{
    case::{ANNOTATION_CASES, GATEWAY_CASES, Source},
    matrix::Variant,
};

/// The number of haptic processes that one test runs at a time.
const PARALLEL_GROUPS: usize = 2;
/// The starts of the keys whose valid values need other programs, each with the file that tests them in both forms.
const TESTED_ELSEWHERE: [(&str, &str); 5] = [
    ("haptic.rs/issuer-", include_str!("request_checks/providers.rs")),
    ("haptic.rs/oidc-", include_str!("request_checks/policies.rs")),
    ("haptic.rs/jwt-jwks-url", include_str!("request_checks/policies.rs")),
    ("haptic.rs/plugins", include_str!("request_checks/policies.rs")),
    ("haptic.rs/firewall", include_str!("request_checks/firewall.rs")),
];

/// Needs no program besides HAProxy.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn cases_pass_as_written() -> Result<()> {
    let mut sources = case::load(ANNOTATION_CASES, &selection())?;
    sources.retain(|source| !source.case.oauth2_proxy && !source.mentions("gunicorn"));
    ensure!(
        !sources.is_empty(),
        "HAPTIC_CASES={} selects no case that needs only HAProxy",
        selection()
    );
    let sources = sources.into_iter().map(Source::without_nginx).collect::<Result<_>>()?;
    run_sources(&builds(&["3.4"]).remove(0), sources, &[matrix::AS_WRITTEN]).await
}

on_haproxy!(cases_pass:
    #[ignore = "make test-proxy, long"]
    cases_pass_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    cases_pass_on_3_4 = "3.4",
);
on_haproxy!(cases_pass_as_policies:
    #[ignore = "make test-proxy, long"]
    cases_pass_as_policies_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    cases_pass_as_policies_on_3_4 = "3.4",
);

on_haproxy!(cases_pass_after_conversion:
    #[ignore = "make test-proxy, long"]
    cases_pass_after_conversion_on_3_2 = "3.2",
    #[ignore = "make test-proxy, long"]
    cases_pass_after_conversion_on_3_4 = "3.4",
);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn a_sample_of_cases_passes_after_conversion() -> Result<()> {
    let mut sources = conversion::load("ingress-nginx-")?;
    let is_sampled = |label: &str| {
        ["auth", "limits", "paths"]
            .iter()
            .any(|file| label.contains(&format!("-{file}.yaml")))
    };
    sources.retain(|source| source.case.has_default_configuration() && is_sampled(&source.label));
    run_sources(&builds(&["3.4"]).remove(0), sources, matrix::first_variants(1)).await
}

mod oauth2_proxy {
    use super::oauth2_proxy_signs_in;

    haptic_e2e::on_haproxy!(oauth2_proxy_signs_in:
        #[ignore = "make test-proxy, long"]
        signs_in_on_3_2 = "3.2",
        #[ignore = "make test-proxy"]
        signs_in_on_3_4 = "3.4",
    );
}

mod http3 {
    use haptic_e2e::{builds, is_long_run};

    use super::{ANNOTATION_CASES, Result, Source, matrix, run_cases};

    const FILES: [&str; 3] = ["native-access", "native-policies", "native-routing"];

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    #[ignore = "make test-proxy"]
    async fn a_sample_of_cases_passes() -> Result<()> {
        let is_sampled = |source: &Source| {
            source.case.has_default_configuration() && FILES.iter().any(|file| source.label.starts_with(file))
        };
        for haproxy in builds(if is_long_run() { &["3.2", "3.4"] } else { &["3.4"] }) {
            run_cases(&haproxy, ANNOTATION_CASES, &matrix::HTTP3, is_sampled).await?;
        }
        Ok(())
    }
}

async fn cases_pass(haproxy: HaproxyBuild) -> Result<()> {
    run_cases(&haproxy, ANNOTATION_CASES, matrix::variants(&haproxy), |source| {
        !source.case.oauth2_proxy
    })
    .await
}

async fn cases_pass_as_policies(haproxy: HaproxyBuild) -> Result<()> {
    let sources = translation::load(&selection(), &vocabulary::keys()?)?;
    ensure!(!sources.is_empty(), "HAPTIC_CASES={} selects no case", selection());
    run_sources(&haproxy, sources, matrix::first_variants(1)).await
}

async fn cases_pass_after_conversion(haproxy: HaproxyBuild) -> Result<()> {
    run_sources(&haproxy, conversion::load(&selection())?, matrix::first_variants(1)).await
}

pub(crate) async fn gateway_cases_pass(haproxy: HaproxyBuild) -> Result<()> {
    run_cases(&haproxy, GATEWAY_CASES, matrix::first_variants(2), |_| true).await
}

async fn oauth2_proxy_signs_in(haproxy: HaproxyBuild) -> Result<()> {
    run_cases(&haproxy, ANNOTATION_CASES, matrix::variants(&haproxy), |source| {
        source.case.oauth2_proxy
    })
    .await
}

#[test]
fn every_key_is_set_in_a_case_with_requests() -> Result<()> {
    let sources = case::load(ANNOTATION_CASES, "")?;
    let cases = sources
        .iter()
        .map(|source| &source.case)
        .filter(|case| !case.requests.is_empty());
    let tested: BTreeSet<_> = cases.flat_map(case::Case::keys).collect();
    let keys = vocabulary::keys()?;
    ensure!(!keys.is_empty(), "no library has a table of annotations");
    let untested = keys
        .iter()
        .filter(|key| key.names.iter().all(|name| !tested.contains(name.as_str())));
    let untested = untested.map(|key| key.names[0].as_str());
    let untested: Vec<_> = untested.filter(|key| !is_tested_elsewhere(key, key)).collect();
    ensure!(
        untested.is_empty(),
        "add a case to tests/cases/annotations for each of:\n{}",
        untested.join("\n")
    );
    Ok(())
}

#[test]
fn every_native_key_is_set_in_a_policy_with_requests() -> Result<()> {
    let keys = vocabulary::keys()?;
    let translated = translation::load("", &keys)?;
    let written = case::load(GATEWAY_CASES, "")?;
    let mut untested = Vec::new();
    for key in keys.iter().map(|key| &key.names[0]) {
        let Some(field) = vocabulary::field_name(key).filter(|field| !is_tested_elsewhere(key, field)) else {
            continue;
        };
        let sets =
            |source: &&Source| !source.case.requests.is_empty() && source.case.policy_fields().any(|set| *set == field);
        let is_on_a_route = translated
            .iter()
            .chain(&written)
            .filter(sets)
            .any(|source| !source.case.routes.is_empty());
        if translated.iter().find(sets).is_none() {
            untested.push(format!("{key} in a native case without `annotations_only`"));
        } else if !is_on_a_route && !translation::is_ingress_only(key) {
            untested.push(format!("{key} in a case that has no option for Ingresses only"));
        }
    }
    ensure!(untested.is_empty(), "set each of:\n{}", untested.join("\n"));
    Ok(())
}

/// Returns whether the test for a key sets it under this name.
fn is_tested_elsewhere(key: &str, name: &str) -> bool {
    TESTED_ELSEWHERE
        .iter()
        .any(|(start, test)| key.starts_with(start) && test.contains(&format!("\"{name}\"")))
}

fn selection() -> String {
    env::var("HAPTIC_CASES").unwrap_or_default()
}

async fn run_cases(
    haproxy: &HaproxyBuild,
    directory: &str,
    variants: &[Variant],
    filter: fn(&Source) -> bool,
) -> Result<()> {
    let sources = case::load(directory, &selection())?;
    ensure!(!sources.is_empty(), "HAPTIC_CASES={} selects no case", selection());
    run_sources(haproxy, sources.into_iter().filter(filter).collect(), variants).await
}

async fn run_sources(haproxy: &HaproxyBuild, sources: Vec<Source>, variants: &[Variant]) -> Result<()> {
    let keys = vocabulary::keys()?;
    let groups = group_sources(sources);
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

/// Groups the cases that have the same configuration, with the largest group first.
fn group_sources(sources: Vec<Source>) -> Vec<Vec<Source>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for source in sources {
        groups.entry(source.group()).or_default().push(source);
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_by_key(|group| Reverse(group.len()));
    groups
}
