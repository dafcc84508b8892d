//! The stages of the translation, in the order in which they run.
//!
//! Each stage is a snippet of a hook, so that the render memoises it alone and users' snippets run between stages. Its
//! steps render one unit for each item. A step reads only the collections of earlier steps. `make generate` writes the
//! snippets, which only call this table.

pub(crate) mod snippets;
mod step;

use self::step::{
    Condition::{
        DefaultAnnotations, EarlyClaims, GatewayClasses, GatewayServices, GatewaysWatched, HaproxyIngressKeys,
        IndexedNeighbours, Isolated, NamespaceSelectors, OauthPaths, OwnPorts, PlatformPolicies, SharedGateways,
        UntrustedTenants,
    },
    Run::Template,
    Source::{
        AnnotatedIngresses, ClaimedPorts, Classes, Gateways, Ingresses, IngressesIn, Keys, Objects, ObjectsIn,
        OwnServices, SuspectBackends, Values,
    },
    Step, each, once, unit,
};
pub(crate) use self::step::{PREFIX, UnitItem, run};
use crate::{
    address_lists::config_maps,
    annotations::{defaults, enclosing, oauth},
    backends::declaration as backends,
    checks, dependencies,
    gateway::{
        claims, class, listeners, permissions, policies as tls_policies, ports,
        route::{self, neighbours},
        services, sharing, statuses, tenants,
    },
    ingress::{self, owners, references::SHARED_SERVICES},
    isolation, platform, policies,
    translation::Resource::{
        self, BackendTlsPolicies, GrpcRoutes, HttpRoutes, IngressClasses, ListenerSets, Namespaces, RoutePolicies,
        TcpRoutes, TlsRoutes,
    },
    trusted_cas,
};

struct Stage {
    /// The library that has its snippets.
    library: &'static str,
    snippet: &'static str,
    steps: &'static [Step],
}

const INGRESS: &str = "ingress";
const ANNOTATIONS: &str = "annotation-routes";
const GATEWAY: &str = "gateway";

const SETS: &[Resource] = &[ListenerSets];
const POLICIES: &[Resource] = &[RoutePolicies];
const TLS_POLICIES: &[Resource] = &[BackendTlsPolicies];
const HTTP_ROUTES: &[Resource] = &[HttpRoutes, GrpcRoutes];
const NAMED_ROUTES: &[Resource] = &[HttpRoutes, GrpcRoutes, TlsRoutes];
/// The item of a unit that the installation has once.
const SINGLE: &[&str] = &["all"];

const fn stage(library: &'static str, snippet: &'static str, steps: &'static [Step]) -> Stage {
    Stage {
        library,
        snippet,
        steps,
    }
}

