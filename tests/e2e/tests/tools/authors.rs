//! The plugin author's workflow: creating, testing, pushing and loading a plugin by following the guides. Also covers
//! every template in every language, and the commands' errors.

mod consumer;
mod go;
mod grants;
mod ordinary;
mod panics;
mod pull;

use std::{
    env, fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, ensure};
use haptic_e2e::{
    CommandOutput, Guide, Network, PASSWORD, RegistryAccess, RegistryStorage, USER, binary, builds, docker_config,
    modules, stop_directory_processes,
};
use haptic_test_support::{repository_path, scratch_path, tools};
use serde_json::Value;
use sha2::{Digest, Sha256};
use tempfile::TempDir;

const PORT: u16 = 5000;

/// A plugin author's machine: an empty working directory and a tool cache that test runs share.
struct Author {
    directory: TempDir,
    cache: PathBuf,
    path: Option<PathBuf>,
}

impl Author {
    fn new() -> Result<Self> {
        let cache = tools::cache();
        let directory = tempfile::Builder::new()
            .prefix("a")
            .rand_bytes(6)
            .tempdir_in("/tmp")
            .context("create a temporary directory")?;
        Ok(Self {
            directory,
            cache,
            path: None,
        })
    }

    /// Creates an author whose `PATH` contains only `path`.
    fn with_path(path: &Path) -> Result<Self> {
        Ok(Self {
            path: Some(path.to_owned()),
            ..Self::new()?
        })
    }

    fn at(&self, path: &str) -> PathBuf {
        self.directory.path().join(path)
    }

    /// Sets the working directory and environment of a command.
    fn configure<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        command.current_dir(self.directory.path());
        command
            .env("HAPTIC_CACHE", &self.cache)
            .env("XDG_CACHE_HOME", scratch_path("authors"));
        command
            .env("CARGO_TARGET_DIR", self.cache.join("authors/target"))
            .env("DOCKER_CONFIG", self.at("docker"));
        command.env_remove("HAPTIC_REGISTRY_PASSWORD");
        if let Some(path) = &self.path {
            command.env("PATH", path);
        }
        command
    }

    fn run(&self, arguments: &[&str]) -> Result<CommandOutput> {
        let mut command = Command::new(binary());
        CommandOutput::capture(self.configure(command.arg("plugin").args(arguments)))
    }

    /// Runs a command that must succeed.
    fn run_ok(&self, arguments: &[&str]) -> Result<CommandOutput> {
        let outcome = self.run(arguments)?;
        ensure!(
            outcome.code == 0,
            "haptic plugin {arguments:?} exited with {}:\n{}{}",
            outcome.code,
            outcome.out,
            outcome.err
        );
        Ok(outcome)
    }
}

fn sha256(path: &Path) -> Result<String> {
    Ok(hex::encode(Sha256::digest(
        fs::read(path).with_context(|| format!("read {}", path.display()))?,
    )))
}

/// Runs the guide in one language, with a real registry and a real HAProxy. `language` is the heading of its section.
async fn run_guide(language: &str) -> Result<()> {
    let author = Author::new()?;
    let network = Network::claim()?;
    let directory = RegistryStorage::new((network.address(1), PORT).into(), RegistryAccess::Open)?;
    let _registry = directory.start().await?;
    let image = directory.image("acme/line-length:1.0.0");
    let path = repository_path("docs/plugins/writing.md");
    let page = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
    let steps = sections(
        &page,
        &[
            "Create the project",
            language,
            "Build and test",
            "Publish",
            "Load the plugin",
        ],
    )?
    .replace("--language rust", &format!("--language {}", language.to_lowercase()))
    .replace("127.0.0.1", &network.address(2).to_string());
    let guide = Guide::parse(&path, &steps)?;
    let binaries = binary()
        .parent()
        .context("the haptic binary has no parent directory")?
        .to_owned();
    let search = env::join_paths(
        [binaries]
            .into_iter()
            .chain(env::split_paths(&env::var_os("PATH").context("PATH")?)),
    )?;
    let haproxy = builds(&["3.4"]).remove(0).path;
    let haproxies = haproxy.parent().context("the HAProxy binary has no parent directory")?;
    let result = guide.run(|command| {
        author
            .configure(command)
            .env("PATH", &search)
            .env("IMAGE", &image)
            .env("HAPTIC_HAPROXY_DIR", haproxies);
    });
    // `run --once` leaves HAProxy running by design.
    stop_directory_processes(author.directory.path());
    result?;
    ensure!(author.at("state").is_dir(), "the guide did not load the plugin");
    Ok(())
}

