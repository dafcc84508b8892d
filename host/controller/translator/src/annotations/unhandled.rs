//! The annotations that no loaded library implements.

use crate::translation::{
    Detail, Finding, Query, Reason, Result, Translation, annotation_field, controller_key_name,
    policies::{POLICY_ANNOTATION, names_a_check, names_a_policy},
    to_text,
};
use route_model::regex;
use serde_json::json;

use super::{basic, restricting::restricts_in_go_haptic};
use crate::options::{self, OptionMap};

const ALLOW_LISTS: [&str; 5] = [
    "whitelist-source-range",
    "allowlist-source-range",
    "whitelist",
    "allowlist",
    "allow-list",
];
/// The other keys of other controllers that restrict access.
const FOREIGN_ACCESS: [&str; 10] = [
    "denylist-source-range",
    "blacklist",
    "denylist",
    "deny-list",
    "auth-url",
    "auth-type",
    "auth-secret",
    "auth-tls-secret",
    "auth-tls-match-cn",
    "client-ca",
];

/// The unhandled keys by category.
#[derive(Default)]
struct UnhandledKeys {
    access: Vec<UnhandledKey>,
    /// Access annotations under a similar prefix. They close nothing, because a user's snippet may enforce them.
    misplaced: Vec<UnhandledKey>,
    foreign: Vec<UnhandledKey>,
    unknown: Vec<UnhandledKey>,
}

struct UnhandledKey {
    key: String,
    /// The key for a message, with a suggestion if it looks misspelt.
    label: String,
}

/// Reports the keys that neither the tables have `handled` nor another library. Returns whether the routes must be closed.
pub(crate) fn report(translation: &mut Translation, annotations: &OptionMap, handled: &[String]) -> Result<bool> {
    let claimed = translation.claimed_annotations()?;
    translation.spend_comparisons(annotations.len(), handled.len() + claimed.len())?;

    let mut found = UnhandledKeys::default();
    for key in annotations
        .keys()
        .filter(|key| !handled.contains(key) && !claimed.contains(key))
    {
        let text = annotations.get(key).map(to_text).unwrap_or_default();
        if let Some(name) = controller_key_name(key) {
            found.add_foreign(translation, key, name, text.trim(), annotations)?;
        } else if let Some(name) = key.strip_prefix("haptic.rs/").filter(|_| !basic::is_basic(key)) {
            found.add_native(translation, key, name, text.trim())?;
        } else if let Some(name) = name_under_similar_prefix(key) {
            found.add_misplaced(translation, key, name, text.trim())?;
        }
    }
    let closes = !found.access.is_empty() && translation.setting::<String>("unenforced_access_control")? != "serve";
    if let Some((keys, field)) = list(found.access) {
        let (state, remedy, setting) = if closes {
            (
                "closed with 403",
                "correct or remove the annotation, load a library that enforces it",
                "serve",
            )
        } else {
            (
                "open to everybody",
                "enforce access control in the application",
                "close",
            )
        };
        let message = format!("the routes are {state}, because no loaded library enforces {keys}");
        let hint = format!("{remedy}, or set extraContext.unenforced_access_control to {setting}");
        let reason = if closes {
            Reason::InvalidValue
        } else {
            Reason::RouteUnprotected
        };
        translation.warn(
            &Finding::warning(reason, message, &hint)
                .at(field)
                .with_detail(Detail::UnenforcedKeys)
                .error_if(closes),
        );
    }
    if let Some((keys, field)) = list(found.misplaced) {
        let hint = "correct the prefix; if your own snippet reads the key, list it in the hook `handled-annotations`";
        translation.warn(
            &Finding::invalid(format!("the routes are not protected by {keys}"), hint)
                .at(field)
                .with_detail(Detail::UnenforcedKeys),
        );
    }
    if let Some((keys, field)) = list(found.foreign) {
        let message = format!("annotations of another ingress controller have no effect: {keys}");
        let hint = "load the library for that controller, or remove them";
        translation.warn(
            &Finding::warning(Reason::TemplateWarning, message, hint)
                .at(field)
                .with_detail(Detail::ForeignKeys),
        );
    }
    if let Some((keys, field)) = list(found.unknown) {
        let hint = if native_names(translation)?.is_empty() {
            let names = basic::names().collect::<Vec<_>>().join(", ");
            format!("load the library annotations, or use one of haptic.rs/{names}")
        } else {
            "`haptic docs reference/annotations` lists the keys".to_owned()
        };
        translation.warn(
            &Finding::warning(
                Reason::InvalidValue,
                format!("unknown annotations have no effect: {keys}"),
                &hint,
            )
            .at(field)
            .with_detail(Detail::UnknownKeys),
        );
    }
    Ok(closes)
}

/// Returns the text that lists some keys, and the path of the first.
fn list(mut keys: Vec<UnhandledKey>) -> Option<(String, String)> {
    keys.sort_by_key(|key| key.label.to_ascii_lowercase());
    let field = annotation_field(&keys.first()?.key);
    let labels: Vec<_> = keys.into_iter().map(|key| key.label).collect();
    Some((labels.join(", "), field))
}

