//! `http.fetch` in standalone mode, with a real HTTP server and a real HAProxy.

mod offline;
mod origin;

use std::time::{Duration, Instant};

use anyhow::Result;
use haptic_e2e::{
    CONFIG, HaproxyBuild, Haptic, RunOptions, Scrape, Shop, builds, eventually, get, ingress, on_haproxy, within,
};
use origin::{Origin, Reply, text};
use serde_json::{Value, json};

const TOKEN: &str = "s3cr3t-t0ken";

on_haproxy!(refresh:
    #[ignore = "make test-proxy, long"]
    content_is_validated_and_kept_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    content_is_validated_and_kept_on_3_4 = "3.4",
);

/// Adds snippets and a source that is refreshed every second. The libraries' tests get a fixture for `/list`.
fn configure(shop: &Shop, origin: &Origin, snippets: &[(&str, &str)]) -> Result<()> {
    let mut config: Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
    let spec = &mut config["spec"];
    spec["httpSources"] = json!([{ "url": origin.url("/"), "interval": "1s", "timeout": "1m" }]);
    spec["validationTests"]["_global"] = json!({ "httpResources": [{ "url": origin.url("/list"), "content": "" }] });
    spec["extraContext"]["origin"] = origin.url("").into();
    spec["extraContext"]["token"] = TOKEN.into();
    for (name, template) in snippets {
        spec["templateSnippets"][name] = json!({ "template": template });
    }
    shop.write(CONFIG, &serde_norway::to_string(&config)?)
}

async fn wait_for_status(shop: &Shop, host: &str, status: u16) {
    let description = format!("status {status} from {host}");
    eventually(&description, async || {
        get(shop.http(), host, "/")
            .await
            .ok()
            .filter(|found| found.status == status)
    })
    .await;
}

