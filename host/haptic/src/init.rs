//! `haptic init`.

mod advice;
mod exposure;
mod files;
mod import;
mod logs;
mod next_steps;
mod secrets;
mod values;

use std::{
    fs::{self, File},
    io::Write as _,
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context as _, bail};
use clap::Args;
use haptic_command::output::OutputOption;
use haptic_store::VALUES_FILE;
use serde_json::json;

const FILES: [(&str, &str); 2] = [
    ("config.yaml", include_str!("init/config.yaml")),
    ("example.yaml", include_str!("init/example.yaml")),
];

#[derive(Args, Debug)]
pub(crate) struct InitOptions {
    /// Directory for the manifests; existing files are never replaced
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Import this haproxy.cfg, or the `.cfg` files of a directory, with the files that they name; repeat it like
    /// `haproxy -f`, and run the command where HAProxy runs, with its environment
    #[arg(long, value_name = "PATH")]
    from: Vec<PathBuf>,
    /// Namespace of the Helm release for which --from writes values and Secrets
    #[arg(long, value_name = "NAME", default_value = "haproxy", requires = "from")]
    namespace: String,
    #[command(flatten)]
    output: OutputOption,
}

// === impl InitOptions ===

impl InitOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        if !self.from.is_empty() {
            return self.import();
        }
        let written = create_files(&self.directory, &FILES)?;
        let next_steps = format!(
            "\nStart HAProxy with this configuration:\n  haptic run {}\n\
             In another terminal:\n  curl http://127.0.0.1:8080/\n  haptic echo 127.0.0.1:9000=app &\n  \
             curl -H 'Host: app.localhost' http://127.0.0.1:8080/\n",
            shell_word(&self.directory.to_string_lossy())
        );
        self.output
            .print(&json!({ "written": written }), || list_written(&written) + &next_steps)?;
        Ok(ExitCode::SUCCESS)
    }

    fn import(&self) -> anyhow::Result<ExitCode> {
        let mut import = import::Import::read(&self.from)?;
        let values = values::write(&import, &self.namespace)?;
        if values.len() > values::MAX_BYTES {
            let remedy = "for a cluster, mount the largest files, or fetch them (`haptic docs haproxy/templates#external-content`)";
            import.notes.push(format!(
                "{VALUES_FILE} is larger than a Helm release can be, 1 MiB; {remedy}"
            ));
        }
        let secrets = secrets::write(&import, &self.namespace)?;
        let ignored = format!("/{}\n", secrets::FILE);
        let mut files = vec![(VALUES_FILE, values.as_str())];
        if !secrets.is_empty() {
            files.extend([(secrets::FILE, secrets.as_str()), (".gitignore", ignored.as_str())]);
        }
        let written = create_files(&self.directory, &files)?;
        let next_steps = next_steps::describe(&import, &shell_word(&self.directory.to_string_lossy()), &self.namespace);
        let notes: String = import.notes.iter().flat_map(|note| [note, "\n"]).collect();
        let result = json!({ "written": written, "notes": import.notes, "ports": import.ports });
        self.output
            .print(&result, || list_written(&written) + &notes + &next_steps)?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Creates the directory and the files in it, and returns their paths. Writes nothing if one of them exists.
pub(crate) fn create_files(directory: &Path, files: &[(impl AsRef<Path>, &str)]) -> anyhow::Result<Vec<String>> {
    let paths: Vec<_> = files.iter().map(|(name, _)| directory.join(name)).collect();
    if let Some(path) = paths.iter().find(|path| path.symlink_metadata().is_ok()) {
        bail!(
            "{} already exists; remove it, or choose another directory",
            path.display()
        );
    }
    fs::create_dir_all(directory).with_context(|| format!("creating {}", directory.display()))?;
    for (path, (_, text)) in paths.iter().zip(files) {
        let mode = if path.ends_with(secrets::FILE) { 0o600 } else { 0o666 };
        let create = || File::options().write(true).create_new(true).mode(mode).open(path);
        let written = path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| create());
        let written = written.and_then(|mut file| file.write_all(text.as_bytes()));
        written.with_context(|| format!("writing {}", path.display()))?;
    }
    Ok(paths.iter().map(|path| path.display().to_string()).collect())
}

pub(crate) fn list_written(paths: &[String]) -> String {
    paths.iter().flat_map(|path| ["wrote ", path, "\n"]).collect()
}

fn shell_word(text: &str) -> String {
    if text.chars().all(|c| c.is_alphanumeric() || "./_-".contains(c)) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
