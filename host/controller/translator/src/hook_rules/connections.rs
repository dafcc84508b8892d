//! Finds the lines with which an operator takes over a backend's connections, retries or health checks.

use serde::{Deserialize, Serialize};

use super::Rules;

/// The texts of a backend, or of the section `defaults haptic`.
#[derive(Deserialize)]
pub(crate) struct BackendRules(Vec<Rules>);

/// What the operator's lines configure.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct ConnectionSettings {
    /// The number of lines that handle connections or their failures. The request engine would bypass them.
    handling_lines: usize,
    /// Whether a line may cause a retry that the bundled rules cannot prevent.
    overrides_retries: bool,
    /// Whether a line may configure health checks, which the default check of HTTP/2 servers would override.
    configures_checks: bool,
    /// HAProxy warns about a `tcp-response` rule that follows such a rule.
    has_response_rules: bool,
    /// The time of the last `timeout connect`.
    connect_timeout: Option<String>,
}

impl BackendRules {
    pub(crate) fn connection_settings(&self) -> ConnectionSettings {
        let mut settings = ConnectionSettings::default();
        for directive in self.0.iter().flat_map(Rules::directives) {
            match (directive.keyword(), directive.argument()) {
                (keyword, _) if handles_connections(keyword) => settings.handling_lines += 1,
                ("retry-on", _) | ("http-request", "allow") => settings.overrides_retries = true,
                ("default-server" | "http-check" | "tcp-check", _) | ("option", "httpchk" | "tcp-check") => {
                    settings.configures_checks = true;
                }
                ("http-response", _) => settings.has_response_rules = true,
                ("timeout", "connect") => settings.connect_timeout = Some(directive.last_word().to_owned()),
                _ => {}
            }
        }
        settings
    }
}

fn handles_connections(keyword: &str) -> bool {
    matches!(
        keyword,
        "errorfile"
            | "errorfiles"
            | "errorloc"
            | "errorloc302"
            | "errorloc303"
            | "http-error"
            | "http-reuse"
            | "tcp-response"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(texts: &[&str]) -> ConnectionSettings {
        BackendRules(texts.iter().copied().map(Rules::parse).collect()).connection_settings()
    }

    #[test]
    fn other_lines_configure_nothing() {
        let text = "http-request deny\noption forwardfor\ntimeout server 5s\n# http-reuse never";
        assert_eq!(settings(&[text]), ConnectionSettings::default());
    }

    #[test]
    fn lines_that_handle_connections_are_counted_in_all_texts() {
        let texts = ["http-reuse never\nerrorfile 503 a.http", "tcp-response content accept"];
        assert_eq!(settings(&texts).handling_lines, 3);
    }

    #[test]
    fn retry_conditions_and_allow_override_retries() {
        for line in ["retry-on 503", "http-request allow if { path /a }"] {
            assert!(settings(&[line]).overrides_retries, "{line}");
        }
    }

    #[test]
    fn server_defaults_and_check_rules_configure_checks() {
        for line in ["default-server inter 1s", "option httpchk", "tcp-check connect"] {
            assert!(settings(&[line]).configures_checks, "{line}");
        }
    }

    #[test]
    fn only_http_response_is_a_response_rule() {
        assert!(settings(&["http-response del-header a"]).has_response_rules);
        assert!(!settings(&["http-after-response del-header a"]).has_response_rules);
    }

    #[test]
    fn the_last_connect_timeout_applies() {
        let found = settings(&["timeout connect 2s", "timeout connect 3s # slow"]);
        assert_eq!(found.connect_timeout.as_deref(), Some("3s"));
    }
}
