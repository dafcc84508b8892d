//! Selects the options that a rule needs, and writes them as filters and as the fields of a policy.

use haptic_util::json::{items, text};
use route_model::{Block, Match, Rule, Target, regex};
use serde_json::{Value, json};

use super::{Action, Reader, filters};
use crate::{
    ObjectName,
    outline::{Options, Role},
};

/// The options of one path, and what they have led to.
pub(super) struct Settled<'a> {
    options: Options,
    /// `None` for an Ingress without options.
    target: Option<&'a Target>,
}

/// The starts of the options that have shaped the hosts, matches, backends and targets, or that every route gets.
const APPLIED: [&str; 21] = [
    // The parameters of a controller that `default_annotations` passes to each Ingress
    "haproxytech-",
    "ingress-",
    "nginx-",
    // Other options
    "affinity-cookie-rule-path",
    "canary",
    "default-backend-for-all",
    "default-checks",
    "global-rules",
    "host-aliases",
    "ignore-case",
    "passthrough-address-lists",
    "path-type",
    "redirect-by-own-tls",
    "redirect-from",
    "regex-case",
    "rewrite-below-prefix",
    "rewrite-other-paths-only",
    "tls-passthrough",
    "trim-path-slash",
    "use-regex",
    "www-redirect",
];
/// The starts of options, each with the options without which they have no effect.
const DEPENDENT: [(&str, &[&str]); 9] = [
    ("affinity-", &["affinity-cookie"]),
    ("basic-auth-", &["basic-auth-secret"]),
    ("cors-", &["cors"]),
    ("error-statuses", &["fallback-service"]),
    ("forwarded-prefix", &["rewrite-target"]),
    ("https-redirect-", &["https-redirect"]),
    ("limit-", &["rate-limit", "connection-limit", "shared-rate-limit"]),
    ("redirect-code", &["redirect"]),
    ("request-buffering", &["like-nginx"]),
];
/// The options for which `false`, 0 or an empty list is not the default.
const SWITCHES: [&str; 11] = [
    "access-log",
    "allow-list",
    "canary-affinity",
    "check",
    "compression",
    "cors-origins",
    "cors-preflight",
    "default-auth",
    "mirror-body",
    "request-buffering",
    "retries",
];
/// The parameters of access control whose loss admits nobody.
const HARMLESS: [&str; 4] = ["auth-exempt-path", "auth-fail-any", "auth-redirects", "auth-relay"];

// === impl Settled ===

impl<'a> Settled<'a> {
    pub(super) fn new(options: &Options, target: Option<&'a Target>) -> Self {
        Self { options: options.clone(), target }
    }

    fn take(&mut self, option: &str) -> Value {
        self.options.shift_remove(option).unwrap_or_default()
    }

    fn set(&mut self, option: &str, value: impl Into<Value>) {
        self.options.insert(option.to_owned(), value.into());
    }

    fn append(&mut self, option: &str, item: Value) {
        let list = [items(&self.take(option)), &[item]].concat();
        self.set(option, list);
    }

    /// Replaces the options whose effect depends on the path or on the host by that effect.
    fn apply_target(&mut self, Target { filters, policy, .. }: &Target, settings: &Value) {
        let redirects = filters.https.map_or(settings["https_redirect"] == true, |status| status > 0);
        self.set("https-redirect", redirects);
        if filters.https.is_none_or(|status| status == 308) {
            self.take("https-redirect-code");
        }
        if !policy.rules.iter().any(|rule| matches!(rule, Rule::Rewrite { .. })) {
            self.take("rewrite-target");
        }
        if !policy.rules.iter().any(|rule| matches!(rule, Rule::If { .. })) {
            self.take("app-root");
        }
        if !self.take("replace-match").is_null() {
            self.take("replace-prefix");
            self.set("replace-path", json!(policy.replace_path));
        }
        let cookie_path = policy.affinity.as_ref().and_then(|it| regex!("; Path=(/[^;]+)").captures(&it.attributes));
        if let Some(path) = cookie_path {
            self.set("affinity-cookie-path", &path[1]);
        }
        // The snippet of another Ingress can apply to the whole host.
        self.set("server-block", json!(policy.server));
    }

    /// Removes the access control that every route gets from the setting `default_annotations`.
    fn remove_defaults(&mut self, defaults: &Options, is_restriction: impl Fn(&str) -> bool) {
        let is_default = |option: &String, value: &Value| defaults.get(option) == Some(value);
        let is_auth = |option: &String| option.starts_with("auth-") && option != "auth-response-headers";
        let has_own_auth = self.options.iter().any(|(option, value)| is_auth(option) && !is_default(option, value));
        if has_own_auth && defaults.contains_key("auth-url") && self.options.contains_key("auth-url") {
            self.set("default-auth", false);
        }
        self.options.retain(|option, value| {
            let is_inherited = if option.starts_with("auth-") { !has_own_auth } else { is_restriction(option) };
            !is_inherited || !is_default(option, value)
        });
    }

