//! The safety check, with the responses of each migration state defined by the test.

use route_model::PathType;

use super::fixtures::{
    FakeCluster, HOST, OFFICE_NETWORK, TestIngress, find_result, forwarded, installation, is_kept, rejected,
};
use crate::{
    ConvertedObjects, DeletionOrder, Fidelity, FindingCause, MigrationState, RequestEffects, TargetInstallation,
};

const INGRESS: &str = "shop/web";
const ROUTE: &str = "HTTPRoute/shop/web";

fn convert_web(mut cluster: FakeCluster, installation: &TargetInstallation) -> ConvertedObjects {
    cluster
        .convert(vec![TestIngress::new(INGRESS, HOST)], installation)
        .converted
        .pop()
        .unwrap()
}

fn unselected(name: &str) -> TestIngress {
    let mut ingress = TestIngress::new(name, HOST).with_path(PathType::Prefix, "/old");
    ingress.input.is_selected = false;
    ingress
}

fn is_deleted(state: &MigrationState<'_>, name: &str) -> bool {
    state.deleted.iter().any(|ingress| ingress.name == name)
}

fn with_aspects(mut effects: RequestEffects, aspects: &[&str]) -> RequestEffects {
    effects
        .details
        .extend(aspects.iter().map(|&aspect| (aspect.to_owned(), "set".to_owned())));
    effects
}

#[test]
fn an_ingress_is_kept_if_its_route_admits_a_denied_request() {
    let cluster = FakeCluster::new(|state, _| {
        if is_deleted(state, "web") {
            forwarded(ROUTE)
        } else {
            rejected(INGRESS, 403)
        }
    });
    let result = convert_web(cluster, &installation());
    assert!(is_kept(&result));
    assert_eq!(result.remarks.differences.len(), 1);
}

#[test]
fn an_ingress_is_kept_if_its_route_skips_authentication() {
    let cluster = FakeCluster::new(|state, _| {
        if is_deleted(state, "web") {
            forwarded(ROUTE)
        } else {
            with_aspects(forwarded(INGRESS), &["authentication"])
        }
    });
    assert!(is_kept(&convert_web(cluster, &installation())));
}

#[test]
fn an_ingress_is_kept_if_its_route_passes_a_trusted_header_of_the_client() {
    let cluster = FakeCluster::new(|state, _| {
        let effects = with_aspects(forwarded(INGRESS), &["authentication"]);
        if is_deleted(state, "web") {
            effects
        } else {
            with_aspects(effects, &["request header x-user"])
        }
    });
    assert!(is_kept(&convert_web(cluster, &installation())));
}

#[test]
fn a_route_may_match_fewer_paths_only_if_standard_fields_are_preferred() {
    for (fidelity, expects_kept) in [(Fidelity::Exact, true), (Fidelity::PreferStandard, false)] {
        let cluster = FakeCluster::new(|state, _| {
            if is_deleted(state, "web") {
                rejected("", 404)
            } else {
                forwarded(INGRESS)
            }
        });
        let result = convert_web(
            cluster,
            &TargetInstallation {
                fidelity,
                ..installation()
            },
        );
        assert_eq!(result.kept, expects_kept);
        assert!(!result.remarks.differences.is_empty());
    }
}

#[test]
fn a_harmless_difference_is_reported_without_keeping_the_ingress() {
    let cluster = FakeCluster::new(|state, _| {
        if is_deleted(state, "web") {
            with_aspects(forwarded(ROUTE), &["HSTS"])
        } else {
            forwarded(INGRESS)
        }
    });
    let result = convert_web(cluster, &installation());
    assert!(!result.kept && result.remarks.unconverted.is_empty());
    assert_eq!(result.remarks.differences[0].changes.len(), 1);
}

#[test]
fn an_ingress_is_kept_if_deleting_it_changes_an_unconverted_one() {
    let mut cluster = FakeCluster::new(|state, _| {
        let effects = forwarded("shop/old");
        if is_deleted(state, "web") {
            effects
        } else {
            with_aspects(effects, &["HSTS"])
        }
    });
    let conversion = cluster.convert(
        vec![TestIngress::new(INGRESS, HOST), unselected("shop/old")],
        &installation(),
    );
    assert!(is_kept(find_result(&conversion, INGRESS)));
}

#[test]
fn an_ingress_that_must_be_deleted_last_is_converted_only_for_ordered_deletion() {
    let mut cluster = FakeCluster::new(|state, path| {
        let is_unprotected = is_deleted(state, "admin") && !is_deleted(state, "web");
        if path.starts_with("/admin") && !is_unprotected {
            rejected("shop/admin", 403)
        } else {
            forwarded(INGRESS)
        }
    });
    let ingresses = || {
        let admin = TestIngress::new("shop/admin", HOST).with_path(PathType::Prefix, "/admin");
        vec![admin.with_allow_list(OFFICE_NETWORK), TestIngress::new(INGRESS, HOST)]
    };

    let any_order = cluster.convert(ingresses(), &installation());
    assert!(is_kept(find_result(&any_order, "shop/admin")));
    assert!(!find_result(&any_order, INGRESS).kept);

    let ordered = cluster.convert(
        ingresses(),
        &TargetInstallation {
            deletion: DeletionOrder::AsNoted,
            ..installation()
        },
    );
    assert!(ordered.converted.iter().all(|result| !result.kept));
    assert_eq!(find_result(&ordered, "shop/admin").remarks.notes.len(), 1);
    assert!(find_result(&ordered, INGRESS).remarks.notes.is_empty());
}

/// No request is denied here, so only the options show which Ingress is stricter.
#[test]
fn another_ingress_may_take_over_a_protected_path_only_with_the_same_options() {
    let mut cluster = FakeCluster::new(|state, _| {
        let is_taken_over = is_deleted(state, "first") && !is_deleted(state, "second");
        forwarded(if is_taken_over { "shop/second" } else { "shop/first" })
    });
    for (network, expects_kept) in [(OFFICE_NETWORK, false), ("0.0.0.0/0", true)] {
        let first = TestIngress::new("shop/first", HOST).with_allow_list(OFFICE_NETWORK);
        let second = TestIngress::new("shop/second", HOST).with_allow_list(network);
        let conversion = cluster.convert(vec![first, second], &installation());
        assert_eq!(find_result(&conversion, "shop/first").kept, expects_kept, "{network}");
    }
}

#[test]
fn a_finding_is_reported_unless_an_unconverted_ingress_of_the_host_causes_it() {
    for (cause, has_neighbour, expected) in [
        (FindingCause::Ingress, true, 0),
        (FindingCause::Ingress, false, 1),
        (FindingCause::Other, true, 1),
    ] {
        let mut cluster = FakeCluster::new(|_, _| forwarded(""));
        cluster.finding = Some(cause);
        let mut ingresses = vec![TestIngress::new(INGRESS, HOST)];
        if has_neighbour {
            ingresses.push(unselected("shop/old"));
        }
        let conversion = cluster.convert(ingresses, &installation());
        assert_eq!(find_result(&conversion, INGRESS).remarks.unconverted.len(), expected);
    }
}
