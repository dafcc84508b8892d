//! Reads the Secrets of a check, and declares it for the request host.

use route_model::Check;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::{
    secrets::{DataObject, DataSource},
    translation::{Collection, Resource, Result, Setting, Translation, parse},
};

/// Not empty if the request host runs any check.
const CHECKS: Collection<(String,), bool> = Collection::new("_request-checks");
/// Not empty if a login has a cookie domain.
const COOKIE_DOMAINS: Collection<(String,), bool> = Collection::new("_cookie-domains");

const REQUEST_CHECKS: Setting<CheckSettings> = Setting::new("request_checks");

/// The fields of a definition that the request host validates.
const HOST_FIELDS: [&str; 6] = ["tenant", "owner", "kind", "plugin", "settings", "on_failure"];

/// A name and a text, which only the request host gets.
type SecretEntry = [String; 2];
/// The entries, or why the check cannot be enforced.
type SecretEntries = std::result::Result<Vec<SecretEntry>, String>;

#[derive(Default, Deserialize)]
#[serde(default)]
struct CheckSettings {
    allowed_urls: Vec<String>,
}

/// The fields of a definition that select its Secrets and describe it to routes.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Definition {
    tenant: String,
    kind: String,
    plugin: Option<String>,
    on_failure: Option<String>,
    ca_config_map: Option<String>,
    secret: Option<SecretKeys>,
    other_secrets: Option<Vec<SecretKeys>>,
}

#[derive(Deserialize)]
struct SecretKeys {
    name: String,
    #[serde(default)]
    keys: Vec<String>,
    #[serde(default)]
    optional_keys: Vec<String>,
}

/// The settings of a valid built-in check that its routes need.
#[derive(Default, Deserialize)]
#[serde(default)]
struct LoginSettings {
    /// Each header with its claim.
    claim_headers: Option<Vec<(String, Value)>>,
    bearer: Option<Box<Self>>,
    id_token_header: Option<String>,
    cookie_domain: Option<String>,
}

/// Returns the route model's check, or why there is none.
pub(crate) fn declare(translation: &mut Translation, given: &Value) -> Result<std::result::Result<Check, String>> {
    let definition: Definition = match parse(given) {
        Ok(definition) => definition,
        Err(problem) => return Ok(Err(problem)),
    };
    let secrets = match definition.read_secrets(translation)? {
        Ok(secrets) => secrets,
        Err(problem) => return Ok(Err(problem)),
    };

    let fields = HOST_FIELDS
        .iter()
        .filter_map(|name| Some(((*name).to_owned(), given.get(name)?.clone())));
    let mut description = Value::Object(fields.collect::<Map<_, _>>());
    description["secrets"] = json!(secrets);
    description["allowed_urls"] = json!(REQUEST_CHECKS.get(translation)?.allowed_urls);
    // The check's ID must not depend on the order of the settings.
    description.sort_all_objects();
    let declared = match translation.host.request_check(description)? {
        Ok(declared) => declared,
        Err(problem) => return Ok(Err(problem)),
    };

    let settings = match given.get("settings") {
        Some(settings) if definition.kind != "plugin" && !settings.is_null() => parse(settings)?,
        _ => LoginSettings::default(),
    };
    CHECKS.insert(translation, ("all",));
    if settings.cookie_domain.as_ref().is_some_and(|domain| !domain.is_empty()) {
        COOKIE_DOMAINS.insert(translation, ("all",));
    }

    Ok(Ok(Check {
        id: declared.id,
        name: definition.name(&settings),
        reads_body: declared.body_bytes > 0,
        body_bytes: declared.body_bytes.into(),
        accepts_partial_body: declared.accepts_partial_body,
        sees_responses: declared.sees_responses,
        is_optional: definition.on_failure.as_deref() == Some("allow"),
        headers: settings.identity_headers(),
    }))
}

/// The check's ID is a published digest of the entries. With the UID, it cannot confirm a guess of a weak Secret.
fn uid_entry(reference: &str, object: &DataObject) -> Option<SecretEntry> {
    Some([format!("{reference}/:uid"), object.uid()?.to_owned()])
}

// === impl Definition ===

