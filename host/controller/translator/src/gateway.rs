//! Translates Gateway API for the library `gateway`.
//!
//! Each stage is a snippet that calls one function, and emits values that later stages read by key. Routes never read a
//! Gateway object, and backends never read a route. A change of a route therefore renders only the route, any new
//! backend, and the status of its Gateway.
//!
//! | Snippet | One unit per | Emits or declares |
//! |---|---|---|
//! | `_gateway-existing-service` | Service in haptic's namespace | The name of each Gateway's existing Service |
//! | `gateway-class` | GatewayClass | The classes to serve |
//! | `_gateway-early-*` | Gateway, ListenerSet, route, name | Which listeners of untrusted tenants keep their names |
//! | `gateway-claims`, `gateway-set-claims` | Gateway, ListenerSet | Claims of ports and host names |
//! | `gateway-pod-ports`, `gateway-own-ports` | Installation | The port that HAProxy binds for each claim |
//! | `gateway-port` | Port of a Gateway | Its protocol and client CAs |
//! | `gateway-listeners`, `gateway-set-listeners` | Gateway, ListenerSet | Certificates and `listeners.map` |
//! | `gateway-*-binds`, `gateway-hops` | Port, Gateway | Bind lines, and the hop from SNI to TLS termination |
//! | `gateway-policy` | BackendTLSPolicy | TLS settings by Service |
//! | `_gateway-host-*` | Route, name | The names of untrusted tenants, and the candidates that end their search |
//! | `_gateway-route` | Route | `routes.map`, the backends that it needs, and its status |
//! | `_gateway-neighbours` | Route with a pattern or a login | Whether it has findings that depend on other routes |
//! | `_gateway-patterns` | Route with such findings | Those findings |
//! | `gateway-backend` | Service port, protocol and retry policy | The backend with its servers |
//! | `_gateway-shared-*`, `_gateway-holder`, `_gateway-*-hosts` | Ingress, route, name | The owners of shared hosts |
//! | `_gateway-moved-paths` | Route whose host the Ingresses own | Yielding entries in their maps |
//! | `gateway-service`, `gateway-*status` | Gateway, ListenerSet, policy | Services and statuses |
//! | `_gateway-keep-service` | Gateway of any class | Protection for the Service of a Gateway that is not served |
//!
//! A yielding entry is a map entry that an Ingress with the same path overrides. Its backend is `haptic-moved`. When a
//! request matches it, the request engine continues in the Gateway's route tables. If the route rewrites the path, the
//! engine checks the new path against the protected paths of both the Ingresses and the Gateway.
//!
//! In standalone mode, no API server has checked the types of the fields. Some fields are therefore parsed as plain
//! JSON values, so that a wrong type invalidates only their own rule or listener instead of the whole object.

mod certificates;
mod claims;
mod class;
mod conditions;
pub(crate) mod listeners;
mod objects;
mod permissions;
pub(crate) mod policies;
mod ports;
mod route;
mod rule;
mod services;
mod sharing;
mod statuses;
mod tenants;
#[cfg(test)]
mod tests;

pub(crate) const FUNCTIONS: &[crate::Function] = crate::functions! {
    // Accepts a GatewayClass.
    "haptic_gateway_class" => class::accept,
    // Claims the ports and host names of a Gateway.
    "haptic_gateway_claims" => claims::claim_for_gateway,
    // Claims those of a ListenerSet.
    "haptic_gateway_set_claims" => claims::claim_for_set,
    // Binds each listener to its own port.
    "haptic_gateway_own_ports" => ports::bind_own,
    // Assigns a pod port to each port of a Gateway.
    "haptic_gateway_pod_ports" => ports::bind_pod,
    // Selects the protocol and the client CAs of a port.
    "haptic_gateway_port" => ports::configure_port,
    // Validates the listeners of a Gateway.
    "haptic_gateway_listeners" => listeners::gateway_host_entries,
    // Validates those of a ListenerSet.
    "haptic_gateway_set_listeners" => listeners::set_host_entries,
    // Validates a BackendTLSPolicy.
    "haptic_gateway_policy" => policies::publish_policy,
    // Claims the host names of a route.
    "haptic_gateway_host_claims" => tenants::claim_hosts,
    // Keeps a host from others' wildcards.
    "haptic_gateway_host_guard" => tenants::wildcards::isolate_host,
    // Offers listeners for early claims.
    "haptic_gateway_early_offer" => tenants::sets::publish_listeners,
    // Claims hosts before listeners exist.
    "haptic_gateway_early_claims" => tenants::sets::claim_early_hosts,
    // Rejects ListenerSets that cover a host.
    "haptic_gateway_early_name" => tenants::sets::reject_covering_wildcards,
    // Translates a route of any kind.
    "haptic_gateway_route" => route::translate,
    // Closes a protected route that has failed.
    "haptic_gateway_closed_route" => route::closed::close,
    // Compares a route with others.
    "haptic_gateway_neighbours" => route::neighbours::compare,
    // Reports the result on the route.
    "haptic_gateway_patterns" => route::neighbours::report,
    // Claims hosts for a namespace.
    "haptic_gateway_shared_tenant" => sharing::claims::claim_for_tenant,
    // Claims hosts on the shared ports.
    "haptic_gateway_shared_route" => sharing::claims::claim_for_route,
    // Claims those of an Ingress.
    "haptic_gateway_shared_ingress" => sharing::claims::claim_for_ingress,
    // Gives a host to a Gateway or the Ingresses.
    "haptic_gateway_holder" => sharing::holders::assign_host,
    // Serves the hosts that a route holds.
    "haptic_gateway_route_hosts" => sharing::holders::route_entries,
    // Serves those of an Ingress.
    "haptic_gateway_ingress_hosts" => sharing::holders::ingress_entries,
    // Serves paths of a half-moved host.
    "haptic_gateway_moved_paths" => sharing::moving::declare,
    // Declares the Service of a Gateway.
    "haptic_gateway_service" => services::declare,
    // Returns whether a Gateway keeps its Service.
    "haptic_gateway_kept_service" => services::keep,
    // Declares the status of a Gateway.
    "haptic_gateway_status" => statuses::write_gateway_status,
    // Declares that of a ListenerSet.
    "haptic_gateway_set_status" => statuses::write_set_status,
    // Declares that of a BackendTLSPolicy.
    "haptic_gateway_policy_status" => policies::write_policy_status,
};
