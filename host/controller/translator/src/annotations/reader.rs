//! Parses the annotations of one table.

use std::{cell::RefCell, collections::BTreeMap};

use crate::translation::{FIX_ANNOTATION, Finding, Reason, Result, Setting, Translation, settings::UnenforcedAccess};
use route_model::{Regex, regex};
use route_options::{Class, Form, FormName, Key};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    AnnotationInput, Origin, ParseProgress, check_forms, fields, forms, haproxy_ingress, haproxytech, ingress_nginx,
    invalid, nginx_snippets, plain, spellings,
    table::{Annotation, FinishStep, Table},
};
use crate::options::{Fields, Options, positive};

const FORMS: Setting<BTreeMap<String, FormDescription>> = Setting::new("annotation_forms");

pub(super) const MAX_CHARACTERS: usize = 32_768;
const MAX_COMPILED_PATTERNS: usize = 256;
/// The number of characters of a value that a finding quotes.
const EXCERPT_CHARACTERS: usize = 200;
/// The ends of the names of the options that refer to another object.
const REFERRING_SUFFIXES: [&str; 6] = ["-secret", "-service", "-url", "-config-map", "-issuer", "firewall"];

#[derive(Deserialize)]
struct FormDescription {
    expected: String,
}

pub(super) struct TableReader<'a, 'host> {
    pub(super) translation: &'a mut Translation<'host>,
    pub(super) input: &'a AnnotationInput,
    pub(super) table: &'a Table,
    pub(super) progress: &'a mut ParseProgress,
    pub(super) options: Options,
    pub(super) is_closed: bool,
}

impl<'a, 'host> TableReader<'a, 'host> {
    pub(super) fn new(
        translation: &'a mut Translation<'host>,
        input: &'a AnnotationInput,
        table: &'a Table,
        progress: &'a mut ParseProgress,
    ) -> Self {
        Self {
            translation,
            input,
            table,
            progress,
            options: Options::default(),
            is_closed: false,
        }
    }

