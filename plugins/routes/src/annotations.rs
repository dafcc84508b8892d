//! Reads annotations into options: which table has a key, which table wins, and how defaults apply.

mod forms;
mod haproxy_forms;
mod haproxy_ingress;
mod haproxytech;
mod ingress_nginx;
mod nginx_snippets;
mod reader;
mod table;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use self::{
    reader::TableReader,
    table::{Annotation, Table},
};
use crate::{
    distinct,
    finding::{Finding, Reason},
    ingress::Spec,
    options::{OptionMap, restricts_access},
    parse,
};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Input {
    annotations: OptionMap,
    /// The tables by rank. Each needs only the keys that occur in `annotations`.
    tables: Vec<Table>,
    origin: Origin,
    namespace: String,
    #[serde(default)]
    spec: Spec,
    /// The options of the setting `default_annotations`.
    #[serde(default)]
    defaults: OptionMap,
    settings: Settings,
    /// The results of the [`Pending`] steps, in the second call.
    #[serde(default)]
    resolved: Resolved,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "lowercase")]
enum Origin {
    Ingress,
    Defaults,
    /// An Ingress, with these keys of a Service laid over its own.
    Service {
        name: String,
        keys: Vec<String>,
    },
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    unenforced_access_control: String,
    max_header_bytes: u64,
    https_redirect: bool,
    hsts: String,
}

