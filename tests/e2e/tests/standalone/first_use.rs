//! The commands that a new user runs in an empty directory: `init`, `library`, `doctor`, and the printed findings.

use std::{
    fs,
    net::SocketAddr,
    process::{Command, Stdio},
};

use anyhow::Result;
use haptic_e2e::{CommandOutput, Echo, Network, binary, builds, eventually, get, stop_directory_processes};
use haptic_test_support::repository_path;
use haptic_test_support::tools::search_path;
use serde_json::Value;
use tempfile::TempDir;

/// An empty working directory. Dropping it stops the processes whose command line names it.
pub(crate) struct Directory(pub(crate) TempDir);

impl Directory {
    pub(crate) fn new() -> Result<Self> {
        Ok(Self(tempfile::Builder::new().prefix("h").tempdir_in("/tmp")?))
    }

    /// Prepares a shell command line, in which `haptic` and `haproxy` are the programs under test.
    pub(crate) fn shell(&self, script: &str) -> Result<Command> {
        let programs = self.0.path().join(".bin");
        if fs::create_dir(&programs).is_ok() {
            std::os::unix::fs::symlink(binary(), programs.join("haptic"))?;
            std::os::unix::fs::symlink(builds(&["3.4"]).remove(0).path, programs.join("haproxy"))?;
        }
        let mut command = Command::new("bash");
        command
            .args(["-c", script])
            .current_dir(&self.0)
            .stdin(Stdio::null())
            .env_remove("NO_COLOR");
        command
            .env("PATH", format!("{}:{}", programs.display(), search_path()))
            .env("TERM", "xterm");
        Ok(command)
    }

    pub(crate) fn run(&self, script: &str) -> Result<CommandOutput> {
        CommandOutput::capture(&mut self.shell(script)?)
    }

    /// Runs a command line that must succeed without printing to standard error.
    pub(crate) fn ok(&self, script: &str) -> Result<String> {
        let outcome = self.run(script)?;
        assert_eq!((outcome.code, &*outcome.err), (0, ""), "{script}: {}", outcome.out);
        Ok(outcome.out)
    }

    pub(crate) fn read(&self, path: &str) -> String {
        fs::read_to_string(self.0.path().join(path)).unwrap_or_default()
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        stop_directory_processes(self.0.path());
    }
}

