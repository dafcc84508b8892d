//! Runs the commands in a guide and compares their output with the output that the guide shows.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};

/// The code blocks of a guide.
pub struct Guide {
    path: PathBuf,
    steps: Vec<Step>,
}

/// One block of commands.
struct Step {
    /// The block's first line in the guide, counted from 1.
    line: usize,
    commands: String,
    /// Lines that the output must contain, in order. `…` matches any text.
    expected_output: Vec<String>,
}

/// Separates the steps in the combined stdout and stderr.
const MARK: &str = "==> step";

impl Guide {
    /// Reads a whole guide.
    pub fn read(path: &Path) -> Result<Self> {
        let text = fs::read_to_string(path).with_context(|| format!("read {}", path.display()))?;
        let guide = Self::parse(path, &text)?;
        ensure!(
            guide.steps.len() > 5,
            "{} has only {} command blocks",
            path.display(),
            guide.steps.len()
        );
        Ok(guide)
    }

    /// Parses a guide or a part of one. A `text` block is the expected output of the preceding `sh` block.
    pub fn parse(path: &Path, text: &str) -> Result<Self> {
        let mut steps: Vec<Step> = Vec::new();
        let mut lines = text.lines().enumerate();
        while let Some((number, line)) = lines.next() {
            let Some(language) = line.strip_prefix("```") else {
                continue;
            };
            let block: Vec<&str> = lines
                .by_ref()
                .map(|(_, line)| line)
                .take_while(|line| *line != "```")
                .collect();
            match language {
                "sh" => steps.push(Step {
                    line: number + 1,
                    commands: block.join("\n"),
                    expected_output: Vec::new(),
                }),
                "text" => {
                    let step = steps
                        .last_mut()
                        .with_context(|| format!("line {}: output without a preceding command", number + 1))?;
                    step.expected_output = block.iter().map(|line| (*line).to_owned()).collect();
                }
                other => anyhow::bail!(
                    "{}:{}: unsupported block language `{other}`",
                    path.display(),
                    number + 1
                ),
            }
        }
        Ok(Self {
            path: path.to_owned(),
            steps,
        })
    }

    /// Runs all commands in one shell, which exits at the first failure and then stops its background jobs.
    pub fn run(&self, configure: impl FnOnce(&mut Command)) -> Result<()> {
        self.run_in(Command::new("bash"), configure)
    }

    /// Like [`Self::run`], with a command line that ends in `bash`, such as one that enters a namespace first.
    pub fn run_in(&self, mut shell: Command, configure: impl FnOnce(&mut Command)) -> Result<()> {
        let mut script = String::from("set -eu\nexec 2>&1\ntrap 'kill $(jobs -p) 2>/dev/null && wait || true' EXIT\n");
        for (index, Step { commands, .. }) in self.steps.iter().enumerate() {
            script.push_str(&format!("echo '{MARK} {index}'\n{commands}\n"));
        }
        shell.args(["-c", &script]).stdin(Stdio::null());
        configure(&mut shell);
        let output = shell.output().context("run the guide in a shell")?;
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        ensure!(
            output.status.success(),
            "{}: a command failed:\n{printed}",
            self.path.display()
        );
        for (index, step) in self.steps.iter().enumerate() {
            let after = printed
                .split_once(&format!("{MARK} {index}\n"))
                .context("the step's marker is missing")?
                .1;
            let step_output = after.split(MARK).next().unwrap_or_default();
            step.check(step_output)
                .with_context(|| format!("{}:{}", self.path.display(), step.line))?;
        }
        Ok(())
    }
}

impl Step {
    fn check(&self, printed: &str) -> Result<()> {
        let mut rest = printed;
        for expected in &self.expected_output {
            for part in expected.split('…').filter(|part| !part.is_empty()) {
                let (_, after) = rest
                    .split_once(part)
                    .with_context(|| format!("`{part}` from `{expected}` is missing or out of order in:\n{printed}"))?;
                rest = after;
            }
        }
        Ok(())
    }
}
