//! `haptic library`.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context as _, bail, ensure};
use clap::Subcommand;
use haptic_command::{
    failure::NegativeResult,
    output::{self, OutputOption},
};
use haptic_config::{Access, BUNDLED_LIBRARIES, BundledLibrary};
use haptic_plugin_testing::manifest::check_name;
use haptic_store::{DirectorySource, LIBRARY_MANIFEST, library_manifest};
use serde_json::json;

use crate::init;

#[derive(Subcommand, Debug)]
pub(crate) enum LibraryCommand {
    /// Create a library with a route for a custom resource, and a test
    New {
        /// Directory for the library, whose last part is its name; existing files are never replaced
        #[arg(value_name = "DIR")]
        directory: PathBuf,
        #[command(flatten)]
        output: OutputOption,
    },
    /// List the bundled libraries
    List(OutputOption),
    /// Print the manifest of a bundled library, in which private snippets are marked, or one of its snippets
    Show {
        /// Name of the library
        name: String,
        /// Print only this snippet
        #[arg(long, value_name = "NAME")]
        snippet: Option<String>,
        #[command(flatten)]
        output: OutputOption,
    },
    /// Write the manifests of bundled libraries to a directory
    Export {
        /// Target directory; existing files are never replaced
        #[arg(value_name = "DIR")]
        directory: PathBuf,
        /// Libraries to write [default: all]
        #[arg(value_name = "NAME")]
        names: Vec<String>,
        #[command(flatten)]
        output: OutputOption,
    },
    /// Print the manifest of a library that is a directory of templates
    Pack {
        /// Directory with a library.haptic.yaml
        #[arg(value_name = "DIR")]
        directory: PathBuf,
        #[command(flatten)]
        output: OutputOption,
    },
}

// === impl LibraryCommand ===

impl LibraryCommand {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        match self {
            Self::New { directory, output } => create(&directory, output)?,
            Self::List(output) => {
                let mut libraries = Vec::new();
                let mut text = "NAME              REVISION  CONTENT\n".to_owned();
                for library @ BundledLibrary { name, summary, .. } in &BUNDLED_LIBRARIES {
                    let revision = &library.spec().revision;
                    libraries.push(json!({ "name": name, "revision": revision, "summary": summary }));
                    text += &format!("{name:<17} {revision:<9} {summary}\n");
                }
                output.print(&json!({ "libraries": libraries }), || text)?;
            }
            Self::Show {
                name,
                snippet: None,
                output,
            } => {
                let text = find(&name)?.export();
                output.print(&haptic_store::parse_yaml(&text)?, || text)?;
            }
            Self::Show {
                name,
                snippet: Some(snippet),
                output,
            } => show_snippet(find(&name)?, &snippet, output)?,
            Self::Pack { directory, output } => pack(&directory, output)?,
            Self::Export {
                directory,
                names,
                output,
            } => {
                names.iter().try_for_each(|name| find(name).map(drop))?;
                let is_wanted =
                    |library: &&BundledLibrary| names.is_empty() || names.contains(&library.name.to_owned());
                let wanted = BUNDLED_LIBRARIES.iter().filter(is_wanted);
                let files: Vec<_> = wanted
                    .map(|library| (format!("{}.yaml", library.name), library.export()))
                    .collect();
                let files: Vec<_> = files.iter().map(|(path, text)| (path, text.as_str())).collect();
                let written = init::create_files(&directory, &files)?;
                output.print(&json!({ "written": written }), || init::list_written(&written))?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn show_snippet(library: &BundledLibrary, name: &str, output: OutputOption) -> anyhow::Result<()> {
    let Some(text) = library.snippet(name) else {
        let names = library.spec().template_snippets.keys().map(String::as_str);
        let known: Vec<_> = names.filter(|name| !name.starts_with('_')).collect();
        bail!(
            "the library {} has no snippet `{name}`; use one of {}",
            library.name,
            known.join(", ")
        );
    };

    let access = Access::for_snippet(name);
    if let Some(note) = access.note().filter(|_| !output.is_json()) {
        output::print_error(&format!("{note} See `haptic docs templates#private-snippets`.\n"));
    }
    let result = json!({ "name": name, "template": text, "private": access == Access::Private });
    output.print(&result, || text.to_owned())
}

fn create(directory: &Path, output: OutputOption) -> anyhow::Result<()> {
    let name = directory.file_name().unwrap_or_default().to_string_lossy();
    ensure!(
        check_name(&name).is_ok() && BundledLibrary::find(&name).is_none(),
        "`{name}` cannot be the library's name; use lower-case letters, digits and `-`, and no name of a bundled library"
    );
    let files = [
        (LIBRARY_MANIFEST.to_owned(), include_str!("library/manifest.yaml")),
        (format!("snippets/units/60-{name}.j2"), include_str!("library/units.j2")),
        (format!("snippets/{name}-site.j2"), include_str!("library/site.j2")),
        ("tests/routes.yaml".to_owned(), include_str!("library/test.yaml")),
    ];
    let files = files.map(|(path, text)| (path, text.replace("NAME", &name)));
    let written = init::create_files(directory, &files.each_ref().map(|(path, text)| (path, text.as_str())))?;
    let next_step = format!(
        "\nAdd `{{name: {name}}}` to spec.libraryRefs of the configuration. `haptic validate` then runs the library's test.\n"
    );
    output.print(&json!({ "written": written }), || {
        init::list_written(&written) + &next_step
    })
}

fn pack(directory: &Path, output: OutputOption) -> anyhow::Result<()> {
    let manifest = library_manifest(directory);
    ensure!(
        manifest.is_file(),
        "{} does not exist; `haptic docs haproxy/writing-a-library#libraries-as-directories` shows the layout",
        manifest.display()
    );
    let scan = DirectorySource::open([manifest])?.scan();
    let findings = [scan.findings, haptic_config::decode_errors(scan.objects.values())].concat();
    let Some(library) = scan.objects.values().next().filter(|_| findings.is_empty()) else {
        ensure!(
            !findings.is_empty(),
            NegativeResult::new(format!("{} has no library", directory.display()))
        );
        return Err(NegativeResult::from(findings).into());
    };
    let mut packed = library.value();
    // Reading has added a default namespace, which would conflict with `kubectl apply --namespace`.
    if let Some(written) = library
        .manifest
        .as_ref()
        .and_then(|source| haptic_store::parse_yaml(&source.text).ok())
    {
        packed["metadata"] = written["metadata"].clone();
    }
    let yaml = haptic_api::yaml::write(&packed)?;
    output.print(&packed, || format!("# Generated by `haptic library pack`.\n{yaml}"))
}

fn find(name: &str) -> anyhow::Result<&'static BundledLibrary> {
    BundledLibrary::find(name)
        .with_context(|| format!("no library `{name}` is bundled; use one of {}", BundledLibrary::names()))
}
