//! Applies the platform policies to the routes of `declare_route`, which have filters and a policy instead of options.

use route_model::{Filters, Match, PathType, Policy, Route, Target};
use serde_json::{Value, json};

use crate::{
    checks::CheckFamily,
    ingress::target::{self, Host, TargetSettings},
    listed::{self, OptionSource},
    options::{HttpsRedirect, Options},
    platform::{self, Selection, enclosure::Enclosure},
    policies::{
        ParsedPolicy, enforced, filters,
        merge::{self, MergedPolicies},
    },
    translation::{Finding, Reason, Result, Translation, parse, settings::PUBLIC_HTTPS_PORT},
};

pub(super) struct SelectedPolicies {
    defaults: ParsedPolicy,
    /// The options that the route inherits from the enforced policies.
    inherited: ParsedPolicy,
    sources: Vec<OptionSource>,
    pub(super) enclosure: Enclosure,
}

/// Selects by the object that the template renders. The route's name could be that object's choice.
fn select(translation: &mut Translation, route: &Route) -> Result<Selection> {
    let labels = translation.item_field(&["metadata", "labels"])?.unwrap_or_default();
    let named = route.name.rsplit('/').nth(1).map(str::to_owned);
    let namespace = match translation.item_field(&["metadata", "namespace"])?.or(named) {
        Some(namespace) => namespace,
        None => translation.own_namespace()?,
    };
    Selection::read(translation, &namespace, &labels)
}

/// Returns the fields of `winner`, and those of `other` that it lacks. Header edits add up.
fn merge_policies(winner: &Policy, other: &Policy) -> Result<Policy> {
    let fields = [other, winner].map(|policy| json!(policy).as_object().cloned().unwrap_or_default());
    let merged: Policy = parse(&Value::Object(fields.into_iter().flatten().collect()))?;
    Ok(Policy {
        request: [&other.request[..], &winner.request].concat(),
        response: [&other.response[..], &winner.response].concat(),
        ..merged
    })
}

fn build_target(translation: &mut Translation, policy: &ParsedPolicy, matching: &Match) -> Result<Target> {
    let settings = TargetSettings {
        public_https_port: PUBLIC_HTTPS_PORT.value(translation)?.unwrap_or(443),
        ..TargetSettings::neutral()
    };
    let (target, _) = target::build_for_path(&target::TargetInput {
        options: &policy.options,
        references: &policy.resolved,
        path: target::Path {
            text: &matching.path,
            matching,
            is_prefix: matching.kind == PathType::Prefix,
        },
        service: None,
        canary: None,
        is_protected: false,
        uses_fallback: false,
        host: Host {
            has_tls: false,
            has_client_ca: false,
        },
        settings: &settings,
    })?;
    Ok(target)
}

fn add_defaults(target: &mut Target, base: &Target) -> Result<()> {
    target.filters = filters::combine(&target.filters, &base.filters)?;
    target.policy = merge_policies(&target.policy, &base.policy)?;

    let own: Vec<_> = target.checks.iter().map(CheckFamily::for_check).collect();
    let kept = base
        .checks
        .iter()
        .filter(|check| !own.contains(&CheckFamily::for_check(check)));
    target.checks.splice(..0, kept.cloned());
    Ok(())
}

// === impl SelectedPolicies ===

impl SelectedPolicies {
    /// Returns `None` if no policy selects the route, and why it must be closed if one cannot be enforced.
    pub(super) fn read(
        translation: &mut Translation,
        route: &Route,
        default_auth: Option<bool>,
    ) -> Result<std::result::Result<Option<Self>, String>> {
        if !platform::has_policies(translation)? {
            return Ok(Ok(None));
        }
        let selection = select(translation, route)?;
        if selection.is_empty() {
            return Ok(Ok(None));
        }

        let own = Options {
            default_auth: default_auth.filter(|applies| !applies),
            ..Options::default()
        };
        let defaults = MergedPolicies::from_defaults(translation, &selection.default_level(), &own)?;
        if let Some(problem) = defaults.invalid.or(defaults.unresolved) {
            return Ok(Err(problem));
        }
        if defaults.parsed.options.client_ca().is_some() {
            return Ok(Err(
                "a platform policy has a client CA, which only Ingresses support".to_owned()
            ));
        }

        let enclosure = match Enclosure::read(translation, &selection)? {
            Ok(enclosure) => enclosure,
            Err(problem) => return Ok(Err(problem)),
        };
        let mut inherited = ParsedPolicy::default();
        for outer in enclosure.policies.iter().rev() {
            merge::inherit(&mut inherited, outer);
        }
        // A route that leaves the choice to the settings gets their redirect.
        inherited
            .options
            .https_redirect
            .take_if(|redirect| *redirect == HttpsRedirect::Never);

        Ok(Ok(Some(Self {
            defaults: defaults.parsed,
            inherited,
            sources: defaults.sources,
            enclosure,
        })))
    }

    /// Merges the defaults and the inherited options into each target. Returns why the route must be closed.
    pub(super) fn merge_into(&self, translation: &mut Translation, route: &mut Route) -> Result<Option<String>> {
        let has_variable_host = self
            .defaults
            .resolved
            .auth
            .iter()
            .any(|auth| auth.name.as_deref() == Some("$host"));
        if has_variable_host && crate::annotations::defaults::has_unsafe_host(&route.hosts) {
            return Ok(Some(
                "a platform policy has `$host` in its authUrl, so the route needs host names outside the cluster"
                    .to_owned(),
            ));
        }

        let base = build_target(translation, &self.defaults, &route.matching)?;
        let top = build_target(translation, &self.inherited, &route.matching)?;
        for target in &mut route.targets {
            add_defaults(target, &base)?;
            for description in self.enforce(target, &top)? {
                let message = format!("the route is served without {description}");
                translation.warn(&Finding::warning(Reason::IgnoredAnnotation, message, ""));
            }

            if listed::is_requested(translation)? {
                let options = [&self.defaults.options].into_iter().chain(self.enclosure.options());
                let mut facts = listed::from_options(translation, options, None)?;
                self.enclosure.add_origins(&mut facts);
                listed::add_origins(&mut facts, &self.defaults.options, &self.sources);
                self.enclosure
                    .add_inherited_origins(&mut facts, &self.inherited.options);
                target.listed = Some(facts);
            }
        }
        Ok(None)
    }

    /// Returns the descriptions of what the target loses.
    fn enforce(&self, target: &mut Target, top: &Target) -> Result<Vec<String>> {
        let mut lost = Vec::new();
        for header in self
            .enclosure
            .reserved_headers()
            .remove_from_filters(&mut target.filters)
        {
            lost.push(format!(
                "its edit of the header {header}, which a platform policy decides on"
            ));
        }
        for outer in &self.enclosure.policies {
            lost.extend(enforced::remove_filters(&mut target.filters, outer)?);
        }

        let limits = [target.filters.body, top.filters.body].into_iter().flatten();
        target.filters = Filters {
            body: limits.filter(|bytes| *bytes > 0).min(),
            ..filters::combine(&target.filters, &top.filters)?
        };
        target.policy = merge_policies(&top.policy, &target.policy)?;
        Ok(lost)
    }
}