/// Serves the output of `haptic init .`, with the state directory next to the manifests.
async fn serve_new_configuration(sources: &str) -> Result<()> {
    let directory = Directory::new()?;
    let network = Network::claim()?;
    let ip = network.address(1);
    directory.ok(&format!(
        "haptic init . && sed -i 's/127.0.0.1/{ip}/' config.yaml example.yaml"
    ))?;
    let _backend = Echo::start("app", (ip, 9000).into()).await?;
    let script = format!("exec haptic run {sources} --state \"$PWD/state\" <config.yaml >.log 2>&1");
    let mut haptic = tokio::process::Command::from(directory.shell(&script)?)
        .kill_on_drop(true)
        .spawn()?;
    let address = SocketAddr::from((ip, 8080));
    let response = eventually("a response", async || get(address, "localhost", "/").await.ok()).await;
    assert_eq!(response.body, "haptic is running\n");
    assert_eq!(get(address, "app.localhost", "/").await?.served_by(), Some("app"));
    // `sed -i` replaces the file by renaming another one, as editors do.
    for (from, to) in [("app.localhost", "one.localhost"), ("one.localhost", "two.localhost")] {
        directory.ok(&format!("sed -i s/{from}/{to}/ example.yaml"))?;
        eventually("the new host", async || {
            get(address, to, "/").await.ok()?.served_by().map(drop)
        })
        .await;
    }
    let log = directory.read(".log");
    assert!(!log.contains("WARN") && !log.contains("ERROR"), "{log}");
    // A warning is logged when it appears, and not again with the next change.
    directory.ok("sed -i '0,/^  name: app/s//&\\n  annotations: {haptic.rs\\/rate-limt: 1\\/s}/' example.yaml")?;
    let warnings = || directory.read(".log").matches("haptic.rs/rate-limt").count();
    eventually("the warning", async || (warnings() > 0).then_some(())).await;
    let reconciled = || directory.read(".log").matches("reconciled:").count();
    for (from, to) in [
        ("two.localhost", "three.localhost"),
        ("three.localhost", "four.localhost"),
    ] {
        let before = reconciled();
        directory.ok(&format!("sed -i s/{from}/{to}/ example.yaml"))?;
        eventually("the next reconciliation", async || {
            (reconciled() > before).then_some(())
        })
        .await;
    }
    assert_eq!(warnings(), 1, "{}", directory.read(".log"));
    directory.ok("sed -i /rate-limt/d example.yaml")?;
    directory.ok("haptic render --standalone .")?;
    Ok(haptic.kill().await?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn new_configuration_serves_requests() -> Result<()> {
    serve_new_configuration("--standalone .").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn run_watches_a_single_file_next_to_standard_input() -> Result<()> {
    serve_new_configuration("--standalone - --standalone example.yaml").await
}

#[test]
#[ignore = "make test"]
fn every_kind_of_input_renders_the_same() -> Result<()> {
    let directory = Directory::new()?;
    // Plugins would only slow each command down.
    directory.ok("haptic init m && sed -i '/^  plugins:/,/files: /d' m/config.yaml")?;
    let expected = directory.ok("haptic render --standalone m")?;
    assert!(expected.contains("backend default_app_app_http"));
    for script in [
        "haptic render --standalone m/config.yaml --standalone m/example.yaml --standalone m/example.yaml",
        "cp m/example.yaml example.txt && haptic render --standalone m/config.yaml --standalone example.txt",
        "(cat m/config.yaml; echo ---; cat m/example.yaml) | haptic render --standalone -",
        "iconv -t UTF-16 m/config.yaml | haptic render --standalone - --standalone <(cat m/example.yaml)",
        "haptic library export m >/dev/null && sed -i 's/, bundled: true//' m/config.yaml && haptic render --standalone m",
    ] {
        assert_eq!(directory.ok(script)?, expected, "{script}");
    }
    for (script, code, message) in [
        ("haptic validate --standalone -", 1, "no HAProxyTemplateConfig found"),
        (
            "yes '# comment' | haptic validate --standalone -",
            1,
            "exceeds the limit",
        ),
        (
            "haptic validate --standalone missing.yaml",
            2,
            "failed to open `missing.yaml`",
        ),
        ("haptic render --standalone m/config.yaml", 1, "add `bundled: true`"),
        (
            "sed 's/name: ssl/name: tls, bundled: true/' m/config.yaml | haptic render --standalone -",
            1,
            "base, ssl, ingress",
        ),
    ] {
        let outcome = directory.run(script)?;
        assert!(
            outcome.code == code && outcome.err.contains(message),
            "{script}: {}",
            outcome.err
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test"]
fn library_prints_the_packed_files_and_nothing_is_overwritten() -> Result<()> {
    let directory = Directory::new()?;
    let list = directory.ok("haptic library list")?;
    assert!(
        list.lines()
            .any(|line| line.split_whitespace().take(2).eq(["ingress", "1"])),
        "{list}"
    );
    let packed: Value = serde_norway::from_str(&fs::read_to_string(repository_path("charts/libraries/ssl.yaml"))?)?;
    let shown: Value = serde_norway::from_str(&directory.ok("haptic library show ssl")?)?;
    assert_eq!(shown["spec"], packed["spec"]);
    assert_eq!(
        shown["metadata"]["annotations"]["haptic.rs/copy-of"],
        concat!("ssl@", env!("CARGO_PKG_VERSION"))
    );
    assert!(
        directory
            .ok("haptic library show ssl --snippet global/50-ssl")?
            .starts_with("ssl-default-bind-options")
    );
    directory.ok("echo mine | tee ssl.yaml >example.yaml")?;
    for (script, message) in [
        ("haptic library export . base ssl", "ssl.yaml already exists"),
        ("haptic init .", "example.yaml already exists"),
        (
            "haptic library export . base nginx",
            "no library `nginx` is bundled; use one of base",
        ),
        ("haptic library show ssl --snippet x", "use one of frontends/50-https"),
    ] {
        let outcome = directory.run(script)?;
        assert!(
            outcome.code == 2 && outcome.err.contains(message),
            "{script}: {}",
            outcome.err
        );
    }
    assert_eq!(directory.ok("ls; cat *")?, "example.yaml\nssl.yaml\nmine\nmine\n");
    Ok(())
}

#[test]
#[ignore = "make test"]
fn findings_have_an_excerpt_and_colour_only_on_a_terminal() -> Result<()> {
    let directory = Directory::new()?;
    directory.ok("haptic init m && sed -i '/^  plugins:/,/files: /d' m/config.yaml && sed -i 's/- host:/- hosts:/' m/example.yaml")?;
    let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: login}\ndata:\n  word: hunter2!\n";
    fs::write(directory.0.path().join("m/secret.yaml"), secret)?;
    let outcome = directory.run("haptic render --standalone m")?;
    let expected = "\
error: Ingress default/app: unknown field `hosts` in spec.rules[0]: did you mean `host`?
 --> m/example.yaml:8:7
  |
8 |     - hosts: app.localhost
  |       ^^^^^^^^^^^^^^^^^^^^
  |
  = next step: correct the field
";
    assert!(outcome.code == 1 && outcome.err.contains(expected), "{}", outcome.err);
    assert!(
        outcome.err.contains("m/secret.yaml:5") && !outcome.err.contains("hunter2"),
        "{}",
        outcome.err
    );
    let piped = directory.run("haptic render --standalone m/config.yaml --standalone - <m/example.yaml")?;
    assert!(
        piped.err.contains(&expected.replace("m/example.yaml", "<stdin>")),
        "{}",
        piped.err
    );

    let on_terminal = |prefix| {
        directory.run(&format!(
            "{prefix} script -qec 'haptic render --standalone m' /dev/null"
        ))
    };
    let coloured = on_terminal("")?.out;
    let plain = on_terminal("NO_COLOR=1")?.out;
    assert!(
        coloured.contains("\x1b[91merror") && coloured.contains("reading the manifests"),
        "{coloured:?}"
    );
    assert!(
        plain.contains("error: Ingress") && !plain.contains("\x1b[0m"),
        "{plain:?}"
    );
    Ok(())
}

#[test]
#[ignore = "make test"]
fn doctor_reports_the_machine_and_how_to_install_haproxy() -> Result<()> {
    let directory = Directory::new()?;
    let report = directory.ok("haptic doctor")?;
    let features = "ok   features: OPENSSL, PROMEX, QUIC, LUA, PCRE2, LIBCRYPT";
    for line in ["ok   HAProxy: version 3.4", features, "ok   plugins: ", "failed: 0"] {
        assert!(report.contains(line), "{report}");
    }
    assert_eq!(report.matches(" sandbox: ").count(), 4, "{report}");

    let without_haproxy = format!("PATH=/nowhere HAPTIC_HAPROXY_DIR=/nowhere {}", binary().display());
    let outcome = directory.run(&format!("{without_haproxy} doctor --json"))?;
    let check = &serde_json::from_str::<Value>(&outcome.out)?["checks"][0];
    assert_eq!((outcome.code, check["status"].as_str()), (1, Some("failed")));
    assert!(
        check["nextStep"]
            .as_str()
            .is_some_and(|step| step.contains("haptic docs binary#haproxy")),
        "{check}"
    );
    let outcome = directory.run(&format!("{without_haproxy} run --standalone ."))?;
    assert!(
        outcome.code == 2 && outcome.err.contains("haptic docs binary#haproxy"),
        "{}",
        outcome.err
    );

    let outcome = directory.run("haptic doctor --kubeconfig missing")?;
    assert!(
        outcome.code == 1 && outcome.out.starts_with("FAIL API server: "),
        "{}",
        outcome.out
    );
    Ok(())
}
