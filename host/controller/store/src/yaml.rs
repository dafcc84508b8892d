//! Parses YAML inside an object, such as a key of a ConfigMap, by the same rules as manifests.

use serde_json::Value;
use thiserror::Error;

/// The reason why a text is not one YAML document. It never quotes the text, which may be a secret.
#[derive(Debug, Error)]
pub enum InvalidDocument {
    #[error("is not valid YAML on line {0}")]
    Syntax(u32),
    #[error("has more than one YAML document")]
    Several,
}

/// Parses one document. An empty text is null.
pub fn parse_yaml(text: &str) -> Result<Value, InvalidDocument> {
    let mut documents = haptic_api::yaml::read(text).map_err(|error| InvalidDocument::Syntax(error.position.line))?;
    if documents.len() > 1 {
        return Err(InvalidDocument::Several);
    }
    Ok(documents
        .pop()
        .map_or(Value::Null, haptic_api::yaml::Document::into_value))
}
