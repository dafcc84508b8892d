//! The annotations that the library `ingress` supports by itself.

use std::collections::BTreeMap;

use crate::translation::{FIX_ANNOTATION, Finding, Reason, to_text};
use route_model::text;

use super::{
    invalid,
    reader::{excerpt, matches_ascii},
    spellings,
};
use crate::options::OptionMap;

const PREFIX: &str = "haptic.rs/";
const BOOLEAN: &str = "true|false";
const NAME: &str = "[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?";
const TIME: &str = "[0-9]{1,9}(?:us|ms|s|m|h|d)?";
/// The annotations whose invalid values only get a finding. An invalid value of any other fails the Ingress,
/// because those decide how a backend is reached and trusted.
const DISPENSABLE: [&str; 5] = [
    "https-redirect",
    "hsts",
    "load-balance",
    "timeout-server",
    "timeout-connect",
];
pub(crate) const DEFAULT_BALANCE: &str = "roundrobin";

/// The fields of [`BasicSettings::policy`], with their annotations and patterns.
const POLICY: [(&str, &str, &str); 8] = [
    ("redirect", "https-redirect", BOOLEAN),
    (
        "hsts",
        "hsts",
        "false|max-age=[0-9]{1,10}(?:; ?includeSubDomains)?(?:; ?preload)?",
    ),
    ("protocol", "backend-protocol", "http|https|h2c|h2|grpc|grpcs"),
    ("ca", "backend-ca-secret", NAME),
    ("client", "backend-client-secret", NAME),
    ("server_name", "backend-server-name", NAME),
    ("skip_verify", "backend-skip-tls-verify", BOOLEAN),
    ("passthrough", "tls-passthrough", BOOLEAN),
];
const BACKEND: [&str; 6] = [
    "load-balance",
    "timeout-server",
    "timeout-connect",
    "request-header",
    "backend-snippet",
    "check",
];

#[derive(Default)]
pub(crate) struct BasicSettings {
    /// The redirect, HSTS, passthrough and the protocol.
    pub(crate) policy: BTreeMap<&'static str, String>,
    /// Why the Ingress cannot be served.
    pub(crate) policy_error: Option<Finding>,
    /// The other settings of the backends.
    pub(crate) balance: String,
    pub(crate) timeouts: Vec<(&'static str, String)>,
    pub(crate) has_check: bool,
    pub(crate) warnings: Vec<Finding>,
}

/// Returns the names of the annotations, without their prefix.
pub(crate) fn names<'a>() -> impl Iterator<Item = &'a str> {
    BACKEND.into_iter().chain(POLICY.map(|(_, name, _)| name))
}

pub(crate) fn is_basic(key: &str) -> bool {
    key.strip_prefix(PREFIX)
        .is_some_and(|name| names().any(|known| known == name))
}

pub(crate) fn parse(annotations: &OptionMap) -> BasicSettings {
    let written = |name: &str| {
        annotations
            .get(&[PREFIX, name].concat())
            .filter(|value| !value.is_null())
            .map(to_text)
    };
    let given = |name: &str| written(name).map(|text| spellings::plain(name, &text));
    let mut basic = BasicSettings {
        balance: DEFAULT_BALANCE.to_owned(),
        ..BasicSettings::default()
    };
    for (field, name, pattern) in POLICY {
        let text = given(name).and_then(|text| basic.checked(name, text, pattern));
        basic.policy.extend(
            text.filter(|text| field != "passthrough" || text == "true")
                .map(|text| (field, text)),
        );
    }
    basic.read_backend(given);
    basic
}

impl BasicSettings {
    /// Returns the value that applies. For an invalid one, records a finding for a key in `DISPENSABLE`, or else
    /// `policy_error`.
    fn checked(&mut self, name: &str, value: String, pattern: &str) -> Option<String> {
        if is_valid(&value, pattern) {
            return Some(value);
        }
        let expected = match pattern {
            NAME => "a name in lower case".to_owned(),
            TIME => "a duration such as 30s".to_owned(),
            _ if name == "hsts" => "false, or a header value such as `max-age=31536000; includeSubDomains`".to_owned(),
            words => format!("one of {}", words.replace('|', ", ")),
        };
        let message = format!(
            "annotation {PREFIX}{name} is not valid: `{}`; expected {expected}",
            excerpt(&value)
        );
        let finding = Finding::invalid(message, FIX_ANNOTATION).at_annotation(&format!("{PREFIX}{name}"));
        if DISPENSABLE.contains(&name) {
            self.warnings.push(finding);
        } else {
            self.policy_error.get_or_insert(finding);
        }
        invalid::counts_as_true(name, &value).then(|| true.to_string())
    }

    fn read_backend(&mut self, given: impl Fn(&str) -> Option<String>) {
        let balance = given("load-balance");
        let balance =
            balance.and_then(|text| self.checked("load-balance", text, "roundrobin|leastconn|random|first|source|uri"));
        self.balance = balance.unwrap_or(DEFAULT_BALANCE.to_owned());
        self.has_check = given("check").is_some_and(|text| text == "true");
        if given("check").is_some_and(|text| text != "true" && text != "false") {
            let message = "annotation haptic.rs/check is neither true nor false and is read as false";
            self.warnings.push(
                Finding::warning(Reason::InvalidValue, message, "write true or false").at_annotation("haptic.rs/check"),
            );
        }
        for (kind, name) in [("server", "timeout-server"), ("connect", "timeout-connect")] {
            let Some(text) = given(name).filter(|text| !text.is_empty()) else {
                continue;
            };
            let Some(written) = self.checked(name, text, TIME) else {
                continue;
            };
            let text = with_unit(name, &written);
            if text != written {
                let message = format!("annotation {PREFIX}{name} has no unit and is read as {text}");
                self.warnings.push(
                    Finding::warning(Reason::InvalidValue, message, "add a unit: ms, s, m or h")
                        .at_annotation(&format!("{PREFIX}{name}")),
                );
            }
            self.timeouts.push((kind, text));
        }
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

fn is_valid(value: &str, pattern: &str) -> bool {
    match pattern {
        NAME => text::is_lower_word(value, 1..=253, ".-") && value.trim_matches(['.', '-']) == value,
        words if !words.contains('(') => words.split('|').any(|word| word == value),
        _ => matches_ascii(&format!("^(?:{pattern})$"), value) == Some(true),
    }
}
