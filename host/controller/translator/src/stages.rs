//! The stages of the translation, in the order in which they run.
//!
//! Each stage is a snippet of a hook, so that the render memoises it alone and users' snippets run between stages. Its
//! steps render one unit for each item. A step reads only the collections of earlier steps. `make generate` writes the
//! snippets, which only call this table.

pub(crate) mod snippets;
mod step;

use self::step::{
    Condition::{
        DefaultAnnotations, EarlyClaims, GatewayClasses, GatewayServices, GatewaysWatched, Isolated, OwnPorts,
        SharedGateways, UntrustedTenants,
    },
    Run::{Gateway, Ingress, Item, Template},
    Source::{
        AnnotatedIngresses, ClaimedPorts, Classes, Gateways, Ingresses, IngressesIn, Keys, Objects, ObjectsIn,
        OwnServices, SuspectBackends, Values,
    },
    Step, each, once,
};
pub(crate) use self::step::{PREFIX, run};
use crate::{
    address_lists::config_maps,
    annotations::{defaults, enclosing},
    backends::declaration as backends,
    checks, dependencies,
    gateway::{
        claims, class, listeners, policies as tls_policies, ports,
        route::{self, neighbours},
        services, sharing, statuses, tenants,
    },
    ingress::{self, owners, references::SHARED_SERVICES},
    isolation, policies,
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

const SETS: &[&str] = &["listenersets"];
const POLICIES: &[&str] = &["haptic_routepolicies"];
const TLS_POLICIES: &[&str] = &["backendtlspolicies"];
const HTTP_ROUTES: &[&str] = &["httproutes", "grpcroutes"];
const NAMED_ROUTES: &[&str] = &["httproutes", "grpcroutes", "tlsroutes"];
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
        each("_gateway-existing-service", OwnServices, Item(services::publish_existing)).when(&[GatewayServices, GatewaysWatched]),
    ]),
    stage(GATEWAY, "frontends/80-gateway-classes", &[
        each("gateway-class", Classes, Gateway(class::accept)).when(&[GatewaysWatched]),
    ]),
    // A listener takes its host name from the wider ones, so routes and ListenerSets claim names before any is programmed.
    stage(GATEWAY, "frontends/80-gateway-tenants", &[
        each("_gateway-early-offer", Gateways, Gateway(tenants::sets::publish_listeners)).when(&[UntrustedTenants]),
        each("_gateway-early-set", Objects(SETS), Gateway(tenants::sets::publish_listeners)).when(&[UntrustedTenants, EarlyClaims]),
        each("_gateway-early-claims", Objects(&["listenersets", "httproutes", "grpcroutes", "tlsroutes"]), Gateway(tenants::sets::claim_early_hosts))
            .when(&[UntrustedTenants, EarlyClaims]),
        each("_gateway-early-name", Keys(tenants::EARLY_NAMES), Gateway(tenants::sets::reject_covering_wildcards))
            .when(&[UntrustedTenants, EarlyClaims]),
    ]),
    stage(GATEWAY, "frontends/81-gateway-claims", &[
        each("gateway-claims", Gateways, Gateway(claims::claim_for_gateway)),
        each("gateway-set-claims", Objects(SETS), Gateway(claims::claim_for_set)).when(&[GatewayClasses]),
    ]),
    stage(GATEWAY, "frontends/82-gateway-ports", &[
        each("gateway-pod-ports", Values(SINGLE), Gateway(ports::bind_pod)).when(&[GatewayServices]),
        each("gateway-own-ports", Values(SINGLE), Gateway(ports::bind_own)).when(&[OwnPorts]),
        each("gateway-port", ClaimedPorts, Gateway(ports::publish_port)),
    ]),
    stage(GATEWAY, "frontends/83-gateway-listeners", &[
        each("gateway-listeners", Gateways, Gateway(listeners::program_gateway)),
        each("gateway-set-listeners", Objects(SETS), Gateway(listeners::program_set)).when(&[GatewayClasses]),
    ]),

    // The defaults precede users' units, because `declare_route` applies their access control.
    stage(ANNOTATIONS, "units/00-haptic-defaults", &[
        once(defaults::read),
        each("_default-access", Values(&["true", "false"]), Item(defaults::access)).when(&[DefaultAnnotations]),
        each("_default-checks", Values(SINGLE), Item(checks::declare_defaults)).when(&[DefaultAnnotations]),
    ]),

    // Options are read before any route, because canaries and client CAs concern other Ingresses too.
    stage(INGRESS, "units/37-haptic-backend-lines", &[once(backends::publish_common_lines)]),
    stage(INGRESS, "units/38-haptic-access-keys", &[
        each("_namespace-keys", Objects(&["namespaces"]), Item(enclosing::publish_namespace)),
        each("_class-keys", Objects(&["ingressclasses"]), Item(enclosing::publish_class)),
    ]),
    stage(INGRESS, "units/39-route-policies", &[
        each("_route-policy", Objects(POLICIES), Item(policies::publish)).on_failure("_route-policy-targets", policies::publish_targets),
    ]),
    stage(ANNOTATIONS, "units/40-annotations", &[
        each("_annotations-reader", AnnotatedIngresses, Ingress(ingress::summary::publish)),
    ]),
    stage(ANNOTATIONS, "units/42-address-lists", &[
        each("_address-list", Keys(config_maps::REQUESTED.name()), Item(config_maps::share)),
    ]),

    // Ingresses.
    stage(INGRESS, "units/44-haptic-host-declarations", &[
        each("_ingress-host-declarations", Values(SINGLE), Item(owners::declared::publish)).when(&[Isolated]),
        once(owners::declared::check).when(&[Isolated]),
    ]),
    stage(GATEWAY, "units/45-gateway-shared-tenants", &[
        each("_gateway-shared-tenant", Objects(HTTP_ROUTES), Gateway(sharing::claims::claim_for_tenant)).when(&[SharedGateways, Isolated]),
    ]),
    stage(INGRESS, "units/46-ingress-host-owners", &[
        each("_ingress-host-claims", Ingresses, Ingress(owners::claim)).when(&[Isolated]),
        each("_ingress-wide-use", Keys(owners::WIDE_NAMES.name()), Item(owners::decision::publish_wide_use)).when(&[Isolated]),
        each("_ingress-host-owner", Keys(owners::CLAIMS.name()), Item(owners::decision::publish_owner)).when(&[Isolated]),
    ]),
    stage(INGRESS, "units/50-ingress", &[
        each("ingress", Ingresses, Ingress(ingress::declarations::declare)).on_failure("_ingress-closed", ingress::closed::close),
    ]),
    stage(ANNOTATIONS, "units/56-login-callbacks", &[
        each("_login-callbacks", IngressesIn(checks::ingress::CALLBACKS.name()), Ingress(checks::ingress::report_taken_callbacks)),
    ]),

    // The routes of Gateways.
    stage(GATEWAY, "units/59-gateway-host-owners", &[
        each("_gateway-host-claims", Objects(NAMED_ROUTES), Gateway(tenants::claim_hosts)).when(&[UntrustedTenants]),
    ]),
    stage(GATEWAY, "units/59-gateway-host-wildcards", &[
        each("_gateway-host-guard", Keys(tenants::CLAIMED_NAMES), Gateway(tenants::wildcards::isolate_host)).when(&[UntrustedTenants]),
    ]),
    stage(GATEWAY, "units/60-gateway-policies", &[
        each("gateway-policy", Objects(TLS_POLICIES), Gateway(tls_policies::publish_policy)).when(&[GatewayClasses]),
    ]),
    stage(GATEWAY, "units/61-gateway-httproutes", &[
        each("gateway-httproute", Objects(&["httproutes"]), Gateway(route::declaration::declare))
            .when(&[GatewayClasses])
            .on_failure("_gateway-closed-route", route::closed::close),
    ]),
    // The Services in URLs obey their BackendTLSPolicies.
    stage(ANNOTATIONS, "units/61-haptic-annotation-services", &[
        each("annotation-service", Keys(SHARED_SERVICES.name()), Item(backends::declare_shared)),
    ]),
    stage(GATEWAY, "units/62-gateway-grpcroutes", &[
        each("gateway-grpcroute", Objects(&["grpcroutes"]), Gateway(route::declaration::declare))
            .when(&[GatewayClasses])
            .on_failure("_gateway-closed-route", route::closed::close),
    ]),
    stage(GATEWAY, "units/63-gateway-tlsroutes", &[
        each("gateway-tlsroute", Objects(&["tlsroutes"]), Gateway(route::declaration::declare)).when(&[GatewayClasses]),
    ]),
    stage(GATEWAY, "units/64-gateway-tcproutes", &[
        each("gateway-tcproute", Objects(&["tcproutes"]), Gateway(route::declaration::declare)).when(&[GatewayClasses]),
    ]),
    stage(GATEWAY, "units/65-gateway-backends", &[
        each("gateway-backend", Keys(route::backends::BACKENDS.name()), Item(route::backends::declare)),
    ]),

    // Services, statuses, and what compares routes with each other.
    stage(GATEWAY, "units/66-gateway-statuses", &[
        each("gateway-service", Gateways, Gateway(services::declare)).when(&[GatewayServices]),
        once(statuses::track_binds).when(&[GatewayClasses]),
        each("gateway-status", Gateways, Gateway(statuses::write_gateway_status)),
        each("gateway-set-status", Objects(SETS), Gateway(statuses::write_set_status)).when(&[GatewayClasses]),
        each("gateway-policy-status", Objects(TLS_POLICIES), Gateway(tls_policies::write_policy_status)).when(&[GatewayClasses]),
    ]),
    stage(GATEWAY, "units/67-gateway-kept-services", &[
        each("_gateway-keep-service", Objects(&["gateways"]), Gateway(services::keep)).when(&[GatewayServices]),
    ]),
    stage(GATEWAY, "units/68-gateway-backend-problems", &[
        each("_gateway-backend-problem", SuspectBackends, Template),
        each("_gateway-route-problem", ObjectsIn("_gateway-route-problems"), Template),
    ]),
    stage(GATEWAY, "units/68-gateway-patterns", &[
        each("_gateway-neighbours", Keys(neighbours::COMPARED_ROUTES), Gateway(neighbours::compare)),
        each("_gateway-patterns", ObjectsIn(neighbours::REPORTED_ROUTES.name()), Gateway(neighbours::report)),
    ]),
    // The maps of shared hosts sort after those of the routes, so that a host is added after its routes and deleted before them.
    stage(GATEWAY, "units/68-gateway-shared-hosts", &[
        each("_gateway-shared-ingress", Ingresses, Ingress(sharing::claims::claim_for_ingress)).when(&[SharedGateways]),
        each("_gateway-shared-route", Objects(HTTP_ROUTES), Gateway(sharing::claims::claim_for_route)).when(&[SharedGateways]),
        each("_gateway-holder", Keys(sharing::claims::ROUTE_CLAIMS.name()), Gateway(sharing::holders::assign_host)).when(&[SharedGateways]),
        each("_gateway-ingress-hosts", Ingresses, Gateway(sharing::holders::ingress_entries)).when(&[SharedGateways]),
        each("_gateway-route-hosts", Objects(HTTP_ROUTES), Gateway(sharing::holders::route_entries)).when(&[SharedGateways]),
        each("_gateway-moved-paths", ObjectsIn(sharing::moving::MOVING_ROUTES.name()), Gateway(sharing::moving::declare)).when(&[SharedGateways]),
        once(sharing::report_settings).when(&[SharedGateways]),
    ]),
    stage(INGRESS, "units/69-haptic-dependencies", &[
        each("_dependency-service", Keys(dependencies::USES.name()), Item(dependencies::check_service)),
        each("_dependency-outage", Keys(dependencies::OUTAGES.name()), Item(dependencies::notify_dependents)),
        each("_dependency-findings", ObjectsIn(dependencies::FAILING.name()), Item(dependencies::report)),
    ]),
    stage(INGRESS, "units/69-haptic-isolation", &[
        once(isolation::check_values),
        each("_isolation-mode", Values(SINGLE), Item(isolation::record_mode)),
    ]),
    stage(INGRESS, "units/69-route-policy-statuses", &[
        each("_route-policy-status", Objects(POLICIES), Item(policies::status::report)),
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
