//! Writes the generated files of the repository in the working directory, or checks that they are up to date.

use std::{env, path::PathBuf};

use anyhow::{Context as _, Result, bail};
use haptic_generate::{
    Inputs,
    outputs::{self, Output},
};

const USAGE: &str = "usage: generate [--check] [--haptic BINARY] [PATH]...

Run it in the root of the repository. Each PATH selects a generated file, or those in a directory. The default is all files.
  --check          write nothing, and fail with a diff if a file is out of date
  --haptic BINARY  the binary that describes the commands, the CRDs and the template functions";

fn main() -> Result<()> {
    let mut inputs = Inputs {
        root: PathBuf::new(),
        binary: None,
    };
    let mut action: fn(&[Output], &Inputs) -> Result<()> = outputs::write;
    let mut paths = Vec::new();
    let mut arguments = env::args().skip(1);
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            "--check" => action = outputs::check,
            "--haptic" => inputs.binary = Some(arguments.next().context(USAGE)?.into()),
            flag if flag.starts_with('-') => bail!(USAGE),
            path => paths.push(PathBuf::from(path)),
        }
    }
    action(&outputs::select(&paths)?, &inputs)
}
