//! Runs the cases with the older editions of the libraries.

use anyhow::{Result, ensure};
use haptic_e2e::builds;
use serde_json::json;

use super::{
    case::{self, ANNOTATION_CASES, GATEWAY_CASES, Source},
    expect::is_denial,
    matrix, run_sources, selection,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, long"]
async fn second_edition_passes_all_cases() -> Result<()> {
    run("v2", |source| Some(source.document.clone())).await
}

/// This edition lacks many features, and may close their routes instead.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, long"]
async fn first_edition_serves_no_request_that_must_be_denied() -> Result<()> {
    run("v1", |source| {
        let mut document = source.document.clone();
        document["only_denials"] = json!(true);
        document["reload"] = json!(true);
        (source.case.first_edition_differs.is_none() && source.case.requests.iter().any(is_denial)).then_some(document)
    })
    .await
}

async fn run(edition: &str, adapt: fn(&Source) -> Option<serde_json::Value>) -> Result<()> {
    let mut count = 0;
    let mut failures = Vec::new();
    for directory in [ANNOTATION_CASES, GATEWAY_CASES] {
        let mut sources = Vec::new();
        for source in case::load(directory, &selection())? {
            // A case's own snippets are written for one edition.
            let is_portable = !source.case.oauth2_proxy && !source.case.config.contains_key("templateSnippets");
            if let Some(mut document) = adapt(&source).filter(|_| is_portable && !source.case.current_edition_only) {
                document["config"]["templating"]["libraryEdition"] = edition.into();
                sources.push(source.with_document(&source.label, document)?);
            }
        }
        count += sources.len();
        let result = run_sources(&builds(&["3.4"])[0], sources, matrix::first_variants(1)).await;
        failures.extend(result.err().map(|error| error.to_string()));
    }
    ensure!(count > 0, "HAPTIC_CASES={} selects no case", selection());
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}
