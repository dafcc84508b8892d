//! Collects the differences of all Ingresses: from their keys, from their neighbours, and from the findings of the render.

use std::collections::BTreeMap;

use haptic_model::{Finding, FindingCode, ObjectRef, detail};

use super::{
    backends,
    difference::{BehaviourDifference, DifferenceCatalog},
    findings::{CLOSED, LESS_PROTECTED, is_rejection},
    hosts,
    served::ServedIngress,
    vocabulary::{HAPROXYTECH, KeyReport, SupportClass},
};

/// The differences of all Ingresses. Each list is ordered by impact.
pub(crate) struct Analysis {
    /// The differences that apply to every Ingress of a controller.
    pub(crate) general: Vec<BehaviourDifference>,
    pub(crate) by_ingress: BTreeMap<ObjectRef, Vec<BehaviourDifference>>,
}

/// The details of the warnings about things that the controllers treat in the same way.
const SAME_RESULT: [&str; 7] = [
    detail::FOREIGN_KEYS,
    detail::UNKNOWN_KEYS,
    detail::UNUSED_WITH_PASSTHROUGH,
    detail::LITERAL_PATH,
    detail::NO_MAIN_INGRESS,
    detail::ENDPOINT_PORT_NOT_FOUND,
    detail::NO_READY_ENDPOINTS,
];

// === impl Analysis ===

impl Analysis {
    /// Adds the differences that have a reason to `findings`.
    pub(crate) fn new(all: &[ServedIngress<'_>], settings: &[KeyReport], findings: &mut Vec<Finding>) -> Self {
        let catalog = DifferenceCatalog::new();
        let by_object: BTreeMap<_, _> = all
            .iter()
            .map(|served| (Some(served.ingress.object.reference()), served))
            .collect();
        let mut by_ingress: BTreeMap<_, Vec<BehaviourDifference>> = BTreeMap::new();
        for finding in findings.iter() {
            if let Some(served) = by_object
                .get(&finding.object)
                .filter(|served| changes_a_response(finding, served))
            {
                let difference = to_difference(finding, served, &catalog);
                by_ingress
                    .entry(served.ingress.object.reference())
                    .or_default()
                    .push(difference);
            }
        }
        let own = all.iter().flat_map(|served| {
            catalog
                .ingress_differences(served)
                .into_iter()
                .map(move |difference| (served, difference))
        });
        for (served, difference) in own
            .chain(hosts::differences(all, &catalog))
            .chain(backends::differences(all, &catalog))
        {
            let known = by_ingress.entry(served.ingress.object.reference()).or_default();
            // One request is enough for each kind of difference.
            if let Some(same) = known.iter_mut().find(|other| other.id == difference.id) {
                same.keys.extend(difference.keys);
            } else {
                findings.extend(difference.finding(served.ingress));
                known.push(difference);
            }
        }
        for differences in by_ingress.values_mut() {
            differences.sort_by_key(|difference| difference.harm);
        }
        Self {
            general: general(all, settings, &catalog),
            by_ingress,
        }
    }
}

fn general(all: &[ServedIngress<'_>], settings: &[KeyReport], catalog: &DifferenceCatalog) -> Vec<BehaviourDifference> {
    let mut general: Vec<BehaviourDifference> = Vec::new();
    let examples: BTreeMap<_, _> = all
        .iter()
        .rev()
        .map(|difference| ((difference.library, &difference.ingress.class), difference))
        .collect();
    for difference in examples
        .values()
        .flat_map(|example| catalog.controller_differences(example))
    {
        if !general.iter().any(|other| other.id == difference.id) {
            general.push(BehaviourDifference {
                reason: None,
                ..difference
            });
        }
    }
    for (setting, example) in settings
        .iter()
        .filter(|setting| setting.class == SupportClass::Unsupported)
        .zip(all.iter().take(1).cycle())
    {
        let fields = [
            ("key", &*setting.key),
            ("detail", setting.detail.as_deref().unwrap_or_default()),
        ];
        general.push(catalog.named("unsupported-setting", &example.target(), &fields));
    }
    general.sort_by_key(|difference| difference.harm);
    general
}

/// Returns whether the current controller behaves differently from what a finding describes. That is assumed for an
/// unknown finding.
fn changes_a_response(finding: &Finding, served: &ServedIngress<'_>) -> bool {
    let has = |detail: &str| finding.has_detail(detail);
    if finding.code == FindingCode::RouteConflict {
        // The other two controllers also give a contested route or host to the older Ingress.
        return served.library == HAPROXYTECH;
    }
    let is_same = match finding.reason() {
        _ if is_rejection(finding) => false,
        "IgnoredAnnotation" => !has(detail::CONFLICTING_KEYS) && !has(detail::CANARY_DEFAULT_BACKEND),
        "WeakerAlternative" => true,
        // Without the Service, every controller returns 503. Without the certificate, it presents its default one.
        "UnresolvedReference" if has(detail::NOT_FOUND) || has(detail::PORT_NOT_FOUND) => true,
        _ => SAME_RESULT.into_iter().any(has),
    };
    !is_same
}

fn to_difference(finding: &Finding, served: &ServedIngress<'_>, catalog: &DifferenceCatalog) -> BehaviourDifference {
    let id = match finding.reason() {
        CLOSED => "closed",
        LESS_PROTECTED => "global-protection",
        "GlobalSettingAdded" | "GlobalSettingLost" => "settings-of-class",
        "LimitExceeded" if finding.has_detail(detail::HEADER_BUFFER_TOO_LARGE) => "large-response-headers",
        _ if finding.code == FindingCode::RouteConflict => "contested",
        _ => "not-applied",
    };
    let difference = catalog.named(id, &served.target(), &[("message", &finding.message)]);
    BehaviourDifference {
        hint: finding.hint.clone(),
        reason: Some(finding.reason().to_owned()),
        ..difference
    }
}
