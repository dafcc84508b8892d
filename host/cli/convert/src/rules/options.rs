//! Selects the options that a rule needs, and writes them as filters and as the fields of a policy.

use haptic_util::json::{items, text};
use route_model::{Match, Rule, Target, regex};
use route_options::{AccessProperty, NeutralValue, OptionGroup, OptionName, OptionScope, Role};
use serde_json::{Value, json};

use super::{IngressConverter, RuleAction, filters, standard};
use crate::{
    Fidelity, ObjectName,
    api::{Filter, PathEdit, Rewrite},
    options::Options,
};

/// The options of one path. The conversion removes each one that a match or a filter replaces.
pub(super) struct ConvertedOptions<'a> {
    pub(super) options: Options,
    /// `None` for an Ingress without options.
    target: Option<&'a Target>,
    /// The standard filter that replaces `rewrite-target`, together with another match.
    pub(super) path_edit: Option<PathEdit>,
}

/// The prefixes of a controller's parameters, which `default_annotations` passes to each Ingress.
const CONTROLLER_PARAMETERS: [&str; 3] = ["haproxytech-", "ingress-", "nginx-"];

/// Returns the texts in the values of options, any of which may have variables.
pub(super) fn templates(options: &Options) -> impl Iterator<Item = &str> {
    fn collect<'a>(value: &'a Value, texts: &mut Vec<&'a str>) {
        match value {
            Value::String(text) => texts.push(text),
            Value::Array(items) => items.iter().for_each(|item| collect(item, texts)),
            Value::Object(fields) => fields.values().for_each(|field| collect(field, texts)),
            _ => {}
        }
    }
    let mut texts = Vec::new();
    options.iter().for_each(|(_, value)| collect(value, &mut texts));
    texts.into_iter()
}

fn has_rewrite(target: &Target) -> bool {
    target
        .policy
        .rules
        .iter()
        .any(|rule| matches!(rule, Rule::Rewrite { .. }))
}

/// Returns whether an option needs no field, because the hosts, matches, backends and targets already reflect it, or
/// because it applies to every route.
fn is_applied(name: &str) -> bool {
    match OptionName::find(name).map(OptionName::scope) {
        Some(OptionScope::Applied | OptionScope::Ingress(_)) => true,
        Some(OptionScope::Policy | OptionScope::Inherited) => false,
        None => CONTROLLER_PARAMETERS.iter().any(|start| name.starts_with(start)) && !name.ends_with("-snippet"),
    }
}

/// Returns nginx's name for the context of a translated snippet, or `None` for any other option.
fn snippet_context(option: &str) -> Option<&'static str> {
    match OptionName::find(option)? {
        OptionName::ServerBlock => Some("server"),
        OptionName::LocationBlock => Some("location"),
        OptionName::AuthBlock => Some("auth"),
        _ => None,
    }
}

// === impl ConvertedOptions ===

impl<'a> ConvertedOptions<'a> {
    pub(super) fn new(options: &Options, target: Option<&'a Target>) -> Self {
        Self {
            options: options.clone(),
            target,
            path_edit: None,
        }
    }

    /// Returns whether an option uses the groups of the path's pattern.
    pub(super) fn reads_groups(&self) -> bool {
        let mut own = Self::new(&self.options, None);
        if self.target.is_some_and(|target| !has_rewrite(target)) {
            own.take(OptionName::RewriteTarget);
        }
        templates(&own.options).any(|text| regex!(r"\$\{?[0-9]").is_match(text))
    }

    pub(super) fn take(&mut self, option: OptionName) -> Value {
        self.options.remove(option).unwrap_or_default()
    }

    pub(super) fn set(&mut self, option: OptionName, value: impl Into<Value>) {
        self.options.set(option, value);
    }

    pub(super) fn append(&mut self, option: OptionName, item: Value) {
        let list = [items(&self.take(option)), &[item]].concat();
        self.set(option, list);
    }

    /// Replaces the options whose effect depends on the path or on the host by that effect.
    fn apply_target(&mut self, target: &Target, settings: &Value) {
        let Target { filters, policy, .. } = target;
        let redirects = filters
            .https
            .map_or(settings["https_redirect"] == true, |status| status > 0);
        self.set(OptionName::HttpsRedirect, redirects);
        if !has_rewrite(target) {
            self.take(OptionName::RewriteTarget);
        }
        if !policy.rules.iter().any(|rule| matches!(rule, Rule::If { .. })) {
            self.take(OptionName::AppRoot);
        }
        if !self.take(OptionName::ReplaceMatch).is_null() {
            self.take(OptionName::ReplacePrefix);
            self.set(OptionName::ReplacePath, json!(policy.replace_path));
        }
        let cookie_path = policy
            .affinity
            .as_ref()
            .and_then(|affinity| regex!("; Path=(/[^;]+)").captures(&affinity.attributes));
        if let Some(path) = cookie_path {
            self.set(OptionName::AffinityCookiePath, &path[1]);
        }
        // The snippet of another Ingress can apply to the whole host.
        self.set(OptionName::ServerBlock, json!(policy.server));
    }

