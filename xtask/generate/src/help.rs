//! Parses the output of `--help` for every visible command.

use std::path::Path;

use anyhow::{Context as _, Result};

use crate::binary::run;

/// The indentation of an option's description when it has its own lines.
const DESCRIPTION_INDENT: &str = "          ";

#[derive(Debug, Default)]
pub struct CommandHelp {
    /// The full name, such as `haptic plugin build`.
    pub name: String,
    pub about: Vec<String>,
    pub usage: Vec<String>,
    /// The name of each subcommand.
    pub subcommands: Vec<String>,
    /// The positional arguments and the options.
    pub arguments: Vec<Argument>,
    pub examples: Vec<String>,
    /// The other lines after the last option.
    pub notes: Vec<String>,
}

#[derive(Debug, Default)]
pub struct Argument {
    /// The argument as the help shows it, such as `-o, --output <OUTPUT>`.
    pub syntax: String,
    pub description: String,
    pub default: Option<String>,
    /// Each allowed value and its description, which may be empty.
    pub values: Vec<(String, String)>,
}

/// Returns the help of `haptic` and of all its subcommands, each followed by its own subcommands.
pub fn commands(binary: &Path) -> Result<Vec<CommandHelp>> {
    let mut found = Vec::new();
    let mut pending = vec!["haptic".to_owned()];
    while let Some(name) = pending.pop() {
        let arguments: Vec<_> = name.split(' ').skip(1).chain(["--help"]).collect();
        let command = CommandHelp::parse(&name, &run(binary, &arguments)?)?;
        pending.extend(
            command
                .subcommands
                .iter()
                .rev()
                .map(|subcommand| format!("{name} {subcommand}")),
        );
        found.push(command);
    }
    Ok(found)
}

// === impl CommandHelp ===

impl CommandHelp {
    fn parse(name: &str, text: &str) -> Result<Self> {
        let (about, rest) = text
            .split_once("Usage: ")
            .with_context(|| format!("{name} has no usage"))?;
        let (usage, rest) = rest
            .split_once("\n\n")
            .with_context(|| format!("{name} has no options"))?;
        let lines = |text: &str| {
            text.lines()
                .map(str::trim)
                .filter(|line| !line.is_empty())
                .map(str::to_owned)
                .collect()
        };
        let mut command = Self {
            name: name.to_owned(),
            about: lines(about),
            usage: lines(usage),
            ..Self::default()
        };
        let mut heading = "";
        for line in rest.lines().filter(|line| !line.trim().is_empty()) {
            if !line.starts_with(' ') {
                match line.strip_suffix(':') {
                    Some(title) => heading = title,
                    None => command.notes.push(line.to_owned()),
                }
            } else if heading == "Examples" {
                command.examples.push(line.trim().to_owned());
            } else if line.starts_with(DESCRIPTION_INDENT) {
                let argument = command
                    .arguments
                    .last_mut()
                    .with_context(|| format!("{name}: unexpected `{line}`"))?;
                argument.describe(line.trim());
            } else {
                let (term, text) = line.trim().split_once("  ").unwrap_or((line.trim(), ""));
                // Commands have several headings. An argument starts with `-`, `<` or `[`.
                if term.starts_with(char::is_alphabetic) {
                    command.subcommands.push(term.to_owned());
                } else {
                    let mut argument = Argument {
                        syntax: term.to_owned(),
                        ..Argument::default()
                    };
                    argument.describe(text.trim());
                    command.arguments.push(argument);
                }
            }
        }
        Ok(command)
    }
}

// === impl Argument ===

impl Argument {
    /// Returns the short and long flags, or nothing for a positional argument.
    pub fn flags(&self) -> impl Iterator<Item = &str> {
        self.syntax
            .split([' ', ','])
            .filter(|word| word.starts_with('-'))
            .map(|flag| flag.trim_end_matches('.'))
    }

    pub fn has_flag(&self, name: &str) -> bool {
        self.flags().any(|flag| flag == name)
    }

    /// Adds one line of help text.
    fn describe(&mut self, mut line: &str) {
        if line == "Possible values:" {
            return;
        }
        if let Some(value) = line.strip_prefix("- ") {
            let (value, meaning) = value.split_once(':').unwrap_or((value, ""));
            self.values.push((value.to_owned(), meaning.trim().to_owned()));
            return;
        }
        if let Some(values) = take_suffix(&mut line, "[possible values: ") {
            self.values
                .extend(values.split(", ").map(|value| (value.to_owned(), String::new())));
        }
        if let Some(default) = take_suffix(&mut line, "[default: ") {
            self.default = Some(default.to_owned());
        }
        if !self.description.is_empty() && !line.is_empty() {
            self.description.push(' ');
        }
        self.description.push_str(line);
    }
}

/// Removes a trailing `[label: text]` from `line` and returns its text.
fn take_suffix<'a>(line: &mut &'a str, opening: &str) -> Option<&'a str> {
    let (rest, text) = line.strip_suffix(']')?.rsplit_once(opening)?;
    *line = rest.trim_end();
    Some(text)
}
