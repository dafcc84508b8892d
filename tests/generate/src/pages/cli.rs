//! The CLI reference, from the output of `--help`.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result};

use super::{assert_listed, code, code_list, expect_page, link, sentence, sentences, table};
use crate::product::{
    between,
    help::{Argument, CommandHelp, commands},
    sources::{is_command_source, shipped_sources},
};

const INTRODUCTION: &str = "The `haptic` binary contains the controller, the agent and all tools. Every command accepts `-h` or \
`--help`, and\n`haptic -V` or `haptic --version` prints the version. [Exit codes](#exit-codes) and\n\
[environment variables](#environment-variables) are listed at the end.\n";

/// The name, commands and meaning of each environment variable.
const VARIABLES: [[&str; 3]; 19] = [
    ["HAPTIC_LOG", "All that log", "The log filter, such as `debug`. Default: `info`."],
    [
        "HAPTIC_HAPROXY_DIR",
        "All that use HAProxy",
        "A directory of HAProxy binaries named `haproxy-VERSION`; see `--haproxy`. Default: `~/.cache/haptic/haproxy/bin`.",
    ],
    ["PATH", "All that use HAProxy, `plugin build`", "The search path for `haproxy` and for build tools."],
    ["NO_COLOR", "All that print findings", "Disables colour if it is not empty."],
    ["TERM", "All that print findings", "`dumb` disables colour and progress."],
    [
        "KUBECONFIG",
        "`doctor --cluster`",
        "The kubeconfig; of a list, the first that exists. Default: `~/.kube/config`.",
    ],
    ["POD_NAMESPACE", "`run --config`", "The default of `--namespace`."],
    [
        "POD_NAME",
        "`run --config`",
        "The replica's identity in leader election, which must be unique. Default: the host name.",
    ],
    ["KUBERNETES_SERVICE_HOST", "`run --config`", "The API server's address, unless `--kubeconfig` is set."],
    ["KUBERNETES_SERVICE_PORT", "`run --config`", "The API server's port, unless `--kubeconfig` is set."],
    ["SSL_CERT_FILE", "All that fetch or push plugins", "A CA bundle that replaces the system's CAs."],
    ["HAPTIC_REGISTRY_PASSWORD", "`plugin push`", "The password for `--username`."],
    [
        "DOCKER_CONFIG",
        "`plugin push`, `plugin pull`, `plugin run`",
        "The directory whose `config.json` has registry credentials. Default: `~/.docker`.",
    ],
    [
        "HAPTIC_CACHE",
        "`plugin build`, `plugin toolchain`",
        "The directory for the Python and JavaScript toolchains. Default: `$XDG_CACHE_HOME/haptic`.",
    ],
    ["CARGO_TARGET_DIR", "`plugin build`", "Cargo's build directory, for Rust plugins. Default: `target`."],
    ["CARGO_HOME", "`plugin build`", "Cargo's home directory, for Rust plugins. Default: `~/.cargo`."],
    [
        "XDG_CACHE_HOME",
        "All that load plugins, except `run`",
        "Compiled plugins are cached in `haptic/plugin-cache` below this directory. Default: `~/.cache`.",
    ],
    ["HOME", "All", "The directory that `~` means in these defaults."],
    [
        "HAPTIC_OUT_OF_DATE_FILE",
        "`agent`",
        "A file that makes the pod [unready](../operations/controller.md#unreachable-pods) while it has content.",
    ],
];

#[test]
#[ignore = "make test"]
fn page_matches_the_help() -> Result<()> {
    let commands = commands()?;
    let (top, commands) = commands.split_first().context("there is no help")?;
    let mut page = format!("{INTRODUCTION}{}", subcommands(top));
    for command in commands {
        page += &section(command);
    }
    page += &format!("\n## Exit codes\n{}", exit_codes(top)?);
    page += "\n[Offline commands](../operations/manifests.md#exit-codes-and-reports) has the details for `validate`, `render` and \
             `diff`.\nAs PID 1, the [agent](../operations/agent.md#container-requirements) exits with 128 plus the signal number \
             if signals keep killing it.\n";
    let variables = VARIABLES.map(|[name, commands, meaning]| [code(name), commands.to_owned(), meaning.to_owned()]);
    page += &format!("\n## Environment variables\n{}", table(["Variable", "Commands", "Meaning"], variables));
    expect_page("cli.md", "CLI", &page)
}