/// Returns the name in a key such as `haptic.io/allow-list`, `haptic/allow-list` or `haptic.rs.allow-list`.
fn name_under_similar_prefix(key: &str) -> Option<&str> {
    let prefix = regex!(r"^(?i:hap[tick]{2,4}\.rs[/.:_-]|haptic[.-]?[a-z]{0,3}/|rs\.haptic/)").find(key)?;
    (prefix.as_str() != "haptic.rs/").then(|| &key[prefix.end()..])
}

fn native_names(translation: &mut Translation) -> Result<Vec<String>> {
    translation.get(Query::setting_keys("annotation_vocabularies").field(&["haptic", "keys"]))
}

fn closest(translation: &mut Translation, name: &str, candidates: &[&str]) -> Result<Option<String>> {
    translation.get(Query::filter("closest_name", json!([name, candidates])))
}

impl UnhandledKey {
    fn new(key: &str, label: String) -> Self {
        Self {
            key: key.to_owned(),
            label,
        }
    }
}

impl UnhandledKeys {
    fn add_foreign(
        &mut self,
        translation: &mut Translation,
        key: &str,
        name: &str,
        text: &str,
        all: &OptionMap,
    ) -> Result<()> {
        let known = [&ALLOW_LISTS[..], &FOREIGN_ACCESS].concat();
        let has_network = |wanted| text.split(',').any(|network| network.trim() == wanted);
        let restricts = !text.is_empty()
            && match name {
                // cert-manager's solver allows every address.
                _ if ALLOW_LISTS.contains(&name) => !(has_network("0.0.0.0/0") && has_network("::/0")),
                "auth-tls-secret" | "auth-tls-verify-client" => {
                    all.get(&key.replace("auth-tls-secret", "auth-tls-verify-client")) != Some(&json!("off"))
                }
                "enable-global-auth" => ["true", "t", "1"].contains(&&*text.to_lowercase()),
                _ if name.ends_with("snippet") || name.starts_with("config-") => regex!(concat!(
                    r"(?:^|[\s;{}])(?:deny|internal|reject|tarpit|silent-drop|auth|auth_basic|auth_request\w*|",
                    r"ssl_verify_client|access_by_lua\w*|(?:return|status)\s+4\d\d)(?:[\s;{]|$)"
                ))
                .is_match(text),
                _ => name == "oauth" || FOREIGN_ACCESS.contains(&name) || restricts_in_go_haptic(key, text),
            };
        let may_be_misspelt = !restricts && !text.is_empty() && !known.contains(&name);
        if restricts {
            self.access.push(UnhandledKey::new(key, key.to_owned()));
        } else if may_be_misspelt && let Some(meant) = closest(translation, name, &known)? {
            let label = format!("{key} (did you mean {}?)", key.replace(name, &meant));
            self.access.push(UnhandledKey::new(key, label));
        } else {
            self.foreign.push(UnhandledKey::new(key, key.to_owned()));
        }
        Ok(())
    }

    /// Adds a key only if its name is one of haptic's. Others may belong to the user's own templates.
    fn add_misplaced(&mut self, translation: &mut Translation, key: &str, name: &str, text: &str) -> Result<()> {
        let label = format!("{key} (did you mean haptic.rs/{name}?)");
        if !text.is_empty() && (name == POLICY_ANNOTATION || options::restricts(name, &json!(text))) {
            self.misplaced.push(UnhandledKey::new(key, label));
        } else if basic::names().any(|known| known == name)
            || native_names(translation)?.iter().any(|known| known == name)
        {
            self.unknown.push(UnhandledKey::new(key, label));
        }
        Ok(())
    }

    fn add_native(&mut self, translation: &mut Translation, key: &str, name: &str, text: &str) -> Result<()> {
        let loaded = native_names(translation)?;
        let names: Vec<String> = options::restricting_options().chain(loaded).collect();
        let known: Vec<&str> = basic::names()
            .chain([POLICY_ANNOTATION])
            .chain(names.iter().map(String::as_str))
            .collect();
        let by_start = match name {
            _ if regex!("^(?:allow|white)-?list").is_match(name) => Some("allow-list"),
            _ if regex!("^(?:deny|black|block)-?list").is_match(name) => Some("deny-list"),
            "auth-secret" | "basic-auth" => Some("basic-auth-secret"),
            _ if names_a_policy(name) => Some(POLICY_ANNOTATION),
            _ => None,
        };
        let meant = closest(translation, name, &known)?.or(by_start.map(str::to_owned));
        let label = match &meant {
            Some(meant) if meant != name => format!("{key} (did you mean haptic.rs/{meant}?)"),
            _ => key.to_owned(),
        };
        let is_access =
            |name: &str| name == POLICY_ANNOTATION || names_a_check(name) || options::restricts(name, &json!(text));
        let restricts = !text.is_empty() && (names_a_check(name) || meant.as_deref().is_some_and(is_access));
        if restricts { &mut self.access } else { &mut self.unknown }.push(UnhandledKey::new(key, label));
        Ok(())
    }
}
