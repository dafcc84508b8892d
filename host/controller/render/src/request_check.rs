//! The template functions that declare checks of the request host.

use std::sync::Arc;

use haptic_model::traits::{DeclaredCheck, RequestChecks};
use minijinja::{Environment, Error, Value, context};

use crate::{
    failure::Cause,
    functions::{declare, excerpt},
    session::safe,
};

pub(crate) const DECLARE: &str = "declare_request_check";

pub(crate) fn register(env: &mut Environment<'static>, checks: Option<Arc<dyn RequestChecks>>) {
    let granting = checks.clone();
    env.add_function("request_plugin_secrets", move |plugin: &str| {
        Value::from(
            granting
                .as_ref()
                .map_or_default(|checks| checks.granted_secrets(plugin)),
        )
    });
    let features = checks.as_ref().map_or_default(|checks| checks.plugin_features());
    env.add_function("request_plugin_features", move || Value::from(features.clone()));
    env.add_function(DECLARE, move |check: &Value| {
        declare_check(
            checks
                .as_deref()
                .ok_or_else(|| Cause::usage("request checks are not available"))?,
            check,
        )
    });
}

/// Returns an invalid check as a value, so that the caller can close its routes instead of losing them.
fn declare_check(checks: &dyn RequestChecks, check: &Value) -> Result<Value, Error> {
    let description = serde_json::to_value(check).map_err(|error| error.to_string());
    match description.and_then(|description| checks.declare(description)) {
        Ok(DeclaredCheck {
            id,
            body_bytes,
            accepts_partial_body,
            sees_responses,
            file,
        }) => {
            declare(&file)?;
            Ok(
                context! { id => safe(id), reads_body => body_bytes > 0, body_bytes, accepts_partial_body, sees_responses },
            )
        }
        Err(message) => Ok(context! { error => excerpt(&message) }),
    }
}
