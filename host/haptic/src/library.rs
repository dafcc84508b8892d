//! `haptic library`.

use std::{path::PathBuf, process::ExitCode};

use anyhow::Context as _;
use clap::Subcommand;
use haptic_api::HAProxyTemplateLibrary;
use haptic_pipeline::config::{BUNDLED_LIBRARIES, BundledLibrary};

use crate::{init, output};

#[derive(Subcommand, Debug)]
pub(crate) enum LibraryCommand {
    /// List the bundled libraries
    List,
    /// Print the manifest of a bundled library, or one of its snippets
    Show {
        /// Name of the library
        name: String,
        /// Print only the template of this snippet
        #[arg(long, value_name = "NAME")]
        snippet: Option<String>,
    },
    /// Write the manifests of bundled libraries to a directory
    Export {
        /// Target directory; existing files are never replaced
        #[arg(value_name = "DIR")]
        directory: PathBuf,
        /// Libraries to write [default: all]
        #[arg(value_name = "NAME")]
        names: Vec<String>,
    },
}

// === impl LibraryCommand ===

impl LibraryCommand {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        match self {
            Self::List => {
                output::print("NAME              REVISION  CONTENT\n");
                for library in &BUNDLED_LIBRARIES {
                    let revision = decode(library).spec.revision;
                    output::print(&format!("{:<17} {revision:<9} {}\n", library.name, library.summary));
                }
            }
            Self::Show { name, snippet: None } => output::print(find(&name)?.text),
            Self::Show { name, snippet: Some(snippet) } => {
                let snippets = decode(find(&name)?).spec.template_snippets;
                let text = snippets.get(&snippet).with_context(|| {
                    let known: Vec<_> = snippets.keys().map(String::as_str).collect();
                    format!("the library {name} has no snippet `{snippet}`; use one of {}", known.join(", "))
                })?;
                output::print(&text.template);
            }
            Self::Export { directory, names } => {
                names.iter().try_for_each(|name| find(name).map(drop))?;
                let is_wanted =
                    |library: &&BundledLibrary| names.is_empty() || names.contains(&library.name.to_owned());
                let wanted = BUNDLED_LIBRARIES.iter().filter(is_wanted);
                let files: Vec<_> = wanted.map(|library| (format!("{}.yaml", library.name), library.text)).collect();
                init::create_files(&directory, &files)?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn find(name: &str) -> anyhow::Result<&'static BundledLibrary> {
    BundledLibrary::find(name)
        .with_context(|| format!("no library `{name}` is bundled; use one of {}", BundledLibrary::names()))
}

fn decode(library: &BundledLibrary) -> HAProxyTemplateLibrary {
    library.object().decode().expect("a bundled library is valid")
}