/// The help does not list every variable, so this test searches the sources of the binary.
#[test]
#[ignore = "make test"]
fn page_lists_exactly_the_variables_that_the_binary_reads() -> Result<()> {
    // The TLS library reads this one.
    let mut names = BTreeSet::from(["SSL_CERT_FILE".to_owned()]);
    for (_, text) in shipped_sources()?.into_iter().filter(|(file, _)| is_command_source(file)) {
        let calls = between(&text, "env::var(\"", "\"").chain(between(&text, "env::var_os(\"", "\""));
        let constants = between(&text, "&str = \"", "\"").filter(|value| value.starts_with("HAPTIC_"));
        // Fault injection is only for tests.
        names.extend(calls.chain(constants).filter(|name| !name.starts_with("HAPTIC_FAULT")).map(str::to_owned));
    }
    assert_listed("VARIABLES in reference/cli.rs", VARIABLES.map(|[name, ..]| name), names.iter().map(String::as_str));
    Ok(())
}

fn section(command: &CommandHelp) -> String {
    let level = "#".repeat(command.name.split(' ').count());
    let (about, usage) = (sentences(&command.about), command.usage.join("\n"));
    let mut text = format!("\n{level} {}\n\n{about}\n\n```text\n{usage}\n```\n", command.name);
    let is_help = |argument: &&Argument| argument.flags().any(|flag| flag == "--help");
    let rows: Vec<_> = command.arguments.iter().filter(|argument| !is_help(argument)).map(row).collect();
    if !rows.is_empty() {
        text += &table(["Argument", "Default", "Description"], rows);
    }
    if !command.examples.is_empty() {
        text += &format!("\nExamples:\n\n```text\n{}\n```\n", command.examples.join("\n"));
    }
    if !command.notes.is_empty() {
        text += &format!("\n{}\n", sentences(&command.notes));
    }
    if !command.subcommands.is_empty() {
        text += &subcommands(command);
    }
    text
}

fn subcommands(command: &CommandHelp) -> String {
    let row = |(name, summary): &(String, String)| [link(&format!("{} {name}", command.name)), sentence(summary)];
    table(["Command", "Purpose"], command.subcommands.iter().map(row))
}

fn row(argument: &Argument) -> [String; 3] {
    let mut parts = vec![argument.description.clone()];
    if argument.values.iter().any(|(_, meaning)| !meaning.is_empty()) {
        parts.extend(argument.values.iter().map(|(value, meaning)| format!("`{value}`: {meaning}")));
    } else if !argument.values.is_empty() {
        parts.push(format!("One of {}", code_list(argument.values.iter().map(|(value, _)| value.as_str()))));
    }
    // A default is either a literal value or an explanation.
    let default = match argument.default.as_deref().unwrap_or_default() {
        text if text.contains(' ') || ["", "none", "disabled"].contains(&text) => text.to_owned(),
        value => code(value),
    };
    [code(&argument.syntax), default, sentences(parts)]
}

/// Converts the help's line `Exit codes: 0 = …, 1 = ….` into a table.
fn exit_codes(top: &CommandHelp) -> Result<String> {
    let line = top.notes.iter().find_map(|line| line.strip_prefix("Exit codes: ")).context("no exit codes")?;
    let rows = line.split(", ").map(|entry| {
        let (number, meaning) = entry.split_once(" = ").with_context(|| format!("`{entry}` is not an exit code"))?;
        Ok([number.to_owned(), sentence(meaning)])
    });
    Ok(table(["Code", "Meaning"], rows.collect::<Result<Vec<_>>>()?))
}
