//! The conventions that all commands share: plain arguments, `--output json`, and how they report errors.

mod batches;
mod git;
mod ignored_class;
mod json;
mod second_run;

use std::process::{Child, Command};

use anyhow::Result;
use haptic_e2e::{Network, binary, eventually};
use haptic_generate::help::commands;
use haptic_test_support::scratch_path;

use crate::first_use::Directory;

/// The commands that read no file, or only a kubeconfig or the directories that they manage.
const WITHOUT_INPUT: [&str; 7] = [
    "agent",
    "crds",
    "doctor",
    "functions",
    "library list",
    "plugin list",
    "version",
];

/// A process that is killed when this value is dropped.
struct Running(Child);

/// Creates the manifests of `haptic init` in `m`, without the validator, which would only slow each command down.
fn with_manifests() -> Result<Directory> {
    let directory = Directory::new()?;
    directory.ok("haptic init m && sed -i '/^  plugins:/,/files: /d' m/config.yaml")?;
    Ok(directory)
}

/// Creates the same manifests on an address that no other test uses, and the state directories `a` and `b`.
fn with_own_address() -> Result<(Directory, Network)> {
    let directory = with_manifests()?;
    let network = Network::claim()?;
    directory.ok(&format!("sed -i 's/127.0.0.1/{}/' m/*.yaml", network.address(1)))?;
    // Compiling the plugins would take longer than the rest of a test.
    let cache = scratch_path("plugin-cache");
    let link = format!("ln -s '{}' $state/plugin-cache", cache.display());
    directory.ok(&format!(
        "mkdir -p -m 700 '{}' a b && for state in a b; do {link}; done",
        cache.display()
    ))?;
    Ok((directory, network))
}

/// Waits for a line of a file that contains `text`, and returns it.
async fn line_with(directory: &Directory, file: &str, text: &str) -> String {
    let find = async || {
        directory
            .read(file)
            .lines()
            .find(|line| line.contains(text))
            .map(str::to_owned)
    };
    eventually(&format!("`{text}` in {file}"), find).await
}

#[test]
#[ignore = "make test-proxy"]
fn every_command_has_json_output_and_takes_its_input_as_a_plain_argument() -> Result<()> {
    let mut without_input = Vec::new();
    let commands = commands(&binary())?;
    // A command whose only usage is `NAME <COMMAND>` just groups others.
    for command in commands
        .iter()
        .filter(|command| !command.usage.iter().all(|usage| usage.ends_with("<COMMAND>")))
    {
        let output = command.arguments.iter().find(|argument| argument.has_flag("--output"));
        let has_json = output.is_some_and(|output| output.values.iter().any(|(value, _)| value == "json"));
        assert!(
            has_json,
            "`{}` lacks `--output json`; add an `OutputOption`",
            command.name
        );
        if command
            .arguments
            .iter()
            .all(|argument| argument.flags().next().is_some())
        {
            without_input.push(command.name.trim_start_matches("haptic ").to_owned());
        }
    }
    without_input.sort();
    assert_eq!(
        without_input, WITHOUT_INPUT,
        "a command takes its input as a plain argument"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn plain_arguments_mean_the_same_as_the_flags() -> Result<()> {
    let directory = with_manifests()?;
    directory.ok(
        "cp -r m n && sed -i 's/name: app$/name: other/' n/example.yaml && sed 's/9000/9001/' m/example.yaml >e.yaml",
    )?;
    for (plain, flags) in [
        (
            "render m/config.yaml - <n/example.yaml",
            "render --standalone m/config.yaml --standalone n/example.yaml",
        ),
        ("render e.yaml m", "render --standalone e.yaml --standalone m"),
        ("diff n --from m", "diff --standalone n --from m"),
        (
            "explain m --line 'backend default_app'",
            "explain --standalone m --line 'backend default_app'",
        ),
        (
            "preflight m/config.yaml --resources m",
            "preflight --config-file m/config.yaml --resources m",
        ),
        ("rbac m", "rbac --config-dir m"),
        (
            "webhook-configuration m/config.yaml",
            "webhook-configuration --config-file m/config.yaml",
        ),
    ] {
        let plain = directory.run(&format!("haptic {plain}"))?;
        let flags = directory.run(&format!("haptic {flags}"))?;
        assert!(plain.code == 0 && !plain.out.is_empty(), "{plain:?}");
        assert_eq!((plain.code, plain.out, plain.err), (flags.code, flags.out, flags.err));
    }
    for script in [
        "haptic validate",
        "haptic run",
        "haptic render m --standalone n",
        "haptic run m --config main",
        "haptic migrate m --kubeconfig k",
    ] {
        let outcome = directory.run(script)?;
        assert!(
            outcome.code == 2 && outcome.err.contains("Usage: "),
            "{script}: {outcome:?}"
        );
    }
    Ok(())
}

// === impl Running ===

impl Running {
    fn start(mut command: Command) -> Result<Self> {
        Ok(Self(command.spawn()?))
    }

    fn pid(&self) -> u32 {
        self.0.id()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}
