//! The code blocks of a Markdown page, and the headings above them.

use std::fs;

use anyhow::{Context as _, Result, bail};
use regex::Regex;
use serde_json::Value;

use crate::helm::{documents, root};

pub(super) struct Page {
    pub blocks: Vec<Block>,
}

pub(super) struct Block {
    pub heading: String,
    /// The file and the line.
    pub location: String,
    pub kind: BlockKind,
    pub text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BlockKind {
    /// YAML documents with a `kind`.
    Manifests,
    /// Other YAML, which has values of the chart.
    Values,
    /// Commands that must succeed.
    Script,
    /// Commands with their output.
    Console,
}

/// One command of a console block.
pub(super) struct Prompt {
    /// The name before the `$`, if the command runs on a particular machine.
    pub machine: String,
    pub command: String,
    pub output: String,
}

// === impl Page ===

impl Page {
    /// Reads a page, whose path starts at the root of the repository.
    pub(super) fn read(path: &str) -> Result<Self> {
        let text = fs::read_to_string(root().join(path)).with_context(|| format!("read {path}"))?;
        let mut blocks = Vec::new();
        let mut heading = "";
        let mut lines = text.lines().enumerate();
        while let Some((index, line)) = lines.next() {
            if line.starts_with('#') {
                heading = line.trim_start_matches(['#', ' ']);
            }
            let Some(language) = line.trim_start().strip_prefix("```") else {
                continue;
            };
            let location = format!("{path}:{}", index + 1);
            let content = lines.by_ref().map(|(_, line)| line).take_while(|line| *line != "```");
            let text: String = content.map(|line| format!("{line}\n")).collect();
            let is_object = |document: &Value| document["kind"].is_string();
            let kind = match language {
                "yaml" if documents(&text).context(location.clone())?.iter().all(is_object) => BlockKind::Manifests,
                "yaml" => BlockKind::Values,
                "sh" => BlockKind::Script,
                "console" => BlockKind::Console,
                _ => bail!("{location}: no test can run a block of `{language}`: use yaml, sh or console"),
            };
            blocks.push(Block {
                heading: heading.to_owned(),
                location,
                kind,
                text,
            });
        }
        Ok(Self { blocks })
    }

    /// Like [`Self::read`], but a missing file is an empty page.
    pub(super) fn read_if_present(path: &str) -> Result<Self> {
        let is_present = root().join(path).exists();
        if is_present {
            Self::read(path)
        } else {
            Ok(Self { blocks: Vec::new() })
        }
    }

    pub(super) fn section(&self, heading: &str) -> Vec<&Block> {
        self.blocks.iter().filter(|block| block.heading == heading).collect()
    }
}

// === impl Block ===

impl Block {
    /// Splits a console block into its commands. A command continues after a backslash.
    pub(super) fn prompts(&self) -> Result<Vec<Prompt>> {
        let start = Regex::new(r"^([a-z]*)\$ (.*)")?;
        let mut prompts: Vec<Prompt> = Vec::new();
        for line in self.text.lines() {
            if let Some(found) = start.captures(line) {
                let machine = found[1].to_owned();
                let command = found[2].to_owned();
                prompts.push(Prompt {
                    machine,
                    command,
                    output: String::new(),
                });
                continue;
            }
            let prompt = prompts.last_mut().context("the block does not start with a command")?;
            if prompt.command.ends_with('\\') {
                prompt.command.push_str(&format!("\n{line}"));
            } else {
                prompt.output.push_str(&format!("{line}\n"));
            }
        }
        Ok(prompts)
    }
}

// === impl Prompt ===

impl Prompt {
    /// Compares the whole output. `…` stands for any text in a line, or alone for any number of lines.
    pub(super) fn matches(&self, printed: &str) -> Result<bool> {
        let pattern = |line: &str| match line {
            "…" => "(?:.*\n)*".to_owned(),
            _ => regex::escape(line).replace('…', ".*") + "\n",
        };
        let lines: String = self.output.lines().map(pattern).collect();
        Ok(Regex::new(&format!("^{lines}$"))?.is_match(printed))
    }
}

#[test]
fn output_must_match_completely() -> Result<()> {
    let prompt = Prompt {
        machine: String::new(),
        command: String::new(),
        output: "a.…\n…\n401\n".to_owned(),
    };
    assert!(prompt.matches("a.b\n401\n")? && prompt.matches("a.\nb\nc\n401\n")?);
    for other in ["", "ab\n401\n", "x\na.\n401\n", "a.\n4011\n", "a.\n401\n200\n"] {
        assert!(!prompt.matches(other)?, "{other:?}");
    }
    Ok(())
}
