//! The checks of an Ingress: those of the defaults, of its RoutePolicies and of its own annotations.

use std::collections::BTreeMap;

use crate::ingress::Ingress;
use crate::translation::{
    Collection, Finding, Metadata, Reason, Result, Translation,
    callbacks::{self, Callback, match_length},
    distinct,
};
use route_model::{Filters, Match, OuterPolicy, Target};

use super::{CheckFamily, CheckOwner, DeclaredCheck};
use crate::{
    ingress::{parent_wildcard, summary::IngressSummary, target::TargetSettings},
    options::Options,
    platform::{self, enclosure::Enclosure},
    policies::{self, filters::ReservedHeaders, merge::MergedPolicies, outer},
};

/// The OIDC redirect paths that an Ingress's own paths match, by its namespace and name.
pub(crate) const CALLBACKS: Collection<(String, String), Callback> = Collection::new("_ingress-callbacks");

#[derive(Default)]
pub(crate) struct IngressChecks {
    pub(crate) defaults: Vec<DeclaredCheck>,
    pub(crate) own: Vec<DeclaredCheck>,
    pub(crate) enclosure: Enclosure,
    /// The filters for the responses of the defaults' checks.
    default_filters: Filters,
}

/// Reports the OIDC redirect paths of an Ingress that are routed to another Ingress.
pub(crate) fn report_taken_callbacks(translation: &mut Translation, Ingress { metadata, .. }: Ingress) -> Result<()> {
    let callbacks = CALLBACKS.all(translation, (&metadata.namespace, &metadata.name))?;
    callbacks
        .iter()
        .try_for_each(|callback| callback.report_if_taken(translation))
}

/// Returns the checks of the platform's defaults that an Ingress keeps, or why they close its routes.
fn platform_checks(
    translation: &mut Translation,
    summary: &IngressSummary,
    options: &Options,
) -> Result<std::result::Result<Vec<DeclaredCheck>, String>> {
    if !summary.has_platform_checks {
        return Ok(Ok(Vec::new()));
    }

    let kept = MergedPolicies::from_defaults(translation, &summary.platform.default_level(), options)?;
    Ok(kept
        .invalid
        .or(kept.unresolved)
        .map_or(Ok(kept.parsed.resolved.checks), Err))
}

impl IngressChecks {
    /// Declares the checks. Returns `None` after a finding if one cannot be enforced.
    pub(crate) fn declare(
        translation: &mut Translation,
        Metadata { namespace, name, .. }: &Metadata,
        summary: &IngressSummary,
        options: &Options,
    ) -> Result<Option<Self>> {
        let mut defaults = Ok(Vec::new());
        let mut policy_checks = Ok(Vec::new());
        let mut default_filters = Filters::default();
        if options.default_checks.is_some() {
            let applies = |name: &str| name.ends_with("response-headers");
            let default_annotations = platform::default_annotations(translation)?;
            default_filters = outer::filters(&default_annotations, applies, &TargetSettings::neutral())?;
            defaults = super::read_default_checks(translation)?;
        }
        if !CheckFamily::from_options(options).is_empty() {
            policy_checks = policies::ingress::checks(translation, namespace, name, &summary.policies)?;
        }
        let inherited = platform_checks(translation, summary, options)?;
        let enclosure = Enclosure::read(translation, &summary.platform)?;
        let (defaults, mut own, inherited, enclosure) = match (defaults, policy_checks, inherited, enclosure) {
            (Ok(defaults), Ok(own), Ok(inherited), Ok(enclosure)) => (defaults, own, inherited, enclosure),
            (Err(problem), ..) | (_, Err(problem), ..) | (.., Err(problem), _) | (.., Err(problem)) => {
                translation.warn(&Finding::warning(Reason::UnresolvedReference, problem, ""));
                return Ok(None);
            }
        };
        // The options also have the fields of the policies, which have declared their checks themselves.
        let declared: Vec<_> = own.iter().map(|check| check.stage.family()).collect();
        let options = options.only(|option| !CheckFamily::includes(&declared, option));
        let Some(annotated) = super::declare(translation, CheckOwner::Object(namespace, "Ingress", name), &options)?
        else {
            return Ok(None);
        };
        own.extend(annotated);
        own.extend(inherited);
        // A limit that the platform enforces too must count a request once.
        own.retain(|declared| enclosure.checks().all(|outer| outer.check != declared.check));
        own.sort_by_key(|check| check.stage);
        let mut reserved = enclosure.reserved_headers();
        reserved.add_checks(&defaults);
        if let Some(problem) = reserved.find_overwritten(&own, &options) {
            translation.warn(&Finding::warning(Reason::RouteConflict, problem, ""));
            return Ok(None);
        }
        Ok(Some(Self {
            defaults,
            own,
            enclosure,
            default_filters,
        }))
    }

