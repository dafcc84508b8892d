//! The first steps of a new user with an installed haptic, in an empty directory outside the checkout.

use std::{
    env, fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::{Command, Output},
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{Guide, Network, binary, builds, get, stop_directory_processes, within};
use haptic_test_support::tools::search_path;
pub(crate) use haptic_test_support::{repository, tools::cache};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

/// A user whose `PATH` has haptic and HAProxy, and whose environment has none of the variables of the tests.
struct User {
    directory: TempDir,
    haptic: PathBuf,
}

/// Runs a configuration, has a built-in plugin reject a file, and writes a plugin.
pub(crate) async fn take_first_steps(haptic: &Path) -> Result<()> {
    let user = User::new(haptic)?;
    user.run(&["init", "site"], 0)?;
    serve_a_request(&user).await?;
    reject_a_bad_file(&user)?;
    write_a_plugin(&user)
}

/// HAProxy is where Debian's packages put it: in an `sbin` that is not in `PATH`.
#[test]
#[ignore = "make test-tools"]
fn the_quick_start_works_with_the_binary_in_a_checkout() -> Result<()> {
    // The guide uses fixed ports and promises to need no root, so it gets its own network and an ordinary user.
    const ISOLATE: &str = r#"ip link set lo up && exec unshare --map-user=1000 --map-group=1000 bash "$@""#;
    let home = tempfile::Builder::new().prefix("u").rand_bytes(6).tempdir_in("/tmp")?;
    let home = home.path();
    fs::create_dir_all(home.join("target/debug"))?;
    symlink(binary(), home.join("target/debug/haptic"))?;
    fs::create_dir(home.join("sbin"))?;
    symlink(&builds(&["3.2"])[0].path, home.join("sbin/haproxy"))?;
    let mut shell = Command::new("unshare");
    shell.args([
        "--net",
        "--pid",
        "--fork",
        "--kill-child",
        "--mount-proc",
        "sh",
        "-c",
        ISOLATE,
        "sh",
    ]);
    let followed = Guide::read(&repository().join("docs/start/quickstart.md"))?.run_in(shell, |shell| {
        shell.current_dir(home).env_clear().env("HOME", home);
        shell.env("PATH", format!("{}/bin:{}", home.display(), search_path()));
    });
    followed.with_context(|| {
        format!(
            "haptic.log:\n{}",
            fs::read_to_string(home.join("haptic-demo/haptic.log")).unwrap_or_default()
        )
    })
}

/// Runs a command that must succeed and returns its stdout.
pub(crate) fn succeed(command: &mut Command) -> Result<String> {
    let Output { status, stdout, stderr } = command.output().with_context(|| format!("run {command:?}"))?;
    let stdout = String::from_utf8_lossy(&stdout).into_owned();
    ensure!(
        status.success(),
        "{command:?}: {status}\n{stdout}{}",
        String::from_utf8_lossy(&stderr)
    );
    Ok(stdout)
}

/// Removes the variables that the Makefile and a checkout provide.
pub(crate) fn outside_the_checkout(command: &mut Command) -> &mut Command {
    for (name, _) in env::vars_os() {
        if name.to_string_lossy().starts_with("HAPTIC_") {
            command.env_remove(name);
        }
    }
    command.env_remove("CARGO_TARGET_DIR")
}

async fn serve_a_request(user: &User) -> Result<()> {
    // Other tests and programs may use port 8080 of 127.0.0.1.
    let network = Network::claim()?;
    user.edit_config(
        "bind_address: 127.0.0.1",
        &format!("bind_address: {}", network.address(1)),
    )?;
    let log = user.at("log");
    let mut command = user.command(&["run", "--standalone", &user.at("site").to_string_lossy()]);
    let mut haptic = command
        .stdout(fs::File::create(&log)?)
        .stderr(fs::File::options().append(true).open(&log)?)
        .spawn()?;
    let (response, _) = within(Duration::from_mins(2), "HAProxy to respond", async || {
        assert!(
            matches!(haptic.try_wait(), Ok(None)),
            "{}",
            fs::read_to_string(&log).unwrap_or_default()
        );
        get((network.address(1), 8080).into(), "localhost", "/")
            .await
            .ok()
            .filter(|response| response.status == 200)
    })
    .await;
    assert_eq!(response.body, "haptic is running\n");
    kill_process(Pid::from_child(&haptic), Signal::INT)?;
    let (status, _) = within(Duration::from_mins(2), "haptic to exit", async || {
        haptic.try_wait().ok()?
    })
    .await;
    ensure!(status.success(), "{status}: {}", fs::read_to_string(&log)?);
    Ok(())
}

fn reject_a_bad_file(user: &User) -> Result<()> {
    user.run(&["validate", "--standalone", "site"], 0)?;
    user.edit_config("HTTP/1.1 503 Service Unavailable", "Sorry")?;
    let output = user.run(&["validate", "--standalone", "site"], 1)?;
    assert!(output.contains("error-file") && output.contains("503.http"), "{output}");
    fs::write(user.at("bad.http"), "Sorry\n")?;
    let output = user.run(&["plugin", "run", "error-file", "bad.http"], 1)?;
    assert!(output.contains("bad.http"), "{output}");
    Ok(())
}

fn write_a_plugin(user: &User) -> Result<()> {
    user.run(&["plugin", "new", "first-steps", "--language", "rust"], 0)?;
    user.run(&["plugin", "build", "first-steps"], 0)?;
    fs::write(user.at("short.txt"), "short\n")?;
    fs::write(user.at("long.txt"), "long".repeat(2000) + "\n")?;
    user.run(&["plugin", "run", "first-steps", "short.txt"], 0)?;
    let output = user.run(&["plugin", "run", "first-steps", "long.txt"], 1)?;
    assert!(output.contains("long.txt"), "{output}");
    let output = user.run(&["plugin", "test", "first-steps"], 0)?;
    assert!(output.contains(" 0 failed"), "{output}");
    Ok(())
}

// === impl User ===

impl User {
    fn new(haptic: &Path) -> Result<Self> {
        // Socket paths are limited in length.
        let directory = tempfile::Builder::new().prefix("u").rand_bytes(6).tempdir_in("/tmp")?;
        let user = Self {
            directory,
            haptic: haptic.to_owned(),
        };
        fs::create_dir(user.at("bin"))?;
        symlink(&builds(&["3.4"])[0].path, user.at("bin/haproxy"))?;
        Ok(user)
    }

    fn at(&self, path: &str) -> PathBuf {
        self.directory.path().join(path)
    }

    fn edit_config(&self, from: &str, to: &str) -> Result<()> {
        let path = self.at("site/config.yaml");
        let text = fs::read_to_string(&path)?;
        ensure!(text.contains(from), "the configuration does not contain `{from}`");
        Ok(fs::write(path, text.replace(from, to))?)
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut path = self.at("bin").into_os_string();
        path.push(":");
        path.push(env::var_os("PATH").unwrap_or_default());
        let mut command = Command::new(&self.haptic);
        outside_the_checkout(&mut command)
            .args(arguments)
            .current_dir(self.directory.path())
            .env("PATH", path);
        // Reuses the compiled dependencies of the SDK.
        command
            .env("XDG_CACHE_HOME", self.at("cache"))
            .env("CARGO_TARGET_DIR", cache().join("authors/target"));
        command
    }

    /// Runs haptic, checks its exit code and returns all its output.
    fn run(&self, arguments: &[&str], code: i32) -> Result<String> {
        let Output { status, stdout, stderr } = self.command(arguments).output().context("run haptic")?;
        let output = String::from_utf8_lossy(&[stdout, stderr].concat()).into_owned();
        ensure!(
            status.code() == Some(code),
            "haptic {arguments:?}: {status}, expected {code}\n{output}"
        );
        Ok(output)
    }
}

impl Drop for User {
    fn drop(&mut self) {
        stop_directory_processes(self.directory.path());
    }
}
