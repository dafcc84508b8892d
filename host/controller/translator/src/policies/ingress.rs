//! Applies policies to an Ingress. Their fields replace its annotations, and keep their types.

use crate::translation::{
    FIX_ANNOTATION, Finding, Metadata, PartLabel, Reason, Result, Translation, annotation_field, distinct,
    policies::{self, Level, MAX_POLICIES, POLICY_ANNOTATION, TARGETS},
    to_text,
};
use route_model::text;
use serde::Serialize;

use super::{
    ParsedPolicy, lists,
    merge::{MergedPolicies, lost_fields},
};
use crate::{
    alternatives::satisfy::{self, AccessContribution},
    annotations::fields::{self, PREFIX, option_path},
    checks::{CheckFamily, DeclaredCheck},
    listed::OptionSource,
    options::{OptionMap, Options, is_cumulative},
};

/// Whether a unit reports the findings of the policies. Two units read each Ingress.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Reporting {
    Findings,
    Silent,
}

#[derive(Default, Serialize)]
pub(crate) struct AppliedPolicies {
    /// The merged annotations, without `haptic.rs/route-policy`. Code that still sees that key treats it as unenforced
    /// access control, and closes the routes.
    pub(crate) annotations: OptionMap,
    pub(crate) exist: bool,
    pub(crate) is_closed: bool,
    pub(crate) named: Vec<String>,
    #[serde(skip)]
    pub(crate) sources: Vec<OptionSource>,
}

impl AppliedPolicies {
    /// Lays the policies of an Ingress over its annotations. If that fails, they close its routes.
    pub(crate) fn read(
        translation: &mut Translation,
        metadata: &Metadata,
        annotations: OptionMap,
        reporting: Reporting,
    ) -> Result<Self> {
        if !has_policies(translation, &metadata.namespace, &metadata.name, &annotations) {
            return Ok(Self {
                annotations,
                ..Self::default()
            });
        }

        let label = PartLabel::new("the list of its RoutePolicies");
        let applied = translation.try_part(label, |translation| {
            apply(translation, metadata, annotations.clone(), reporting)
        })?;
        Ok(applied.unwrap_or(Self {
            annotations,
            exist: true,
            is_closed: true,
            ..Self::default()
        }))
    }
}

/// Returns whether a policy targets the Ingress, or the Ingress names one.
pub(crate) fn has_policies(
    translation: &mut Translation,
    namespace: &str,
    name: &str,
    annotations: &OptionMap,
) -> bool {
    TARGETS.contains(translation, (namespace, "ingress", name))
        || annotations.contains_key(&[PREFIX, POLICY_ANNOTATION].concat())
}

