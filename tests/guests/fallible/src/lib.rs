//! A typical plugin with one bug, selected by `mistake` in its config. Without that field, it is correct.
//!
//! It validates files of `KEY NUMBER` lines and provides the `join` filter. The `host/cli/plugin-testing` tests verify that
//! each bug is caught by the intended check. Hostile behavior is in the `fault` guest.
//!
//! The crate has its own lints, because its generated bindings are unsafe code.

mod check;
mod join;

use std::cell::RefCell;

use serde_json::{Map, Value};

#[allow(clippy::pedantic, clippy::same_length_and_capacity, reason = "generated")]
mod bindings {
    wit_bindgen::generate!({
        path: "../../../wit/haptic-plugin-1.0.0",
        world: "haptic:plugin/plugin",
        generate_all,
    });
}

use bindings::{
    exports::haptic::plugin::{auxiliary_file_validator, rendered_output_validator, template_filters},
    haptic::plugin::types::{PluginError, Report},
};

thread_local! {
    /// The configured bug, or an empty string for none.
    static MISTAKE: RefCell<String> = const { RefCell::new(String::new()) };
}

struct Guest;

impl auxiliary_file_validator::Guest for Guest {
    fn configure(config: String) -> Result<(), String> {
        configure(&config)
    }

    fn validate(request: auxiliary_file_validator::Request) -> Result<Report, PluginError> {
        Ok(check::check(
            &mistake(),
            &request.file,
            &request.data_files,
            request.now,
        ))
    }
}

impl rendered_output_validator::Guest for Guest {
    fn configure(config: String) -> Result<(), String> {
        configure(&config)
    }

    fn validate(request: rendered_output_validator::Request) -> Result<Report, PluginError> {
        Ok(check::check("", &request.config, &request.files, request.now))
    }
}

impl template_filters::Guest for Guest {
    fn configure(config: String) -> Result<(), String> {
        configure(&config)
    }

    fn declarations() -> Vec<template_filters::Declaration> {
        let doc = if mistake() == "no-docs" {
            " "
        } else {
            "The list as text, with `with` (default `,`) between."
        };
        vec![template_filters::Declaration {
            name: "join".to_owned(),
            doc: doc.to_owned(),
        }]
    }

    fn call(
        name: String,
        value: String,
        positional: Vec<String>,
        named: Vec<(String, String)>,
    ) -> Result<String, template_filters::FilterError> {
        join::call(&mistake(), &name, &value, &positional, &named)
    }
}

bindings::export!(Guest with_types_in bindings);

fn mistake() -> String {
    MISTAKE.with_borrow(Clone::clone)
}

/// Accepts `mistake`, and `weight`, which exists so that tests can pass a value of the wrong type.
fn configure(config: &str) -> Result<(), String> {
    let mut fields: Map<String, Value> = serde_json::from_str(config).map_err(|error| error.to_string())?;
    let finding = match fields.remove("mistake") {
        None => String::new(),
        Some(Value::String(finding)) => finding,
        Some(other) => return Err(format!("`mistake` must be a text, not {other}")),
    };
    match (finding.as_str(), fields.remove("weight")) {
        ("trap-on-config", Some(weight)) => assert!(weight.is_u64(), "weight is no number"),
        (_, None) => {}
        (_, Some(weight)) if weight.is_u64() => {}
        (_, Some(weight)) => return Err(format!("`weight` must be a number, not {weight}")),
    }
    if let Some(unknown) = fields.keys().next().filter(|_| finding != "ignore-unknown-field") {
        return Err(format!("there is no field `{unknown}`; known: `mistake`, `weight`"));
    }
    MISTAKE.set(finding);
    Ok(())
}
