//! Adapters between the generated exports and the SDK's traits. Not part of the public API: only the [`crate::export!`]
//! macro refers to them.
#![allow(missing_docs, reason = "not part of the public API")]

pub mod request;

use std::cell::OnceCell;

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{
    Arguments, AuxiliaryFile, AuxiliaryFileValidator, File, FilterError, Finding, PluginError, RenderedOutput,
    RenderedOutputValidator, Report, TemplateFilters, Verdict,
    bindings::{
        auxiliary_file::exports::haptic::plugin::auxiliary_file_validator,
        filters::exports::haptic::plugin::template_filters, imports::haptic::plugin::types,
        rendered_output::exports::haptic::plugin::rendered_output_validator,
    },
    filters::Apply,
};

/// Exports a plugin's contracts. List each of `auxiliary_file`, `rendered_output`, `template_filters` and `request` at
/// most once, with the type that implements its trait. The macro expands to nothing on targets other than WebAssembly,
/// so the same crate can be tested locally.
///
/// ```text
/// haptic_plugin_sdk::export! {
///     auxiliary_file: Maps,
///     rendered_output: Policy,
/// }
/// ```
#[macro_export]
macro_rules! export {
    ($($contract:ident: $plugin:ty),+ $(,)?) => {
        $(
            #[cfg(target_family = "wasm")]
            $crate::__export_one!($contract: $plugin);
        )+
    };
}

#[doc(hidden)]
#[macro_export]
macro_rules! __export_one {
    (auxiliary_file: $plugin:ty) => {
        const _: () = {
            use $crate::bindings::auxiliary_file::exports::haptic::plugin::auxiliary_file_validator as contract;
            struct Exported;
            ::std::thread_local! {
                static PLUGIN: ::std::cell::OnceCell<$plugin> = const { ::std::cell::OnceCell::new() };
            }
            impl contract::Guest for Exported {
                fn configure(config: ::std::string::String) -> ::std::result::Result<(), ::std::string::String> {
                    PLUGIN.with(|plugin| {
                        $crate::glue::configure(plugin, &config, <$plugin as $crate::AuxiliaryFileValidator>::new)
                    })
                }
                fn validate(
                    request: contract::Request,
                ) -> ::std::result::Result<contract::Report, contract::PluginError> {
                    PLUGIN.with(|plugin| $crate::glue::auxiliary_file(plugin, request))
                }
            }
            $crate::bindings::auxiliary_file::export_auxiliary_file!(
                Exported with_types_in $crate::bindings::auxiliary_file
            );
        };
    };
    (rendered_output: $plugin:ty) => {
        const _: () = {
            use $crate::bindings::rendered_output::exports::haptic::plugin::rendered_output_validator as contract;
            struct Exported;
            ::std::thread_local! {
                static PLUGIN: ::std::cell::OnceCell<$plugin> = const { ::std::cell::OnceCell::new() };
            }
            impl contract::Guest for Exported {
                fn configure(config: ::std::string::String) -> ::std::result::Result<(), ::std::string::String> {
                    PLUGIN.with(|plugin| {
                        $crate::glue::configure(plugin, &config, <$plugin as $crate::RenderedOutputValidator>::new)
                    })
                }
                fn validate(
                    request: contract::Request,
                ) -> ::std::result::Result<contract::Report, contract::PluginError> {
                    PLUGIN.with(|plugin| $crate::glue::rendered_output(plugin, request))
                }
            }
            $crate::bindings::rendered_output::export_rendered_output!(
                Exported with_types_in $crate::bindings::rendered_output
            );
        };
    };
    (template_filters: $plugin:ty) => {
        const _: () = {
            use $crate::bindings::filters::exports::haptic::plugin::template_filters as contract;
            struct Exported;
            ::std::thread_local! {
                static PLUGIN: ::std::cell::OnceCell<$plugin> = const { ::std::cell::OnceCell::new() };
            }
            impl contract::Guest for Exported {
                fn configure(config: ::std::string::String) -> ::std::result::Result<(), ::std::string::String> {
                    PLUGIN.with(|plugin| {
                        $crate::glue::configure(plugin, &config, <$plugin as $crate::TemplateFilters>::new)
                    })
                }
                fn declarations() -> ::std::vec::Vec<contract::Declaration> {
                    $crate::glue::declarations::<$plugin>()
                }
                fn call(
                    name: ::std::string::String,
                    value: ::std::string::String,
                    positional: ::std::vec::Vec<::std::string::String>,
                    named: ::std::vec::Vec<(::std::string::String, ::std::string::String)>,
                ) -> ::std::result::Result<::std::string::String, contract::FilterError> {
                    PLUGIN.with(|plugin| $crate::glue::call(plugin, &name, value, positional, named))
                }
            }
    $crate::bindings::filters::export_filters!(Exported with_types_in $crate::bindings::filters);
        };
    };
    (request: $plugin:ty) => {
        const _: () = {
            use $crate::bindings::request::exports::haptic::plugin::{request_handler as contract, response_handler};
            struct Exported;
            ::std::thread_local! {
                static PLUGIN: ::std::cell::OnceCell<::std::cell::RefCell<$plugin>> =
                    const { ::std::cell::OnceCell::new() };
            }
            impl contract::Guest for Exported {
                fn configure(
                    config: ::std::string::String,
                    settings: ::std::string::String,
                ) -> ::std::result::Result<(), ::std::string::String> {
                    PLUGIN.with(|plugin| $crate::glue::request::configure(plugin, &config, &settings))
                }
                fn handle(
                    request: contract::Request,
                ) -> ::std::result::Result<contract::Decision, contract::PluginError> {
                    PLUGIN.with(|plugin| $crate::glue::request::handle(plugin, request))
                }
            }
            impl response_handler::Guest for Exported {
                fn is_enabled() -> bool {
                    PLUGIN.with($crate::glue::request::has_response_phase)
                }
                fn handle_response(
                    response: response_handler::ResponseHead,
                ) -> ::std::result::Result<contract::Decision, contract::PluginError> {
                    PLUGIN.with(|plugin| $crate::glue::request::handle_response(plugin, response))
                }
            }
    $crate::bindings::request::export_request!(Exported with_types_in $crate::bindings::request);
        };
    };
}

