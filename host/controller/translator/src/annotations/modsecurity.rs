//! The keys with which ingress-nginx runs ModSecurity. haptic has no such module, so a firewall must take its place.

use route_model::regex;

use super::{fields, ingress_nginx::Parameters, reader::TableReader};
use crate::{
    options::is_on,
    translation::{Detail, Finding, Reason},
};

/// What ModSecurity does with a request that matches a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ModSecurityMode {
    Off,
    DetectionOnly,
    /// `On`, or a mode that is set in a file of the controller's pod.
    MayBlock,
}

impl ModSecurityMode {
    /// Returns the mode after the directives of a `modsecurity-snippet`.
    pub fn from_snippet(snippet: &str) -> Self {
        let mut mode = Self::MayBlock;
        for line in directives(snippet) {
            if regex!(r"ctl:ruleengine=\W?on").is_match(&line) {
                return Self::MayBlock;
            }

            let mut words = line.split_whitespace().map(|word| word.trim_matches(['"', '\'']));
            mode = match (words.next(), words.next()) {
                (Some("secruleengine"), Some("off")) => Self::Off,
                (Some("secruleengine"), Some("detectiononly")) => Self::DetectionOnly,
                // The core rule set leaves the mode as it is.
                (Some("include"), Some(path)) if path.starts_with("/etc/nginx/owasp-modsecurity-crs/") => mode,
                (Some("secruleengine" | "include" | "secremoterules"), _) => Self::MayBlock,
                _ => mode,
            };
        }
        mode
    }
}

/// Closes the routes if ModSecurity may block their requests, and no firewall replaces it.
pub(super) fn check(reader: &mut TableReader<'_, '_>, nginx: &Parameters) {
    let name = if nginx.modsecurity_snippet.is_some() {
        "modsecurity-snippet"
    } else if is_on(nginx.modsecurity) {
        "enable-modsecurity"
    } else if is_on(nginx.core_rules) {
        "enable-owasp-core-rules"
    } else {
        return;
    };
    let snippet = nginx.modsecurity_snippet.as_deref().unwrap_or_default();

    let input = reader.input;
    let has_own_firewall = input.annotations.contains_key(&format!("{}firewall", fields::PREFIX));
    // The operator's firewall cannot be expected to have the rules of one Ingress.
    let has_own_rules =
        directives(snippet).any(|line| regex!(r"^sec(?:rule|action|rulescript|remoterules)\s").is_match(&line));
    if has_own_firewall || (input.defaults.firewall.is_some() && !has_own_rules) {
        return;
    }

    let key = format!("{}{name}", reader.table.prefix());
    let hint = "select a firewall with haptic.rs/firewall; this key can stay beside it";
    match ModSecurityMode::from_snippet(snippet) {
        ModSecurityMode::Off => {}
        ModSecurityMode::DetectionOnly => {
            let message = format!("annotation {key} only detects attacks, and haptic does not log them");
            let finding = Finding::warning(Reason::IgnoredAnnotation, message, hint).with_detail(Detail::IgnoredKeys);
            reader.report(finding.at_optional(reader.field(name)));
        }
        ModSecurityMode::MayBlock => {
            let closes = reader.closes_unenforced();
            let message = format!("annotation {key} is not supported, and it may restrict access");
            let finding = Finding::warning(Reason::UnsupportedAnnotation, message, hint).error_if(closes);
            reader.is_closed |= closes;
            reader.report(finding.at_optional(reader.field(name)));
        }
    }
}

/// Returns the lines that are no comments, in lower case.
fn directives(snippet: &str) -> impl Iterator<Item = String> {
    let lines = snippet.lines().map(|line| line.trim().to_ascii_lowercase());
    lines.filter(|line| !line.starts_with('#'))
}

#[cfg(test)]
mod tests {
    use super::ModSecurityMode::{self, DetectionOnly, MayBlock, Off};

    #[test]
    fn the_last_directive_that_may_set_the_mode_decides() {
        for (snippet, expected) in [
            ("", MayBlock),
            ("SecRuleEngine Off", Off),
            (
                "Include /etc/own.conf\r\n  secruleengine \"DetectionOnly\"\r\n",
                DetectionOnly,
            ),
            (
                "SecRuleEngine DetectionOnly\n# SecRuleEngine On\nSecAuditLog /dev/stdout",
                DetectionOnly,
            ),
            (
                "SecRuleEngine DetectionOnly\nInclude /etc/nginx/owasp-modsecurity-crs/nginx-modsecurity.conf",
                DetectionOnly,
            ),
            ("SecRuleEngine DetectionOnly\nInclude /etc/own.conf", MayBlock),
            ("SecRuleEngine DetectionOnly\nSecRuleEngine On", MayBlock),
            (
                "SecAction \"id:1,ctl:ruleEngine=On\"\nSecRuleEngine DetectionOnly",
                MayBlock,
            ),
        ] {
            assert_eq!(ModSecurityMode::from_snippet(snippet), expected, "{snippet}");
        }
    }
}