    /// Returns the checks that run before the Ingress's own.
    pub(crate) fn outer(&self) -> impl Iterator<Item = &DeclaredCheck> {
        self.defaults.iter().chain(self.enclosure.checks())
    }

    /// Removes the edits of the headers that the outer checks set.
    pub(crate) fn protect_headers(&self, translation: &mut Translation, options: &mut Options) {
        let mut reserved = ReservedHeaders::default();
        reserved.add_checks(&self.outer().cloned().collect::<Vec<_>>());
        for name in distinct(reserved.remove_from_options(options)) {
            let message = format!("the edit of the header {name} is skipped, because a check of the operator sets it");
            translation.warn(&Finding::warning(Reason::IgnoredAnnotation, message, "remove the edit"));
        }
    }

    /// Adds the checks of the defaults and the enforced policies to a target that has the Ingress's own options.
    pub(crate) fn complete(&self, translation: &mut Translation, target: &mut Target, matching: &Match) {
        let mut levels = self.enclosure.levels_for(&mut target.filters, matching);
        if !self.defaults.is_empty() {
            let mut filters = Filters {
                body: target.filters.body,
                ..self.default_filters.clone()
            };
            outer::share_transport(&mut filters, &target.filters);
            let checks = super::to_model_checks(&self.defaults);
            let mut level = OuterPolicy {
                checks,
                filters,
                ..OuterPolicy::default()
            };
            // The Ingress's options have the defaults' CORS, unless it replaces that.
            outer::set_cors(&mut level, &target.filters);
            levels.insert(0, level);
        }
        if !levels.is_empty() {
            target.enclose(&levels);
        }

        let outer: Vec<_> = self.outer().cloned().collect();
        for setting in super::limitations::list(target, &outer, &self.own) {
            let message = format!("the Ingress is served without {setting}");
            translation.warn(&Finding::warning(Reason::IgnoredAnnotation, message, ""));
        }
    }

    /// Warns about each login whose redirect path matches no path of a host, and emits the redirect paths that do
    /// match. `matches` has the host and the match of each path.
    pub(crate) fn report_callbacks(
        &self,
        translation: &mut Translation,
        ingress: &Metadata,
        matches: &[(&str, &Match)],
    ) {
        for domain in self
            .own
            .iter()
            .filter_map(|check| check.cookie_domain.as_ref())
            .filter(|_| !matches.is_empty())
        {
            if let Some(finding) = callbacks::foreign_cookie_domain(domain, matches.iter().map(|(host, _)| *host)) {
                translation.warn(&finding);
            }
        }
        for (login, path) in self
            .own
            .iter()
            .chain(self.enclosure.checks())
            .filter_map(|own| Some((&own.check.id, own.callback.as_ref()?)))
        {
            let mut lengths = BTreeMap::new();
            for (host, matching) in matches {
                let longest = lengths.entry(*host).or_default();
                *longest = match_length([*matching], path).max(*longest);
            }
            let covers = |host: &str| lengths.get(host).is_some_and(Option::is_some);
            if lengths
                .keys()
                .any(|host| ![*host, &parent_wildcard(host), ""].into_iter().any(covers))
            {
                translation.warn(&callbacks::uncovered(path));
            }
            for (host, length) in lengths.into_iter().filter_map(|(host, length)| Some((host, length?))) {
                let callback = Callback {
                    login: login.clone(),
                    listener: None,
                    host: host.to_owned(),
                    path: path.clone(),
                };
                callback.cover(translation, length);
                CALLBACKS.emit(translation, (&ingress.namespace, &ingress.name), &callback);
            }
        }
    }
}
