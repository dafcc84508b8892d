//! Runs every pair of the options that edit or replace a response, with successes and errors from the backend.

use std::fs;

use anyhow::{Context as _, Result};
use haptic_e2e::{HaproxyBuild, on_haproxy};
use haptic_generate::libraries::libraries_in;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::{
    case::{Case, Source, merge, text},
    matrix, repository_path, run_sources,
};

/// An entry of [`OPTIONS`], which describes the fields.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct ResponseOption {
    name: String,
    annotations: Map<String, Value>,
    request: Map<String, Value>,
    status: Option<u16>,
    always: Map<String, Value>,
    admitted: Map<String, Value>,
    relayed: Map<String, Value>,
}

const OPTIONS: &str = "tests/cases/annotations/fixtures/response-options.yaml";
/// The status that `error-statuses` replaces.
const REPLACED: u16 = 500;
/// The headers of the backend that options edit.
const BACKEND_HEADERS: [&str; 3] = ["X-Hidden: 1", "Location: /inner/a", "Set-Cookie: a=b; Path=/inner"];

on_haproxy!(pairs_pass:
    #[ignore = "make test-proxy, long"]
    pairs_pass_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    pairs_pass_on_3_4 = "3.4",
);

/// `txn:done(reply)` runs the scripts for responses, and HAProxy crashes if one of them has the caller's Lua context.
#[test]
#[ignore = "make test-proxy"]
fn no_script_for_responses_shares_a_context_with_one_that_responds() -> Result<()> {
    let libraries = libraries_in(&repository_path("charts/libraries"))?;
    let entries = |field: &'static str| {
        let all = libraries
            .iter()
            .filter_map(move |library| library["spec"][field].as_object())
            .flatten();
        all.map(|(name, entry)| (name.as_str(), entry["template"].as_str().unwrap_or_default()))
    };
    let mut callers = Vec::new();
    for (name, script) in entries("files") {
        let loader = format!("lua-load general/{name}");
        let is_shared = entries("templateSnippets").any(|(_, snippet)| snippet.contains(&loader));
        let starts = ["\"http-after-res\"", "register_fetches", "register_converters"];
        assert!(
            !is_shared || starts.iter().all(|start| !script.contains(start)),
            "load {name} per thread"
        );
        // A filter has a context of its own.
        let actions = script
            .split_once("filter.FLT_CFG_FL_HTX")
            .map_or(script, |(before, _)| before);
        let code = actions.lines().filter(|line| !line.trim_start().starts_with("--"));
        if code
            .flat_map(|line| line.split(":done(").skip(1))
            .any(|arguments| !arguments.starts_with(')'))
        {
            callers.push((name, is_shared));
        }
    }
    assert_eq!(callers, [("haptic-pages.lua", true)]);
    Ok(())
}

async fn pairs_pass(haproxy: HaproxyBuild) -> Result<()> {
    let options: Vec<ResponseOption> = serde_norway::from_str(&fs::read_to_string(repository_path(OPTIONS))?)?;
    let mut sources = Vec::new();
    for (index, first) in options.iter().enumerate() {
        // Only one option can respond to a request.
        let seconds = options[index + 1..]
            .iter()
            .filter(|second| first.status.and(second.status).is_none());
        let mut ingresses = Vec::new();
        let mut requests = Vec::new();
        for second in seconds {
            let host = format!("{}.<host>", second.name);
            ingresses.push(json!({ "host": host, "annotations": annotations([first, second]) }));
            requests.extend([200, 404, REPLACED].map(|status| request(&host, [first, second], status)));
        }
        let secrets = json!({ "keys": { "jwks.json": "<jwks>" } });
        let document = json!({ "reload": true, "secrets": secrets, "ingresses": ingresses, "requests": requests });
        let case = Case::deserialize(&document).with_context(|| format!("read the option {}", first.name))?;
        sources.push(Source {
            label: first.name.clone(),
            namespace: first.name.clone(),
            case,
            document,
        });
    }
    sources.retain(|source| !source.case.ingresses.is_empty());
    run_sources(&haproxy, sources, &matrix::variants(&haproxy)[..2]).await
}

/// Returns the annotations of both options. The values of a shared key become its lines.
fn annotations(pair: [&ResponseOption; 2]) -> Map<String, Value> {
    let mut all = Map::new();
    for (key, value) in pair.iter().flat_map(|option| &option.annotations) {
        let key = format!("haptic.rs/{key}");
        let mut lines: Vec<_> = all.get(&key).into_iter().chain([value]).map(text).collect();
        lines.dedup();
        all.insert(key, lines.join("\n").into());
    }
    all
}

/// Returns a request to which the backend would respond with `status`.
fn request(host: &str, pair: [&ResponseOption; 2], status: u16) -> Value {
    let reply = pair.iter().find_map(|option| option.status);
    let is_replaced = status == REPLACED
        && pair
            .iter()
            .any(|option| option.annotations.contains_key("error-statuses"));
    let mut request = json!({
        "host": host,
        "path": format!("/{host}/{status}"),
        "headers": { "Mock-Status": status, "Mock-Header": BACKEND_HEADERS, "Errors-Mock-Status": 503 },
        "expect": { "status": reply.unwrap_or(if is_replaced { 503 } else { status }), "headers": {} },
    });
    if reply.is_none() {
        request["expect"]["body"] = if is_replaced { "errors" } else { "app" }.into();
    }
    for option in pair {
        merge(&mut request, &option.request);
        let expected = &mut request["expect"]["headers"];
        merge(expected, &option.always);
        if reply.is_none() {
            merge(expected, &option.admitted);
        }
        if reply.is_none() && !is_replaced {
            merge(expected, &option.relayed);
        }
    }
    request
}
