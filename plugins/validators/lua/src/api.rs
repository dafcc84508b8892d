//! Checks calls to HAProxy's Lua API: registrations with invalid arguments, and blocking calls.

use std::collections::BTreeMap;

use common::Findings;
use haptic_plugin_sdk::File;

use crate::{
    Config,
    parser::{Analysis, Call, StaticType},
    token::SourceLocation,
};

/// The members of the HAProxy and Lua library tables, as dumped by a script in HAProxy 3.0, 3.2 and 3.4.
const MEMBERS: &[(&str, &str)] = &[
    (
        "core",
        "Alert Debug Info Warning add_acl alert asctime_date backends concat crit debug del_acl del_map \
         disable_legacy_mailers done emerg err event_sub frontends get_info get_patref get_var http_date httpclient \
         imf_date info log match_addr msleep notice now parse_addr proxies queue register_action register_cli \
         register_converters register_fetches register_filter register_init register_service register_task \
         rfc850_date set_map set_nice silent sleep tcp thread tokenize use_native_mailers_config wait warning yield",
    ),
    (
        "os",
        "clock date difftime execute exit getenv remove rename setlocale time tmpname",
    ),
    (
        "io",
        "close flush input lines open output popen read stderr stdin stdout tmpfile type write",
    ),
    ("table", "concat insert move pack remove sort unpack"),
    (
        "string",
        "byte char dump find format gmatch gsub len lower match pack packsize rep reverse sub unpack upper",
    ),
    ("coroutine", "close create isyieldable resume running status wrap yield"),
    ("utf8", "char charpattern codepoint codes len offset"),
];

/// Calls that block the HAProxy thread.
const BLOCKING: &[(&str, &str, &str)] = &[
    ("os", "execute", "waits for another program"),
    ("io", "popen", "starts another program"),
    ("io", "read", "waits for standard input"),
    ("os", "exit", "terminates HAProxy"),
];

const ACTION_CONTEXTS: &[&str] = &["tcp-req", "tcp-res", "http-req", "http-res", "http-after-res"];
const SERVICE_MODES: &[&str] = &["tcp", "http"];

/// The expected type of a registration function's parameter.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Parameter {
    /// A string. HAProxy also accepts a number.
    Name,
    Contexts,
    Mode,
    Words,
    Usage,
    Class,
    Function,
}

/// The registration functions and their parameters.
const REGISTRATIONS: &[(&str, &[Parameter])] = &[
    (
        "register_action",
        &[Parameter::Name, Parameter::Contexts, Parameter::Function],
    ),
    (
        "register_service",
        &[Parameter::Name, Parameter::Mode, Parameter::Function],
    ),
    ("register_fetches", &[Parameter::Name, Parameter::Function]),
    ("register_converters", &[Parameter::Name, Parameter::Function]),
    (
        "register_cli",
        &[Parameter::Words, Parameter::Usage, Parameter::Function],
    ),
    (
        "register_filter",
        &[Parameter::Name, Parameter::Class, Parameter::Function],
    ),
    ("register_task", &[Parameter::Function]),
    ("register_init", &[Parameter::Function]),
];

/// Returns `false` only if `base` is in [`MEMBERS`] and lacks `member`. Other tables may have any member.
pub(crate) fn has_member(base: &[u8], member: &[u8]) -> bool {
    MEMBERS
        .iter()
        .find(|(table, _)| table.as_bytes() == base)
        .is_none_or(|(_, members)| members.split(' ').any(|known| known.as_bytes() == member))
}

pub(crate) fn blocking_calls() -> impl Iterator<Item = String> {
    BLOCKING.iter().map(|(table, name, _)| format!("{table}.{name}"))
}

pub(crate) fn is_blocking(call: &str) -> bool {
    blocking_calls().any(|known| known == call)
}

/// Reports invalid registrations and blocking calls.
pub(crate) fn check(config: &Config, file: &File, analysis: &Analysis<'_>, findings: &mut Findings) {
    let mut seen = BTreeMap::new();
    for call in &analysis.calls {
        if analysis.defined.contains_key(call.path.base) {
            continue;
        }
        let Some(member) = call.path.member.and_then(|member| std::str::from_utf8(member).ok()) else {
            continue;
        };
        if call.path.base == b"core" {
            if let Some((name, parameters)) = REGISTRATIONS.iter().find(|(name, _)| *name == member) {
                check_arguments(file, name, parameters, call, findings);
                check_duplicate(file, name, call, &mut seen, findings);
            }
            continue;
        }
        let blocking = BLOCKING
            .iter()
            .find(|(table, name, _)| table.as_bytes() == call.path.base && *name == member);
        if let Some((table, name, effect)) = blocking
            && !config.allow_blocking.contains(&format!("{table}.{name}"))
        {
            let when = if call.in_function {
                "and blocks all requests on the thread"
            } else {
                "every time the configuration is loaded or checked"
            };
            let message = format!("`{table}.{name}` {effect} {when}; remove the call, or list it in `allowBlocking`");
            findings.warn(call.location.position(file), message);
        }
    }
}

