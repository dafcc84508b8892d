//! The name of a user's snippet never replaces a bundled rule unnoticed.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use fastrand::Rng;
use haptic_config::{ConfigObjects, testing::raw};
use haptic_e2e::{ingress, seed};
use haptic_generate::libraries::libraries_in;
use haptic_test_support::releases::{RELEASES, fixture};
use serde_json::{Value, json};

use super::site::{Site, http_route, library_references};
use crate::product::{root, templates::config};

const SET_HEADER: &str = "http-request set-header X-Team shop\n";
/// The hooks in which HAProxy accepts [`SET_HEADER`].
const REQUEST_HOOKS: [&str; 5] = ["frontend/", "routing-path/", "routed/", "filters/", "default-backend/"];
const BATCHES: usize = 3;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn own_names_change_no_route_and_a_private_name_is_rejected() -> Result<()> {
    let mut site = Site::open().await?;
    site.shop.apply("routes", &filtered_routes())?;
    let mut spec = harmless_spec([
        "filters/61-body-size",
        "filters/65-policy",
        "filters/70-rewrite",
        "filters/75-headers",
    ]);
    let snippets = &mut spec["templateSnippets"];
    snippets["routing-macros"]["template"] = "{% macro tier() %}gold{% endmacro %}".into();
    snippets["frontend/40-tier"]["template"] =
        "{% from 'routing-macros' import tier %}\nhttp-request set-header X-Tier {{ tier() }}\n".into();
    site.load(&spec).await?;
    check_filtered_routes(&site).await?;

    spec["templateSnippets"]["frontend/20-responses"]["template"] = SET_HEADER.into();
    let rejection = site.load(&spec).await.err().context("a private snippet was replaced")?;
    assert!(
        format!("{rejection:#}").contains("frontend/20-responses"),
        "{rejection:#}"
    );
    check_filtered_routes(&site).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn no_name_of_any_release_opens_a_guard() -> Result<()> {
    let seed = seed()?;
    let mut accepted = Vec::from_iter(without_rejected(released_names()?)?);
    ensure!(
        accepted.iter().any(|name| name == "filters/65-policy"),
        "only these are accepted: {accepted:?}"
    );
    Rng::with_seed(seed).shuffle(&mut accepted);

    let mut site = Site::open().await?;
    for batch in accepted.chunks(accepted.len().div_ceil(BATCHES)) {
        let description = || format!("seed {seed}, with {batch:?}");
        site.load(&harmless_spec(batch)).await.with_context(description)?;
        site.check_guards().await.with_context(description)?;
    }
    Ok(())
}

fn filtered_routes() -> [String; 4] {
    let remove = json!({ "type": "RequestHeaderModifier", "requestHeaderModifier": { "remove": ["X-User"] } });
    let prefix = json!({ "type": "ReplacePrefixMatch", "replacePrefixMatch": "/public" });
    [
        ingress(
            "upload",
            "upload.test",
            "/",
            &[("haptic.rs/max-body-size", "1k")],
            "web",
        ),
        ingress(
            "gone",
            "gone.test",
            "/",
            &[("haptic.rs/fixed-response-status", "410")],
            "web",
        ),
        http_route("strip", &[remove]),
        http_route(
            "rewrite",
            &[json!({ "type": "URLRewrite", "urlRewrite": { "path": prefix } })],
        ),
    ]
}

async fn check_filtered_routes(site: &Site) -> Result<()> {
    site.shop.curl("gone.test", "/").until(410).await;
    let upload = site
        .shop
        .curl("upload.test", "/")
        .arguments(&["--data", &"x".repeat(3000)]);
    assert_eq!(site.send(&upload).await.status, 413);

    let stripped = site
        .send(
            &site
                .gateway("strip.test", "/")
                .header("X-User: admin")
                .header("X-Reflect: 1"),
        )
        .await;
    assert!(!stripped.body.contains("x-user"), "{}", stripped.body);
    assert!(
        stripped.body.contains("x-team: shop") && stripped.body.contains("x-tier: gold"),
        "{}",
        stripped.body
    );

    let rewritten = site
        .send(&site.gateway("rewrite.test", "/admin").header("X-Reflect: 1"))
        .await;
    assert!(rewritten.body.starts_with("GET /public/admin "), "{}", rewritten.body);

    site.check_guards().await
}

/// Returns the name of every snippet in the libraries of the releases and of the checkout.
fn released_names() -> Result<BTreeSet<String>> {
    let released = RELEASES.into_iter().map(|release| fixture(release, "libraries"));
    let mut names = BTreeSet::new();
    for directory in released.chain([root().join("charts/libraries")]) {
        for library in libraries_in(&directory)? {
            let snippets = library["spec"]["templateSnippets"].as_object().into_iter().flatten();
            names.extend(snippets.map(|(name, _)| name.clone()));
        }
    }

    // A replacement of this public snippet must define its macro.
    names.remove("ingress-classes");
    Ok(names)
}

/// Removes the names that a configuration cannot have. Fails unless each error names its snippet.
fn without_rejected(mut names: BTreeSet<String>) -> Result<BTreeSet<String>> {
    loop {
        let manifest: Value = serde_json::from_str(&config(harmless_spec(&names)))?;
        let Err(errors) = ConfigObjects::select([raw(&manifest)]).candidate() else {
            return Ok(names);
        };

        let mut rejected: BTreeSet<&str> = BTreeSet::new();
        for error in &errors {
            let words = error
                .message
                .split(|letter: char| !letter.is_alphanumeric() && !"-_/".contains(letter));
            let named: Vec<_> = words.filter(|word| names.contains(*word)).collect();
            ensure!(!named.is_empty(), "this error names no snippet: {error}");
            rejected.extend(named);
        }
        names.retain(|name| !rejected.contains(name.as_str()));
    }
}

/// Returns a `spec` in which each snippet sets a header, or has a comment where HAProxy accepts no such rule.
fn harmless_spec(names: impl IntoIterator<Item = impl AsRef<str>>) -> Value {
    let mut spec = json!({ "libraryRefs": library_references() });
    for name in names {
        let name = name.as_ref();
        let takes_rules = REQUEST_HOOKS.iter().any(|hook| name.starts_with(hook));
        spec["templateSnippets"][name]["template"] = if takes_rules { SET_HEADER } else { "# harmless\n" }.into();
    }
    spec
}