fn apply(
    translation: &mut Translation,
    metadata: &Metadata,
    mut annotations: OptionMap,
    reporting: Reporting,
) -> Result<AppliedPolicies> {
    let namespace = metadata.namespace.clone();
    let name = &metadata.name;
    let reports = reporting == Reporting::Findings;
    let claimed = translation.claimed_annotations()?;
    let mut findings = Vec::new();
    let key = [PREFIX, POLICY_ANNOTATION].concat();
    let given = if claimed.contains(&key) {
        None
    } else {
        annotations.remove(&key)
    };
    let mut problem = None;
    let named = given
        .map_or(Some(Vec::new()), |value| parse_names(&to_text(&value)))
        .unwrap_or_else(|| {
            let expected =
                format!("the names of 1 to {MAX_POLICIES} RoutePolicies in its namespace, separated by commas");
            findings.push(
                Finding::invalid(format!("annotation {key} must have {expected}"), FIX_ANNOTATION).at_annotation(&key),
            );
            problem = Some(format!("annotation {key} is not valid"));
            Vec::new()
        });
    // A missing policy is no error, because Helm creates an Ingress first, and the webhook would deny it.
    for policy in &named {
        if !policies::exists(translation, &namespace, policy)? {
            problem = Some(format!(
                "RoutePolicy {namespace}/{policy} does not exist; create it or fix annotation {key}"
            ));
        }
    }
    findings.extend(conflicts(translation, &namespace, &named)?);
    let level = read_level(translation, namespace, name, &named)?;
    let MergedPolicies {
        mut parsed,
        invalid,
        mut contributions,
        sources,
        ..
    } = MergedPolicies::from_level(translation, &level)?;
    if reports && !contributions.is_empty() {
        contributions.insert(0, AccessContribution::from_annotations(&annotations));
        satisfy::report_merge(translation, &contributions);
    }
    lists::expand(translation, &level.namespace, &mut parsed)?;
    let field = problem.is_some().then(|| annotation_field(&key));
    let mut invalid = problem.or(invalid);
    let replaced: Vec<_> = parsed
        .annotations
        .keys()
        .filter_map(|key| CheckFamily::for_option(key))
        .collect();
    annotations.retain(|key, _| {
        let is_lost =
            key.starts_with(PREFIX) && CheckFamily::includes(&replaced, key) && !parsed.annotations.contains_key(key);
        if is_lost {
            let message = format!("annotation {key} has no effect, because a RoutePolicy configures that check");
            findings
                .push(Finding::warning(Reason::IgnoredAnnotation, message, "move it to the policy").at_annotation(key));
        }
        !is_lost
    });
    for (key, mut value) in parsed.annotations {
        if claimed.contains(&key) {
            invalid = Some(format!(
                "another library implements {key}, so a RoutePolicy cannot set it"
            ));
        }
        if let Some(own) = annotations.get(&key).filter(|own| !fields::is_same(own, &value)) {
            if is_cumulative(key.trim_start_matches(PREFIX)) {
                value = fields::concatenate(own, &value);
            } else {
                let message = format!(
                    "annotation {key} has no effect, because a RoutePolicy sets {}",
                    option_path(&key)
                );
                findings.push(
                    Finding::warning(Reason::IgnoredAnnotation, message, "remove one of the two").at_annotation(&key),
                );
            }
        }
        annotations.insert(key, value);
    }
    let closed = |problem| {
        let finding = Finding::warning(
            Reason::RouteClosed,
            format!("routes are closed with 403: {problem}"),
            "",
        );
        finding.at_optional(field.clone())
    };
    if reports {
        findings
            .into_iter()
            .chain(invalid.as_ref().map(closed))
            .for_each(|finding| translation.warn(&finding));
        for policy in level.scopes.iter().flatten() {
            policies::report_use(translation, policy, [&level.namespace, "Ingress", name], &[]);
        }
    }
    Ok(AppliedPolicies {
        annotations,
        exist: true,
        is_closed: invalid.is_some(),
        named,
        sources,
    })
}

fn parse_names(list: &str) -> Option<Vec<String>> {
    let names: Vec<_> = list.split(',').map(|name| name.trim().to_owned()).collect();
    let is_valid = names.len() <= MAX_POLICIES && names.iter().all(|name| text::is_lower_word(name, 1..=253, ".-"));
    is_valid.then(|| distinct(names))
}

/// Returns a warning for each named policy that loses fields to an earlier one.
fn conflicts(translation: &mut Translation, namespace: &str, named: &[String]) -> Result<Vec<Finding>> {
    let mut earlier = Options::default();
    let mut findings = Vec::new();
    for name in named.iter().filter(|_| named.len() > 1) {
        let mut options = ParsedPolicy::find_options(translation, namespace, name)?;
        let lost = lost_fields(&options, &earlier).join(", ");
        if !lost.is_empty() {
            let message = format!("{lost} of RoutePolicy {name} has no effect, because a policy named before it wins");
            findings.push(Finding::warning(
                Reason::Conflicted,
                message,
                "set each field in one policy",
            ));
        }
        options.overlay(earlier);
        earlier = options;
    }
    Ok(findings)
}

/// Returns the checks that the policies of an Ingress have declared, or why they close its routes.
pub(crate) fn checks(
    translation: &mut Translation,
    namespace: &str,
    name: &str,
    named: &[String],
) -> Result<std::result::Result<Vec<DeclaredCheck>, String>> {
    let level = read_level(translation, namespace.to_owned(), name, named)?;
    let MergedPolicies {
        parsed,
        invalid,
        unresolved,
        ..
    } = MergedPolicies::from_level(translation, &level)?;
    Ok(invalid.or(unresolved).map_or(Ok(parsed.resolved.checks), Err))
}

/// Returns the policies of an Ingress in two scopes: those that target it, and then those that it names, which win.
fn read_level(translation: &mut Translation, namespace: String, name: &str, named: &[String]) -> Result<Level> {
    let targeting = policies::attached(translation, &namespace, "Ingress", name)?
        .into_iter()
        .map(|policy| policy.name);
    let scopes = vec![
        targeting.filter(|policy| !named.contains(policy)).collect(),
        named.to_vec(),
    ];
    Ok(Level {
        namespace,
        scopes,
        ..Level::default()
    })
}
