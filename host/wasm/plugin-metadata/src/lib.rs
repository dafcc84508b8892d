//! What a module says about itself. It is in custom sections, so the module's digest covers it.
//!
//! All of it is untrusted. It grants nothing, and each text is made printable when it is read.

mod grants;
mod schema;
#[cfg(test)]
mod tests;

use haptic_api::{PluginLimits, PluginRequest, RouteListVersion};
use haptic_plugin_host::{CONFIG_VIEW_SECTION, Limits, printable, rule_set};
use haptic_wasm_engine::sections;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Map, Value};
use thiserror::Error;

pub use self::{grants::missing_grants, schema::Schema};

// The names of `wasm-tools metadata`.
const DESCRIPTION: &str = "description";
const VERSION: &str = "version";
const LICENSES: &str = "licenses";
const SOURCE: &str = "source";

const README: &str = "haptic.readme";
const CONFIG_SCHEMA: &str = "haptic.config-schema";
const SETTINGS_SCHEMA: &str = "haptic.settings-schema";
const MANIFEST: &str = "haptic.manifest";

const MAX_LINE_BYTES: usize = 1024;
const MAX_SECTION_BYTES: usize = 256 << 10;

/// The description of a module. Each part is optional.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Metadata {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// An SPDX expression.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub license: Option<String>,
    /// The URL of the source code.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub readme: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config_schema: Option<Schema>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settings_schema: Option<Schema>,
    /// Whether a rendered-output validator gets the view of haproxy.cfg.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub config_view: bool,
    #[serde(flatten)]
    pub manifest: EmbeddedManifest,
}

/// The fields of `plugin.yaml` that a consumer needs. Those of a newer haptic are ignored.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct EmbeddedManifest {
    /// The defaults for its HAProxyPlugin.
    #[serde(skip_serializing_if = "PluginLimits::is_empty")]
    pub limits: PluginLimits,
    /// A config that the plugin accepts. It is an example, and never applied.
    #[serde(skip_serializing_if = "Map::is_empty")]
    pub config: Map<String, Value>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub pure: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub routes: Option<RouteListVersion>,
    /// The grants that a request handler needs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<PluginRequest>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<RuleDescription>,
}

/// A rule that a validator reports, and that modes and exceptions can name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleDescription {
    pub name: String,
    pub description: String,
}

#[derive(Debug, Error)]
#[error("the module's section `{section}` is invalid: {cause}")]
pub struct InvalidMetadata {
    section: &'static str,
    cause: String,
}

/// Returns the limits of a call, with haptic's defaults for those that are not set.
pub fn call_limits(limits: PluginLimits) -> Limits {
    Limits {
        timeout: limits.timeout().get(),
        memory_bytes: limits.memory().get(),
        output_bytes: limits.output_bytes().get(),
        ..Limits::default()
    }
}

/// Creates the module of a rule set from the text of its rules.
pub fn rule_set_module(rules: &str) -> Vec<u8> {
    let mut module = sections::EMPTY_COMPONENT.to_vec();
    sections::append_custom(&mut module, rule_set::SECTION, rules.as_bytes());
    module
}

// === impl Metadata ===

impl Metadata {
    /// Reads the description without compiling the module.
    pub fn read(module: &[u8]) -> Result<Self, InvalidMetadata> {
        let mut manifest: EmbeddedManifest = parse(module, MANIFEST, read_yaml)?.unwrap_or_default();
        manifest.rules.extend(rules_of_set(module)?);
        for rule in &mut manifest.rules {
            rule.name = printable_line(&rule.name);
            rule.description = printable_line(&rule.description);
        }

        let line =
            |name| sections::find_custom(module, name).map(|text| printable_line(&String::from_utf8_lossy(text)));
        Ok(Self {
            description: line(DESCRIPTION),
            version: line(VERSION),
            license: line(LICENSES),
            source: line(SOURCE),
            readme: parse(module, README, |text| {
                Ok(printable_text(&String::from_utf8_lossy(text)))
            })?,
            config_schema: parse(module, CONFIG_SCHEMA, Schema::parse)?,
            settings_schema: parse(module, SETTINGS_SCHEMA, Schema::parse)?,
            config_view: sections::find_custom(module, CONFIG_VIEW_SECTION).is_some(),
            manifest,
        })
    }

    /// Returns the module with this description in place of its own. A standard field that is not set here stays.
    pub fn embed(&self, module: &[u8]) -> Result<Vec<u8>, InvalidMetadata> {
        let standard = [
            (DESCRIPTION, self.description.clone()),
            (VERSION, self.version.clone()),
            (LICENSES, self.license.clone()),
            (SOURCE, self.source.clone()),
        ];
        let manifest = serde_norway::to_string(&self.manifest).expect("a manifest has only JSON values");
        let own = [
            (MANIFEST, Some(manifest)),
            (README, self.readme.clone()),
            (CONFIG_SCHEMA, self.config_schema.as_ref().map(Schema::to_string)),
            (SETTINGS_SCHEMA, self.settings_schema.as_ref().map(Schema::to_string)),
            (CONFIG_VIEW_SECTION, self.config_view.then(|| "v1".to_owned())),
        ];
        let standard = standard.into_iter().filter(|(_, text)| text.is_some());
        let replacements: Vec<_> = standard.chain(own).collect();

        let mut described = sections::retain(module, |section| {
            let name = section.as_custom().map(|(name, _)| name);
            replacements.iter().all(|(replaced, _)| Some(*replaced) != name)
        });
        for (name, text) in replacements {
            if let Some(text) = text {
                sections::append_custom(&mut described, name, text.as_bytes());
            }
        }

        // No consumer could read a section past the limit.
        Self::read(&described)?;
        Ok(described)
    }
}

fn parse<T>(
    module: &[u8],
    section: &'static str,
    read: impl FnOnce(&[u8]) -> Result<T, String>,
) -> Result<Option<T>, InvalidMetadata> {
    let Some(data) = sections::find_custom(module, section) else {
        return Ok(None);
    };

    let result = if data.len() > MAX_SECTION_BYTES {
        Err(format!("it exceeds the limit of {MAX_SECTION_BYTES} bytes"))
    } else {
        read(data)
    };
    result.map(Some).map_err(|cause| InvalidMetadata {
        section,
        cause: printable_line(&cause),
    })
}

fn read_yaml<T: DeserializeOwned>(text: &[u8]) -> Result<T, String> {
    haptic_util::yaml::decode(text).map_err(|error| error.to_string())
}

/// Describes the rules of a rule set by their messages.
fn rules_of_set(module: &[u8]) -> Result<Vec<RuleDescription>, InvalidMetadata> {
    let config = rule_set::read(module).map_err(|cause| InvalidMetadata {
        section: rule_set::SECTION,
        cause,
    })?;
    let config = Value::Object(config.unwrap_or_default());

    let mut rules = Vec::new();
    for list in ["rules", "configRules"] {
        for rule in config[list].as_array().into_iter().flatten() {
            let description = rule["message"].as_str().or(rule["expression"].as_str());
            rules.push(RuleDescription {
                name: rule["name"].as_str().unwrap_or_default().to_owned(),
                description: description.unwrap_or_default().to_owned(),
            });
        }
    }
    Ok(rules)
}

fn printable_line(text: &str) -> String {
    printable(text, MAX_LINE_BYTES)
}

/// Replaces each control character but line feeds and tabs.
pub fn printable_text(text: &str) -> String {
    let is_unsafe = |character: char| character.is_control() && !matches!(character, '\n' | '\t');
    text.replace("\r\n", "\n").replace(is_unsafe, "\u{fffd}")
}
