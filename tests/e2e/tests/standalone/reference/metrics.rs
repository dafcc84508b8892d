//! Compares `metrics.yaml` with scrapes of the binary.

use anyhow::Result;
use haptic_generate::{
    markdown::sentence,
    names::ensure_listed,
    pages::metrics::{SOURCE, sections},
};

use crate::product::{listeners::all_metrics, root};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn page_matches_the_exported_metrics() -> Result<()> {
    // No route has a check here. The tests in `request_checks` cover the metrics of the request host.
    let sections = sections(&root())?
        .into_iter()
        .filter(|section| !section.needs_request_host);
    let listed: Vec<_> = sections.flat_map(|section| section.metrics).collect();
    let families = all_metrics().await?.families;
    ensure_listed(
        SOURCE,
        listed.iter().map(|row| row.name.as_str()),
        families.keys().map(String::as_str),
    )?;
    for row in &listed {
        let name = &row.name;
        let metric = &families[name];
        assert_eq!(row.kind, metric.kind, "update the type of {name} in {SOURCE}");
        assert_eq!(
            row.help,
            sentence(&metric.help),
            "update the help of {name} in {SOURCE}"
        );
        if metric.samples.is_empty() {
            assert!(
                !row.labels.is_empty(),
                "{name} has no sample: list its labels in {SOURCE}"
            );
        } else {
            assert_eq!(row.labels, metric.labels(), "update the labels of {name} in {SOURCE}");
        }
    }
    Ok(())
}
