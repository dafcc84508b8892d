//! Lists the generated files, and writes or checks them.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, ensure};
use similar::TextDiff;

use crate::{Inputs, chart, engine_result, native_table, pages, reasons, stages};

/// A generated file.
#[derive(Clone, Copy)]
pub struct Output {
    /// The path in the repository.
    path: &'static str,
    generate: fn(&Inputs) -> Result<String>,
}

/// The files in the order in which they are written. The chart's README is generated from its schema.
const OUTPUTS: [Output; 17] = [
    Output {
        path: native_table::LIBRARY,
        generate: native_table::generate,
    },
    Output {
        path: engine_result::SNIPPET,
        generate: |_| Ok(engine_result::generate()),
    },
    Output {
        path: reasons::SNIPPET,
        generate: |_| Ok(reasons::snippet()),
    },
    Output {
        path: "charts/library-sources/ingress/library.haptic.yaml",
        generate: |inputs| stages::generate(inputs, "ingress"),
    },
    Output {
        path: "charts/library-sources/annotation-routes/library.haptic.yaml",
        generate: |inputs| stages::generate(inputs, "annotation-routes"),
    },
    Output {
        path: "charts/library-sources/gateway/library.haptic.yaml",
        generate: |inputs| stages::generate(inputs, "gateway"),
    },
    Output {
        path: "docs/reference/annotations.md",
        generate: pages::annotations::generate,
    },
    Output {
        path: "docs/reference/cli.md",
        generate: pages::cli::generate,
    },
    Output {
        path: "docs/reference/crds.md",
        generate: pages::crds::generate,
    },
    Output {
        path: "docs/reference/findings.md",
        generate: pages::findings::generate,
    },
    Output {
        path: "docs/reference/metrics.md",
        generate: pages::metrics::generate,
    },
    Output {
        path: "docs/reference/reasons.md",
        generate: |_| Ok(reasons::reference()),
    },
    Output {
        path: "docs/reference/settings.md",
        generate: pages::settings::generate,
    },
    Output {
        path: "docs/reference/snippets.md",
        generate: pages::snippets::generate,
    },
    Output {
        path: "docs/reference/template-functions.md",
        generate: pages::functions::generate,
    },
    Output {
        path: chart::SCHEMA,
        generate: chart::schema::generate,
    },
    Output {
        path: "charts/haptic/README.md",
        generate: chart::readme::generate,
    },
];

/// Returns the files at or below these paths, or all files if there is no path.
pub fn select(paths: &[PathBuf]) -> Result<Vec<Output>> {
    for path in paths {
        ensure!(
            OUTPUTS.iter().any(|output| output.is_in(path)),
            "{} has no generated file",
            path.display()
        );
    }
    let is_selected = |output: &Output| paths.is_empty() || paths.iter().any(|path| output.is_in(path));
    Ok(OUTPUTS.into_iter().filter(is_selected).collect())
}

/// Writes the files that are out of date. The others keep their modification time, so that Cargo does not rebuild.
pub fn write(outputs: &[Output], inputs: &Inputs) -> Result<()> {
    for output in outputs {
        let text = output.generated(inputs)?;
        if text != output.committed(inputs) {
            fs::write(inputs.root.join(output.path), text).with_context(|| format!("write {}", output.path))?;
        }
    }
    Ok(())
}

/// Fails with a diff if any of the files is out of date.
pub fn check(outputs: &[Output], inputs: &Inputs) -> Result<()> {
    let mut diffs = String::new();
    for output in outputs {
        let committed = output.committed(inputs);
        let generated = output.generated(inputs)?;
        if generated != committed {
            let diff = TextDiff::from_lines(&committed, &generated);
            diffs += &diff
                .unified_diff()
                .context_radius(1)
                .header(output.path, "generated")
                .to_string();
        }
    }
    ensure!(
        diffs.is_empty(),
        "generated files are out of date: run `make generate` and commit the result\n{diffs}"
    );
    Ok(())
}

// === impl Output ===

impl Output {
    fn is_in(&self, path: &Path) -> bool {
        Path::new(self.path).starts_with(path)
    }

    fn generated(&self, inputs: &Inputs) -> Result<String> {
        (self.generate)(inputs).with_context(|| format!("generate {}", self.path))
    }

    /// Returns the text in the repository, which is empty for a missing file.
    fn committed(&self, inputs: &Inputs) -> String {
        fs::read_to_string(inputs.root.join(self.path)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use haptic_test_support::{binary, repository, scratch_path};

    use super::*;

    fn needs_binary(output: &Output) -> bool {
        ["cli.md", "crds.md", "template-functions.md"]
            .iter()
            .any(|page| output.path.ends_with(page))
    }

    #[test]
    fn files_from_the_sources_are_up_to_date() -> Result<()> {
        let outputs: Vec<_> = OUTPUTS.into_iter().filter(|output| !needs_binary(output)).collect();
        check(
            &outputs,
            &Inputs {
                root: repository(),
                binary: None,
            },
        )
    }

    #[test]
    #[ignore = "make test"]
    fn pages_from_the_binary_are_up_to_date() -> Result<()> {
        let outputs: Vec<_> = OUTPUTS.into_iter().filter(needs_binary).collect();
        check(
            &outputs,
            &Inputs {
                root: repository(),
                binary: Some(binary()),
            },
        )
    }

    #[test]
    fn check_fails_with_a_diff_until_the_file_is_written() -> Result<()> {
        let inputs = Inputs {
            root: scratch_path("generate"),
            binary: None,
        };
        let outputs = [Output {
            path: "page.md",
            generate: |_| Ok("new\n".to_owned()),
        }];
        fs::create_dir_all(&inputs.root)?;
        fs::write(inputs.root.join("page.md"), "old\n")?;

        let error = check(&outputs, &inputs).unwrap_err().to_string();
        assert!(
            error.contains("--- page.md\n") && error.contains("\n-old\n+new\n"),
            "{error}"
        );
        assert_eq!(outputs[0].committed(&inputs), "old\n");

        write(&outputs, &inputs)?;
        check(&outputs, &inputs)
    }

    #[test]
    fn a_path_must_select_a_generated_file() -> Result<()> {
        assert_eq!(select(&["charts/haptic".into()])?.len(), 2);
        assert!(select(&["docs/recipes".into()]).is_err());
        Ok(())
    }

    #[test]
    fn generated_pages_are_marked_in_gitattributes() -> Result<()> {
        let attributes = fs::read_to_string(repository().join(".gitattributes"))?;
        for output in OUTPUTS
            .iter()
            .filter(|output| Path::new(output.path).extension() == Some("md".as_ref()))
        {
            assert!(
                attributes.contains(&format!("\n/{} linguist-generated\n", output.path)),
                "{}",
                output.path
            );
        }
        Ok(())
    }
}
