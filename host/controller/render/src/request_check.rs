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
        let declared = match serde_json::to_value(check) {
            Ok(description) => declare_check(checks.as_deref(), description)?,
            Err(error) => Err(error.to_string()),
        };
        Ok::<_, Error>(declared.map_or_else(|error| context! { error }, describe))
    });
}

/// Returns an invalid check as a value, so that the caller can close its routes instead of losing them.
pub(crate) fn declare_check(
    checks: Option<&dyn RequestChecks>,
    description: serde_json::Value,
) -> Result<Result<DeclaredCheck, String>, Error> {
    let checks = checks.ok_or_else(|| Cause::usage("request checks are not available"))?;
    let declared = checks.declare(description).map_err(|message| excerpt(&message));
    if let Ok(check) = &declared {
        declare(&check.file)?;
    }
    Ok(declared)
}

fn describe(check: DeclaredCheck) -> Value {
    context! {
        id => safe(check.id),
        reads_body => check.body_bytes > 0,
        body_bytes => check.body_bytes,
        accepts_partial_body => check.accepts_partial_body,
        sees_responses => check.sees_responses,
    }
}