async fn refresh(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let origin = Origin::start(None)?;
    let deny = "http-request deny if { src -f {{ file('blocked', http.fetch(origin ~ '/list', token=token)) }} }\n";
    configure(&shop, &origin, &[("frontend/05-blocklist", deny)])?;

    // The first configuration waits for its source.
    origin.set("/list", Reply::Status(503));
    let mut haptic = Haptic::start(&shop, &haproxy, RunOptions::default())?;
    haptic.wait_for_message(0, &["FetchFailed", "HTTP 503"]).await;
    origin.set("/list", text("192.0.2.0/24\n"));
    haptic.wait_until_served(&shop).await;
    let is_conditional = |head: &String| head.contains("if-none-match") && head.contains(TOKEN);
    eventually("a conditional request", async || {
        origin.requests("/list").into_iter().find(is_conditional)
    })
    .await;

    origin.set("/list", text("127.0.0.0/8\n"));
    wait_for_status(&shop, "shop.localhost", 403).await;
    let reloads = haptic.processes()?.reloads;

    // HAProxy's message quotes the line, in which the server echoes the credential.
    origin.set("/list", text(&format!("{TOKEN}/99\n")));
    haptic.wait_for_message(0, &["last good content", "was rejected"]).await;
    origin.set("/list", Reply::Status(500));
    haptic.wait_for_message(0, &["last good content", "HTTP 500"]).await;

    // A new configuration takes over the content while the source is down.
    configure(
        &shop,
        &origin,
        &[("frontend/04-mark", "http-after-response set-header X-Mark new\n")],
    )?;
    let is_marked = async || {
        get(shop.http(), "shop.localhost", "/")
            .await
            .ok()
            .filter(|r| r.header("x-mark").is_some())
    };
    assert_eq!(eventually("the new configuration", is_marked).await.status, 403);
    assert_eq!(haptic.processes()?.reloads, reloads + 1);

    origin.set("/list", text(""));
    wait_for_status(&shop, "shop.localhost", 200).await;
    let output = [
        haptic.lines().concat(),
        haptic.status_text("config"),
        haptic.status_text("objects"),
    ]
    .concat();
    assert!(!output.contains(TOKEN), "{output}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn urls_of_objects_are_isolated_and_dropped() -> Result<()> {
    let shop = Shop::open().await?;
    let origin = Origin::start(None)?;
    let unit = "{% set path = (item.metadata.annotations or {})['note'] %}\n\
                {% if path %}{{ map_entry('notes.map', key=item.metadata.name, value=http.fetch(origin ~ path)) }}{% endif %}";
    let each = "{{ render_each('note', resources.ingresses.list()) }}";
    configure(&shop, &origin, &[("note", unit), ("units/90-notes", each)])?;
    let address = shop.debug();
    let arguments = vec!["--metrics-listen".to_owned(), address.to_string()];
    let mut haptic = Haptic::start(
        &shop,
        &builds(&["3.4"])[0],
        RunOptions {
            arguments,
            ..RunOptions::default()
        },
    )?;
    haptic.wait_until_served(&shop).await;
    let annotate = |name: &str, path: &str| {
        shop.apply(
            name,
            &[ingress(
                name,
                &format!("{name}.localhost"),
                "/",
                &[("note", path)],
                "web",
            )],
        )
    };
    let wait_for_note = async |line: &str| {
        let notes = || std::fs::read_to_string(shop.state().join("haproxy/maps/notes.map")).ok();
        eventually(line, async || notes().filter(|notes| notes.contains(line))).await;
    };

    origin.set("/a", text("first"));
    annotate("one", "/a")?;
    wait_for_note("one first").await;

    // The source's timeout is a minute.
    origin.set("/slow", Reply::Stall);
    annotate("slow", "/slow")?;
    eventually("the slow request", async || origin.requests("/slow").pop()).await;
    shop.apply("plain", &[ingress("plain", "plain.localhost", "/", &[], "web")])?;
    origin.set("/a", text("second"));
    within(Duration::from_secs(20), "other changes", async || {
        wait_for_status(&shop, "plain.localhost", 200).await;
        wait_for_note("one second").await;
        Some(())
    })
    .await;
    haptic.wait_for_message(0, &["shop/slow", "FetchPending"]).await;

    // Content that would break a working object is rejected, although another object has an error already.
    origin.set("/a", text("two\nlines"));
    haptic.wait_for_message(0, &["last good content", "was rejected"]).await;
    wait_for_note("one second").await;

    shop.remove("common/one.yaml")?;
    shop.remove("common/slow.yaml")?;
    let scrape = eventually("the URLs to be dropped", async || {
        Scrape::fetch(address)
            .await
            .ok()
            .filter(|scrape| scrape.sum("haptic_http_urls", &[]) < 1.0)
    })
    .await;
    assert!(scrape.sum("haptic_http_fetches_total", &[("result", "rejected")]) >= 1.0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn refresh_follows_a_moved_redirect_and_honours_retry_after() -> Result<()> {
    const DELAY: Duration = Duration::from_secs(3);
    let shop = Shop::open().await?;
    let origin = Origin::start(None)?;
    configure(
        &shop,
        &origin,
        &[(
            "units/90-list",
            "{% set path = file('list', http.fetch(origin ~ '/list')) %}",
        )],
    )?;
    origin.set("/v1", Reply::Dated("Wed, 01 Jan 2020 00:00:00 GMT", "first"));
    origin.set("/v2", Reply::Dated("Fri, 01 Jan 2021 00:00:00 GMT", "second"));
    origin.set("/list", Reply::Redirect("/v2".to_owned()));
    let _haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    let wait_for_list = async |text: &str| {
        let list = || std::fs::read_to_string(shop.state().join("haproxy/general/list")).ok();
        eventually(text, async || list().filter(|list| list == text)).await;
    };
    wait_for_list("second").await;
    origin.set("/list", Reply::Redirect("/v1".to_owned()));
    wait_for_list("first").await;

    // The target's requests count only attempts that were throttled. Without the header, one follows every second.
    let throttled = format!("HTTP/1.1 429 X\r\nretry-after: {}\r\n\r\n", DELAY.as_secs());
    origin.set("/throttled", Reply::Raw(throttled.into_bytes()));
    let started = Instant::now();
    origin.set("/list", Reply::Redirect("/throttled".to_owned()));
    eventually("a retry", async || {
        (origin.requests("/throttled").len() >= 2).then_some(())
    })
    .await;
    assert!(started.elapsed() >= DELAY, "{:?}", started.elapsed());
    Ok(())
}