    /// Removes the access control that every route gets from the setting `default_annotations`.
    fn remove_defaults(&mut self, defaults: &Options, is_restriction: impl Fn(&str) -> bool) {
        let is_default = |option: &str, value: &Value| defaults.by_name(option) == Some(value);
        let is_auth = |option: &str| {
            OptionGroup::ExternalAuth.contains(option) && option != OptionName::AuthResponseHeaders.as_str()
        };
        let has_own_auth = self
            .options
            .iter()
            .any(|(option, value)| is_auth(option) && !is_default(option, value));
        if has_own_auth && defaults.has(OptionName::AuthUrl) && self.options.has(OptionName::AuthUrl) {
            self.set(OptionName::DefaultAuth, false);
        }
        self.options.retain(|option, value| {
            let is_inherited = if OptionGroup::ExternalAuth.contains(option) {
                !has_own_auth
            } else {
                is_restriction(option)
            };
            !is_inherited || !is_default(option, value)
        });
    }

    /// Removes the options without an effect. One that differs from `inherited` always has one.
    fn remove_unused(&mut self, inherited: &Options) {
        self.options.retain(|name, value| {
            let option = OptionName::find(name);
            let is_default = option.map_or(NeutralValue::Empty, OptionName::neutral).matches(value);
            let overrides = inherited.by_name(name).is_some() && option != Some(OptionName::HttpsRedirect);
            (!is_default || overrides) && !is_applied(name)
        });
        for &option in OptionName::ALL.iter().filter(|option| !option.needs().is_empty()) {
            if !option.needs().iter().any(|needed| self.options.has(*needed)) {
                self.options.remove(option);
            }
        }
    }

    /// Removes the client CA, which becomes that of a Gateway.
    fn take_client_ca(&mut self) -> Option<ObjectName> {
        let secret = self.take(OptionName::ClientCaSecret);
        let mode = self.options.get_or_set(OptionName::ClientCertificate, "required");
        let Some((namespace, name)) = text(&secret).split_once('/').filter(|_| *mode != "off") else {
            self.options
                .retain(|option, _| !OptionGroup::ClientCertificate.contains(option));
            return None;
        };
        Some(ObjectName::new(namespace, name))
    }
}

// === impl IngressConverter ===

