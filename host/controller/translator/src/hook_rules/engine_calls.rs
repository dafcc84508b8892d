//! Divides the stages of the request engine into calls. A call ends where a user's request rules follow a stage.

use serde::{Deserialize, Serialize};

use super::{Directive, Rules};

/// The last stage, which always ends a call.
const DECISION: &str = "decision";

/// The actions that respond to a request or observe it, and never edit it.
const PASSIVE_ACTIONS: [&str; 9] = [
    "auth",
    "capture",
    "deny",
    "redirect",
    "reject",
    "return",
    "set-log-level",
    "silent-drop",
    "tarpit",
];
/// The starts of the actions that only set a variable or a counter.
const PASSIVE_PREFIXES: [&str; 5] = ["sc-add-", "sc-inc-", "sc-set-", "set-var(", "set-var-"];

/// The variables of a transaction that the engine reads, apart from those that start with `sent_`.
const TRANSACTION_INPUTS: [&str; 11] = [
    "backend",
    "decision",
    "edits",
    "filters",
    "host",
    "hsts",
    "listener",
    "path",
    "request_id",
    "route",
    "scheme",
];
const REQUEST_INPUTS: [&str; 3] = ["hop", "moved", "results"];

/// The rules between the stages of one frontend.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct StageRules {
    /// The last stage of the wanted call.
    last_stage: String,
    /// The stages before the decision, in order.
    stages: Vec<Stage>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Stage {
    name: String,
    /// The texts between this stage and the next one.
    texts_after: Vec<Rules>,
}

/// One call of the engine.
#[derive(Default, Serialize)]
pub(crate) struct EngineCall {
    stages: Vec<String>,
    /// The last stage of each earlier call.
    earlier_ends: Vec<String>,
    /// The last stage of every call, if the first call also returns the results of the others. Otherwise it is empty.
    shared_ends: Vec<String>,
}

// === impl StageRules ===

impl StageRules {
    /// Returns the call that ends with `last_stage`.
    pub(crate) fn call(&self) -> EngineCall {
        let mut call = EngineCall {
            shared_ends: self.shared_ends(),
            ..EngineCall::default()
        };

        for stage in &self.stages {
            call.stages.push(stage.name.clone());
            if stage.name == self.last_stage {
                return call;
            }
            if stage.ends_call() {
                call.earlier_ends.push(stage.name.clone());
                call.stages.clear();
            }
        }

        call.stages.push(DECISION.to_owned());
        call
    }

    fn shared_ends(&self) -> Vec<String> {
        let ending_stages = self.stages.iter().filter(|stage| stage.ends_call());
        let mut ends: Vec<String> = ending_stages.map(|stage| stage.name.clone()).collect();
        if ends.is_empty() || self.stages.iter().flat_map(Stage::directives).any(may_change_input) {
            return Vec::new();
        }

        ends.push(DECISION.to_owned());
        ends
    }
}

// === impl Stage ===

impl Stage {
    fn directives(&self) -> impl Iterator<Item = &Directive> {
        self.texts_after.iter().flat_map(Rules::directives)
    }

    fn ends_call(&self) -> bool {
        self.directives().any(|directive| directive.keyword() == "http-request")
    }
}

/// Returns whether a line may change what a later stage reads.
fn may_change_input(directive: &Directive) -> bool {
    match directive.keyword() {
        "http-request" if !is_passive(directive.argument()) => true,
        // A condition can run a script, or set a variable with a converter.
        "http-request" | "acl" => {
            let text = directive.text();
            text.contains("lua.") || sets_input(&text)
        }
        _ => false,
    }
}

fn is_passive(action: &str) -> bool {
    if let Some(counter) = action.strip_prefix("track-sc") {
        return !counter.is_empty() && counter.bytes().all(|byte| byte.is_ascii_digit());
    }

    PASSIVE_ACTIONS.contains(&action) || PASSIVE_PREFIXES.iter().any(|prefix| action.starts_with(prefix))
}

