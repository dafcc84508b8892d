//! Generates `docs/reference/cli.md` from the output of `--help` and from `environment.yaml`.

use std::path::Path;

use anyhow::{Context as _, Result};
use serde::Deserialize;

use super::repeats::PrintedDefinitions;
use crate::{
    Inputs,
    files::read_yaml,
    help::{Argument, CommandHelp, commands},
    markdown::{code, code_list, compact_table, labelled_link, page, sentence, sentences, table},
};

pub const SOURCE: &str = "docs/reference/src/environment.yaml";

const INTRODUCTION: &str = "The `haptic` binary contains the controller, the agent and all tools. Every command accepts `-h` or \
`--help`, and\n`haptic -V` or `haptic --version` prints the version. [Exit codes](#exit-codes) and\n\
[environment variables](#environment-variables) are listed at the end.\n";

/// An environment variable that the binary reads.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Variable {
    pub name: String,
    commands: String,
    meaning: String,
}

pub fn variables(root: &Path) -> Result<Vec<Variable>> {
    read_yaml(&root.join(SOURCE))
}

pub(crate) fn generate(inputs: &Inputs) -> Result<String> {
    let commands = commands(inputs.binary()?)?;
    let (top, commands) = commands.split_first().context("there is no help")?;
    let mut arguments = commands.iter().flat_map(|command| &command.arguments);
    let output = row(arguments
        .find(|argument| argument.has_flag("--output"))
        .context("no command has --output")?);

    let mut body = format!("{INTRODUCTION}{}", subcommands(top));
    body += "\nEvery command that does not just group others has this option. A section lists it only if it differs.\n";
    body += &argument_table(vec![output.clone()]);
    let mut printed = PrintedDefinitions::default();
    for command in commands {
        body += &section(command, &output, &mut printed);
    }
    body += &format!("\n## Exit codes\n{}", exit_codes(top)?);
    body += "\n[Offline commands](../operations/standalone.md#exit-codes-and-reports) has the details for `validate`, `render` and \
             `diff`.\nAs PID 1, the [agent](../operations/agent.md#container-requirements) exits with 128 plus the signal number \
             if signals keep killing it.\n";
    let variables = variables(&inputs.root)?.into_iter();
    let variables = variables.map(|variable| [code(&variable.name), variable.commands, variable.meaning]);
    body += &format!(
        "\n## Environment variables\n{}",
        table(["Variable", "Commands", "Meaning"], variables)
    );
    Ok(page("CLI", &body))
}

/// Formats the section of a command, without the row `output` that the introduction has.
fn section(command: &CommandHelp, output: &[String; 2], printed: &mut PrintedDefinitions<2>) -> String {
    let level = "#".repeat(command.name.split(' ').count());
    let about = sentences(&command.about);
    let usage = command.usage.join("\n");
    let mut text = format!("\n{level} {}\n\n{about}\n\n```text\n{usage}\n```\n", command.name);
    let rows = command
        .arguments
        .iter()
        .filter(|argument| !argument.has_flag("--help"))
        .map(row);
    let definitions = rows.filter(|row| row != output).map(|row| vec![row]);
    let content = printed.add_section(&command.name, definitions.collect());
    text += &argument_table(content.rows);
    text += &content.references;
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
    let links = command
        .subcommands
        .iter()
        .map(|name| labelled_link(name, &format!("{} {name}", command.name)));
    format!("\nCommands: {}.\n", links.collect::<Vec<_>>().join(", "))
}

fn argument_table(rows: Vec<[String; 2]>) -> String {
    compact_table(
        ["Argument", "Description"],
        rows.into_iter().map(|[syntax, text]| [code(&syntax), text]),
    )
}

/// Returns the syntax and the description of an argument.
fn row(argument: &Argument) -> [String; 2] {
    let mut parts = vec![argument.description.clone()];
    if argument.values.iter().any(|(_, meaning)| !meaning.is_empty()) {
        parts.extend(
            argument
                .values
                .iter()
                .map(|(value, meaning)| format!("`{value}`: {meaning}")),
        );
    } else if !argument.values.is_empty() {
        parts.push(format!(
            "One of {}",
            code_list(argument.values.iter().map(|(value, _)| value))
        ));
    }
    if let Some(default) = argument.default.as_deref() {
        let is_explanation = default.contains(' ') || ["none", "disabled"].contains(&default);
        parts.push(format!(
            "Default: {}",
            if is_explanation {
                default.to_owned()
            } else {
                code(default)
            }
        ));
    }
    [argument.syntax.clone(), sentences(parts)]
}

/// Converts the help's line `Exit codes: 0 = …, 1 = ….` into a table.
fn exit_codes(top: &CommandHelp) -> Result<String> {
    let line = top
        .notes
        .iter()
        .find_map(|line| line.strip_prefix("Exit codes: "))
        .context("no exit codes")?;
    let rows = line.split(", ").map(|entry| {
        let (number, meaning) = entry
            .split_once(" = ")
            .with_context(|| format!("`{entry}` is not an exit code"))?;
        Ok([number.to_owned(), sentence(meaning)])
    });
    Ok(table(["Code", "Meaning"], rows.collect::<Result<Vec<_>>>()?))
}
