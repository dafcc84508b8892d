//! Finds the log targets, formats and options that a user has added to the bundled ones.

use serde::{Deserialize, Serialize};

use super::{Directive, Rules};

/// The levels that exclude `debug`. `alert` is missing, because it is also a facility.
const LIMITING_LEVELS: [&str; 6] = ["emerg", "crit", "err", "warning", "notice", "info"];
/// The label of the bundled format by which the agent recognizes a request that it must count but not print.
const UNLOGGED_LABEL: &str = "haptic_unlogged=";
/// The mark of the bundled format for raw records. A condition selects either it or the other bundled format.
const RAW_MARK: &str = "!haptic-raw";

/// The lines that apply to one frontend.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct FrontendRules {
    /// The hook `defaults`.
    defaults: Rules,
    /// The frontend's own lines. The first target and the first format are the bundled ones.
    frontend: Rules,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "templates test each fact separately")]
pub(crate) struct Logging {
    /// Whether the frontend has a further target.
    has_target: bool,
    /// Whether the frontend has a further format.
    has_format: bool,
    /// Whether the frontend has or inherits a further target.
    is_shared: bool,
    /// Whether a record at the level `debug` may be printed, by a further target or by the agent.
    shares_debug: bool,
    /// Whether `option dontlog-normal` applies.
    omits_normal: bool,
}

// === impl FrontendRules ===

impl FrontendRules {
    pub(crate) fn logging(&self) -> Logging {
        let added: Vec<&Directive> = self.frontend.log_targets().skip(1).collect();
        let mut targets: Vec<&Directive> = self.defaults.log_targets().collect();
        targets.extend_from_slice(&added);

        let mut words = self.frontend.directives().flat_map(Directive::words);
        let has_label = words.any(|word| word.contains(UNLOGGED_LABEL));

        Logging {
            has_target: !added.is_empty(),
            has_format: self.frontend.count_log_formats() > 1,
            is_shared: !targets.is_empty(),
            shares_debug: !has_label || !targets.into_iter().all(excludes_debug),
            omits_normal: self.omits_normal(),
        }
    }

    fn omits_normal(&self) -> bool {
        let mut omits_normal = false;
        for directive in self.defaults.directives().chain(self.frontend.directives()) {
            match (directive.keyword(), directive.last_word()) {
                ("option", "dontlog-normal") => omits_normal = true,
                ("no", "dontlog-normal") => omits_normal = false,
                _ => {}
            }
        }
        omits_normal
    }
}

// === impl Rules ===

impl Rules {
    /// Counts the lines that set the format of the log.
    pub(crate) fn count_log_formats(&self) -> usize {
        self.directives().filter(|directive| sets_format(directive)).count()
    }

    fn log_targets(&self) -> impl Iterator<Item = &Directive> {
        self.directives().filter(|directive| directive.keyword() == "log")
    }
}

fn sets_format(directive: &Directive) -> bool {
    match (directive.keyword(), directive.argument()) {
        ("log-format", format) => !format.contains(RAW_MARK),
        ("option", "httplog" | "httpslog" | "tcplog") => true,
        _ => false,
    }
}

fn excludes_debug(target: &Directive) -> bool {
    target.words().any(|word| LIMITING_LEVELS.contains(&word))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUNDLED: &str = "log stdout format raw local0\nlog-format '%ST haptic_unlogged=%[var(txn.haptic_unlogged)]'";

    fn logging(defaults: &str, own: &str) -> Logging {
        let rules = FrontendRules {
            defaults: Rules::parse(defaults),
            frontend: Rules::parse(&format!("{BUNDLED}\n{own}")),
        };
        rules.logging()
    }

    #[test]
    fn the_bundled_target_and_format_are_not_additions() {
        assert_eq!(logging("option dontlognull", ""), Logging::default());
    }

    #[test]
    fn an_inherited_target_is_shared_but_not_the_frontends_own() {
        let inherited = logging("log 192.0.2.1 local0", "");
        assert!(inherited.is_shared && !inherited.has_target);

        let own = logging("", "log 192.0.2.1 local0");
        assert!(own.is_shared && own.has_target);
    }

    #[test]
    fn debug_records_are_shared_unless_every_target_has_a_higher_level() {
        assert!(!logging("log 192.0.2.1 local0 info", "log 192.0.2.2 local0 err").shares_debug);
        assert!(logging("log 192.0.2.1 local0 info", "log 192.0.2.2 local0").shares_debug);
        assert!(logging("", "log 192.0.2.1 alert").shares_debug);
    }

    #[test]
    fn debug_records_are_shared_without_the_bundled_format() {
        let rules = FrontendRules {
            defaults: Rules::parse(""),
            frontend: Rules::parse(""),
        };
        assert!(rules.logging().shares_debug);
    }

    #[test]
    fn a_format_or_a_log_option_replaces_the_format() {
        for line in ["log-format %ci", "option httplog", "option tcplog"] {
            assert!(logging("", line).has_format, "{line}");
        }
        assert!(!logging("", "log-format-sd %ci").has_format);
    }

    #[test]
    fn the_last_line_about_normal_requests_applies() {
        assert!(logging("option dontlog-normal", "").omits_normal);
        assert!(!logging("option dontlog-normal", "no option dontlog-normal").omits_normal);
    }
}
