//! Adds what validators need to the routes: their merged options, and facts about their backends.

use route_model::{ListedFacts, OptionOrigin, RouteEntries, Target, text};
use route_options::{Inheritance, OptionName};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    backends::Backend,
    checks::CheckFamily,
    entries::EntryGroup,
    options::{HttpsRedirect, Options},
    platform::{self, Selection},
    policies::merge,
    services::{PortReference, ServiceSpec},
    translation::{Resource, Result, Setting, Translation},
};

const LISTS_ROUTES: Setting<bool> = Setting::new(haptic_model::LISTS_ROUTES_SETTING);
const LISTS_ORIGINS: Setting<bool> = Setting::new(ORIGINS_SETTING);

/// The private setting with which the facts of a listed route have the origin of each option.
pub const ORIGINS_SETTING: &str = "_lists_origins";

/// The size of one entry's value, well below HAProxy's limit for a line.
const ENTRY_BYTES: usize = 4096;
/// A longer list appears as its digest.
const MAX_ITEMS: usize = 256;

/// The options that one policy, object or setting contributes to a route.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct OptionSource {
    label: String,
    options: Options,
}

/// Returns `None` unless the origins are requested.
pub(crate) fn source(translation: &mut Translation, label: &str, options: &Options) -> Result<Option<OptionSource>> {
    Ok(LISTS_ORIGINS.value(translation)?.then(|| OptionSource {
        label: label.to_owned(),
        options: options.clone(),
    }))
}

/// Adds the origin of each effective option of one level. Later sources win.
pub(crate) fn add_origins(facts: &mut ListedFacts, effective: &Options, sources: &[OptionSource]) {
    if sources.is_empty() {
        return;
    }

    let given: Vec<_> = sources.iter().map(|source| values(&source.options)).collect();
    for (option, value) in values(effective) {
        let Some((field, _)) = option.listed_field() else {
            continue;
        };

        let mut setters = Vec::new();
        for (source, options) in sources.iter().zip(&given) {
            let own = options.iter().find(|(name, _)| *name == option);
            setters.extend(own.map(|(_, own)| (source.label.as_str(), own)));
        }
        facts.origins.push(OptionOrigin {
            field,
            origin: name_origin(option, &value, &setters),
            value: shortened(option.listed_value(value)),
        });
    }
}

fn name_origin(option: OptionName, value: &Value, setters: &[(&str, &Value)]) -> String {
    if let Some((label, _)) = setters.iter().rfind(|(_, own)| *own == value) {
        return (*label).to_owned();
    }

    let labels: Vec<_> = setters.iter().map(|(label, _)| *label).collect();
    let adds_up = matches!(option.inheritance(), Inheritance::Cumulative | Inheritance::Appended);
    match labels[..] {
        [] => "a library's default, a setting, or another object of the host".to_owned(),
        [.., last] if !adds_up => last.to_owned(),
        _ => labels.join(" and "),
    }
}

pub(crate) fn is_requested(translation: &mut Translation) -> Result<bool> {
    LISTS_ROUTES.value(translation)
}

/// Returns the facts of a route with these options, the outermost first.
pub(crate) fn from_options<'a>(
    translation: &mut Translation,
    levels: impl IntoIterator<Item = &'a Options>,
    fallback: Option<String>,
) -> Result<Box<ListedFacts>> {
    // The checks of the defaults apply to every route, although no route's options have them.
    let mut merged = platform::default_annotations(translation)?.only(|name| CheckFamily::for_option(name).is_some());
    for options in levels {
        merged.overlay(options.clone());
    }

    let mut facts = Box::new(ListedFacts {
        fallback,
        ..ListedFacts::default()
    });
    add_options(&mut facts, &merged);
    Ok(facts)
}

/// Returns the options of the checks that an Ingress keeps of the platform's defaults. Its own options lack them.
pub(crate) fn default_checks(translation: &mut Translation, selection: &Selection, own: &Options) -> Result<Options> {
    let mut defaults = selection.default_options(translation)?;
    merge::remove_replaced(&mut defaults, own);
    defaults.retain(|name| CheckFamily::for_option(name).is_some());
    Ok(defaults)
}