fn check_arguments(file: &File, name: &str, parameters: &[Parameter], call: &Call<'_>, findings: &mut Findings) {
    // The last argument may expand to several values.
    let open = call
        .arguments
        .last()
        .is_some_and(|(shape, _)| *shape == StaticType::Many);
    if call.arguments.len() < parameters.len() && !open {
        let missing = parameters[call.arguments.len()].description();
        let message = format!("`core.{name}` requires another argument: {missing}");
        findings.error(call.location.position(file), message);
    }
    for (parameter, (shape, location)) in parameters.iter().zip(&call.arguments) {
        if !parameter.accepts(shape) {
            let message = format!("`core.{name}` expects {} here", parameter.description());
            findings.error(location.position(file), message);
        }
        match (parameter, shape) {
            (Parameter::Contexts, StaticType::Table(items)) if items.is_empty() => {
                let message = format!(
                    "the action is not registered for any context; use e.g. `{{\"{}\"}}`",
                    ACTION_CONTEXTS[2]
                );
                findings.warn(location.position(file), message);
            }
            (Parameter::Contexts, StaticType::Table(items)) => {
                for item in items {
                    check_known_name(file, "context", item, ACTION_CONTEXTS, *location, findings);
                }
            }
            (Parameter::Mode, mode) => check_known_name(file, "mode", mode, SERVICE_MODES, *location, findings),
            _ => {}
        }
    }
}

fn check_known_name(
    file: &File,
    description: &str,
    shape: &StaticType<'_>,
    known: &[&str],
    location: SourceLocation,
    findings: &mut Findings,
) {
    if let StaticType::Text(text) = shape
        && !known.iter().any(|known| known.as_bytes() == *text)
    {
        let text = String::from_utf8_lossy(text);
        let message = format!(
            "unknown {description} `{text}`; expected one of `{}`",
            known.join("`, `")
        );
        findings.error(location.position(file), message);
    }
}

/// Reports duplicate registrations. HAProxy keeps the first and only warns, so it is easy to edit the wrong one.
fn check_duplicate<'a>(
    file: &File,
    name: &'static str,
    call: &Call<'a>,
    seen: &mut BTreeMap<(&'static str, &'a [u8], Vec<u8>), u32>,
    findings: &mut Findings,
) {
    let Some((StaticType::Text(text), _)) = call.arguments.first() else {
        return;
    };
    let contexts: Vec<Vec<u8>> = match call.arguments.get(1) {
        Some((StaticType::Table(items), _)) if name == "register_action" => items
            .iter()
            .filter_map(|item| {
                if let StaticType::Text(text) = item {
                    Some(text.to_vec())
                } else {
                    None
                }
            })
            .collect(),
        _ => vec![Vec::new()],
    };
    for context in contexts {
        if let Some(line) = seen.get(&(name, text, context.clone())) {
            let text = String::from_utf8_lossy(text);
            let message = format!("`{text}` is already registered on line {line}; remove or rename one of them");
            findings.warn(call.location.position(file), message);
            return;
        }
        seen.insert((name, text, context), call.location.line);
    }
}

// === impl Parameter ===

impl Parameter {
    fn description(self) -> &'static str {
        match self {
            Self::Name => "a name string",
            Self::Contexts => "a table of contexts (e.g. `{\"http-req\"}`)",
            Self::Mode => "a mode (`\"tcp\"` or `\"http\"`)",
            Self::Words => "a table of command words",
            Self::Usage => "a usage string",
            Self::Class => "a filter class table",
            Self::Function => "a function",
        }
    }

    fn accepts(self, shape: &StaticType<'_>) -> bool {
        match shape {
            StaticType::Many | StaticType::Other => true,
            StaticType::Text(_) => matches!(self, Self::Name | Self::Mode | Self::Usage),
            StaticType::Number => matches!(self, Self::Name | Self::Usage),
            StaticType::Table(_) => matches!(self, Self::Contexts | Self::Words | Self::Class),
            StaticType::Function => self == Self::Function,
            StaticType::Nil | StaticType::Boolean => false,
        }
    }
}
