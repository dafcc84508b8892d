//! Reads the command line of a benchmark: options of the form `--NAME=VALUE`, and words that select what runs.

use std::{env, fs, path::PathBuf};

use anyhow::{Context as _, Result, bail};

/// The arguments that have not been read yet.
pub(crate) struct Arguments<'a>(Vec<&'a str>);

/// Returns the absolute path in an environment variable.
pub(crate) fn path_in(variable: &str) -> Result<PathBuf> {
    let path = env::var_os(variable).with_context(|| format!("{variable} is not set: run the benchmark with make"))?;
    fs::canonicalize(&path).with_context(|| format!("{variable} is {}", path.display()))
}

// === impl Arguments ===

impl<'a> Arguments<'a> {
    pub(crate) fn new(arguments: &[&'a str]) -> Self {
        Self(arguments.to_vec())
    }

    pub(crate) fn text(&mut self, name: &str) -> Option<&'a str> {
        let value = |argument: &'a str| argument.strip_prefix(name)?.strip_prefix('=');
        let index = self.0.iter().position(|argument| value(argument).is_some())?;
        value(self.0.remove(index))
    }

    pub(crate) fn number(&mut self, name: &str, default: usize, minimum: usize) -> Result<usize> {
        let number = self.text(name).map_or(Some(default), |text| text.parse().ok());
        number
            .filter(|number| *number >= minimum)
            .with_context(|| format!("{name} needs a number of at least {minimum}"))
    }

    /// Returns the items that the arguments name, in the order of `all`, or `None` if they name none.
    pub(crate) fn select<T: Copy>(&mut self, all: &[T], name: impl Fn(&T) -> &str) -> Option<Vec<T>> {
        let selected: Vec<T> = all
            .iter()
            .filter(|item| self.0.contains(&name(item)))
            .copied()
            .collect();
        self.0
            .retain(|argument| selected.iter().all(|item| name(item) != *argument));
        (!selected.is_empty()).then_some(selected)
    }

    /// Fails if an argument has not been read.
    pub(crate) fn finish(self, usage: &str) -> Result<()> {
        match self.0.first() {
            Some(argument) => bail!("unknown argument `{argument}`\n\n{usage}"),
            None => Ok(()),
        }
    }
}