    /// Returns the options, or `None` if the table has none of the keys.
    pub(super) fn read(mut self, annotations: &[&Annotation<'_>]) -> Result<Option<Options>> {
        let mut is_used = false;
        for annotation in annotations {
            if let Some(key) = self.table.keys.get(annotation.name) {
                is_used = true;
                self.read_key(annotation, key)?;
            } else if self.table.is_native()
                || regex!("snippet$|^config-|list|^o?auth|^client-ca$").is_match(annotation.name)
            {
                // The module `unhandled` reports these, and closes the routes for a misplaced restriction.
                continue;
            } else {
                self.progress.ignored.push(annotation.key.to_owned());
            }
            self.progress.parsed.summary.handled.push(annotation.key.to_owned());
        }
        match self.table.finish {
            _ if !is_used => return Ok(None),
            Some(FinishStep::IngressNginx) => ingress_nginx::finish(&mut self)?,
            Some(FinishStep::Haproxytech) => haproxytech::finish(&mut self)?,
            Some(FinishStep::HaproxyIngress) => haproxy_ingress::finish(&mut self)?,
            None if self.table.is_native() => nginx_snippets::finish_native(&mut self)?,
            None => {}
        }
        self.progress.parsed.summary.closed |= self.is_closed;
        Ok(Some(self.options))
    }

    pub(super) fn report(&mut self, finding: Finding) {
        self.progress.parsed.findings.push(finding);
    }

    pub(super) fn close(&mut self, finding: Finding) {
        self.is_closed = true;
        self.report(finding);
    }

    /// Returns the path of the field for a key name under the table's prefix.
    pub(super) fn field(&self, name: &str) -> Option<String> {
        self.input.field(&format!("{}{name}", self.table.prefix()))
    }

    /// Returns whether a restriction that haptic does not support closes the routes.
    pub(super) fn closes_unenforced(&self) -> bool {
        self.input.settings.unenforced_access_control == UnenforcedAccess::Close
    }

    /// Returns a controller's own parameters.
    pub(super) fn parameters<T: Fields>(&self) -> Result<T> {
        Ok(T::read([&self.options.others])?)
    }

    /// Returns a controller's parameters from the operator's defaults, overridden by the object's own.
    pub(super) fn with_defaults<T: Fields>(&self) -> Result<T> {
        Ok(T::read([&self.input.defaults.others, &self.options.others])?)
    }

    /// Removes a controller's parameters. Those of the defaults stay, to be combined with the keys of each Ingress.
    pub(super) fn remove_parameters<T: Fields>(&mut self) {
        self.options
            .others
            .retain(|name, _| self.input.origin == Origin::Defaults || !name.starts_with(T::PREFIX));
    }

    fn read_key(&mut self, annotation: &Annotation<'_>, key: &Key) -> Result<()> {
        let text = annotation.text.trim();
        let service = match &self.input.origin {
            Origin::Service { name, keys } if keys.iter().any(|own| own == annotation.key) => Some(name),
            _ => None,
        };
        let is_policy = self.input.origin == Origin::Policy;
        let is_reported = self.input.origin == Origin::Ingress || is_policy || service.is_some();
        let owner = service.map_or_default(|name| format!(" of Service {}/{name}", self.input.namespace));
        let (label, hint) = if is_policy {
            (fields::option_path(annotation.name), fields::FIX_FIELD)
        } else {
            (format!("annotation {}{owner}", annotation.key), FIX_ANNOTATION)
        };
        let option = key.option.as_deref().unwrap_or(annotation.name);
        // An empty native restriction, redirect or protocol is more likely a failed substitution than a wish for none.
        let needs_value = self.table.is_native()
            && (key.access || invalid::counts_as_true(option, text) || invalid::is_connection(option));
        if (text.is_empty() && !needs_value) || key.harmless.contains(&text.to_lowercase()) {
            // The value turns nothing on, so the key is accepted without setting an option.
        } else if key.class == Class::NoEffect || (key.service == "only" && service.is_none()) {
            self.progress.ignored.push(annotation.key.to_owned());
        } else if key.class == Class::Unsupported {
            let closes = key.access && self.closes_unenforced();
            self.is_closed |= closes;
            if is_reported {
                let risk = if key.access { ", and it may restrict access" } else { "" };
                let finding = Finding::warning(
                    Reason::UnsupportedAnnotation,
                    format!("{label} is not supported{risk}"),
                    &key.text,
                );
                self.report(
                    finding
                        .at_optional(self.input.field(annotation.key))
                        .error_if(closes && service.is_none()),
                );
            }
            return Ok(());
        } else if let Some(expected) = self.set_option(annotation, key)? {
            // As in ingress-nginx, a controller's own default limit replaces an invalid one.
            let lifts_limit = invalid::is_limit(option) && !self.table.defaults.contains_key(option);
            self.is_closed |= key.access || lifts_limit || invalid::is_edit(option);
            if invalid::counts_as_true(option, text) {
                self.options.set(option, &Value::Bool(true))?;
            }
            if is_reported {
                let shown = if may_hold_credentials(annotation.name, key) {
                    "***".to_owned()
                } else {
                    excerpt(&annotation.as_written())
                };
                let message = format!("{label} has the invalid value `{shown}`; expected {expected}");
                let finding = Finding::warning(Reason::InvalidValue, message, hint).error_if(service.is_none());
                self.report_invalid(option, finding.at_optional(self.input.field(annotation.key)));
            }
            return Ok(());
        } else if let Some(item) =
            check_forms::ambiguous_item(annotation.list()).filter(|_| is_reported && key.form == Form::Texts)
        {
            let message = format!("{label} has `{}`, which is read as one value", excerpt(item));
            let hint = "separate several values with commas, or put one value with spaces in double quotes";
            self.report(
                Finding::warning(Reason::InvalidValue, message, hint).at_optional(self.input.field(annotation.key)),
            );
        }

        self.report_missing_unit(annotation, option, &label);
        self.progress.accepted.push(annotation.key.to_owned());
        Ok(())
    }

    fn report_invalid(&mut self, option: &str, finding: Finding) {
        if !self.table.is_native() || !invalid::is_essential(option) {
            self.report(finding);
        } else if self.input.origin == Origin::Ingress {
            self.progress.parsed.summary.failure.get_or_insert(finding);
        } else {
            self.close(finding);
        }
    }

    /// Warns about a timeout without a unit. A RoutePolicy gets no warning, because its status would count the field as
    /// skipped.
    fn report_missing_unit(&mut self, annotation: &Annotation<'_>, option: &str, label: &str) {
        let is_reported = matches!(self.input.origin, Origin::Ingress | Origin::Defaults);
        if !is_reported || !self.table.is_native() || !["timeout-server", "timeout-connect"].contains(&option) {
            return;
        }

        let written = annotation.text.trim();
        let time = spellings::with_unit(option, written);
        if time != written {
            let message = format!("{label} has no unit and is read as {time}");
            let finding = Finding::warning(Reason::InvalidValue, message, "add a unit: ms, s, m or h");
            self.report(finding.at_optional(self.input.field(annotation.key)));
        }
    }

    /// Sets the key's option. If the text is invalid, returns what was expected.
    fn set_option(&mut self, annotation: &Annotation<'_>, key: &Key) -> Result<Option<String>> {
        let option = key.option.as_deref().unwrap_or(annotation.name);
        let is_native = self.table.is_native();
        let text = if is_native {
            &spellings::plain(option, &annotation.text)
        } else {
            annotation.text.trim()
        };
        let is_address_list = key.access
            && option != "trusted-proxies"
            && ["networks", "haproxy-ingress-allowlist"].contains(&key.form.as_str());
        if is_address_list
            && text.len() > EXCERPT_CHARACTERS
            && let Some(expected) = forms::long_list_problem(annotation.list())
        {
            return Ok(Some(expected));
        }
        // A body has its own limit.
        let is_long = key.form != Form::Body && text.chars().count() > MAX_CHARACTERS;
        let value = match (&key.values, &key.pattern) {
            (Some(values), _) => values.get(&text.to_lowercase()).cloned().unwrap_or_default(),
            _ if text.is_empty() || (is_long && !is_address_list) => Value::Null,
            (_, Some(pattern)) => self.matches(pattern, text)?.then_some(text).into(),
            _ if is_native && key.form == Form::Boolean => values::switch(text).into(),
            _ if is_native && option == "cors-methods" => forms::names(annotation.list())
                .map(|names| names.iter().map(|name| spellings::method(name)).collect::<Value>())
                .into(),
            // Findings refer to a snippet's line numbers, so its leading blank lines stay.
            _ if is_native && nginx_snippets::NATIVE_KEYS.contains(&option) => annotation.text.as_str().into(),
            _ if key.form == Form::Plugins => self.plugins(annotation)?,
            _ => forms::parse(&key.form, annotation, self.input, &self.progress.variables)?,
        };
        let most = positive(key.max).unwrap_or(if key.form == Form::Size { 1 << 60 } else { (1 << 31) - 1 });
        if key.form != FormName::None && value.as_u64().is_some_and(|number| !(key.min..=most).contains(&number)) {
            let unit = if ["duration", "seconds", "haproxy-time"].contains(&key.form.as_str()) {
                " ms"
            } else {
                ""
            };
            return Ok(Some(format!(
                "{}, from {} to {most}{unit}",
                self.expected(key)?,
                key.min
            )));
        }
        if value.is_null() {
            return Ok(Some(self.expected(key)?));
        }
        if let Some(name) = required_header(option, &value) {
            return Ok(Some(format!("headers other than {name}, which cannot be removed")));
        }
        let is_parameter = self.table.finish.is_some_and(|finish| match finish {
            FinishStep::IngressNginx => ingress_nginx::Parameters::is_known(option),
            FinishStep::Haproxytech => haproxytech::Parameters::is_known(option),
            FinishStep::HaproxyIngress => haproxy_ingress::Parameters::is_known(option),
        });
        let is_parameter = is_parameter || (is_native && nginx_snippets::NATIVE_KEYS.contains(&option));
        if key.access && !is_parameter && !Options::is_known(option) {
            let message = format!(
                "annotation {} restricts access with the unknown option {option}",
                annotation.key
            );
            let finding = Finding::invalid(message, "fix its entry in the setting annotation_vocabularies");
            self.close(finding.at_optional(self.input.field(annotation.key)));
        }
        self.progress.is_extended |= !plain::is_plain(option);
        self.options.set(option, &value)?;
        self.record_field(option, annotation.key);
        Ok(None)
    }

    /// Records where an option that refers to another object is set, because a later step resolves the reference.
    fn record_field(&mut self, option: &str, key: &str) {
        // The key of haproxy-ingress becomes this option later.
        let option = if option == "ingress-auth" { "auth-url" } else { option };
        if !REFERRING_SUFFIXES.iter().any(|suffix| option.ends_with(suffix)) {
            return;
        }
        if let Some(field) = self.input.field(key) {
            self.progress.parsed.summary.fields.insert(option.to_owned(), field);
        }
    }

    fn plugins(&mut self, annotation: &Annotation<'_>) -> Result<Value> {
        if let Some(items) = annotation.items {
            return Ok(json!(check_forms::plugins(items)));
        }

        let document = match check_forms::plugin_document(annotation.text.trim()) {
            Some(document) => document,
            None => self
                .translation
                .parse_yaml(annotation.key, &annotation.text)?
                .unwrap_or_default(),
        };
        Ok(json!(document.as_array().and_then(|items| check_forms::plugins(items))))
    }

    fn matches(&mut self, pattern: &str, text: &str) -> Result<bool> {
        let whole_text = format!("^(?:{pattern})$");
        match matches_ascii(&whole_text, text) {
            Some(is_match) => Ok(is_match),
            None => self.translation.matches_pattern(text, &whole_text),
        }
    }

    fn expected(&mut self, key: &Key) -> Result<String> {
        if let Some(values) = &key.values {
            return Ok(format!(
                "one of {}",
                values.keys().cloned().collect::<Vec<_>>().join(", ")
            ));
        }
        if let Some(expected) = &key.expected {
            return Ok(expected.clone());
        }

        let name = key.form.as_str();
        let forms = FORMS.get(self.translation)?;
        Ok(forms.get(name).map_or(name, |form| &form.expected).to_owned())
    }
}

/// Returns a header that an option would remove, although HTTP needs it.
fn required_header<'v>(option: &str, value: &'v Value) -> Option<&'v str> {
    if !["remove-request-headers", "remove-response-headers"].contains(&option) {
        return None;
    }

    let mut names = value.as_array()?.iter().filter_map(Value::as_str);
    names.find(|name| forms::is_in("content-length transfer-encoding host", &name.to_ascii_lowercase()))
}