#[rustfmt::skip]
const STAGES: &[Stage] = &[
    // Gateways come first, because the frontends print their binds.
    stage(GATEWAY, "frontends/79-gateway-services", &[
        each("_gateway-existing-service", OwnServices, unit!(services::publish_existing)).when(&[GatewayServices, GatewaysWatched]),
    ]),
    stage(GATEWAY, "frontends/80-gateway-classes", &[
        each("gateway-class", Classes, unit!(class::accept)).when(&[GatewaysWatched]),
    ]),
    stage(GATEWAY, "frontends/80-gateway-haptic-grants", &[
        each("_gateway-grant", Objects(&[Resource::ReferenceGrants]), unit!(permissions::publish_grant)).when(&[GatewayClasses]),
    ]),
    // A listener takes its host name from the wider ones, so routes and ListenerSets claim names before any is programmed.
    stage(GATEWAY, "frontends/80-gateway-tenants", &[
        each("_gateway-early-offer", Gateways, unit!(tenants::sets::publish_listeners)).when(&[UntrustedTenants]),
        each("_gateway-early-set", Objects(SETS), unit!(tenants::sets::publish_listeners)).when(&[UntrustedTenants, EarlyClaims]),
        each("_gateway-early-claims", Objects(&[ListenerSets, HttpRoutes, GrpcRoutes, TlsRoutes]), unit!(tenants::sets::claim_early_hosts))
            .when(&[UntrustedTenants, EarlyClaims]),
        each("_gateway-early-name", Keys(tenants::EARLY_NAMES), unit!(tenants::sets::reject_covering_wildcards))
            .when(&[UntrustedTenants, EarlyClaims]),
    ]),
    stage(GATEWAY, "frontends/81-gateway-claims", &[
        each("gateway-claims", Gateways, unit!(claims::claim_for_gateway)),
        each("gateway-set-claims", Objects(SETS), unit!(claims::claim_for_set)).when(&[GatewayClasses]),
    ]),
    stage(GATEWAY, "frontends/82-gateway-ports", &[
        each("gateway-pod-ports", Values(SINGLE), unit!(ports::bind_pod)).when(&[GatewayServices]),
        each("gateway-own-ports", Values(SINGLE), unit!(ports::bind_own)).when(&[OwnPorts]),
        each("gateway-port", ClaimedPorts, unit!(ports::publish_port)),
    ]),
    stage(GATEWAY, "frontends/83-gateway-listeners", &[
        each("gateway-listeners", Gateways, unit!(listeners::program_gateway)),
        each("gateway-set-listeners", Objects(SETS), unit!(listeners::program_set)).when(&[GatewayClasses]),
    ]),

    // The defaults precede users' units, because `declare_route` applies their access control.
    stage(ANNOTATIONS, "units/00-haptic-defaults", &[
        once(trusted_cas::declare),
        once(defaults::read),
        once(platform::read),
        each("_default-access", Values(&["true", "false"]), unit!(defaults::access)).when(&[DefaultAnnotations]),
        each("_default-checks", Values(SINGLE), unit!(checks::declare_defaults)).when(&[DefaultAnnotations]),
    ]),
    stage(ANNOTATIONS, "units/00-haptic-platform", &[
        each("_platform-namespace", Objects(&[Namespaces]), unit!(platform::publish_namespace)).when(&[NamespaceSelectors]),
        each("_platform-policy", Keys(platform::OPTIONS.name()), unit!(platform::publish)).when(&[PlatformPolicies]),
    ]),

    // Options are read before any route, because canaries and client CAs concern other Ingresses too.
    stage(INGRESS, "units/37-haptic-backend-lines", &[once(backends::publish_common_lines)]),
    stage(INGRESS, "units/38-haptic-access-keys", &[
        each("_namespace-keys", Objects(&[Namespaces]), unit!(enclosing::publish_namespace)),
        each("_class-keys", Objects(&[IngressClasses]), unit!(enclosing::publish_class)),
    ]),
    stage(INGRESS, "units/39-route-policies", &[
        each("_route-policy", Objects(POLICIES), unit!(policies::publish)).on_failure("_route-policy-targets", policies::publish_targets),
    ]),
    stage(ANNOTATIONS, "units/40-annotations", &[
        each("_oauth-request", AnnotatedIngresses, unit!(oauth::request)).when(&[HaproxyIngressKeys]),
        each("_oauth-proxies", Objects(&[Resource::Ingresses]), unit!(oauth::publish)).when(&[OauthPaths]),
        each("_annotations-reader", AnnotatedIngresses, unit!(ingress::summary::publish)),
    ]),
    stage(ANNOTATIONS, "units/42-address-lists", &[
        each("_address-list", Keys(config_maps::REQUESTED.name()), unit!(config_maps::share)),
    ]),
    // The main Ingress of a canary, and the one that lends a certificate, may have another class.
    stage(INGRESS, "units/43-haptic-ingress-neighbours", &[
        each("_ingress-canary-host", Keys(ingress::canary::CANARY_HOSTS.name()), unit!(ingress::canary::mark_host)),
        each("_ingress-neighbour", Objects(&[Resource::Ingresses]), unit!(ingress::neighbours::publish)).when(&[IndexedNeighbours]),
    ]),

    // Ingresses.
    stage(INGRESS, "units/44-haptic-host-declarations", &[
        each("_ingress-host-declarations", Values(SINGLE), unit!(owners::declared::publish)).when(&[Isolated]),
        once(owners::declared::check).when(&[Isolated]),
    ]),
    stage(GATEWAY, "units/45-gateway-shared-tenants", &[
        each("_gateway-shared-tenant", Objects(HTTP_ROUTES), unit!(sharing::claims::claim_for_tenant)).when(&[SharedGateways, Isolated]),
    ]),
    stage(INGRESS, "units/46-ingress-host-owners", &[
        each("_ingress-host-claims", Ingresses, unit!(owners::claim)).when(&[Isolated]),
        each("_ingress-wide-use", Keys(owners::WIDE_NAMES.name()), unit!(owners::decision::publish_wide_use)).when(&[Isolated]),
        each("_ingress-host-owner", Keys(owners::CLAIMS.name()), unit!(owners::decision::publish_owner)).when(&[Isolated]),
    ]),
    stage(INGRESS, "units/50-ingress", &[
        each("ingress", Ingresses, unit!(ingress::declarations::declare)).on_failure("_ingress-closed", ingress::closed::close),
    ]),
    stage(ANNOTATIONS, "units/56-login-callbacks", &[
        each("_login-callbacks", IngressesIn(checks::ingress::CALLBACKS.name()), unit!(checks::ingress::report_taken_callbacks)),
    ]),

    // The routes of Gateways.
    stage(GATEWAY, "units/59-gateway-host-owners", &[
        each("_gateway-host-claims", Objects(NAMED_ROUTES), unit!(tenants::claim_hosts)).when(&[UntrustedTenants]),
    ]),
    stage(GATEWAY, "units/59-gateway-host-wildcards", &[
        each("_gateway-host-guard", Keys(tenants::CLAIMED_NAMES), unit!(tenants::wildcards::isolate_host)).when(&[UntrustedTenants]),
    ]),
    stage(GATEWAY, "units/60-gateway-policies", &[
        each("gateway-policy", Objects(TLS_POLICIES), unit!(tls_policies::publish_policy)).when(&[GatewayClasses]),
    ]),
    stage(GATEWAY, "units/61-gateway-httproutes", &[
        each("gateway-httproute", Objects(&[HttpRoutes]), unit!(route::declaration::declare))
            .when(&[GatewayClasses])
            .on_failure("_gateway-closed-route", route::closed::close),
    ]),
    // The Services in URLs obey their BackendTLSPolicies.
    stage(ANNOTATIONS, "units/61-haptic-annotation-services", &[
        each("annotation-service", Keys(SHARED_SERVICES.name()), unit!(backends::declare_shared)),
    ]),
    stage(GATEWAY, "units/62-gateway-grpcroutes", &[
        each("gateway-grpcroute", Objects(&[GrpcRoutes]), unit!(route::declaration::declare))
            .when(&[GatewayClasses])
            .on_failure("_gateway-closed-route", route::closed::close),
    ]),
    stage(GATEWAY, "units/63-gateway-tlsroutes", &[
        each("gateway-tlsroute", Objects(&[TlsRoutes]), unit!(route::declaration::declare)).when(&[GatewayClasses]),
    ]),
    stage(GATEWAY, "units/64-gateway-tcproutes", &[
        each("gateway-tcproute", Objects(&[TcpRoutes]), unit!(route::declaration::declare)).when(&[GatewayClasses]),
    ]),
    stage(GATEWAY, "units/65-gateway-backends", &[
        each("gateway-backend", Keys(route::backends::BACKENDS.name()), unit!(route::backends::declare)),
    ]),

    // Services, statuses, and what compares routes with each other.
    stage(GATEWAY, "units/66-gateway-statuses", &[
        each("gateway-service", Gateways, unit!(services::declare)).when(&[GatewayServices]),
        once(statuses::track_binds).when(&[GatewayClasses]),
        each("gateway-status", Gateways, unit!(statuses::write_gateway_status)),
        each("gateway-set-status", Objects(SETS), unit!(statuses::write_set_status)).when(&[GatewayClasses]),
        each("gateway-policy-status", Objects(TLS_POLICIES), unit!(tls_policies::write_policy_status)).when(&[GatewayClasses]),
    ]),
    stage(GATEWAY, "units/67-gateway-kept-services", &[
        each("_gateway-keep-service", Objects(&[Resource::Gateways]), unit!(services::keep)).when(&[GatewayServices]),
    ]),
    stage(GATEWAY, "units/68-gateway-backend-problems", &[
        each("_gateway-backend-problem", SuspectBackends, Template),
        each("_gateway-route-problem", ObjectsIn("_gateway-route-problems"), Template),
    ]),
    stage(GATEWAY, "units/68-gateway-patterns", &[
        each("_gateway-neighbours", Keys(neighbours::COMPARED_ROUTES), unit!(neighbours::compare)),
        each("_gateway-patterns", ObjectsIn(neighbours::REPORTED_ROUTES.name()), unit!(neighbours::report)),
    ]),
    // The maps of shared hosts sort after those of the routes, so that a host is added after its routes and deleted before them.
    stage(GATEWAY, "units/68-gateway-shared-hosts", &[
        each("_gateway-shared-ingress", Ingresses, unit!(sharing::claims::claim_for_ingress)).when(&[SharedGateways]),
        each("_gateway-shared-route", Objects(HTTP_ROUTES), unit!(sharing::claims::claim_for_route)).when(&[SharedGateways]),
        each("_gateway-holder", Keys(sharing::claims::ROUTE_CLAIMS.name()), unit!(sharing::holders::assign_host)).when(&[SharedGateways]),
        each("_gateway-ingress-hosts", Ingresses, unit!(sharing::holders::ingress_entries)).when(&[SharedGateways]),
        each("_gateway-route-hosts", Objects(HTTP_ROUTES), unit!(sharing::holders::route_entries)).when(&[SharedGateways]),
        each("_gateway-moved-paths", ObjectsIn(sharing::moving::MOVING_ROUTES.name()), unit!(sharing::moving::declare)).when(&[SharedGateways]),
        once(sharing::report_settings).when(&[SharedGateways]),
    ]),
    stage(INGRESS, "units/69-haptic-dependencies", &[
        each("_dependency-service", Keys(dependencies::USES.name()), unit!(dependencies::check_service)),
        each("_dependency-outage", Keys(dependencies::OUTAGES.name()), unit!(dependencies::notify_dependents)),
        each("_dependency-findings", ObjectsIn(dependencies::FAILING.name()), unit!(dependencies::report)),
    ]),
    stage(INGRESS, "units/69-haptic-isolation", &[
        once(isolation::check_values),
        each("_isolation-mode", Values(SINGLE), unit!(isolation::record_mode)),
    ]),
    stage(INGRESS, "units/69-route-policy-statuses", &[
        each("_route-policy-status", Objects(POLICIES), unit!(policies::status::report)),
    ]),
];

#[cfg(test)]
mod tests {
    use super::STAGES;

    #[test]
    fn the_table_has_the_order_in_which_hooks_run_snippets() {
        assert!(STAGES.is_sorted_by(|earlier, later| earlier.snippet < later.snippet));
    }
}
