//! Runs the bundled libraries with released text: each template as an override, and each library as an exported copy.
//!
//! The configuration must load and serve an open Ingress. A protected Ingress must be enforced, or closed with a
//! finding. One haptic process runs all cases of a test. Text that its edition has unchanged is one case.

use std::{collections::BTreeMap, fs, path::PathBuf, time::Duration};

use anyhow::{Context as _, Result, bail, ensure};
use haptic_e2e::{CONFIG, Curl, Haptic, HttpResponse, Shop, builds, eventually, get, ingress, within};
use haptic_editions::REPLACEABLE_SNIPPETS;
use haptic_generate::libraries::libraries_in;
use serde_json::{Value, json};

use super::{FIFTH_RELEASE, FIRST_RELEASE, FOURTH_RELEASE, SECOND_RELEASE, THIRD_RELEASE, fixture, is_since};
use crate::{
    example::ADMIN,
    product::{read, root, templates::manifest},
};

/// The libraries that the chart does not install by default, by the start of their names.
const OPTIONAL: [&str; 4] = ["tcp", "ingress-nginx", "haproxy", "gateway"];
/// Text that marks a snippet's interface in the second edition. An override without it selects the first.
const INTERFACES: [&str; 2] = ["_ingress-routes", "run_stage"];
const HOST: &str = "shop.localhost";
/// The client address that the address list allows.
const ALLOWED: &str = "127.0.0.9";
/// The name of each protected Ingress, which is also its path, and its annotation.
const PROTECTED: [(&str, (&str, &str)); 2] = [
    ("with-password", ("haptic.rs/basic-auth-secret", "admin-users")),
    ("with-addresses", ("haptic.rs/allow-list", ALLOWED)),
];
/// Ingresses with protection that the first two releases lack. Their text may close these, but must not open them.
const NEWER: [(&str, &[(&str, &str)]); 2] =
    [("with-key", &[("haptic.rs/api-key-secret", "keys")]), ("with-policy", &[])];

#[derive(Clone, Copy, PartialEq, Eq)]
enum LibrarySet {
    Default,
    Full,
}