/// Returns whether the value of a key can contain the value of a header.
fn may_hold_credentials(name: &str, key: &Key) -> bool {
    match key.form.native() {
        Some(Form::Headers | Form::Lines | Form::Body) => true,
        Some(Form::Text | Form::Regex) | None => ["header", "snippet", "check-http"]
            .iter()
            .any(|word| name.contains(word)),
        Some(_) => false,
    }
}

/// Returns the start of a value, without credentials.
pub(super) fn excerpt(text: &str) -> String {
    let start: String = text.chars().take(MAX_CHARACTERS).collect();
    regex!(r"//[^/]*@|\?[\w.-]+=.*|(?i:authorization:).*")
        .replace_all(&start, "***")
        .chars()
        .take(EXCERPT_CHARACTERS)
        .collect()
}

/// Returns `None` if the text or the pattern needs Unicode support.
fn matches_ascii(pattern: &str, text: &str) -> Option<bool> {
    thread_local! {
        static COMPILED: RefCell<BTreeMap<String, Option<Regex>>> = const { RefCell::new(BTreeMap::new()) };
    }
    COMPILED.with_borrow_mut(|compiled| {
        // The patterns come from settings, and a thread outlives each configuration.
        if compiled.len() > MAX_COMPILED_PATTERNS {
            compiled.clear();
        }

        let regex = compiled
            .entry(pattern.to_owned())
            .or_insert_with(|| Regex::new(pattern).ok());
        regex
            .as_ref()
            .filter(|_| text.is_ascii())
            .map(|regex| regex.is_match(text))
    })
}