/// Returns whether a text has `set-var`, `set-var-fmt` or `unset-var` with a variable that the engine reads.
fn sets_input(text: &str) -> bool {
    let calls = text.split("set-var").skip(1);
    calls
        .filter_map(|rest| rest.strip_prefix('(').or_else(|| rest.strip_prefix("-fmt(")))
        .any(starts_with_input)
}

fn starts_with_input(arguments: &str) -> bool {
    // The name may be quoted.
    let variable = arguments.trim_start_matches(is_separator);
    let Some((scope, rest)) = variable.split_once('.') else {
        return false;
    };

    let name = rest.split(is_separator).next().unwrap_or_default();
    match scope {
        "txn" => TRANSACTION_INPUTS.contains(&name) || name.starts_with("sent_"),
        "req" => REQUEST_INPUTS.contains(&name),
        _ => false,
    }
}

fn is_separator(character: char) -> bool {
    !character.is_alphanumeric() && character != '_'
}

#[cfg(test)]
mod tests {
    use super::*;

    const DENY: &str = "http-request deny if { path /private }";

    /// Returns a call, with these texts after the stages `client`, `key` and `route`.
    fn call(last_stage: &str, texts: [&str; 3]) -> EngineCall {
        let mut stages = Vec::new();
        for (name, text) in ["client", "key", "route"].into_iter().zip(texts) {
            stages.push(Stage {
                name: name.to_owned(),
                texts_after: vec![Rules::parse(text)],
            });
        }

        let rules = StageRules {
            last_stage: last_stage.to_owned(),
            stages,
        };
        rules.call()
    }

    fn shares_results(line: &str) -> bool {
        !call(DECISION, [DENY, line, ""]).shared_ends.is_empty()
    }

    #[test]
    fn one_call_runs_all_stages_without_request_rules() {
        let only = call(DECISION, ["# http-request deny", "http-response del-header a", ""]);

        assert_eq!(only.stages, ["client", "key", "route", "decision"]);
        assert_eq!(only.earlier_ends.len(), 0);
        assert_eq!(only.shared_ends.len(), 0);
    }

    #[test]
    fn request_rules_end_a_call() {
        let texts = [DENY, "", DENY];

        let first = call("client", texts);
        assert_eq!(first.stages, ["client"]);
        assert_eq!(first.earlier_ends.len(), 0);

        let second = call("route", texts);
        assert_eq!(second.stages, ["key", "route"]);
        assert_eq!(second.earlier_ends, ["client"]);

        let last = call(DECISION, texts);
        assert_eq!(last.stages, ["decision"]);
        assert_eq!(last.earlier_ends, ["client", "route"]);
        assert_eq!(last.shared_ends, ["client", "route", "decision"]);
    }

    #[test]
    fn calls_share_results_across_rules_that_only_test_or_count() {
        for line in [
            "http-request return status 204 if { var(txn.path) -m str /ping }",
            "http-request track-sc0 src table clients",
            "http-request sc-inc-gpc0(0)",
            "http-request set-var(txn.team) var(txn.backend)",
            "http-request set-var-fmt(txn.path_copy) %[path]",
            "http-request set-var(req.host) req.hdr(host)",
            "http-response lua.edit",
            "acl internal src 10.0.0.0/8 # lua.check",
        ] {
            assert!(shares_results(line), "{line}");
        }
    }

    #[test]
    fn calls_share_no_results_across_a_rule_that_may_change_their_input() {
        for line in [
            "http-request set-header X-Team shop",
            "http-request allow",
            "http-request track-scx src",
            "http-request deny if { lua.is_blocked -m bool }",
            "http-request set-var(txn.backend) str(other)",
            "http-request set-var-fmt(txn.path,ifnotempty) %[path]",
            "http-request set-var(txn.team) path,set-var(txn.sent_target)",
            r#"http-request deny if { path,set-var(\"txn.host\") -m found }"#,
            "acl moved src,unset-var(req.moved) -m found",
        ] {
            assert!(!shares_results(line), "{line}");
        }
    }
}