impl Definition {
    fn name(&self, settings: &LoginSettings) -> String {
        if self.kind == "plugin" {
            format!("plugin:{}", self.plugin.as_deref().unwrap_or_default())
        } else if settings.bearer.is_some() {
            "jwt-or-oidc".to_owned()
        } else {
            self.kind.clone()
        }
    }

    fn read_secrets(&self, translation: &mut Translation) -> Result<SecretEntries> {
        if let Some(plugin) = self.plugin.as_ref().filter(|plugin| !plugin.is_empty()) {
            return self.read_granted(translation, plugin).map(Ok);
        }

        let mut parts = Vec::new();
        for wanted in self.secret.iter().chain(self.other_secrets.iter().flatten()) {
            parts.push(self.read_keys(translation, Resource::Secrets, wanted)?);
        }
        if let Some(name) = self.ca_config_map.as_ref().filter(|name| !name.is_empty()) {
            parts.push(self.read_authority(translation, name)?);
        }
        Ok(parts
            .into_iter()
            .collect::<std::result::Result<Vec<_>, _>>()
            .map(|parts| parts.concat()))
    }

    /// Returns all entries of the plugin's Secrets that exist, as `REFERENCE/KEY`. Bytes that are not text stay encoded.
    fn read_granted(&self, translation: &mut Translation, plugin: &str) -> Result<Vec<SecretEntry>> {
        let mut entries = Vec::new();
        for reference in translation.host.granted_secrets(plugin)? {
            let Some(secret) = self.source(Resource::Secrets, &reference).read(translation)? else {
                continue;
            };

            for (key, stored) in secret.stored_values() {
                entries.push(match secret.valid_text(key) {
                    Some(text) => [format!("{reference}/{key}"), text],
                    None => [format!("{reference}/{key}:base64"), stored.to_owned()],
                });
            }
            entries.extend(uid_entry(&reference, &secret));
        }
        Ok(entries)
    }

    fn read_authority(&self, translation: &mut Translation, name: &str) -> Result<SecretEntries> {
        if !translation.is_watched(Resource::ConfigMaps)? {
            let problem = "ConfigMaps are not watched; load the library gateway, or use issuer-ca-secret";
            return Ok(Err(problem.to_owned()));
        }

        let wanted = SecretKeys {
            name: name.to_owned(),
            keys: vec!["ca.crt".to_owned()],
            optional_keys: Vec::new(),
        };
        self.read_keys(translation, Resource::ConfigMaps, &wanted)
    }

    fn read_keys(
        &self,
        translation: &mut Translation,
        resource: Resource,
        wanted: &SecretKeys,
    ) -> Result<SecretEntries> {
        let source = self.source(resource, &wanted.name);
        let Some(object) = source.read(translation)? else {
            return Ok(Err(format!("the {} is missing", source.label())));
        };

        let stored = object.stored_values();
        let optional = wanted
            .optional_keys
            .iter()
            .filter(|key| stored.contains_key(key.as_str()));
        let mut entries = Vec::new();
        for key in wanted.keys.iter().chain(optional) {
            let Some(text) = object.valid_text(key).filter(|text| !text.is_empty()) else {
                return Ok(Err(format!("the {} has no text under the key `{key}`", source.label())));
            };
            entries.push([key.clone(), text]);
        }
        entries.extend(uid_entry(&wanted.name, &object));
        Ok(Ok(entries))
    }

    fn source(&self, resource: Resource, reference: &str) -> DataSource {
        let (namespace, name) = reference.split_once('/').unwrap_or((&self.tenant, reference));
        DataSource(resource, namespace.to_owned(), name.to_owned())
    }
}

// === impl LoginSettings ===

impl LoginSettings {
    /// Returns the request headers that carry the verified identity.
    fn identity_headers(self) -> Vec<String> {
        let bearer = self.bearer.and_then(|bearer| bearer.claim_headers);
        let claims = self.claim_headers.into_iter().chain(bearer).flatten();
        let token = self
            .id_token_header
            .filter(|name| !name.is_empty() && !name.eq_ignore_ascii_case("authorization"));
        claims.map(|(header, _)| header).chain(token).collect()
    }
}
