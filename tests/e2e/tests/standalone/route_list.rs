//! The cost of the status page's route list follows the rows that it shows, and not the size of the configuration.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{Haptic, RunOptions, SLICES, Shop, builds, eventually, get, ingress, is_long_run, within};
use serde_json::{Value, json};

const PAGE_SIZE: usize = 25;
const MAX_PAGE_BYTES: usize = 100_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn view_reads_one_page_of_backends_from_a_list_that_is_built_once() -> Result<()> {
    let count = if is_long_run() { 20_000 } else { 300 };
    let shop = Shop::open().await?;
    let route = |number: usize| {
        ingress(
            &format!("app-{number}"),
            &format!("app-{number:05}.test"),
            "/v1",
            &[],
            "web",
        )
    };
    for first in (0..count).step_by(100) {
        shop.apply(
            &format!("apps-{first}"),
            &(first..first + 100).map(route).collect::<Vec<_>>(),
        )?;
    }
    let options = RunOptions {
        debug: Some(shop.debug()),
        ..RunOptions::default()
    };
    let _haptic = Haptic::start(&shop, &builds(&["3.4"])[0], options)?;
    let json = async |path: &str| -> Result<Value> {
        let response = get(shop.debug(), "localhost", path).await?;
        serde_json::from_str(&response.body).with_context(|| response.body.clone())
    };
    let serving = async || {
        json("/debug/status").await.ok()?["serving"]["plan"]
            .as_str()
            .map(str::to_owned)
    };
    let (plan, _) = within(Duration::from_mins(10), "the first deployment", serving).await;
    let work = async || anyhow::Ok(json("/debug/vars").await?["routeList"].take());
    ensure!(work().await?.is_null(), "nothing must be read before the first view");

    // The first view builds the list, which may take longer than one request waits.
    let total = async |expected: usize| {
        let is_listed = async || (json("/debug/routes?routes=nothing").await.ok()?["total"] == expected).then_some(());
        within(Duration::from_mins(2), "the list", is_listed).await;
    };
    // The shop has two routes of its own.
    total(count + 2).await;
    let last = format!("app-{:05}.test", count - 1);
    let views = [
        ("/".to_owned(), "app-00000.test", PAGE_SIZE),
        (format!("/?routes=app-&page={}", count / PAGE_SIZE), &last, PAGE_SIZE),
        (format!("/?routes={last}"), &last, 1),
    ];
    let mut read = 0;
    for (path, host, rows) in views {
        let page = get(shop.debug(), "localhost", &path).await?.body;
        ensure!(
            page.contains(host) && page.matches(">2 of 2<").count() == rows,
            "{path}: {page}"
        );
        ensure!(page.len() < MAX_PAGE_BYTES, "{path} has {} bytes", page.len());
        read += rows;
        ensure!(
            work().await? == json!({ "listsBuilt": 1, "backendsRead": read }),
            "{path}: {}",
            work().await?
        );
    }

    shop.edit(SLICES, &shop.address(22), &shop.address(23))?;
    let plan = eventually("the new endpoint", async || serving().await.filter(|new| *new != plan)).await;
    total(count + 2).await;
    ensure!(
        work().await?["listsBuilt"] == 1,
        "a change of endpoints must keep the list"
    );

    shop.apply("new", &[ingress("new", "new.test", "/", &[], "web")])?;
    eventually("the new route", async || serving().await.filter(|new| *new != plan)).await;
    ensure!(
        work().await? == json!({ "listsBuilt": 1, "backendsRead": read }),
        "a change must not build the list"
    );
    total(count + 3).await;
    ensure!(work().await?["listsBuilt"] == 2, "{}", work().await?);
    Ok(())
}