impl IngressConverter<'_> {
    pub(super) fn action(&mut self, mut converted: ConvertedOptions<'_>, matching: &Match) -> RuleAction {
        let inherited = self.outline.inherited().map_or_default(|(_, options)| options.clone());
        let client_ca = self.reduce_options(&mut converted, &inherited);
        let ConvertedOptions {
            mut options, path_edit, ..
        } = converted;
        let effective = options.clone();
        let is_grpc = options
            .get(OptionName::BackendProtocol)
            .is_some_and(|protocol| text(protocol).starts_with("grpc"));
        let mut action = RuleAction {
            client_ca,
            is_grpc,
            ..RuleAction::default()
        };
        let provided = self.refer_to_policies(&mut options, &mut action.filters);
        let redirects = options.remove(OptionName::HttpsRedirect).is_some();
        let is_provided = provided
            .iter()
            .any(|option| option == OptionName::HttpsRedirect.as_str());
        action.https_redirect = (!is_provided).then_some(redirects);
        // A filter would add to an inherited option, but a field replaces it.
        let (mut overrides, mut options) = options.split_by(&inherited);
        overrides.retain(|option, value| inherited.by_name(option) != Some(value));
        action.filters.extend(filters::header_filters(&mut options));
        let mut url_rewrite = filters::rewrite(&mut options, &effective, matching);
        if self.installation.fidelity == Fidelity::PreferStandard {
            url_rewrite.path = url_rewrite.path.or(path_edit);
            standard::extract(&mut options, &mut action, &mut url_rewrite);
        }
        action
            .filters
            .extend((url_rewrite != Rewrite::default()).then_some(Filter::UrlRewrite { url_rewrite }));
        for (option, value) in options.iter().chain(overrides.iter()) {
            match self.table.field(option, value, self.namespace) {
                Some(field) => action.fields.extend([field]),
                None => self.report_unconverted_option(option, value),
            }
        }
        action.fields.sort_keys();
        action
    }

    /// Reduces the options to those that a route needs. Returns the client CA.
    fn reduce_options(&mut self, converted: &mut ConvertedOptions<'_>, inherited: &Options) -> Option<ObjectName> {
        let settings = &self.installation.settings;
        let roles = &self.outline.roles;
        match converted.target {
            Some(target) => converted.apply_target(target, settings),
            None => {
                _ = converted
                    .options
                    .get_or_set(OptionName::HttpsRedirect, settings["https_redirect"].clone());
            }
        }
        let client_ca = converted.take_client_ca();
        converted.remove_defaults(&self.outline.defaults, |option| {
            snippet_context(option).is_some() || roles.get(option) == Some(&Role::Restriction)
        });
        self.snippets.convert(converted, &self.policies);
        if !self.installation.is_behind_proxy() {
            converted.take(OptionName::HstsBehindProxy);
        }
        let options = &converted.options;
        if let Some(statuses) = options
            .get(OptionName::ErrorStatuses)
            .filter(|list| !items(list).is_empty())
            && options.has(OptionName::ErrorService)
            && !options.has(OptionName::FallbackService)
        {
            // A RoutePolicy's only Service for error pages would also get the requests during an outage.
            self.report_unconverted_option(OptionName::ErrorStatuses.as_str(), statuses);
        }
        converted.remove_unused(inherited);
        if let prefix @ Value::String(_) = converted.take(OptionName::ForwardedPrefix) {
            converted.append(OptionName::RequestHeaders, json!(["X-Forwarded-Prefix", prefix]));
        }
        let conditions = converted
            .options
            .get_mut(OptionName::RetryOn)
            .and_then(Value::as_array_mut);
        if conditions.is_some_and(|all| all.extract_if(.., |condition| *condition == "non-idempotent").count() > 0) {
            self.report_unconverted("the retries of requests that are not idempotent".to_owned());
        }
        if let directives @ Value::String(_) = converted.take(OptionName::BackendDirectives) {
            let both = [text(&converted.take(OptionName::BackendSnippet)), text(&directives)].join("\n");
            converted.set(OptionName::BackendSnippet, both.trim());
        }
        client_ca
    }

    /// Adds filters for the RoutePolicies of the Ingress, and removes and returns the options that these set. The
    /// fields of a policy that works only for Ingresses are copied instead.
    fn refer_to_policies(&self, options: &mut Options, filters: &mut Vec<Filter>) -> Vec<String> {
        let mut provided = Vec::new();
        for policy in &self.policies {
            let fields = policy.spec().as_object().into_iter().flatten();
            let own: Vec<_> = fields
                .filter_map(|(field, _)| self.table.option_for_field(field))
                .collect();
            if own
                .iter()
                .any(|option| is_applied(option) || *option == OptionName::ClientCaSecret.as_str())
            {
                continue;
            }
            let filter = Filter::policy(&policy.name.name);
            filters.retain(|other| *other != filter);
            filters.push(filter);
            // The lists of all policies and annotations add up.
            let config_maps = text(&policy.spec()["denyListConfigMap"]).split([',', ' ']);
            let config_map_count = config_maps.filter(|name| !name.is_empty()).count();
            options.retain(|option, value| match OptionName::find(option) {
                _ if !own.contains(&option) => true,
                Some(OptionName::DenyList) => items(value).len() != items(&policy.spec()["denyList"]).len(),
                Some(OptionName::DenyListConfigMap) => items(value).len() != config_map_count,
                _ => false,
            });
            provided.extend(own.into_iter().map(str::to_owned));
        }
        provided
    }

    /// Reports an option without a field.
    fn report_unconverted_option(&mut self, option: &str, value: &Value) {
        if let Some(context) = snippet_context(option) {
            return self.report_blocker(format!(
                "the nginx snippet for the {context}, which no annotation has on its own"
            ));
        }
        let declared = OptionName::find(option);
        let has_role = self.outline.roles.get(option).is_some_and(|role| *role != Role::Limit);
        let restricts = has_role || self.table.controls_access(option) || declared == Some(OptionName::BackendCaSecret);
        let part = format!("the option {option} with the value {value}");
        if restricts && declared.map(OptionName::access) != Some(AccessProperty::HarmlessParameter) {
            self.report_blocker(format!("{part}, which may restrict access"));
        } else {
            self.report_unconverted(part);
        }
    }
}
