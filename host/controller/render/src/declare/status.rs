//! `status(object, fields, when=)`.

use std::sync::Arc;

use haptic_model::{ObjectKey, ObjectRef, StatusLayer, StatusPhase, StatusSubject};
use haptic_store::Object;
use haptic_util::truncate;
use minijinja::{Error, Value, value::Kwargs};
use serde_json::{Map, Value as Json};

use super::{
    StatusClaim,
    json::{self, invalid},
};
use crate::{
    SharedList, WriteAccess,
    failure::Cause,
    session::{safe, with},
};

/// The API's limit for the message of a condition.
const MAX_MESSAGE_BYTES: usize = 32_768;

pub(super) fn status(access: &WriteAccess, object: &Value, fields: &Value, kwargs: &Kwargs) -> Result<Value, Error> {
    let when = kwargs.get::<Option<&str>>("when")?;
    let phase = match when {
        None | Some("rendered") => StatusPhase::Rendered,
        Some("deployed") => StatusPhase::Deployed,
        Some("failed" | "partial") => StatusPhase::Failed,
        Some(other) => {
            let message = format!("`{other}` is not a phase: use rendered, deployed, failed or partial");
            return Err(Cause::usage(message).into());
        }
    };
    kwargs.assert_all_used()?;
    let subject = subject(object).ok_or_else(|| {
        invalid(format!(
            "`status` needs an object of a watched resource, not {}",
            object.kind()
        ))
        .hint("pass the whole object, and check that the lookup found it")
    })?;
    let kind = &subject.object.kind;
    let Some(settings) = access
        .statuses
        .iter()
        .find(|known| known.resource.serves(&subject.api_version, kind))
    else {
        return Err(Cause::usage(format!(
            "no watched resource allows a status for {kind} of {}",
            subject.api_version
        ))
        .hint("add `status: {}` to its entry in watchedResources")
        .into());
    };
    let mut fields = json::fields(fields, "status")?;
    for shared in &settings.shared_lists {
        mark_entries(&mut fields, shared)?;
    }
    for_each_condition(&mut fields, &mut |condition| complete(condition, subject.generation))?;
    let key = ObjectKey::new(&settings.resource.name, &subject.object);
    let layer = StatusLayer {
        phase,
        fields: Arc::new(fields),
    };
    let claim = StatusClaim {
        key,
        subject,
        layer,
        is_partial: when == Some("partial"),
    };
    with(|session| session.records().declared.statuses.push(claim))?;
    Ok(safe(""))
}

/// Returns a layer in which every condition without a message has this one.
pub(super) fn with_default_message(layer: &StatusLayer, message: &str) -> StatusLayer {
    let mut fields = (*layer.fields).clone();
    let filled = for_each_condition(&mut fields, &mut |condition| {
        if condition
            .get("message")
            .and_then(Json::as_str)
            .is_none_or(str::is_empty)
        {
            condition.insert("message".to_owned(), truncate(message, MAX_MESSAGE_BYTES).into());
        }
        Ok(())
    });
    debug_assert!(filled.is_ok(), "the layer was validated when it was declared");
    StatusLayer {
        phase: layer.phase,
        fields: Arc::new(fields),
    }
}

/// Reads the identity of a stored object, or of a copy of one.
fn subject(value: &Value) -> Option<StatusSubject> {
    let text = |of: &Value, name: &str| of.get_attr(name).ok().and_then(|field| field.to_str());
    let metadata = value.get_attr("metadata").ok()?;
    let object = match Object::from_value(value) {
        Some(stored) => stored.reference().clone(),
        None => ObjectRef {
            kind: text(value, "kind")?,
            namespace: text(&metadata, "namespace").unwrap_or_default(),
            name: text(&metadata, "name")?,
        },
    };
    Some(StatusSubject {
        object,
        api_version: text(value, "apiVersion")?,
        uid: text(&metadata, "uid"),
        generation: metadata
            .get_attr("generation")
            .ok()
            .and_then(|generation| generation.as_i64()),
    })
}

/// Sets the field that identifies haptic's entries. An entry of another controller could never be removed again.
fn mark_entries(fields: &mut Map<String, Json>, shared: &SharedList) -> Result<(), Cause> {
    let SharedList { list, field, value, .. } = shared;
    let entries = match fields.get_mut(list) {
        None | Some(Json::Null) => return Ok(()),
        Some(Json::Array(entries)) => entries,
        Some(_) => return Err(invalid(format!("status.{list} must be a list"))),
    };
    for entry in entries {
        let entry = entry
            .as_object_mut()
            .ok_or_else(|| invalid(format!("an entry of status.{list} is not a map")))?;
        let found = entry.entry(field.clone()).or_insert_with(|| value.as_str().into());
        if found.as_str() != Some(value.as_str()) {
            return Err(invalid(format!(
                "an entry of status.{list} has the {field} {found} instead of \"{value}\""
            ))
            .hint("declare only haptic's own entries; those of other controllers are kept"));
        }
    }
    Ok(())
}

type ConditionVisitor<'a> = dyn FnMut(&mut Map<String, Json>) -> Result<(), Cause> + 'a;

/// Visits the entries of every list named `conditions`, at any depth.
fn for_each_condition(fields: &mut Map<String, Json>, visit: &mut ConditionVisitor<'_>) -> Result<(), Cause> {
    for (name, value) in fields {
        match value {
            Json::Array(conditions) if name == "conditions" => {
                for condition in conditions {
                    visit(
                        condition
                            .as_object_mut()
                            .ok_or_else(|| invalid("a condition is not a map"))?,
                    )?;
                }
            }
            Json::Array(entries) => {
                for entry in entries.iter_mut().filter_map(Json::as_object_mut) {
                    for_each_condition(entry, visit)?;
                }
            }
            Json::Object(nested) => for_each_condition(nested, visit)?,
            _ => {}
        }
    }
    Ok(())
}

/// Validates a condition and sets the fields that templates need not write.
fn complete(condition: &mut Map<String, Json>, generation: Option<i64>) -> Result<(), Cause> {
    let kind = condition
        .get("type")
        .and_then(Json::as_str)
        .filter(|kind| !kind.is_empty());
    let kind = kind.ok_or_else(|| invalid("a condition has no `type`"))?.to_owned();
    let status = match condition.get("status") {
        Some(Json::Bool(true)) => "True".to_owned(),
        Some(Json::Bool(false)) => "False".to_owned(),
        Some(Json::String(status)) if matches!(status.as_str(), "True" | "False" | "Unknown") => status.clone(),
        _ => {
            return Err(invalid(format!("the condition `{kind}` has no valid `status`"))
                .hint("use a Boolean, or one of \"True\", \"False\" and \"Unknown\""));
        }
    };
    let message = match condition.get("message") {
        None => String::new(),
        Some(Json::String(message)) => truncate(message, MAX_MESSAGE_BYTES),
        Some(_) => {
            return Err(invalid(format!(
                "the `message` of the condition `{kind}` is not a string"
            )));
        }
    };
    if let Some(field) = ["observedGeneration", "lastTransitionTime"]
        .iter()
        .find(|name| condition.contains_key(**name))
    {
        return Err(invalid(format!("the condition `{kind}` sets `{field}`")).hint("remove it; the controller sets it"));
    }
    condition.insert("status".to_owned(), status.into());
    condition.insert("message".to_owned(), message.into());
    condition.extend(generation.map(|generation| ("observedGeneration".to_owned(), Json::from(generation))));
    Ok(())
}