/// Returns the facts of a TCP or TLS route with these options, the outermost first.
pub(crate) fn from_connection<'a>(levels: impl IntoIterator<Item = &'a Options>) -> Box<ListedFacts> {
    let mut merged = Options::default();
    for options in levels {
        merged.overlay(options.clone());
    }

    let mut facts = Box::default();
    add_options(&mut facts, &merged);
    facts
}

/// Adds the options that the facts do not have yet.
pub(crate) fn add_options(facts: &mut ListedFacts, options: &Options) {
    for (option, value) in values(options) {
        if let Some((field, _)) = option.listed_field() {
            facts
                .options
                .entry(field)
                .or_insert_with(|| shortened(option.listed_value(value)));
        }
    }

    let protocol = facts.options.get("backendProtocol").and_then(Value::as_str);
    facts.is_verified = matches!(protocol, Some("https" | "h2" | "grpcs"))
        && facts.options.contains_key("backendCaSecret")
        && facts.options.get("backendSkipTlsVerify") != Some(&Value::Bool(true));
}

fn values(options: &Options) -> Vec<(OptionName, Value)> {
    let mut values = Vec::new();
    for (name, value) in options.to_map() {
        let listed = match OptionName::find(&name) {
            // Other controllers' snippets are stored in the form in which they are applied.
            Some(OptionName::ServerBlock) => (OptionName::NginxServerSnippet, Value::Null),
            Some(OptionName::LocationBlock) => (OptionName::NginxLocationSnippet, Value::Null),
            Some(OptionName::AuthBlock) => (OptionName::NginxAuthSnippet, Value::Null),
            Some(OptionName::BackendDirectives) if value != "" => (OptionName::BackendSnippet, Value::Null),
            Some(OptionName::HttpsRedirect) => (
                OptionName::HttpsRedirect,
                (options.https_redirect != Some(HttpsRedirect::Never)).into(),
            ),
            // These disable their limit.
            Some(OptionName::MaxBodySize | OptionName::ConnectionLimit | OptionName::BandwidthLimit) if value == 0 => {
                continue;
            }
            Some(option) => (option, value),
            None => continue,
        };
        values.push(listed);
    }
    values
}

fn shortened(value: Value) -> Value {
    if value.as_array().is_some_and(|items| items.len() > MAX_ITEMS) {
        return json!([format!("list:{}", text::digest(&value.to_string(), 32))]);
    }
    value
}

/// Adds the numbers of the ports that the backends of an Ingress refer to by name.
pub(crate) fn add_port_numbers(translation: &mut Translation, target: &mut Target, backends: &[Backend]) {
    for backend in backends {
        let PortReference::Name(name) = &backend.port else {
            continue;
        };
        // A Service that cannot be read fails its backend with a finding, and the other paths stay.
        let Ok(Some(service)) =
            translation.spec::<ServiceSpec>(Resource::Services, &[&backend.namespace, &backend.service])
        else {
            continue;
        };

        let port = service.ports.iter().find(|port| port.name == *name);
        if let Some(number) = port.and_then(|port| port.port.try_into().ok()) {
            target
                .listed
                .get_or_insert_default()
                .ports
                .insert(backend.name.clone(), number);
        }
    }
}

/// Returns the entries with the facts of a route's targets.
pub(crate) fn entries(facts: &[Option<Box<ListedFacts>>], route: &RouteEntries) -> Vec<EntryGroup> {
    if facts.iter().all(Option::is_none) {
        return Vec::new();
    }

    let encoded = text::encode(&json!(facts).to_string(), "{}[]:,/");
    // Two rules can have the same value with options that differ without an effect.
    let version = text::digest(&encoded, 8);

    let candidates = route.candidates.iter().filter(|candidate| candidate.order.is_none());
    let values = candidates.map(|candidate| &candidate.value).chain([&route.value]);
    let mut groups = Vec::new();
    for prefix in values
        .filter(|value| !value.is_empty())
        .map(|value| ListedFacts::key_prefix(value))
    {
        for (number, part) in encoded.as_bytes().chunks(ENTRY_BYTES).enumerate() {
            let key = format!("{prefix}{version}:{number:04}");
            groups.push(EntryGroup::single(
                ListedFacts::MAP,
                key,
                String::from_utf8_lossy(part).into_owned(),
            ));
        }
    }
    groups
}
