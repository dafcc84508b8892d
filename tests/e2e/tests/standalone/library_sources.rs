//! Libraries as directories, with the example from the last part of `docs/haproxy/writing-a-library.md`.

use std::fs;

use anyhow::{Context as _, Result};
use haptic_e2e::{CONFIG, Haptic, Shop, builds, eventually, ingress};
use serde_json::{Value, json};

use crate::product::{haptic, libraries, read, root, templates::config, workspace::Workspace};

const FILES: [&str; 4] = [
    "apps/library.haptic.yaml",
    "apps/snippets/units/60-apps.j2",
    TEMPLATE,
    "app.yaml",
];
const TEMPLATE: &str = "apps/snippets/_app.j2";

/// Returns the guide's files with their text.
fn example() -> Result<Vec<(&'static str, String)>> {
    let page = read(&root().join("docs/haproxy/writing-a-library.md"))?;
    let section = page
        .split_once("## Routes with policies")
        .context("the guide lacks the section")?
        .1;
    let blocks = section
        .split("```")
        .skip(1)
        .step_by(2)
        .filter_map(|block| Some(block.split_once('\n')?.1.to_owned()));
    Ok(FILES.into_iter().zip(blocks).collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn custom_resource_gets_an_address_list_and_a_rewrite_and_a_misspelling_closes_it() -> Result<()> {
    let shop = Shop::open().await?;
    fs::create_dir_all(shop.manifests().join("common/apps/snippets/units"))?;
    for (name, text) in example()? {
        shop.write(&format!("common/{name}"), &text)?;
    }
    shop.edit(CONFIG, "  libraryRefs:\n", "  libraryRefs:\n    - {name: apps}\n")?;
    let template = format!("common/{TEMPLATE}");
    shop.edit(&template, "\"addresses\"", "\"adresses\"")?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    let request = |path, client| shop.curl_tls("shop.localhost", path).source(client);
    for client in ["127.0.0.9", "127.0.0.20"] {
        assert_eq!(request("/reports/2030", client).send().await?.status, 403, "{client}");
    }
    assert_eq!(request("/", "127.0.0.20").send().await?.status, 200);
    eventually("the finding", async || {
        haptic.status_text("objects").contains("adresses").then_some(())
    })
    .await;

    shop.edit(&template, "\"adresses\"", "\"addresses\"")?;
    let allowed = request("/reports/2030?a=b", "127.0.0.9")
        .header("X-Reflect: 1")
        .until(200)
        .await;
    assert!(allowed.body.contains(" /internal/2030?a=b"), "{}", allowed.body);
    for path in ["/reports", "/reports/2030", "/reports;a", "/a/..%2Freports"] {
        assert_eq!(request(path, "127.0.0.20").send().await?.status, 403, "{path}");
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn packed_library_renders_the_same_and_errors_name_the_source_line() -> Result<()> {
    let source = Workspace::new()?;
    let packed = Workspace::new()?;
    fs::create_dir_all(source.path("manifests/apps/snippets/units"))?;
    for (name, text) in example()? {
        source.write_manifest(name, &text)?;
    }
    let manifest = haptic(&["library", "pack", &source.path("manifests/apps")])?;
    assert_eq!(
        serde_norway::from_str::<Value>(&manifest)?["metadata"],
        json!({ "name": "apps" })
    );
    packed.write_manifest("apps.yaml", &manifest)?;
    packed.write_manifest("app.yaml", &example()?[3].1)?;
    for workspace in [&source, &packed] {
        workspace.write_manifest("config.json", &config(json!({ "libraryRefs": [{ "name": "apps" }] })))?;
        workspace.write_manifest("objects.yaml", libraries::OBJECTS)?;
    }
    let routes = source.render("maps/path-prefix.map")?;
    assert!(routes.contains("shop.localhost/reports/ "), "{routes}");
    assert_eq!(routes, packed.render("maps/path-prefix.map")?);

    source.write_manifest(TEMPLATE, "\n\n{% iff %}\n")?;
    let output = source
        .render("haproxy.cfg")
        .err()
        .context("the template was accepted")?
        .to_string();
    assert!(output.contains(&format!("{TEMPLATE}:3")), "{output}");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn one_reference_loads_all_that_ingress_nginx_needs() -> Result<()> {
    let workspace = Workspace::new()?;
    let spec =
        json!({ "libraryRefs": [{ "name": "ingress-nginx", "bundled": true }], "templating": { "purePlugins": true } });
    let annotations = [
        ("nginx.ingress.kubernetes.io/configuration-snippet", "return 418;"),
        ("haptic.rs/https-redirect", "False"),
    ];
    workspace.write_manifest("config.json", &config(spec))?;
    workspace.write_manifest("objects.yaml", libraries::OBJECTS)?;
    workspace.write_manifest(
        "ingress.json",
        &ingress("web", "shop.localhost", "/", &annotations, "web"),
    )?;
    assert!(workspace.render("maps/path-prefix.map")?.contains("418"));
    let (_, explained) = workspace.run(&["explain", "--host", "shop.localhost"])?;
    assert!(
        explained.contains("snippet ingress (") && explained.contains("policies  "),
        "{explained}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn one_row_adds_an_annotation_for_an_existing_option() -> Result<()> {
    let workspace = Workspace::new()?;
    let keys = json!({
        "shard": { "option": "hash-by", "pattern": r"\p{L}+", "expected": "letters", "text": "Selects a server." },
        "upload": { "option": "max-body-size", "pattern": "[0-9]+", "expected": "bytes", "text": "Limits the body." },
    });
    let settings = json!({ "annotation_vocabularies": { "haptic": { "keys": keys } } });
    let spec = json!({ "libraryRefs": [{ "name": "annotations", "bundled": true }], "extraContext": settings });
    let annotations = [("haptic.rs/shard", "é"), ("haptic.rs/upload", "77")];
    workspace.write_manifest("config.json", &config(spec))?;
    workspace.write_manifest("objects.yaml", libraries::OBJECTS)?;
    workspace.write_manifest(
        "ingress.json",
        &ingress("web", "shop.localhost", "/", &annotations, "web"),
    )?;
    let routes = workspace.render("maps/path-prefix.map")?;
    assert!(routes.contains(r#"|body=77&policy={"hash":"%C3%A9"}"#), "{routes}");
    Ok(())
}
