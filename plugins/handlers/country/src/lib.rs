//! Allows or denies clients by their country in a MaxMind DB file, and tells the backend the country.

mod code;
mod database;
#[cfg(test)]
mod tests;
mod value;

use exemptions::{Exemptions, is_acme_challenge};
use haptic_plugin_sdk::{
    Decision, Edits, HeaderEdit, NoConfig, PluginError, Request, RequestHandler, Response, count, set_log_field,
};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::{code::CountryCode, database::Database};

pub struct Country {
    allow: Option<Vec<CountryCode>>,
    deny: Vec<CountryCode>,
    header: String,
    exempt: Exemptions,
    /// The first request opens it, because no grant works before.
    database: Option<Database>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct CountrySettings {
    /// The codes of the only countries that are allowed.
    allow: Option<Vec<String>>,
    /// The codes of the countries that are denied.
    deny: Vec<String>,
    /// The header in which the backend gets the code.
    header: String,
    exempt: Exemptions,
}

haptic_plugin_sdk::export! { request: Country }
haptic_plugin_sdk::schemas! { config: NoConfig, settings: CountrySettings }

impl Default for CountrySettings {
    fn default() -> Self {
        Self {
            allow: None,
            deny: Vec::new(),
            header: "x-country".to_owned(),
            exempt: Exemptions::default(),
        }
    }
}

impl RequestHandler for Country {
    type Config = NoConfig;
    type Settings = CountrySettings;

    fn new(
        _: NoConfig,
        CountrySettings {
            allow,
            deny,
            header,
            exempt,
        }: CountrySettings,
    ) -> Result<Self, String> {
        if allow.is_some() && !deny.is_empty() {
            return Err("set either `allow` or `deny`".to_owned());
        }
        if header.is_empty() || !header.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
            return Err("`header` must be the name of a header, such as `x-country`".to_owned());
        }
        let parse = |codes: Vec<String>| {
            codes
                .iter()
                .map(|code| CountryCode::parse(code))
                .collect::<Result<Vec<_>, _>>()
        };
        Ok(Self {
            allow: allow.map(parse).transpose()?,
            deny: parse(deny)?,
            header,
            exempt,
            database: None,
        })
    }

    fn handle(&mut self, request: &Request) -> Result<Decision, PluginError> {
        let database = match &mut self.database {
            Some(database) => database,
            unopened => unopened.insert(Database::open()?),
        };
        let country = database.find_country(request.client)?;
        let is_admitted =
            self.allow.as_ref().is_none_or(|allowed| allowed.contains(&country)) && !self.deny.contains(&country);
        // A CA validates from several countries.
        let is_allowed = is_admitted || self.exempt.covers(request) || is_acme_challenge(request);
        let code = country.as_str();
        // The grants for both are optional.
        let _ = (
            set_log_field("country", code),
            count(if is_allowed { "allowed" } else { "denied" }, code, 1),
        );
        Ok(if is_allowed {
            Edits {
                request: vec![HeaderEdit::set(&self.header, code)],
                response: Vec::new(),
            }
            .into()
        } else {
            Response::new(403).into()
        })
    }
}
