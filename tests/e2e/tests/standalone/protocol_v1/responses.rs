//! A plugin returns the same results over protocol v1 as it does in process.

use std::{
    collections::BTreeMap,
    fs,
    io::Write as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::Arc,
};

use anyhow::{Context, Result, bail, ensure};
use haptic_e2e::{
    modules::{guest, plugin},
    within,
};
use haptic_model::{
    File, FileKind, FilePath, FileSet,
    traits::{Contract, Now},
};
use haptic_plugin_host::{Limits, LoadErrorReason, LoadedPlugin, PluginHost, PluginSettings, ValidatorRequest};
use haptic_protocol_v1::{RequestFile, RequestFileKind, Response, VERSION, ValidationRequest};
use haptic_test_support::repository;
use serde_json::{Value, json};

use super::server::{LIMITS, Server, cache, first_path, request, run_to_failure};

/// A validator test case, in the format that `sdk/src/testing.rs` describes.
struct Case {
    directory: PathBuf,
    file: String,
    files: BTreeMap<String, String>,
    expect: Value,
}

/// The startup options of a server. Cases with equal options share one process.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ServerOptions {
    plugin: String,
    /// Stored as text so that it can be ordered.
    config: String,
    now: u64,
    rendered_output: bool,
}

fn root() -> PathBuf {
    repository()
}

/// Returns the cases of all first-party validators, and the number skipped because protocol v1 cannot carry their
/// files.
fn cases() -> Result<(BTreeMap<ServerOptions, Vec<Case>>, usize)> {
    let mut groups: BTreeMap<ServerOptions, Vec<Case>> = BTreeMap::new();
    let mut skipped = 0;
    for plugin in directories(&root().join("plugins/validators"))? {
        if !plugin.join("cases").is_dir() {
            continue;
        }
        for directory in directories(&plugin.join("cases"))? {
            let path = directory.join("case.json");
            let text = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
            let case: Value = serde_json::from_str(&text).with_context(|| format!("read {}", path.display()))?;
            let mut files = BTreeMap::new();
            if !collect(&directory.join("files"), &directory.join("files"), &mut files)? {
                skipped += 1;
                continue;
            }
            let file = case["file"].as_str().unwrap_or("haproxy.cfg").to_owned();
            let options = ServerOptions {
                plugin: plugin
                    .file_name()
                    .context("the plugin directory has no name")?
                    .to_string_lossy()
                    .into_owned(),
                config: if case["config"].is_null() {
                    "{}".to_owned()
                } else {
                    case["config"].to_string()
                },
                now: case["now"].as_u64().unwrap_or(0),
                rendered_output: file == "haproxy.cfg",
            };
            groups.entry(options).or_default().push(Case {
                directory,
                file,
                files,
                expect: case["expect"].clone(),
            });
        }
    }
    Ok((groups, skipped))
}

fn directories(directory: &Path) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(directory).with_context(|| format!("list {}", directory.display()))?;
    let mut found: Vec<PathBuf> = entries.map(|entry| Ok(entry?.path())).collect::<Result<_>>()?;
    found.retain(|path| path.is_dir());
    found.sort();
    Ok(found)
}

/// Reads the files of a case. Returns `false` if one of them is not UTF-8.
fn collect(base: &Path, directory: &Path, files: &mut BTreeMap<String, String>) -> Result<bool> {
    if !directory.is_dir() {
        return Ok(true);
    }
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            if !collect(base, &path, files)? {
                return Ok(false);
            }
            continue;
        }
        let Ok(text) = String::from_utf8(fs::read(&path)?) else {
            return Ok(false);
        };
        files.insert(path.strip_prefix(base)?.to_string_lossy().into_owned(), text);
    }
    Ok(true)
}

fn load(host: &PluginHost, options: &ServerOptions) -> Result<Result<Arc<LoadedPlugin>, LoadErrorReason>> {
    let bytes = fs::read(plugin(&options.plugin))?;
    let limits = Limits {
        timeout: std::time::Duration::from_secs(20),
        ..Limits::default()
    };
    let settings = PluginSettings {
        config: serde_json::from_str(&options.config)?,
        limits,
        ..PluginSettings::default()
    };
    Ok(host
        .load(&options.plugin, &bytes, None, &settings)
        .map_err(|error| error.reason))
}

fn in_process(plugin: &LoadedPlugin, options: &ServerOptions, case: &Case) -> Result<Response> {
    let mut files = FileSet::new();
    for (path, content) in &case.files {
        let path = FilePath::new(path)?;
        files.insert(path.clone(), File::new(path, FileKind::General, content.clone()));
    }
    let now = Now(options.now);
    let report = if options.rendered_output {
        plugin.validate(&ValidatorRequest::RenderedOutput { files: &files, now })
    } else {
        let file = files.get(case.file.as_str()).context("the case's file is missing")?;
        let data_files = files.values().filter(|other| other.path != file.path).collect();
        plugin.validate(&ValidatorRequest::AuxiliaryFile { file, data_files, now })
    };
    ensure!(
        report.contract
            == if options.rendered_output {
                Contract::RenderedOutput
            } else {
                Contract::AuxiliaryFile
            }
    );
    Ok(match report.failure {
        Some(failure) => Response::from_error(failure.to_string()),
        None => Response::new(report.warnings, report.errors),
    })
}

