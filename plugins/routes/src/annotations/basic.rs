//! The annotations that the library `ingress` supports by itself.

use std::collections::BTreeMap;

use route_model::text;
use serde::Serialize;
use translation::{FIX_ANNOTATION, Finding, Reason, text_of};

use super::reader::matches_ascii;
use crate::options::OptionMap;

const PREFIX: &str = "haptic.rs/";
const BOOLEAN: &str = "true|false";
const NAME: &str = "[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?";
const TIME: &str = "[0-9]{1,9}(?:us|ms|s|m|h|d)?";
pub(crate) const DEFAULT_BALANCE: &str = "roundrobin";

/// The fields of `state.policy`, with their annotations and patterns.
const POLICY: [(&str, &str, &str); 7] = [
    ("redirect", "https-redirect", BOOLEAN),
    ("hsts", "hsts", "false|max-age=[0-9]{1,10}(?:; ?includeSubDomains)?(?:; ?preload)?"),
    ("protocol", "backend-protocol", "http|https|h2c|h2|grpc|grpcs"),
    ("ca", "backend-ca-secret", NAME),
    ("client", "backend-client-secret", NAME),
    ("server_name", "backend-server-name", NAME),
    ("passthrough", "tls-passthrough", BOOLEAN),
];
const BACKEND: [&str; 6] =
    ["load-balance", "timeout-server", "timeout-connect", "request-header", "backend-snippet", "check"];

#[derive(Default, Serialize)]
pub(crate) struct Basic {
    /// The redirect, HSTS, passthrough and the protocol.
    pub(crate) policy: BTreeMap<&'static str, String>,
    pub(crate) policy_error: Option<String>,
    /// The other settings of the backends.
    pub(crate) balance: String,
    pub(crate) timeouts: Vec<(&'static str, String)>,
    pub(crate) warnings: Vec<Finding>,
    pub(crate) error: Option<String>,
    /// The hint for both errors.
    pub(crate) hint: &'static str,
}

/// Returns the names of the annotations, without their prefix.
pub(crate) fn names<'a>() -> impl Iterator<Item = &'a str> {
    BACKEND.into_iter().chain(POLICY.map(|(_, name, _)| name))
}

pub(crate) fn is_basic(key: &str) -> bool {
    key.strip_prefix(PREFIX).is_some_and(|name| names().any(|known| known == name))
}

/// Returns the option for a field of `state.policy`.
pub(crate) fn option_of(field: &str) -> Option<&'static str> {
    POLICY.iter().find(|(known, ..)| *known == field).map(|(_, option, _)| *option)
}

pub(crate) fn read(annotations: OptionMap) -> Basic {
    of(&annotations)
}

pub(crate) fn of(annotations: &OptionMap) -> Basic {
    let given = |name: &str| annotations.get(&[PREFIX, name].concat()).filter(|it| !it.is_null()).map(text_of);
    let mut basic = Basic { balance: DEFAULT_BALANCE.to_owned(), hint: FIX_ANNOTATION, ..Basic::default() };
    for (field, name, pattern) in POLICY {
        let Some(text) = given(name) else { continue };
        match checked(name, if pattern == BOOLEAN { text.trim().to_lowercase() } else { text }, pattern) {
            Ok(text) if field == "passthrough" && text != "true" => {}
            Ok(text) => basic.policy.extend([(field, text)]),
            Err(error) => basic.policy_error = basic.policy_error.or(Some(error)),
        }
    }
    basic.error = basic.read_backend(given).err();
    basic
}

impl Basic {
    fn read_backend(&mut self, given: impl Fn(&str) -> Option<String>) -> Result<(), String> {
        if let Some(text) = given("load-balance") {
            self.balance = checked("load-balance", text, "roundrobin|leastconn|random|first|source|uri")?;
        }
        if given("check").is_some_and(|text| text != "true" && text != "false") {
            let message = "annotation haptic.rs/check is neither true nor false and is read as false";
            self.warnings.push(Finding::warning(Reason::InvalidValue, message, "write true or false"));
        }
        for (kind, name) in [("server", "timeout-server"), ("connect", "timeout-connect")] {
            let Some(text) = given(name).filter(|text| !text.is_empty()) else { continue };
            let written = checked(name, text, TIME)?;
            let text = with_unit(name, &written);
            if text != written {
                let message = format!("annotation {PREFIX}{name} has no unit and is read as {text}");
                self.warnings.push(Finding::warning(Reason::InvalidValue, message, "add a unit: ms, s, m or h"));
            }
            self.timeouts.push((kind, text));
        }
        Ok(())
    }
}

/// Adds the unit to a timeout without one. HAProxy counts milliseconds and nginx seconds, so a response timeout below
/// 1000 is meant as seconds.
pub(crate) fn with_unit(name: &str, time: &str) -> String {
    match time.parse::<u64>() {
        Ok(number) if name == "timeout-server" && number < 1000 => format!("{time}s"),
        Ok(_) => format!("{time}ms"),
        Err(_) => time.to_owned(),
    }
}

fn checked(name: &str, value: String, pattern: &str) -> Result<String, String> {
    let is_valid = match pattern {
        NAME => text::is_lower_word(&value, 1..=253, ".-") && value.trim_matches(['.', '-']) == value,
        words if !words.contains('(') => words.split('|').any(|word| word == value),
        _ => matches_ascii(&format!("^(?:{pattern})$"), &value) == Some(true),
    };
    is_valid.then_some(value).ok_or_else(|| format!("annotation {PREFIX}{name} is not valid: it must match {pattern}"))
}
