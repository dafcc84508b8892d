//! Follows `docs/plugins/requests.md` from an empty directory to requests through HAProxy.

use std::{
    env,
    fs::{self, DirBuilder},
    net::SocketAddr,
    os::unix::fs::{DirBuilderExt as _, symlink},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{CommandOutput, Echo, Guide, Network, binary, builds, stop_directory_processes};
use haptic_test_support::{scratch_path, tools};
use serde_json::{Value, json};
use tempfile::TempDir;

const PAGE: &str = include_str!("../../../../../docs/plugins/requests.md");
const PROJECT: &str = "client-version";

/// Appended to the guide's handlers, to cover what they do not use. It responds with the result of a call to the URL in
/// `x-fetch`.
const PYTHON_FETCH: &str = r#"
from haptic_request import send
guide_handle = Handler.handle
def handle(self, request):
    if not request.header("x-fetch"):
        return guide_handle(self, request)
    response = send("GET", request.header("x-fetch"))
    return Response(response.status, body=response.body)
Handler.handle = handle
"#;
const JAVASCRIPT_FETCH: &str = r"
import { send } from './haptic-request.js';
const guideHandle = Handler.prototype.handle;
Handler.prototype.handle = function (request) {
  if (!request.header('x-fetch')) return guideHandle.call(this, request);
  const { status, body } = send('GET', request.header('x-fetch'));
  return respond(status, { body });
};
";

/// An author's working directory. The caches of the compilers are shared between test runs.
struct Author {
    directory: TempDir,
    cache: PathBuf,
    network: Network,
}

/// The build is slow, so one test covers both versions of HAProxy.
#[test]
#[ignore = "make test-tools"]
fn rust_handler_runs_on_an_ingress_and_an_http_route() -> Result<()> {
    let author = Author::new()?;
    author.follow("", &["Write the handler", "Build and try it", "Test it"], "3.4")?;
    author.check_run_command()?;
    ["3.4", "3.2"]
        .into_iter()
        .try_for_each(|version| author.deploy(version))
}

#[test]
#[ignore = "make test-tools, long"]
fn templates_pass_unmodified() -> Result<()> {
    let languages: [(&str, &[&str]); 3] = [
        ("rust", &["cargo", "test"]),
        ("python", &["python3", "-m", "unittest", "discover", "-s", "tests"]),
        ("javascript", &["node", "--test"]),
    ];
    for (language, native_test) in languages {
        let author = Author::new()?;
        let commands = format!(
            "haptic plugin new {PROJECT} --language {language} --contract request\ncd {PROJECT}\n{}\n\
             haptic plugin build\nhaptic plugin test --quick",
            native_test.join(" ")
        );
        author.run_blocks(
            "",
            &format!("```sh\n{commands}\n```\n```text\n 0 warned, 0 failed\n```"),
            "3.4",
        )?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools, long"]
async fn python_handler_runs_on_an_ingress_and_an_http_route() -> Result<()> {
    interpreted_handler("The handler in Python", "src/plugin.py", PYTHON_FETCH).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools, long"]
async fn javascript_handler_runs_on_an_ingress_and_an_http_route() -> Result<()> {
    interpreted_handler("The handler in JavaScript", "src/plugin.js", JAVASCRIPT_FETCH).await
}

async fn interpreted_handler(heading: &str, source: &str, fetch: &str) -> Result<()> {
    let author = Author::new()?;
    author.follow("", &[heading], "3.4")?;
    let source = author.at(PROJECT).join(source);
    fs::write(&source, fs::read_to_string(&source)? + fetch)?;
    author.follow(PROJECT, &["Build and try it", "Test it"], "3.4")?;

    let address = SocketAddr::from((author.network.address(2), 9000));
    let _service = Echo::start("service", address).await?;
    let url = format!("http://{address}/");
    let request = ["--request", "http://a", "--header", &format!("x-fetch: {url}")];
    let granted = author.run_plugin(&[&request[..], &["--grant", &url]].concat())?;
    ensure!(granted.out == "respond 200\nbody: \"service\\n\"\n", "{granted:?}");
    let denied = author.run_plugin(&request)?;
    ensure!(
        denied.code == 1 && denied.err.contains("no URL is granted"),
        "{denied:?}"
    );
    author.deploy("3.4")
}

// === impl Author ===

impl Author {
    fn new() -> Result<Self> {
        let cache = tools::cache();
        // Keep the path short: a Unix socket path is limited to 97 characters.
        let directory = tempfile::Builder::new().prefix("a").rand_bytes(6).tempdir_in("/tmp")?;
        Ok(Self {
            directory,
            cache,
            network: Network::claim()?,
        })
    }

    fn at(&self, path: &str) -> PathBuf {
        self.directory.path().join(path)
    }

    /// Runs the commands of these sections in one shell, which starts in `directory`.
    fn follow(&self, directory: &str, headings: &[&str], version: &'static str) -> Result<()> {
        self.run_blocks(directory, &sections(headings)?, version)
    }

    fn run_blocks(&self, directory: &str, text: &str, version: &'static str) -> Result<()> {
        let binaries = binary()
            .parent()
            .context("the haptic binary has no directory")?
            .to_owned();
        let path = env::var_os("PATH").context("PATH is not set")?;
        let haproxy = tempfile::tempdir()?;
        symlink(builds(&[version]).remove(0).path, haproxy.path().join("haproxy"))?;
        let path = env::join_paths(
            [binaries, haproxy.path().to_owned()]
                .into_iter()
                .chain(env::split_paths(&path)),
        )?;
        Guide::parse(Path::new("requests.md"), text)?.run(|shell| {
            self.configure(shell).current_dir(self.at(directory)).env("PATH", path);
        })
    }

    fn configure<'c>(&self, command: &'c mut Command) -> &'c mut Command {
        command
            .env("HAPTIC_CACHE", &self.cache)
            .env("XDG_CACHE_HOME", scratch_path("authors"));
        command.env("CARGO_TARGET_DIR", self.cache.join("authors/target"))
    }

    /// Loads the built plugin and sends the guide's requests, on this test's own address.
    fn deploy(&self, version: &'static str) -> Result<()> {
        let address = self.network.address(1).to_string();
        let relocate = format!("```sh\nsed -i s/127.0.0.1/{address}/ config.yaml example.yaml\n```\n");
        let text = sections(&["Load it"])? + &relocate + &sections(&["Send requests"])?.replace("127.0.0.1", &address);
        // Use the compiled plugins that all tests share, as a `Shop` does.
        let plugin_cache = scratch_path("plugin-cache");
        for directory in [&plugin_cache, &self.at("state")] {
            DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
        }
        symlink(fs::canonicalize(plugin_cache)?, self.at("state/plugin-cache"))?;
        let result = self.run_blocks(PROJECT, &text, version);
        stop_directory_processes(self.directory.path());
        let log = fs::read_to_string(self.at("haptic.log")).unwrap_or_default();
        result.with_context(|| format!("HAProxy {version}, with this log:\n{log}"))?;
        ensure!(
            log.contains(&format!("{version}.")),
            "HAProxy {version} did not run:\n{log}"
        );
        ["site", "state"]
            .into_iter()
            .try_for_each(|directory| Ok(fs::remove_dir_all(self.at(directory))?))
    }

    fn run_plugin(&self, arguments: &[&str]) -> Result<CommandOutput> {
        let mut command = Command::new(binary());
        command
            .args(["plugin", "run", PROJECT, "--limits", "timeout=30s"])
            .args(arguments)
            .current_dir(self.at(""));
        CommandOutput::capture(self.configure(&mut command))
    }

    fn check_run_command(&self) -> Result<()> {
        let request = ["--request", "http://a/", "--settings", r#"{"minVersion": 3}"#];
        let old = self.run_plugin(&[&request[..], &["--output", "json"]].concat())?;
        let decision = json!({ "respond": { "status": 400, "body": "upgrade to version 3\n" } });
        ensure!(
            old.code == 0 && serde_json::from_str::<Value>(&old.out)?["decision"] == decision,
            "{old:?}"
        );
        let errors: [(&[&str], i32, &str); 5] = [
            (
                &["--header", "x-client-version: 3"],
                1,
                "the Secret backend has no token",
            ),
            (&["--config", r#"{"typo": 1}"#], 1, "unknown field `typo`"),
            (&["--body", "text"], 2, "`request.bodyBytes`"),
            (&["--grant", "files"], 2, "a grant must be"),
            (&["--secret", "hunter2"], 2, "--secret must be"),
        ];
        for (arguments, code, expected) in errors {
            let ran = self.run_plugin(&[&request[..], arguments].concat())?;
            ensure!(
                ran.code == code && ran.err.contains(expected) && !ran.err.contains("hunter2"),
                "{ran:?}"
            );
        }
        let file = self.run_plugin(&["client-version.yaml"])?;
        ensure!(file.code == 2 && file.err.contains("--request URL"), "{file:?}");
        Ok(())
    }
}

fn sections(headings: &[&str]) -> Result<String> {
    let find = |heading: &&str| {
        let section = PAGE
            .split("\n## ")
            .find_map(|section| section.strip_prefix(heading)?.strip_prefix('\n'));
        section.with_context(|| format!("the guide has no section `{heading}`"))
    };
    headings.iter().map(find).collect()
}
