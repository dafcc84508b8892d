//! Collects the differences of all Ingresses: from their keys, from their neighbours, and from the findings of the render.

use std::collections::BTreeMap;

use haptic_model::{Finding, FindingCode, ObjectRef, detail};

use super::{
    backends,
    difference::{BehaviourDifference, DifferenceCatalog},
    findings::{CLOSED, LESS_PROTECTED, NEWLY_SERVED, NOT_SERVED, is_rejection},
    hosts,
    served::ServedIngress,
    vocabulary::{AffectedObjects, HAPROXYTECH, KeyReport, SupportClass},
};

/// The differences of all Ingresses. Each list is ordered by impact.
pub(crate) struct Analysis {
    /// The differences that apply to every Ingress of a controller.
    pub(crate) general: Vec<BehaviourDifference>,
    pub(crate) by_ingress: BTreeMap<ObjectRef, Vec<BehaviourDifference>>,
    /// The entries of `general` that change the verdict of each Ingress.
    pub(crate) from_settings: BTreeMap<ObjectRef, Vec<BehaviourDifference>>,
}

const UNSUPPORTED_SETTING: &str = "unsupported-setting";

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
    pub(crate) fn new(all: &[ServedIngress<'_>], settings: &mut [KeyReport], findings: &mut Vec<Finding>) -> Self {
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

        accept_unused(settings, all);
        let mut from_settings: BTreeMap<_, Vec<BehaviourDifference>> = BTreeMap::new();
        for served in all {
            let reference = served.ingress.object.reference();
            let own = by_ingress.get(&reference).map_or(&[][..], Vec::as_slice);
            let mut differences = inherited(served, settings, &catalog);
            differences.retain(|difference| own.iter().all(|other| other.id != difference.id));
            from_settings.entry(reference).or_default().extend(differences);
        }
        Self {
            general: general(all, from_settings.values().flatten(), &catalog),
            by_ingress,
            from_settings,
        }
    }
}

/// Returns each difference of the controllers once, with those that their settings cause first.
fn general<'a>(
    all: &[ServedIngress<'_>],
    inherited: impl Iterator<Item = &'a BehaviourDifference>,
    catalog: &DifferenceCatalog,
) -> Vec<BehaviourDifference> {
    let examples: BTreeMap<_, _> = all
        .iter()
        .rev()
        .map(|served| ((served.library, &served.ingress.class), served))
        .collect();
    let of_controllers = examples
        .values()
        .flat_map(|example| catalog.controller_differences(example));

    let mut general: Vec<BehaviourDifference> = Vec::new();
    for mut difference in inherited.cloned().chain(of_controllers) {
        let is_same = |other: &BehaviourDifference| {
            other.id == difference.id && (other.id != UNSUPPORTED_SETTING || other.keys == difference.keys)
        };
        if !general.iter().any(is_same) {
            difference.reason = None;
            general.push(difference);
        }
    }
    general.sort_by_key(|difference| (difference.common, difference.harm));
    general
}

/// Returns the differences that the controller's settings cause for an Ingress.
fn inherited(
    served: &ServedIngress<'_>,
    settings: &[KeyReport],
    catalog: &DifferenceCatalog,
) -> Vec<BehaviourDifference> {
    let mut differences = catalog.inherited_differences(served);
    for setting in settings {
        if setting.class == SupportClass::Unsupported && setting.affects.includes(served, &setting.key) {
            let fields = [
                ("key", &*setting.key),
                ("detail", setting.detail.as_deref().unwrap_or_default()),
            ];
            differences.push(catalog.named(UNSUPPORTED_SETTING, &served.target(), &fields));
        }
    }
    differences
}

/// Lowers the class of the unsupported settings that act only on kinds of Ingress that do not exist.
fn accept_unused(settings: &mut [KeyReport], all: &[ServedIngress<'_>]) {
    for setting in settings
        .iter_mut()
        .filter(|setting| setting.class == SupportClass::Unsupported)
    {
        let is_selective = !matches!(setting.affects, AffectedObjects::All | AffectedObjects::NoIngress);
        if is_selective && !all.iter().any(|served| setting.affects.includes(served, &setting.key)) {
            setting.class = SupportClass::Approximated;
        }
    }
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
        NEWLY_SERVED => "newly-served",
        NOT_SERVED => "not-served",
        "GlobalSettingAdded" | "GlobalSettingLost" => "settings-of-class",
        "LimitExceeded" if finding.has_detail(detail::HEADER_BUFFER_TOO_LARGE) => "large-response-headers",
        _ if finding.code == FindingCode::RouteConflict => "contested",
        _ => "not-applied",
    };
    let mut difference = catalog.named(id, &served.target(), &[("message", &finding.message)]);
    difference.hint.clone_from(&finding.hint);
    difference.reason = Some(finding.reason().to_owned());
    difference
}
