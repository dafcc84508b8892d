//! The validator calls of `haptic plugin run` on files and directories.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    fs,
    io::{self, Read as _},
    path::{self, Component, Path, PathBuf},
};

use anyhow::{Context as _, bail, ensure};
use haptic_command::{failure, output};
use haptic_model::{
    CONFIG_PATH, File, FileKind, FilePath, Finding, ROUTES_PATH,
    traits::{Contract, Diagnostic},
};

use crate::run::{CallOutcome, SkippedFile, validator::Validator};

/// The file name that selects standard input.
const STDIN: &str = "-";

/// The directories beside `haproxy.cfg` in which a render has its other files.
const RENDER_DIRECTORIES: [&str; 3] = ["general", "maps", "ssl"];

/// The library that `haptic render --out` writes for HAProxy. It is not part of the render.
const ENGINE: &str = "request-engine.so";

/// The files named on the command line.
pub(super) struct InputFiles<'a> {
    pub(super) files: &'a [PathBuf],
    pub(super) data: &'a [PathBuf],
    pub(super) base: Option<&'a Path>,
}

/// A file as the plugin receives it, with the path that the user typed.
struct InputFile {
    file: File,
    typed: String,
}

// === impl InputFiles ===

impl InputFiles<'_> {
    /// Validates each file in its own call, together with the data files. A file that cannot be read is skipped.
    pub(super) fn validate(&self, validator: &Validator<'_>) -> anyhow::Result<CallOutcome> {
        let from_stdin = self
            .files
            .iter()
            .chain(self.data)
            .filter(|path| *path == Path::new(STDIN));
        ensure!(
            from_stdin.count() <= 1,
            "standard input can be read only once; specify `-` once"
        );
        let mut data = Vec::new();
        for path in self.data {
            for path in files_at(path)? {
                data.push(InputFile::read(&path, &self.rendered_path(&path)?)?);
            }
        }
        // A conflict among the data files would otherwise be reported once for each validated file.
        by_path(&data)?;
        let mut outcome = CallOutcome::default();
        for path in self.files {
            let contract = validator.contract(&if path.is_dir() {
                path.join(CONFIG_PATH)
            } else {
                path.clone()
            })?;
            if let Err(error) = self.validate_path(validator, contract, path, &data, &mut outcome) {
                let file = path.display().to_string();
                let _ = writeln!(outcome.summary, "{file}: not validated");
                outcome.skipped.push(SkippedFile {
                    file,
                    error: failure::without_repeats(&format!("{error:#}")),
                });
            }
        }
        Ok(outcome)
    }

    fn validate_path(
        &self,
        validator: &Validator<'_>,
        contract: Contract,
        path: &Path,
        data: &[InputFile],
        outcome: &mut CallOutcome,
    ) -> anyhow::Result<()> {
        let shown = path.display();
        let (input, others) = match contract {
            Contract::RenderedOutput if path.is_dir() => read_render(path)?,
            Contract::RenderedOutput => (self.read_config(path)?, Vec::new()),
            _ if path.is_dir() => {
                bail!(
                    "{shown} is a directory, but the plugin validates single files; name them, and add --data {shown}"
                )
            }
            _ => (InputFile::read(path, &self.rendered_path(path)?)?, Vec::new()),
        };
        let inputs = by_path(data.iter().chain(&others).chain([&input]))?;
        ensure!(
            contract != Contract::RenderedOutput || validator.routes.is_none() || inputs.contains_key(ROUTES_PATH),
            "{shown} lacks the route list; use --manifests, or save the output of `haptic render --routes` as \
             {ROUTES_PATH} and pass it with --data"
        );
        let locate = |finding: Finding, diagnostic: &Diagnostic| {
            let file = inputs
                .get(diagnostic.path.as_str())
                .map_or(&diagnostic.path, |input| &input.typed);
            finding.at(file.as_str(), diagnostic.line, diagnostic.column)
        };
        let label = if path.is_dir() {
            shown.to_string()
        } else {
            input.typed.clone()
        };
        validator.call(
            contract,
            &input.file,
            inputs.values().map(|input| &input.file),
            &label,
            locate,
            outcome,
        );
        Ok(())
    }

    /// Reads any file as `haproxy.cfg`, except a manifest, in which a validator would find nothing to reject.
    fn read_config(&self, path: &Path) -> anyhow::Result<InputFile> {
        let shown = path.display();
        let is_manifest = path
            .extension()
            .is_some_and(|extension| extension == "yaml" || extension == "yml");
        ensure!(
            !is_manifest,
            "{shown} is a manifest, not an HAProxy configuration; use --manifests {shown}"
        );
        let directory = path
            .parent()
            .filter(|parent| *parent != Path::new(""))
            .unwrap_or(Path::new("."));
        let has_other_files = RENDER_DIRECTORIES.iter().any(|name| directory.join(name).is_dir());
        if path.ends_with(CONFIG_PATH) && has_other_files && self.data.is_empty() {
            output::print_error(&format!(
                "warning: the plugin gets none of the files beside {shown}; pass the directory {} instead",
                directory.display()
            ));
        }
        InputFile::read(path, CONFIG_PATH)
    }

    /// Returns the path that the plugin receives: relative to the base directory, or else the file's name.
    fn rendered_path(&self, file: &Path) -> anyhow::Result<String> {
        if file == Path::new(STDIN) {
            return Ok("stdin".to_owned());
        }
        if file.ends_with(ROUTES_PATH) {
            return Ok(ROUTES_PATH.to_owned());
        }
        let resolve = |path: &Path| path::absolute(path).with_context(|| format!("resolving {}", path.display()));
        let absolute = resolve(file)?;
        let base = resolve(
            self.base
                .or_else(|| render_directory(&absolute))
                .unwrap_or(Path::new(".")),
        )?;
        let inside = |relative: &&Path| relative.components().all(|part| matches!(part, Component::Normal(_)));
        let relative = absolute.strip_prefix(base).ok().filter(inside).map(Path::as_os_str);
        Ok(relative
            .or(file.file_name())
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned())
    }
}