    /// Turns the header edits of an nginx snippet into options. The block remains if it does anything else.
    fn read_snippet(&mut self, option: &str) {
        let Ok(mut block) = serde_json::from_value::<Block>(self.take(option)) else { return };
        let mut edit = |side: &str, name: String, value: String| match &*value {
            "" => self.append(&format!("remove-{side}-headers"), json!(name)),
            _ => self.append(&format!("{side}-headers"), json!([name, value])),
        };
        // Another directive can define the variables of an edit, or respond before it.
        let variables: Vec<_> = block.auth_set.drain(..).map(|[name, _]| name).collect();
        let is_read =
            |name: &String| json!(block).to_string().to_ascii_lowercase().contains(&name.to_ascii_lowercase());
        if block.rules.is_empty() && block.locations.is_empty() && !variables.iter().any(is_read) {
            block.request.drain(..).for_each(|[name, value]| edit("request", name, value));
            for [_, name, value] in
                block.response.extract_if(.., |[operation, name, _]| operation == "set" && !name.contains('*'))
            {
                edit("response", name, value);
            }
        }
        self.set(option, json!(block));
    }

    fn remove_unused(&mut self) {
        let is_unset =
            |value: &Value| [json!(false), json!(0), json!([]), json!({}), json!(""), Value::Null].contains(value);
        self.options.retain(|option, value| {
            (SWITCHES.contains(&option.as_str()) || !is_unset(value))
                && !APPLIED.iter().any(|start| option.starts_with(start))
        });
        for (start, needed) in DEPENDENT {
            if !needed.iter().any(|option| self.options.contains_key(*option)) {
                self.options.retain(|option, _| !option.starts_with(start));
            }
        }
    }

    /// Removes the client CA, which becomes that of a Gateway.
    fn take_client_ca(&mut self) -> Option<ObjectName> {
        let secret = self.take("client-ca-secret");
        let mode = self.options.entry("client-certificate").or_insert(json!("required"));
        let Some((namespace, name)) = text(&secret).split_once('/').filter(|_| *mode != "off") else {
            self.options.retain(|option, _| !option.starts_with("client-") || option == "client-address-header");
            return None;
        };
        Some(ObjectName::new(namespace, name))
    }
}

// === impl Reader ===

impl Reader<'_> {
    pub(super) fn action(&mut self, mut settled: Settled<'_>, matching: &Match) -> Action {
        let (settings, roles) = (&self.installation.settings, &self.outline.roles);
        match settled.target {
            Some(target) => settled.apply_target(target, settings),
            None => drop(settled.options.entry("https-redirect").or_insert(settings["https_redirect"].clone())),
        }
        let client_ca = settled.take_client_ca();
        settled.remove_defaults(&self.outline.defaults, |option| {
            option.ends_with("-block") || roles.get(option) == Some(&Role::Restriction)
        });
        for option in ["server-block", "location-block"] {
            settled.read_snippet(option);
        }
        let is_behind_proxy =
            ["trusted_proxies", "proxy_protocol_sources"].iter().any(|name| !items(&settings[name]).is_empty());
        settled.options.retain(|option, value| match option.as_str() {
            "hsts" => *value != settings["hsts"] && (*value != "false" || settings["hsts"] != ""),
            "hsts-behind-proxy" => is_behind_proxy,
            "cors-preflight" => *value == false,
            "request-buffering" => *value == false,
            _ => true,
        });
        settled.remove_unused();
        if let prefix @ Value::String(_) = settled.take("forwarded-prefix") {
            settled.append("request-headers", json!(["X-Forwarded-Prefix", prefix]));
        }
        let conditions = settled.options.get_mut("retry-on").and_then(Value::as_array_mut);
        if conditions.is_some_and(|all| all.extract_if(.., |it| *it == "non-idempotent").count() > 0) {
            self.lose("the retries of requests that are not idempotent".to_owned());
        }
        if let directives @ Value::String(_) = settled.take("backend-directives") {
            let both = [text(&settled.take("backend-snippet")), text(&directives)].join("\n");
            settled.set("backend-snippet", both.trim());
        }
        let mut options = settled.options;
        let is_grpc = options.get("backend-protocol").is_some_and(|protocol| text(protocol).starts_with("grpc"));
        let mut action =
            Action { filters: filters::extract(&mut options, matching), client_ca, is_grpc, ..Action::default() };
        for (option, value) in &options {
            match self.table.field(option, value, self.namespace) {
                Some(field) => action.fields.extend([field]),
                None => action.is_closed |= self.lose_option(option, value),
            }
        }
        action.fields.sort_keys();
        action
    }

    /// Reports an option without a field. Returns whether the rule must be closed.
    fn lose_option(&mut self, option: &str, value: &Value) -> bool {
        let block = option.strip_suffix("-block").zip(serde_json::from_value::<Block>(value.clone()).ok());
        let has_role = self.outline.roles.get(option).is_some_and(|role| *role != Role::Limit);
        let (what, closes) = match block {
            Some((context, block)) => {
                (format!("the nginx snippet for the {context}"), context == "auth" || block.may_deny())
            }
            None => (
                format!("the option {option} with the value {value}"),
                (has_role || self.table.controls_access(option) || option == "backend-ca-secret")
                    && !HARMLESS.contains(&option),
            ),
        };
        self.lose(if closes { format!("{what}, which may restrict access; the rules are closed") } else { what });
        closes
    }
}