/// Creates this instance's plugin from its JSON config.
pub fn configure<T, C: DeserializeOwned>(
    plugin: &OnceCell<T>,
    config: &str,
    new: impl FnOnce(C) -> Result<T, String>,
) -> Result<(), String> {
    initialize(plugin, || new(parse_config(config)?))
}

fn initialize<T>(plugin: &OnceCell<T>, create: impl FnOnce() -> Result<T, String>) -> Result<(), String> {
    // The host calls this first in every instance.
    if cfg!(target_family = "wasm") {
        crate::panic::install_hook();
    }
    plugin
        .set(create()?)
        .map_err(|_| "an instance can be configured only once".to_owned())
}

/// Reads a config or settings. An error starts with the path of its field.
pub(crate) fn parse_config<C: DeserializeOwned>(json: &str) -> Result<C, String> {
    let mut deserializer = serde_json::Deserializer::from_str(json);
    serde_path_to_error::deserialize(&mut deserializer).map_err(|error| {
        // Drop the position, because it refers to JSON that the host generated from `config`, not to the user's file.
        let located = error.inner().to_string();
        let message = located
            .rsplit_once(" at line ")
            .map_or(&*located, |(message, _)| message);

        let depth = error.path().iter().count();
        let names_its_field = depth == 1 && message.starts_with("unknown field");
        if depth == 0 || names_its_field {
            message.to_owned()
        } else {
            format!("{}: {message}", error.path())
        }
    })
}

pub fn auxiliary_file<T: AuxiliaryFileValidator>(
    plugin: &OnceCell<T>,
    request: auxiliary_file_validator::Request,
) -> Result<types::Report, types::PluginError> {
    let plugin = plugin.get().ok_or_else(unconfigured)?;
    let request = AuxiliaryFile {
        file: File::from_host(request.file),
        data_files: request.data_files.into_iter().map(File::from_host).collect(),
        now: request.now,
    };
    plugin.validate(&request).map(report).map_err(error)
}

pub fn rendered_output<T: RenderedOutputValidator>(
    plugin: &OnceCell<T>,
    request: rendered_output_validator::Request,
) -> Result<types::Report, types::PluginError> {
    let plugin = plugin.get().ok_or_else(unconfigured)?;
    let request = RenderedOutput {
        config: File::from_host(request.config),
        files: request.files.into_iter().map(File::from_host).collect(),
        now: request.now,
    };
    plugin.validate(&request).map(report).map_err(error)
}

pub fn declarations<T: TemplateFilters>() -> Vec<template_filters::Declaration> {
    T::FILTERS
        .iter()
        .map(|filter| template_filters::Declaration {
            name: filter.name().to_owned(),
            doc: filter.doc().to_owned(),
        })
        .collect()
}

