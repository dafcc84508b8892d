//! The layout of `haptic --help`. clap lists all commands under one heading, so a template lists them by task.

use clap::Command;

/// Each heading and its commands. The summaries come from clap.
const GROUPS: [(&str, &[&str]); 8] = [
    ("Start and run", &["init", "run", "agent"]),
    (
        "Check a change",
        &["validate", "render", "routes", "diff", "exceptions"],
    ),
    ("Write templates and plugins", &["library", "functions", "plugin"]),
    ("Troubleshoot", &["explain", "show", "doctor"]),
    (
        "Install in a cluster",
        &["preflight", "migrate", "crds", "rbac", "webhook-configuration"],
    ),
    ("Try things out", &["echo", "demo-secret", "probe"]),
    ("Read the manual", &["docs"]),
    ("Other commands", &["completions", "version"]),
];

pub(super) const FOOTER: &str = "Examples:
  haptic init site       # write a configuration and an example route
  haptic validate site   # check them with HAProxy
  haptic run site        # serve them, and apply each edit
  haptic docs quickstart # read the next steps

Exit codes: 0 = success, 1 = a check failed (see the output), 2 = the command could not run.
HAPTIC_LOG sets the log filter, e.g. HAPTIC_LOG=debug. HAPTIC_HAPROXY_DIR is a directory of HAProxy binaries named \
haproxy-VERSION, used when there is none in PATH.";

/// Returns the help template of the top-level command.
pub(super) fn template(haptic: &Command) -> String {
    let header = haptic.get_styles().get_header();
    let literal = haptic.get_styles().get_literal();
    let width = GROUPS
        .iter()
        .flat_map(|(_, names)| *names)
        .map(|name| name.len())
        .max()
        .unwrap_or_default();
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n\n");
    for (heading, names) in GROUPS {
        template += &format!("{header}{heading}:{header:#}\n");
        for command in names.iter().filter_map(|name| haptic.find_subcommand(name)) {
            let name = command.get_name();
            let summary = command.get_about().cloned().unwrap_or_default();
            template += &format!("  {literal}{name:width$}{literal:#}  {summary}\n");
        }
        template.push('\n');
    }
    template + &format!("{header}Options:{header:#}\n") + "{options}{after-help}"
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory as _, Parser as _};

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn every_visible_command_is_in_exactly_one_group() {
        let haptic = Cli::command();
        let mut visible: Vec<_> = haptic
            .get_subcommands()
            .filter(|command| !command.is_hide_set())
            .map(Command::get_name)
            .collect();
        let mut grouped: Vec<_> = GROUPS.iter().flat_map(|(_, names)| *names).copied().collect();
        visible.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, visible, "GROUPS must list each visible command once");
    }

    #[test]
    fn the_examples_are_valid_command_lines() {
        let examples: Vec<_> = FOOTER.lines().filter_map(|line| line.split_once(" # ")).collect();
        assert_ne!(examples, []);
        for (example, _) in examples {
            assert!(Cli::try_parse_from(example.split_whitespace()).is_ok(), "{example}");
        }
    }
}
