//! `haptic docs`: prints the pages of the manual, which the binary embeds.

mod codes;
mod manual;
mod suggestions;
mod topics;

use std::process::ExitCode;

use anyhow::{Result, bail};
use clap::Args;
use haptic_command::output::OutputOption;
use serde_json::json;

use self::{codes::Explanation, manual::Section, topics::PageLink};

#[derive(Args, Debug)]
pub(crate) struct DocsOptions {
    /// A page such as `recipes/oidc`, a section such as `ingress#class`, a path such as `docs/routing/ingress.md#class`, a
    /// finding code, the reason of a condition, or an alert [default: list the pages]
    topic: Option<String>,
    #[command(flatten)]
    output: OutputOption,
}

// === impl DocsOptions ===

impl DocsOptions {
    pub(crate) fn run(self) -> Result<ExitCode> {
        let Some(topic) = self.topic.as_deref().map(str::trim) else {
            self.print_contents()?;
            return Ok(ExitCode::SUCCESS);
        };
        if let Some(PageLink { page, anchor }) = topics::resolve(topic) {
            let Some(section) = page.section(anchor) else {
                let sections = suggestions::similar_sections(page, anchor);
                bail!(
                    "the page `{}` has no section `{}`{}",
                    page.topic(),
                    anchor.escape_debug(),
                    listed(&sections)
                );
            };
            self.print_section(&section)?;
        } else if let Some(explanation) = Explanation::find(topic) {
            self.output.print(&explanation, || explanation.text())?;
        } else if let Some(section) = Section::with_unique_anchor(topic).filter(|_| !topics::is_ambiguous(topic)) {
            self.print_section(&section)?;
        } else {
            let (name, _) = topics::split_anchor(topic);
            bail!(
                "unknown topic `{}`{}",
                topic.escape_debug(),
                listed(&suggestions::for_topic(name))
            );
        }
        Ok(ExitCode::SUCCESS)
    }

    fn print_section(&self, section: &Section) -> Result<()> {
        let Section { page, title, text, .. } = section;
        let result = json!({ "topic": section.topic(), "title": title, "path": page.path, "markdown": text });
        self.output
            .print(&result, || format!("{}\n", page.for_terminal(text).trim_end()))
    }

    fn print_contents(&self) -> Result<()> {
        let pages = manual::contents();
        self.output.print(&json!({ "pages": pages }), || {
            let width = pages.iter().map(|page| page.topic.len()).max().unwrap_or_default();
            let mut text = String::new();
            for group in pages.chunk_by(|first, second| first.group == second.group) {
                text += &format!("{}\n", group[0].group);
                for page in group {
                    text += &format!("  {:width$}  {}\n", page.topic, page.summary);
                }
                text.push('\n');
            }
            text + "Print a page with `haptic docs TOPIC`, or the cause and fix of a finding with `haptic docs CODE`.\n"
        })
    }
}

/// Formats the next step of an error.
fn listed(topics: &[String]) -> String {
    if topics.is_empty() {
        return "; run `haptic docs` to list the pages".to_owned();
    }
    let commands: String = topics.iter().map(|topic| format!("\n  haptic docs {topic}")).collect();
    format!("; try one of these:{commands}")
}
