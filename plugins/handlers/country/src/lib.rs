//! Allows or denies clients by their country in a MaxMind DB file, and tells the backend the country.

mod database;
#[cfg(test)]
mod tests;

use haptic_plugin_sdk::{
    Decision, Edits, HeaderEdit, NoConfig, PluginError, Request, RequestHandler, Response, count, set_log_field,
};
use serde::Deserialize;

use crate::database::Database;

/// The code for an address without a country, such as a private one.
const UNKNOWN: &str = "ZZ";

pub struct Country {
    settings: CountrySettings,
    /// The first request opens it, because no grant works before.
    database: Option<Database>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct CountrySettings {
    allow: Option<Vec<String>>,
    deny: Vec<String>,
    header: String,
}

haptic_plugin_sdk::export! { request: Country }

impl Default for CountrySettings {
    fn default() -> Self {
        Self { allow: None, deny: Vec::new(), header: "x-country".to_owned() }
    }
}

fn is_code(text: &str) -> bool {
    text.len() == 2 && text.bytes().all(|byte| byte.is_ascii_alphabetic())
}

impl RequestHandler for Country {
    type Config = NoConfig;
    type Settings = CountrySettings;

    fn new(_: NoConfig, mut settings: CountrySettings) -> Result<Self, String> {
        if settings.allow.is_some() && !settings.deny.is_empty() {
            return Err("set either `allow` or `deny`".to_owned());
        }
        for code in settings.allow.iter_mut().flatten().chain(&mut settings.deny) {
            code.make_ascii_uppercase();
            if code == "UK" {
                return Err("the code of the United Kingdom is `GB`".to_owned());
            }
            if !is_code(code) {
                return Err(format!("`{code}` is not a country code of two letters, such as `DE`"));
            }
        }
        if settings.header.is_empty()
            || !settings.header.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        {
            return Err("`header` must be the name of a header, such as `x-country`".to_owned());
        }
        Ok(Self { settings, database: None })
    }

    fn handle(&mut self, request: &Request) -> Result<Decision, PluginError> {
        let database = match &mut self.database {
            Some(database) => database,
            unopened => unopened.insert(Database::open()?),
        };
        let code =
            database.country_of(request.client)?.filter(|code| is_code(code)).unwrap_or_else(|| UNKNOWN.to_owned());
        let CountrySettings { allow, deny, header } = &self.settings;
        let is_allowed = allow.as_ref().is_none_or(|allowed| allowed.contains(&code)) && !deny.contains(&code);
        // The grants for both are optional.
        let _ = (set_log_field("country", &code), count(if is_allowed { "allowed" } else { "denied" }, &code, 1));
        Ok(if is_allowed {
            Edits { request: vec![HeaderEdit::set(header, code)], response: Vec::new() }.into()
        } else {
            Response::new(403).into()
        })
    }
}
