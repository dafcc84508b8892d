//! The snippets through which the libraries call the stages.

use super::{
    PREFIX, STAGES,
    step::{Run, Work},
};

/// A snippet that `make generate` writes into a library.
#[derive(PartialEq)]
pub struct Snippet {
    pub name: &'static str,
    pub template: String,
}

/// Returns the snippets of a library's stages and units.
pub fn stage_snippets(library: &str) -> Vec<Snippet> {
    let mut snippets = Vec::new();
    for stage in STAGES.iter().filter(|stage| stage.library == library) {
        snippets.push(Snippet::calling(stage.snippet, "none"));

        for step in stage.steps {
            let Work::Each(units) = step.work else { continue };
            if matches!(units.run, Run::Template) {
                continue;
            }

            let mut unit = Snippet::calling(units.snippet, "item");
            if let Some((name, _)) = units.on_failure {
                unit.template
                    .insert_str(0, &format!(r#"{{{{ on_failure(render="{name}") }}}}"#));
                let closer = Snippet::calling(name, "none");
                if !snippets.contains(&closer) {
                    snippets.push(closer);
                }
            }
            snippets.push(unit);
        }
    }
    snippets
}

impl Snippet {
    fn calling(name: &'static str, input: &str) -> Self {
        Self {
            name,
            template: format!(r#"{{{{ translate("{PREFIX}{name}", {input}) }}}}"#),
        }
    }
}