// === impl InputFile ===

impl InputFile {
    fn read(source: &Path, rendered_path: &str) -> anyhow::Result<Self> {
        let (typed, content) = if source == Path::new(STDIN) {
            let mut content = Vec::new();
            io::stdin()
                .read_to_end(&mut content)
                .context("reading standard input")?;
            ("<stdin>".to_owned(), content)
        } else {
            let typed = source.display().to_string();
            let content = fs::read(source).with_context(|| format!("reading {typed}"))?;
            (typed, content)
        };
        let path = FilePath::new(rendered_path)
            .with_context(|| format!("{typed} is not a valid path of a rendered file; rename it, or set --base"))?;
        let kind = if rendered_path == CONFIG_PATH {
            FileKind::Config
        } else {
            FileKind::General
        };
        Ok(Self {
            file: File::new(path, kind, content),
            typed,
        })
    }
}

/// Reads the `haproxy.cfg` of a directory, and its other files.
fn read_render(directory: &Path) -> anyhow::Result<(InputFile, Vec<InputFile>)> {
    let config = directory.join(CONFIG_PATH);
    ensure!(
        config.is_file(),
        "{0} contains no {CONFIG_PATH}; pass the directory of `haptic render --out`, or use --manifests {0}",
        directory.display()
    );
    let mut others = Vec::new();
    for path in files_at(directory)?.into_iter().filter(|path| *path != config) {
        others.push(InputFile::read(
            &path,
            &path.strip_prefix(directory)?.to_string_lossy(),
        )?);
    }
    Ok((InputFile::read(&config, CONFIG_PATH)?, others))
}

/// Returns the directory of the render that a file is part of.
fn render_directory(file: &Path) -> Option<&Path> {
    file.ancestors().find_map(|entry| {
        let is_rendered = entry.ends_with(CONFIG_PATH) || RENDER_DIRECTORIES.iter().any(|name| entry.ends_with(name));
        entry
            .parent()
            .filter(|directory| is_rendered && directory.join(CONFIG_PATH).is_file())
    })
}

/// Returns a file itself, or the files under a directory that can be part of a render.
fn files_at(path: &Path) -> anyhow::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let listing = || format!("listing {}", path.display());
    let mut files = Vec::new();
    for entry in fs::read_dir(path).with_context(listing)? {
        let name = entry.with_context(listing)?.file_name();
        if name != ENGINE && !name.as_encoded_bytes().starts_with(b".") {
            files.extend(files_at(&path.join(name))?);
        }
    }
    files.sort();
    Ok(files)
}

/// Indexes the files of one call by the path that the plugin receives.
fn by_path<'a>(files: impl IntoIterator<Item = &'a InputFile>) -> anyhow::Result<BTreeMap<&'a str, &'a InputFile>> {
    let mut inputs = BTreeMap::new();
    for input in files {
        let is_other = |other: &&InputFile| path::absolute(&other.typed).ok() != path::absolute(&input.typed).ok();
        if let Some(other) = inputs.insert(input.file.path.as_str(), input).filter(is_other) {
            bail!(
                "{} and {} would both be passed as `{}`; set --base to a directory that contains both",
                other.typed,
                input.typed,
                input.file.path
            );
        }
    }
    Ok(inputs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_a_render_keep_their_paths_in_any_directory() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let out = directory.path().join("out");
        for name in ["haproxy.cfg", "maps/a.map", "general/maps/b.lua", ENGINE, ".git/config"] {
            fs::create_dir_all(out.join(name).parent().context("no parent")?)?;
            fs::write(out.join(name), "")?;
        }
        let inputs = InputFiles {
            files: &[],
            data: &[],
            base: None,
        };
        let paths: Vec<_> = files_at(&out)?
            .iter()
            .map(|file| inputs.rendered_path(file))
            .collect::<Result<_, _>>()?;
        assert_eq!(paths, ["general/maps/b.lua", "haproxy.cfg", "maps/a.map"]);
        let (_, others) = read_render(&out)?;
        let paths: Vec<_> = others.iter().map(|other| other.file.path.as_str()).collect();
        assert_eq!(paths, ["general/maps/b.lua", "maps/a.map"]);

        let inputs = InputFiles {
            base: Some(directory.path()),
            ..inputs
        };
        assert_eq!(inputs.rendered_path(&out.join("maps/a.map"))?, "out/maps/a.map");
        Ok(())
    }
}