impl Case {
    fn request(&self) -> ValidationRequest {
        let file = |(path, content): (&String, &String)| RequestFile {
            path: path.clone(),
            content: content.clone(),
            kind: (*path != self.file).then_some(RequestFileKind::Data),
        };
        ValidationRequest {
            protocol_version: VERSION,
            files: self.files.iter().map(file).collect(),
            staged_root: None,
        }
    }
}

/// Starts a server. If the plugin rejected its config in process, checks that the server fails with the same message
/// and returns `None`.
async fn serve(options: &ServerOptions, loaded: &Result<Arc<LoadedPlugin>, LoadErrorReason>) -> Result<Option<Server>> {
    let module = plugin(&options.plugin);
    let now = options.now.to_string();
    let contract = if options.rendered_output {
        "rendered-output"
    } else {
        "auxiliary-file"
    };
    let arguments = [
        "--config",
        &options.config,
        "--now",
        &now,
        "--limits",
        LIMITS,
        "--contract",
        contract,
    ];
    match loaded {
        Ok(_) => Ok(Some(Server::start(&module, &arguments).await?)),
        Err(LoadErrorReason::Config { message }) => {
            let directory = tempfile::tempdir()?;
            let output = run_to_failure(&module, &directory.path().join("v1.sock"), &arguments)?;
            let reported = String::from_utf8_lossy(&output.stderr);
            ensure!(
                output.status.code() == Some(2) && reported.contains(message),
                "{reported}"
            );
            Ok(None)
        }
        Err(other) => bail!("failed to load {}: {other}", options.plugin),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn every_case_gets_the_same_report_as_in_process() -> Result<()> {
    let host = PluginHost::new(Some(cache()))?;
    let (groups, skipped) = cases()?;
    let mut compared = BTreeMap::new();
    for (options, cases) in &groups {
        let loaded = load(&host, options)?;
        let Some(served) = serve(options, &loaded).await? else {
            continue;
        };
        let in_process_plugin = loaded.expect("a served plugin also loads in process");
        let mut client = served.client().await?;
        for case in cases {
            // A repeated request is evaluated again and gets the same response.
            client.send(&case.request()).await?;
            client.send(&case.request()).await?;
            let first = client.receive().await?;
            let again = client.receive().await?;
            ensure!(
                first == again,
                "{}: the repeated request got a different response",
                case.directory.display()
            );
            let expected = in_process(&in_process_plugin, options, case)?;
            ensure!(
                first == expected,
                "{}: served {first:#?}, but in process {expected:#?}",
                case.directory.display()
            );
            if case.expect["result"].is_string() {
                let Response {
                    result,
                    warnings,
                    errors,
                    ..
                } = &first;
                let report = json!({ "result": result, "warnings": warnings, "errors": errors });
                ensure!(report == case.expect, "{}: served {report:#}", case.directory.display());
            }
            *compared.entry(options.plugin.as_str()).or_insert(0) += 1;
        }
    }
    for name in ["error-file", "policy"] {
        ensure!(
            compared.get(name).is_some_and(|count| *count >= 5),
            "too few cases of {name} were compared: {compared:?}"
        );
    }
    ensure!(
        skipped <= compared.values().sum::<usize>(),
        "too many cases are not UTF-8: {skipped}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn python_client_gets_the_same_responses() -> Result<()> {
    let (groups, _) = cases()?;
    let host = PluginHost::new(Some(cache()))?;
    // For each plugin, pick the options with the most cases.
    let mut largest: BTreeMap<&str, (&ServerOptions, &Vec<Case>)> = BTreeMap::new();
    for (options, cases) in &groups {
        let entry = largest.entry(&options.plugin).or_insert((options, cases));
        if cases.len() > entry.1.len() {
            *entry = (options, cases);
        }
    }
    for (options, cases) in largest.into_values() {
        let loaded = load(&host, options)?;
        let Some(served) = serve(options, &loaded).await? else {
            continue;
        };
        let mut client = served.client().await?;
        let mut lines = Vec::new();
        let mut expected = Vec::new();
        for case in cases {
            let request = case.request();
            writeln!(lines, "{}", serde_json::to_string(&request.files)?)?;
            expected.push(serde_json::to_value(client.call(&request).await?)?);
        }
        let responses = python(served.socket(), lines).await?;
        ensure!(
            responses == expected,
            "{}: expected {expected:#?}, got {responses:#?}",
            options.plugin
        );
    }
    Ok(())
}

async fn python(socket: &Path, lines: Vec<u8>) -> Result<Vec<Value>> {
    let mut child = Command::new("python3")
        .arg(root().join("tests/tools/v1_client.py"))
        .arg(socket)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .context("start python3")?;
    child.stdin.take().context("stdin is not piped")?.write_all(&lines)?;
    let output = tokio::task::spawn_blocking(move || child.wait_with_output()).await??;
    ensure!(
        output.status.success(),
        "v1_client.py: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout)?
        .lines()
        .map(|line| Ok(serde_json::from_str(line)?))
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn failure_names_the_plugin_and_limit_and_keeps_the_connection_open() -> Result<()> {
    for (fault, limits, expected) in [
        (
            "loop",
            "timeout=1s",
            &[
                "validation timed out after 1s",
                "plugin `fault` ran longer than its limit of 1000 ms",
            ][..],
        ),
        (
            "memory-hog",
            LIMITS,
            &["plugin `fault` requested more memory than its limit of 67108864 bytes"],
        ),
        ("panic", LIMITS, &["plugin `fault` trapped: "]),
        (
            "contradictory-verdict",
            LIMITS,
            &["plugin `fault` violated its contract: the verdict `valid` contradicts"],
        ),
        (
            "error",
            LIMITS,
            &["plugin `fault` reported an error: the moon is in the wrong house"],
        ),
        (
            "huge-output",
            LIMITS,
            &["plugin `fault` returned more than its limit of 1048576 bytes"],
        ),
    ] {
        let config = json!({ "on_call": fault }).to_string();
        let arguments = ["--contract", "auxiliary-file", "--config", &config, "--limits", limits];
        let mut served = Server::start(&guest("fault"), &arguments).await?;
        let mut client = served.client().await?;
        for _ in 0..2 {
            let response = client.call(&request("general/a.txt", "text", &[])).await?;
            let reported = super::server::general_errors(&response);
            ensure!(reported.len() == expected.len(), "{fault}: {reported:?}");
            for (reported, expected) in reported.iter().zip(expected) {
                ensure!(reported.starts_with(expected), "{fault}: {reported}");
            }
        }
        drop(client);
        let stats = served.stop().await?;
        ensure!(stats["requests"] == 2 && stats["failed"] == 2, "{stats}");
        ensure!(stats["timeouts"] == if fault == "loop" { 2 } else { 0 }, "{stats}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn oversized_response_becomes_an_error() -> Result<()> {
    let config = json!({ "on_call": "huge-output" }).to_string();
    let limits = "timeout=20s,memory=256Mi,outputBytes=64Mi";
    let arguments = ["--contract", "rendered-output", "--config", &config, "--limits", limits];
    let mut served = Server::start(&guest("fault"), &arguments).await?;
    let mut client = served.client().await?;
    for _ in 0..2 {
        let response = client
            .call(&request("haproxy.cfg", "global\n", &[("maps/a.map", "")]))
            .await?;
        let reported = super::server::general_errors(&response);
        ensure!(reported.len() == 1, "{reported:?}");
        ensure!(
            reported[0].starts_with("response frame exceeds maximum size of 8388608 bytes: plugin `fault`"),
            "{reported:?}"
        );
    }
    drop(client);
    ensure!(served.stop().await?["failed"] == 2);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "make test-proxy"]
async fn serves_many_connections_concurrently() -> Result<()> {
    let mut served = Server::start(&plugin("error-file"), &["--limits", LIMITS]).await?;
    let clients = 32;
    let requests = 20;
    let mut tasks = Vec::new();
    for number in 0..clients {
        let mut client = served.client().await?;
        tasks.push(tokio::spawn(async move {
            for round in 0..requests {
                let path = format!("general/errors/{number}-{round}.http");
                let response = client.call(&request(&path, "no response", &[])).await?;
                ensure!(first_path(&response) == path, "{response:?}");
            }
            anyhow::Ok(())
        }));
    }
    for task in tasks {
        task.await??;
    }
    let stats = served.stop().await?;
    ensure!(
        stats["connections"] == clients && stats["requests"] == clients * requests && stats["broken"] == 0,
        "{stats}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn closes_idle_connections_for_waiting_clients() -> Result<()> {
    let served = Server::start(&plugin("error-file"), &["--limits", LIMITS]).await?;
    let mut idle = Vec::new();
    for _ in 0..32 {
        let mut client = served.client().await?;
        client.call(&request("general/errors/a.http", "", &[])).await?;
        idle.push(client);
    }
    // The idle timeout is one minute, and these clients occupy all connection slots.
    let timeout = std::time::Duration::from_secs(30);
    let mut late = served.client().await?;
    within(timeout, "a response for the waiting client", async || {
        late.call(&request("general/errors/late.http", "", &[])).await.ok()
    })
    .await;
    Ok(())
}