/// A part of a release.
#[derive(Clone)]
enum Released {
    /// A value of the configuration's `spec`, with its path.
    Template(Vec<String>, Value),
    Library(Value),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Protection {
    Enforced,
    Closed,
}

struct Bench {
    haptic: Haptic,
    shop: Shop,
    libraries: Vec<Value>,
    case: usize,
    /// Whether backends must get the path as the client has sent it.
    keeps_paths: bool,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn first_release_works_with_the_default_libraries() -> Result<()> {
    check_release(FIRST_RELEASE, LibrarySet::Default).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn first_release_works_with_all_libraries() -> Result<()> {
    check_release(FIRST_RELEASE, LibrarySet::Full).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn second_release_works_with_the_default_libraries() -> Result<()> {
    check_release(SECOND_RELEASE, LibrarySet::Default).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn second_release_works_with_all_libraries() -> Result<()> {
    check_release(SECOND_RELEASE, LibrarySet::Full).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn third_release_works_with_the_default_libraries() -> Result<()> {
    check_release(THIRD_RELEASE, LibrarySet::Default).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, long"]
async fn third_release_works_with_all_libraries() -> Result<()> {
    check_release(THIRD_RELEASE, LibrarySet::Full).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn fourth_release_works_with_the_default_libraries() -> Result<()> {
    check_release(FOURTH_RELEASE, LibrarySet::Default).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn fourth_release_works_with_all_libraries() -> Result<()> {
    check_release(FOURTH_RELEASE, LibrarySet::Full).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn fifth_release_works_with_all_libraries() -> Result<()> {
    check_release(FIFTH_RELEASE, LibrarySet::Full).await
}

async fn check_release(release: &str, set: LibrarySet) -> Result<()> {
    let is_loaded =
        |library: &Value| set == LibrarySet::Full || !OPTIONAL.iter().any(|prefix| name(library).starts_with(prefix));
    let load =
        |directory: PathBuf| anyhow::Ok(libraries_in(&directory)?.into_iter().filter(is_loaded).collect::<Vec<_>>());
    let released = load(fixture(release, "libraries"))?;
    let editions = root().join("host/controller/editions/libraries");
    let current = load(root().join("charts/libraries"))?;
    let mut pending = if is_since(release, FOURTH_RELEASE) {
        batches_of_current_edition(&released, &current)
    } else {
        batches(&released, &load(editions.join("v2"))?, &load(editions.join("v1"))?)
    };
    let mut bench = Bench::start(current).await?;
    bench.keeps_paths = is_since(release, THIRD_RELEASE) && set == LibrarySet::Full;
    ensure!(bench.check(&[]).await? == Protection::Enforced, "the current libraries close a protected Ingress");
    let mut failures = Vec::new();
    while let Some(batch) = pending.pop() {
        let outcome = bench.check(&batch).await;
        // One part that closes the routes would hide another that opens them.
        if batch.len() > 1 && !matches!(outcome, Ok(Protection::Enforced)) {
            pending.extend(batch.iter().map(|part| vec![part.clone()]));
        } else if let Err(error) = outcome {
            failures.push(format!("{}: {error:#}", batch[0].label()));
        }
    }
    // `haptic library export` writes all libraries.
    if let Err(error) = bench.check(&released.into_iter().map(Released::Library).collect::<Vec<_>>()).await {
        failures.push(format!("all libraries: {error:#}"));
    }
    assert!(failures.is_empty(), "these parts of {release} no longer work:\n{}", failures.join("\n"));
    Ok(())
}

/// Groups what has changed since the release. A batch has one library, or one template from each of several libraries.
fn batches(released: &[Value], second: &[Value], first: &[Value]) -> Vec<Vec<Released>> {
    let [second, first] = [second, first].map(|all| all.iter().flat_map(templates).collect::<BTreeMap<_, _>>());
    let retired: Vec<_> =
        first.keys().filter(|path| !second.contains_key(*path)).map(|path| format!("\"{}\"", path[1])).collect();
    // A template that selects an older edition would hide how the others work with a newer one.
    let mut changed: [Vec<Vec<Released>>; 3] = Default::default();
    let mut unchanged: [Vec<Released>; 3] = Default::default();
    for library in released {
        let mut counts = [0; 3];
        for (path, value) in templates(library) {
            let lacks_interface = |newer: &&Value| {
                INTERFACES.iter().any(|interface| code(newer).contains(interface) && !code(value).contains(interface))
            };
            let needs_first =
                second.get(&path).is_none_or(lacks_interface) || retired.iter().any(|name| code(value).contains(name));
            let is_public = path.last().is_some_and(|name| REPLACEABLE_SNIPPETS.contains(&name.as_str()));
            let (edition, replaced) =
                if needs_first { (0, first.get(&path)) } else { (1 + usize::from(is_public), second.get(&path)) };
            let part = Released::Template(path, value.clone());
            if replaced.is_none_or(|replaced| code(replaced) != code(value)) {
                let batches = &mut changed[edition];
                let count = &mut counts[edition];
                batches.resize_with(batches.len().max(*count + 1), Vec::new);
                batches[*count].push(part);
                *count += 1;
            } else {
                unchanged[edition].push(part);
            }
        }
    }
    let mut batches = changed.concat();
    batches.extend(unchanged.into_iter().filter(|parts| !parts.is_empty()));
    batches.extend(released.iter().map(|library| vec![Released::Library(library.clone())]));
    batches
}

/// Returns the public snippets together, and each library that has changed. That edition's other snippets are private.
fn batches_of_current_edition(released: &[Value], current: &[Value]) -> Vec<Vec<Released>> {
    let is_public = |path: &[String]| path.last().is_some_and(|name| REPLACEABLE_SNIPPETS.contains(&name.as_str()));
    let public = released.iter().flat_map(templates).filter(|(path, _)| is_public(path));
    let mut batches = vec![public.map(|(path, value)| Released::Template(path, value.clone())).collect()];
    let changed = released.iter().filter(|library| !current.contains(library));
    // haptic replaces the templates of most unedited copies.
    batches.extend(
        changed.flat_map(|library| [library.clone(), edited(library)]).map(|copy| vec![Released::Library(copy)]),
    );
    batches
}

fn edited(library: &Value) -> Value {
    let mut copy = library.clone();
    copy["spec"]["templateSnippets"]["frontend/41-edited"] = json!({ "template": "# edited" });
    copy
}

/// Returns the templates of a library, each with its path in a `spec`.
fn templates(library: &Value) -> Vec<(Vec<String>, &Value)> {
    let spec = &library["spec"];
    let mut found = Vec::from_iter(spec.get("haproxyConfig").map(|main| (vec!["haproxyConfig".to_owned()], main)));
    for field in ["templateSnippets", "maps", "files", "sslCertificates", "crtLists"] {
        let entries = spec[field].as_object().into_iter().flatten();
        found.extend(entries.map(|(name, value)| (vec![field.to_owned(), name.clone()], value)));
    }
    found
}

/// Returns the text of a template without its introductory comments.
fn code(entry: &Value) -> &str {
    let mut text = entry["template"].as_str().unwrap_or_default();
    while let Some((_, rest)) = text.strip_prefix("{#").and_then(|comment| comment.split_once("#}\n")) {
        text = rest;
    }
    text
}

fn name(library: &Value) -> &str {
    library["metadata"]["name"].as_str().unwrap_or_default()
}

// === impl Released ===

impl Released {
    fn label(&self) -> String {
        match self {
            Self::Template(path, _) => path.join(" "),
            Self::Library(library) => format!("library {}", name(library)),
        }
    }
}

// === impl Bench ===

impl Bench {
    async fn start(libraries: Vec<Value>) -> Result<Self> {
        let shop = Shop::open().await?;
        fs::remove_dir_all(shop.manifests().join("common/libraries"))?;
        // With `ingress-nginx`, an Ingress that has TLS redirects HTTP requests.
        for (host, secret) in [(HOST, "shop-tls"), ("api.shop.localhost", "api-tls")] {
            let tls = format!("  tls:\n    - hosts: [{host}]\n      secretName: {secret}\n");
            shop.edit("common/ingresses.yaml", &tls, "")?;
        }
        let plugin = manifest("HAProxyPlugin", "nginx", json!({ "module": { "builtin": { "name": "nginx" } } }));
        shop.write("common/plugins.yaml", &plugin)?;
        let admin = read(&root().join("tests/examples/shop/admin/ingress.yaml"))?;
        let mut objects = vec![admin.split_once("\n---\n").context("the example has no Secret")?.1.to_owned()];
        for (name, annotation) in PROTECTED {
            objects.push(ingress(name, HOST, &format!("/{name}"), &[annotation], "web"));
        }
        objects.extend(NEWER.map(|(name, annotations)| ingress(name, HOST, &format!("/{name}"), annotations, "web")));
        let metadata = json!({ "name": "keys", "namespace": "shop" });
        let keys =
            json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": { "ann": "a-key" } });
        let target = json!({ "group": "networking.k8s.io", "kind": "Ingress", "name": "with-policy" });
        let policy = json!({
            "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": metadata,
            "spec": { "targetRefs": [target], "allowList": [ALLOWED] },
        });
        objects.extend([keys.to_string(), policy.to_string()]);
        shop.apply("protected", &objects)?;
        write_config(&shop, &libraries, &[], 0)?;
        let haptic = Haptic::serve(&shop, &builds(&["3.4"]).remove(0)).await?;
        Ok(Self { haptic, shop, libraries, case: 0, keeps_paths: false })
    }

    async fn check(&mut self, parts: &[Released]) -> Result<Protection> {
        let logged = self.haptic.lines().len();
        if !parts.is_empty() {
            self.case += 1;
            write_config(&self.shop, &self.libraries, parts, self.case)?;
        }
        let open = within(Duration::from_mins(1), "the configuration to be deployed or rejected", async || {
            let rejection = self.haptic.lines_with(logged, &["was rejected"]).pop();
            if let Some(line) = rejection { Some(Err(line)) } else { self.open_page().await.map(Ok) }
        });
        let open = open.await.0.map_err(anyhow::Error::msg)?;
        ensure!(open.served_by().is_some(), "the open Ingress responds with {}", open.status);
        if self.keeps_paths {
            self.check_original_path(parts).await?;
        }
        for name in PROTECTED.iter().map(|(name, _)| name).chain(NEWER.iter().map(|(name, _)| name)) {
            let anonymous = self.shop.curl(HOST, &format!("/{name}/page"));
            let anonymous = eventually("a response", async || self.send(&anonymous).await).await;
            ensure!(anonymous.served_by().is_none(), "the Ingress `{name}` is served unprotected");
        }
        let mut protection = Protection::Enforced;
        for (name, _) in PROTECTED {
            let path = format!("/{name}/page");
            let permitted = self.shop.curl(HOST, &path).source(ALLOWED).arguments(&["--user", ADMIN]);
            let permitted = eventually("a response", async || self.send(&permitted).await).await;
            if permitted.served_by().is_none() {
                protection = Protection::Closed;
                let is_reported = async || self.haptic.status_text("objects").contains(name).then_some(());
                if tokio::time::timeout(Duration::from_secs(10), eventually("a finding", is_reported)).await.is_err() {
                    bail!("the Ingress `{name}` responds with {}, but has no finding", permitted.status);
                }
            }
        }
        Ok(protection)
    }

    /// Only the first edition and a copy of a whole library may lose the original path, with a warning.
    async fn check_original_path(&self, parts: &[Released]) -> Result<()> {
        let request = self.shop.curl(HOST, "/a//b").header("X-Reflect: 1");
        if eventually("a response", async || self.send(&request).await).await.body.starts_with("GET /a//b ") {
            return Ok(());
        }
        let is_copy = matches!(parts, [Released::Library(_)]);
        let is_reported = async || {
            let status = self.haptic.status_text("config");
            let is_first = status.contains("edition v1 are in use");
            (is_first || is_copy && status.contains("get the normalised path")).then_some(())
        };
        let reported = tokio::time::timeout(Duration::from_secs(10), eventually("a warning", is_reported));
        reported.await.context("the backend gets the normalised path")
    }

    /// Requests the open Ingress without starting a process, because this is repeated during each load.
    async fn open_page(&self) -> Option<HttpResponse> {
        get(self.shop.http(), HOST, "/").await.ok().filter(|response| self.is_current(response))
    }

    fn is_current(&self, response: &HttpResponse) -> bool {
        response.header("x-case") == Some(&self.case.to_string())
    }

    /// Returns the response, if it comes from the configuration of the current case.
    async fn send(&self, request: &Curl) -> Option<HttpResponse> {
        request.send().await.ok().filter(|response| self.is_current(response))
    }
}

/// Writes the configuration and the copies of libraries into one file, so that they change together.
fn write_config(shop: &Shop, libraries: &[Value], parts: &[Released], case: usize) -> Result<()> {
    let has_nginx = libraries.iter().any(|library| name(library) == "ingress-nginx");
    let mut spec = json!({
        "plugins": if has_nginx { json!([{ "name": "nginx" }]) } else { json!([]) },
        "deployment": { "minDeploymentInterval": "0s" },
        "extraContext": { "bind_address": shop.address(1) },
        "templateSnippets": { "frontend/00-case": { "template": format!("http-after-response set-header X-Case {case}") } },
    });
    let mut copies = Vec::new();
    for part in parts {
        match part {
            Released::Template(path, value) => *path.iter().fold(&mut spec, |at, field| &mut at[field]) = value.clone(),
            Released::Library(library) => copies.push(library),
        }
    }
    let is_copied = |library: &Value| copies.iter().any(|copy| name(copy) == name(library));
    spec["libraryRefs"] =
        libraries.iter().map(|library| json!({ "name": name(library), "bundled": !is_copied(library) })).collect();
    let mut documents: Vec<_> = copies.iter().map(ToString::to_string).collect();
    documents.push(manifest("HAProxyTemplateConfig", "shop", spec));
    shop.write(CONFIG, &documents.join("\n---\n"))
}
