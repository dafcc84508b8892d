//! The parts of a decision that the rules read from variables.

use std::borrow::Cow;

use base64::{Engine as _, prelude::BASE64_STANDARD};
use request_engine::{Action, Decision, Forward, HeaderEdits, Reply, ReplyBody};

use crate::checks;

/// The variable with which the rules run the action `edit_response`.
pub(crate) const EDITS_RESPONSE: &str = "txn.edits_response";

/// The name of one of HAProxy's variables, and its value.
pub(crate) type Variable = (&'static str, Vec<u8>);

/// Returns the first word of `txn.decision`.
pub(crate) fn outcome(action: &Action) -> Cow<'static, str> {
    match action {
        Action::Forward(_) => "forward".into(),
        Action::Reply(reply) => outcome_of_reply(reply).into(),
        Action::Upload { .. } => "upload".into(),
        Action::Close => "close".into(),
    }
}

pub(crate) fn outcome_of_reply(reply: &Reply) -> String {
    let kind = match reply.body {
        ReplyBody::ErrorPage => "page",
        ReplyBody::Stored(_) => "stored",
        ReplyBody::Text(_) => "reply",
    };
    format!("{kind}={}:{}", reply.status, reply.reason.name())
}

/// Returns a reply's own body in Base64, because the rules would end a text at its first zero byte.
pub(crate) fn encoded_body(reply: &Reply) -> Option<Vec<u8>> {
    match &reply.body {
        ReplyBody::Text(text) if !text.is_empty() => Some(BASE64_STANDARD.encode(text).into()),
        ReplyBody::Text(_) | ReplyBody::ErrorPage | ReplyBody::Stored(_) => None,
    }
}

/// Returns whether a decision needs a call to HAProxy, besides its [`variables`].
pub(crate) fn needs_action(decision: &Decision) -> bool {
    decision.is_silent
        || match &decision.action {
            Action::Forward(forward) => forward.buffers_body || !forward.mirrors.is_empty(),
            Action::Upload { .. } | Action::Close => true,
            Action::Reply(_) => false,
        }
}

/// Returns the edits of the response's headers, or `None` if they depend on the response.
pub(crate) fn response_edits(decision: &Decision) -> Option<HeaderEdits> {
    match &decision.action {
        Action::Reply(reply) => Some(decision.response.edits_of_reply(reply)),
        Action::Forward(_) => decision.response.fixed_edits(),
        Action::Upload { .. } | Action::Close => Some(HeaderEdits::default()),
    }
}

/// Returns the variables that only an action can set. `target` is the request's normalized path and its query.
pub(crate) fn variables(decision: &Decision, target: &[u8]) -> Vec<Variable> {
    let mut variables = Vec::new();
    match &decision.action {
        Action::Upload { .. } | Action::Close => return variables,
        Action::Reply(Reply {
            body: ReplyBody::Stored(keys),
            ..
        }) => variables.push(("txn.stored_reply", keys.clone().into())),
        Action::Reply(reply) => variables.extend(encoded_body(reply).map(|body| ("txn.reply", body))),
        Action::Forward(forward) => {
            add_forward(&mut variables, forward, target);
            if let Some(checks) = decision.response.checks() {
                variables.extend(checks::review_variables(checks));
                // The rules for responses see HAProxy's own errors only if these come from a hop.
                variables.push(flag("txn.metered"));
            }
            if decision.response.replaces_errors() {
                variables.push(flag("txn.replaces_errors"));
            }
        }
    }
    variables.extend(decision.hsts.clone().map(|value| ("txn.hsts", value.into())));
    variables
}

fn add_forward(variables: &mut Vec<Variable>, forward: &Forward, target: &[u8]) {
    if let Some(hash) = &forward.hash {
        variables.push(("txn.hash", hash.clone().into()));
    }
    if forward.restores_target {
        variables.push(("txn.normal_target", target.to_vec()));
    }
    let numbers = [
        ("txn.client_timeout", forward.client_timeout_ms),
        ("txn.body_limit", forward.body_limit),
        ("txn.bandwidth", forward.bandwidth),
    ];
    for (name, number) in numbers {
        if let Some(number) = number {
            variables.push((name, number.to_string().into()));
        }
    }
    if forward.body_limit.or(forward.bandwidth).is_some() {
        variables.push(flag("txn.metered"));
    }
}

pub(crate) fn flag(name: &'static str) -> Variable {
    (name, b"1".to_vec())
}