/// The steps that only a template can take. If there are any, it must call the filter again with their results.
#[derive(Default, PartialEq, Serialize)]
struct Pending {
    /// The nginx snippets to translate, by context.
    snippets: BTreeMap<&'static str, String>,
    /// The path whose Service is oauth2-proxy.
    oauth_path: Option<String>,
    /// The entries of the setting `annotation_forms` that findings quote.
    forms: Vec<String>,
    /// The patterns and texts to match with Unicode support, which the plugin omits for its size.
    matches: Vec<[String; 2]>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Resolved {
    snippets: BTreeMap<String, nginx_snippets::Translation>,
    oauth_service: Option<crate::ingress::ServiceRef>,
    forms: Value,
    matches: Vec<[String; 2]>,
}

#[derive(Default, Serialize)]
pub(crate) struct Reading {
    summary: Summary,
    /// The keys that are unknown, unsupported or invalid.
    rejected: Vec<String>,
    findings: Vec<Finding>,
    pending: Option<Pending>,
}

#[derive(Default, Serialize)]
struct Summary {
    /// The options with all defaults. `None` if the library `ingress` reads all the annotations itself.
    options: Option<OptionMap>,
    /// The options without defaults.
    own: OptionMap,
    /// Whether an option restricts access.
    protected: bool,
    /// Whether a restriction cannot be enforced.
    closed: bool,
    /// The keys that the library `ingress` must not report as unknown.
    handled: Vec<String>,
    /// The options that a canary's main Ingress must have too.
    protection: OptionMap,
}

/// What the tables have found so far.
#[derive(Default)]
struct Progress {
    reading: Reading,
    accepted: Vec<String>,
    ignored: Vec<String>,
    pending: Pending,
    /// Whether a key needs more than the library `ingress`.
    is_extended: bool,
}

pub(crate) fn read(input: Input) -> Result<Reading, String> {
    let mut progress = Progress::default();
    let (annotations, shadowed) = table::candidates(&input.annotations, &input.tables);
    progress.reading.summary.handled.clone_from(&shadowed);
    progress.ignored = shadowed;
    let fallback = table::fallback_rank(&annotations, &input.tables);
    let mut controller = input.tables.iter().find(|table| !table.is_native());
    // The lowest rank comes last, so that its options win.
    for table in input.tables.iter().rev() {
        let own: Vec<&Annotation<'_>> = annotations.iter().filter(|it| table.reads(it.prefix, fallback)).collect();
        if let Some(options) = TableReader::new(&input, table, &mut progress).read(&own)? {
            progress.reading.combine(options, table, &input.origin)?;
            controller = if table.is_native() { controller } else { Some(table) };
        }
    }
    let Progress { mut reading, accepted, mut ignored, pending, is_extended } = progress;
    ignored.sort_by_key(|key| key.to_ascii_lowercase());
    for keys in ignored.chunks(12).filter(|_| input.origin == Origin::Ingress) {
        let message = format!("annotations without effect: {}", keys.join(", "));
        let hint = "remove them; docs/reference/annotations.md gives the reasons";
        reading.findings.push(Finding::warning(Reason::IgnoredAnnotation, message, hint));
    }
    if input.origin == Origin::Defaults {
        reading.rejected = input.annotations.keys().filter(|key| !accepted.contains(key)).cloned().collect();
    } else if controller.is_some() || !input.defaults.is_empty() || is_extended {
        reading.summary.apply_defaults(&input, controller)?;
    }
    Ok(Reading { pending: Some(pending).filter(|pending| *pending != Pending::default()), ..reading })
}

/// Makes a list in `options` start with the items of the same list in `earlier`.
fn extend_list(name: &str, earlier: &OptionMap, options: &mut OptionMap) -> Result<(), String> {
    if let (Some(first), Some(second)) = (earlier.get(name), options.get_mut(name)) {
        *second = distinct([parse::<Vec<String>>(first)?, parse(second)?].concat()).into();
    }
    Ok(())
}

// === impl Reading ===

impl Reading {
    fn combine(&mut self, mut options: OptionMap, table: &Table, origin: &Origin) -> Result<(), String> {
        let own = &mut self.summary.own;
        extend_list("deny-list", own, &mut options)?;
        for (name, value) in options {
            let is_reported = *origin == Origin::Ingress && name != "deny-list" && restricts_access(&name);
            if is_reported && own.get(&name).is_some_and(|earlier| *earlier != value) {
                let message = format!(
                    "annotations of two controllers set {name} differently, and only the one under {} applies",
                    table.prefix()
                );
                self.findings.push(Finding::warning(Reason::IgnoredAnnotation, message, "remove one of them"));
            }
            own.insert(name, value);
        }
        Ok(())
    }
}

// === impl Summary ===

impl Summary {
    /// Lays over each other the controller's defaults, the operator's settings and annotations, and the own options.
    fn apply_defaults(&mut self, input: &Input, controller: Option<&Table>) -> Result<(), String> {
        let mut options = controller.map(|table| table.defaults.clone()).unwrap_or_default();
        if input.settings.https_redirect {
            options.insert("https-redirect".to_owned(), true.into());
        }
        if !input.settings.hsts.is_empty() {
            options.insert("hsts".to_owned(), input.settings.hsts.clone().into());
        }
        let mut defaults = input.defaults.clone();
        if self.own.contains_key("auth-url") || self.own.get("default-auth") == Some(&json!(false)) {
            defaults.retain(|name, _| !name.starts_with("auth-"));
        }
        // The default authentication still sets its headers, so a client's own must still be removed.
        extend_list("auth-response-headers", &defaults, &mut self.own)?;
        options.extend(defaults);
        options.extend(self.own.clone());
        self.protected = options.keys().any(|name| restricts_access(name))
            || options.get("default-auth") == Some(&json!(true))
            || options.get("client-certificate").is_some_and(|mode| mode != "off");
        if options.get("canary") == Some(&json!(true)) {
            self.find_protection(&options);
        }
        self.options = Some(options);
        Ok(())
    }

    fn find_protection(&mut self, options: &OptionMap) {
        self.protection = self.own.clone();
        self.protection
            .retain(|name, _| restricts_access(name) || name == "default-auth" || name == "client-certificate");
        if !self.protection.is_empty() {
            self.protection.insert("satisfy".to_owned(), options.get("satisfy").cloned().unwrap_or(json!("all")));
        }
        if self.protection.contains_key("client-ca-secret") {
            self.protection.entry("client-certificate").or_insert(json!("required"));
        }
    }
}