/// Joins the sections of a page in the order of `headings`.
fn sections(page: &str, headings: &[&str]) -> Result<String> {
    let find = |heading: &&str| {
        let section = page
            .split("\n## ")
            .find_map(|section| section.strip_prefix(heading)?.strip_prefix('\n'));
        section.with_context(|| format!("the guide has no section `{heading}`"))
    };
    headings.iter().map(find).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools, long"]
async fn rust_guide_works() -> Result<()> {
    run_guide("Rust").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools, long"]
async fn python_guide_works() -> Result<()> {
    run_guide("Python").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools, long"]
async fn javascript_guide_works() -> Result<()> {
    run_guide("JavaScript").await
}

/// Builds the templates of the contracts that the guides do not cover, and tests them with `--quick`. The guides create
/// auxiliary-file validators.
fn other_contracts(language: &str, native_test: &[&str]) -> Result<()> {
    for (contract, expected) in [
        ("rendered-output", "rendered-output validator"),
        ("routes", "rendered-output validator"),
        ("filters", "template filter"),
    ] {
        let author = Author::new()?;
        author.run_ok(&["new", "my-check", "--language", language, "--contract", contract, "."])?;
        if let [program, arguments @ ..] = native_test {
            let native = CommandOutput::capture(author.configure(Command::new(program).args(arguments)))?;
            ensure!(
                native.code == 0,
                "{native_test:?} exited with {}:\n{}{}",
                native.code,
                native.out,
                native.err
            );
        }
        let built = author.run_ok(&["build"])?;
        ensure!(
            built.out.contains(expected) && built.out.contains("kind: HAProxyPlugin"),
            "{}",
            built.out
        );
        let digest = sha256(&author.at("dist/my-check.wasm"))?;
        ensure!(
            built.out.contains(&format!("  sha256: {digest}\n")),
            "{} is not in\n{}",
            digest,
            built.out
        );
        let tested = author.run_ok(&["test", "--quick"])?;
        ensure!(tested.out.contains(" 0 failed"), "{}", tested.out);
    }
    Ok(())
}

#[test]
#[ignore = "make test-tools"]
fn rust_templates_build_and_pass_unmodified() -> Result<()> {
    // The native tests run as part of the SDK workspace.
    other_contracts("rust", &[])
}

#[test]
#[ignore = "make test-tools"]
fn python_templates_build_and_pass_unmodified() -> Result<()> {
    other_contracts("python", &["python3", "-m", "unittest", "discover", "-s", "tests"])
}

#[test]
#[ignore = "make test-tools"]
fn javascript_templates_build_and_pass_unmodified() -> Result<()> {
    other_contracts("javascript", &["node", "--test"])
}

#[test]
#[ignore = "make test-tools, long"]
fn rust_builds_are_reproducible_and_wasi_is_opt_in() -> Result<()> {
    let one = Author::new()?;
    let other = Author::new()?;
    for author in [&one, &other] {
        author.run_ok(&["new", "same-bytes", "--language", "rust"])?;
        author.run_ok(&["build", "same-bytes"])?;
    }
    let module = "same-bytes/dist/same-bytes.wasm";
    ensure!(
        sha256(&one.at(module))? == sha256(&other.at(module))?,
        "the module depends on the build directory"
    );
    let bytes = fs::read(one.at(module))?;
    let directory = one.directory.path().to_string_lossy().into_owned();
    ensure!(
        !bytes
            .windows(directory.len())
            .any(|window| window == directory.as_bytes()),
        "the module contains a local path"
    );

    let manifest = one.at("same-bytes/plugin.yaml");
    fs::write(
        &manifest,
        fs::read_to_string(&manifest)?.replace("pure: true", "pure: false"),
    )?;
    one.run_ok(&["build", "same-bytes"])?;
    let inspected = one.run_ok(&["inspect", module])?;
    ensure!(
        inspected.out.contains("pure        no: it imports WASI"),
        "{}",
        inspected.out
    );
    let built: Value = serde_json::from_str(&one.run_ok(&["build", "--pure", "same-bytes", "--output", "json"])?.out)?;
    ensure!(
        built["manifest"]["spec"]["sha256"] == sha256(&one.at(module))?,
        "{built}"
    );
    ensure!(
        built["path"].as_str().is_some_and(|path| path.ends_with(module)),
        "{built}"
    );
    ensure!(
        sha256(&one.at(module))? == sha256(&other.at(module))?,
        "--pure must be equivalent to `pure: true`"
    );
    Ok(())
}

#[test]
#[ignore = "make test-tools"]
fn rejects_invalid_names_without_writing_files() -> Result<()> {
    let author = Author::new()?;
    for name in [
        "Upper",
        "1st",
        "a_b",
        "a/b",
        "../up",
        "a b",
        "-a",
        "a-",
        "é",
        "",
        "a;b",
        &"x".repeat(64),
    ] {
        let rejected = author.run(&["new", "--language", "python", "--", name])?;
        ensure!(rejected.code == 2, "`{name}`: {}{}", rejected.out, rejected.err);
        ensure!(
            rejected.err.contains("lower-case letters, digits and `-`"),
            "`{name}`: {}",
            rejected.err
        );
    }
    for name in ["self", "test", "serde", "yield"] {
        let rejected = author.run(&["new", name, "--language", "rust"])?;
        ensure!(
            rejected.code == 2 && rejected.err.contains("cannot be a crate name"),
            "{name}: {}",
            rejected.err
        );
    }
    ensure!(
        fs::read_dir(author.directory.path())?.next().is_none(),
        "no files must be created"
    );
    Ok(())
}

#[test]
#[ignore = "make test-tools"]
fn does_not_overwrite_a_non_empty_directory() -> Result<()> {
    let author = Author::new()?;
    fs::create_dir(author.at("mine"))?;
    author.run_ok(&["new", "fills-an-empty-one", "--language", "python", "mine"])?;
    let before = fs::read_to_string(author.at("mine/plugin.yaml"))?;
    let rejected = author.run(&["new", "other", "--language", "python", "mine"])?;
    ensure!(rejected.code == 2, "{}", rejected.out);
    let expected = "error: mine is not empty; choose another directory, or move its contents\n";
    ensure!(rejected.err == expected, "{}", rejected.err);
    ensure!(
        fs::read_to_string(author.at("mine/plugin.yaml"))? == before,
        "the manifest was modified"
    );
    let rejected = author.run(&["new", "other", "--language", "python", "mine/plugin.yaml"])?;
    ensure!(
        rejected.err == "error: mine/plugin.yaml is a file; choose another directory, or move the file\n",
        "{}",
        rejected.err
    );
    Ok(())
}

#[test]
#[ignore = "make test-tools"]
fn reports_a_missing_tool_with_the_next_step() -> Result<()> {
    let empty = tempfile::tempdir()?;
    let author = Author {
        cache: empty.path().join("cache"),
        ..Author::with_path(empty.path())?
    };
    for (language, expected) in [
        (
            "rust",
            "error: `rustc` is not in PATH; install Rust with rustup, or add its bin directory to PATH, and try \
             again\n",
        ),
        (
            "python",
            "error: `python3` is not in PATH; install Python 3.15 or newer, e.g. from python.org, and try again\n",
        ),
        (
            "javascript",
            "error: `node` is not in PATH; install Node.js 26 or newer, e.g. from nodejs.org, and try again\n",
        ),
        (
            "go",
            "error: `go` is not in PATH; install Go 1.27 or newer, e.g. from go.dev/dl, and try again\n",
        ),
    ] {
        author.run_ok(&["new", "tools", "--language", language, language])?;
        let built = author.run(&["build", language])?;
        ensure!(
            built.code == 2 && built.err == expected,
            "{language}: {}: {}",
            built.code,
            built.err
        );
        ensure!(
            !author.at(language).join("dist").exists(),
            "{language}: dist must not be created"
        );
    }
    let installed = author.run(&["toolchain", "--output", "json"])?;
    let report: Value = serde_json::from_str(&installed.out)?;
    for (index, program) in ["`python3` is not in PATH", "`node` is not in PATH"]
        .into_iter()
        .enumerate()
    {
        let is_reported = report["toolchains"][index]["error"]
            .as_str()
            .is_some_and(|error| error.contains(program));
        ensure!(
            installed.code == 2 && is_reported && installed.err.matches(program).count() == 1,
            "{installed:?}"
        );
    }
    let no_project = author.run(&["build"])?;
    ensure!(
        no_project.code == 2 && no_project.err.contains("contains no plugin.yaml"),
        "{}",
        no_project.err
    );
    Ok(())
}

/// Uses fake installers that report success but install nothing.
#[test]
#[ignore = "make test-tools"]
fn does_not_cache_a_broken_tool_installation() -> Result<()> {
    let programs = tempfile::tempdir()?;
    let program = |name: &str, script: &str| -> Result<()> {
        let path = programs.path().join(name);
        fs::write(&path, format!("#!/bin/sh\n{script}\n"))?;
        Ok(fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?)
    };
    // Fails to import the module, as the real `node` would.
    program(
        "node",
        r#"case "$1" in --version) echo v26.0.0 ;; *) echo "no such module" >&2; exit 1 ;; esac"#,
    )?;
    program("npm", "exit 0")?;
    let venv = r#"-m) case "$2" in venv) /bin/mkdir "$3/bin"; /bin/cp "$0" "$3/bin/python3" ;; esac ;;"#;
    program(
        "python3",
        &format!(r#"case "$1" in --version) echo Python 3.15.0 ;; {venv} esac"#),
    )?;
    let author = Author {
        cache: programs.path().join("cache"),
        ..Author::with_path(programs.path())?
    };
    for (language, tool) in [("python", "componentize-py"), ("javascript", "componentize-js")] {
        author.run_ok(&["new", "tools", "--language", language, language])?;
        for attempt in 1..=2 {
            let built = author.run(&["build", language])?;
            let expected = [
                format!("error: verifying {tool} "),
                "try again".to_owned(),
                "(first use only)".to_owned(),
            ];
            let all = expected.iter().all(|text| built.err.contains(text.as_str()));
            ensure!(
                built.code == 2 && all,
                "{language}, attempt {attempt}: {}: {}",
                built.code,
                built.err
            );
        }
    }
    Ok(())
}

#[test]
#[ignore = "make test-tools"]
fn failed_build_keeps_the_previous_component() -> Result<()> {
    let author = Author::new()?;
    author.run_ok(&["new", "broken", "--language", "rust", "."])?;
    fs::create_dir(author.at("dist"))?;
    fs::write(author.at("dist/broken.wasm"), "previous build")?;
    fs::write(author.at("src/lib.rs"), "nonsense\n")?;
    let built = author.run(&["build"])?;
    ensure!(built.code == 1, "{}{}", built.out, built.err);
    ensure!(
        built.err.contains("src/lib.rs:1") && built.err.contains("error: failed to build broken"),
        "{}",
        built.err
    );
    ensure!(
        fs::read_to_string(author.at("dist/broken.wasm"))? == "previous build",
        "the previous component was overwritten"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn push_authenticates_and_reports_errors() -> Result<()> {
    let network = Network::claim()?;
    let directory = RegistryStorage::new((network.address(1), PORT).into(), RegistryAccess::Private)?;
    let author = Author::new()?;
    let module = modules::plugin("error-file");
    let digest = sha256(&module)?;
    let module = module.to_string_lossy().into_owned();
    let image = directory.image("acme/error-file:1");

    let down = author.run(&["push", &module, &image])?;
    ensure!(
        down.code == 2 && down.err.contains(&format!("pushing to {image}")),
        "{}: {}",
        down.code,
        down.err
    );
    let _registry = directory.start().await?;
    let anonymous = author.run(&["push", &module, &image])?;
    ensure!(
        anonymous.code == 2 && anonymous.err.contains("provide credentials with push access"),
        "{}",
        anonymous.err
    );
    let no_password = author.run(&["push", &module, &image, "--username", USER])?;
    let expected = format!("no password for `{USER}`; set HAPTIC_REGISTRY_PASSWORD, or use --password-stdin");
    ensure!(
        no_password.code == 2 && no_password.err.contains(&expected),
        "{}",
        no_password.err
    );
    for (password, code) in [("wrong", 2), (PASSWORD, 0)] {
        let mut command = Command::new(binary());
        let arguments = ["plugin", "push", &module, &image, "--username", USER];
        author
            .configure(command.args(arguments))
            .env("HAPTIC_REGISTRY_PASSWORD", password);
        let pushed = CommandOutput::capture(&mut command)?;
        ensure!(pushed.code == code, "{}{}", pushed.out, pushed.err);
        ensure!(
            !format!("{}{}", pushed.out, pushed.err).contains(password),
            "the output contains the password"
        );
    }
    fs::create_dir(author.at("docker"))?;
    fs::write(
        author.at("docker/config.json"),
        docker_config((network.address(1), PORT).into(), PASSWORD),
    )?;
    let pushed = author.run_ok(&["push", &module, &image])?;
    ensure!(pushed.out.contains(&format!("  sha256: {digest}\n")), "{}", pushed.out);
    let by_digest = format!("    image: {}@sha256:", directory.image("acme/error-file"));
    ensure!(pushed.out.contains(&by_digest), "{}", pushed.out);
    ensure!(
        pushed.out.contains("# To sign it: cosign sign --key cosign.key"),
        "{}",
        pushed.out
    );
    let pushed: Value = serde_json::from_str(&author.run_ok(&["push", &module, &image, "--output", "json"])?.out)?;
    ensure!(
        pushed["image"]
            .as_str()
            .is_some_and(|image| image.contains("/error-file@sha256:")),
        "{pushed}"
    );
    ensure!(
        pushed["manifest"]["spec"]["module"]["oci"]["image"] == pushed["image"],
        "{pushed}"
    );

    fs::write(author.at("text.wasm"), "not a component")?;
    let text = author.run(&["push", "text.wasm", &image])?;
    ensure!(
        text.code == 1 && text.err.contains("text.wasm is not a plugin"),
        "{}",
        text.err
    );
    let missing = author.run(&["push", "gone.wasm", &image])?;
    ensure!(
        missing.code == 2 && missing.err.contains("reading gone.wasm"),
        "{}",
        missing.err
    );
    let unbuilt = author
        .run_ok(&["new", "unbuilt", "--language", "python"])
        .and_then(|_| author.run(&["push", "unbuilt", &image]))?;
    ensure!(
        unbuilt.code == 2 && unbuilt.err.contains("run `haptic plugin build unbuilt` first"),
        "{}",
        unbuilt.err
    );
    Ok(())
}