pub fn call<T: TemplateFilters>(
    plugin: &OnceCell<T>,
    name: &str,
    value: String,
    positional: Vec<String>,
    named: Vec<(String, String)>,
) -> Result<String, template_filters::FilterError> {
    let Some(plugin) = plugin.get() else {
        return Err(template_filters::FilterError::Failed(unconfigured().message));
    };
    let run = || -> Result<String, FilterError> {
        let positional = positional.into_iter().map(json).collect::<Result<_, _>>()?;
        let named = named
            .into_iter()
            .map(|(name, text)| Ok((name, json(text)?)))
            .collect::<Result<_, FilterError>>()?;
        let arguments = Arguments::new(positional, named);
        match find::<T>(name)? {
            Apply::Value(apply) => text(&apply(plugin, json(value)?, arguments)?).map_err(FilterError::Failed),
            Apply::Text(apply) => apply(plugin, &value, arguments),
        }
    };
    run().map_err(|error| match error {
        FilterError::Refused(message) => template_filters::FilterError::Refused(message),
        FilterError::Failed(message) => template_filters::FilterError::Failed(message),
    })
}

pub(crate) fn apply<T: TemplateFilters>(
    plugin: &T,
    name: &str,
    value: Value,
    arguments: Arguments,
) -> Result<Value, FilterError> {
    match find::<T>(name)? {
        Apply::Value(apply) => apply(plugin, value, arguments),
        Apply::Text(apply) => serde_json::from_str(&apply(plugin, &value.to_string(), arguments)?)
            .map_err(|error| FilterError::failed(format!("the result is not valid JSON: {error}"))),
    }
}

fn find<T: TemplateFilters>(name: &str) -> Result<&'static Apply<T>, FilterError> {
    let filter = T::FILTERS.iter().find(|filter| filter.name() == name);
    filter
        .map(|filter| &filter.apply)
        .ok_or_else(|| FilterError::failed(format!("unknown filter `{name}`")))
}

/// Serializes a result. Most are short, and a larger buffer would cost an extra allocator call to shrink it.
fn text(value: &Value) -> Result<String, String> {
    let mut json = Vec::with_capacity(16);
    serde_json::to_writer(&mut json, value)
        .map_err(|error| format!("failed to serialize the result as JSON: {error}"))?;
    String::from_utf8(json).map_err(|error| format!("the result is not valid UTF-8: {error}"))
}

/// Parses an argument. Most are strings without escapes, whose quotes can be stripped in place.
fn json(mut text: String) -> Result<Value, FilterError> {
    if is_plain_string(text.as_bytes()) {
        text.pop();
        text.remove(0);
        return Ok(Value::String(text));
    }
    serde_json::from_str(&text).map_err(|error| FilterError::failed(format!("an argument is not valid JSON: {error}")))
}

/// Returns whether `text` is a JSON string without escapes. False negatives are allowed.
fn is_plain_string(text: &[u8]) -> bool {
    matches!(text, [b'"', inner @ .., b'"'] if !inner.iter().any(|&byte| matches!(byte, b'"' | b'\\' | ..b' ')))
}

fn report(report: Report) -> types::Report {
    let verdict = match report.verdict() {
        Verdict::Valid => types::Verdict::Valid,
        Verdict::Warning => types::Verdict::Warning,
        Verdict::Error => types::Verdict::Error,
    };
    let (warnings, errors) = report.into_findings();
    let findings = |findings: Vec<Finding>| findings.into_iter().map(finding).collect();
    types::Report {
        verdict,
        warnings: findings(warnings),
        errors: findings(errors),
    }
}

fn finding(
    Finding {
        path,
        line,
        column,
        message,
    }: Finding,
) -> types::Finding {
    types::Finding {
        path,
        line,
        column,
        message,
    }
}

fn error(error: PluginError) -> types::PluginError {
    types::PluginError {
        message: error.message().to_owned(),
    }
}

fn unconfigured() -> types::PluginError {
    types::PluginError {
        message: "the plugin was called before it was configured".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn serializes_results_as_json() {
        for value in [
            Value::Null,
            4.into(),
            "ä\"\n".into(),
            "x".repeat(100).into(),
            vec![1, 2].into(),
        ] {
            assert_eq!(text(&value), Ok(value.to_string()));
        }
    }

    #[test]
    fn parses_arguments_as_json() {
        for text in [
            "\"\"",
            "\"10.0.0.1\"",
            "\"ä/ \"",
            r#""a\"b\u0041""#,
            "5",
            " \"a\" ",
            "[\"a\"]",
            "null",
        ] {
            assert_eq!(
                json(text.to_owned()),
                Ok(serde_json::from_str(text).unwrap_or_default()),
                "{text}"
            );
        }
        for text in ["", "\"", "\"a", "\"a\"b\"", "\"\n\"", r#""\""#, "a"] {
            assert!(json(text.to_owned()).is_err(), "{text}");
        }
    }
}
