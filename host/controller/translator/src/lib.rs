//! The filters with which the bundled libraries translate Ingresses, annotations and RoutePolicies into the route model.
//!
//! An Ingress passes three stages:
//!
//! 1. `_annotations-reader` renders one unit per Ingress. It emits the options, and what other Ingresses of the
//!    namespace need: TLS hosts, client CAs, canaries, and what ingress-nginx applies to a whole host. A change of
//!    endpoints does not run it again.
//! 2. `ingress` renders every Ingress. One translation returns the map entries of all its paths, and another the rules
//!    and servers of each backend. The snippet declares each in a `try_part`. A failed path of an Ingress with options
//!    is claimed for the backend `haptic-closed`. A protected Ingress first declares the same claims with `on_failure`.
//! 3. Shared units declare the backends of authentication and mirror Services, and the userlist. Two more units compare
//!    the paths of each Ingress whose host is contested. With `untrusted_tenants`, units before stage 2 find the owner
//!    of each host instead.
#![forbid(unsafe_code)]

mod address_lists;
mod alternatives;
mod annotations;
mod backends;
mod checks;
mod entries;
mod ingress;
mod options;
mod policies;
#[cfg(test)]
mod tests;

use haptic_plugin_sdk::{Filter, NoConfig, TemplateFilters};

/// The route filters. They have no configuration.
pub struct Routes;

impl TemplateFilters for Routes {
    type Config = NoConfig;

    const FILTERS: &'static [Filter<Self>] = translation::filters! {
        "haptic_route" => translating(entries::declare): "Validates a route, and returns its map entries.",
        "haptic_backend" => translating(backends::resolve): "Returns the rules and servers for a Service port.",
        "haptic_service_servers" => translating(backends::service_servers::list): "Returns a Service port's servers.",
        "haptic_ingress" => translating(ingress::declarations::translate): "Returns all that an Ingress declares.",
        "haptic_default_annotations" => translating(annotations::defaults::read): "Reads the operator's defaults.",
        "haptic_default_access" => translating(annotations::defaults::access): "Emits their access control.",
        "haptic_default_checks" => translating(checks::declare_defaults): "Declares their checks.",
        "haptic_annotation_precedence" => direct(annotations::precedence::resolve): "Finds the row of each key.",
        "haptic_unhandled_annotations" => translating(annotations::unhandled::report): "Reports keys without effect.",
        "haptic_misplaced_annotations" => translating(annotations::labels::report): "Reports those among labels.",
        "haptic_unenforced_keys" => translating(annotations::restricting::unenforced): "Finds ignored restrictions.",
        "haptic_ingress_options" => translating(ingress::summary::read): "Reads all annotations of an Ingress.",
        "haptic_address_list" => translating(address_lists::config_maps::share): "Stores the list of a ConfigMap.",
        "haptic_ingress_canary" => translating(ingress::canary::publish_paths): "Offers the paths of a canary.",
        "haptic_ingress_host_claims" => translating(ingress::owners::claim): "Claims the host names of an Ingress.",
        "haptic_ingress_host_owner" => translating(ingress::owners::decide_owner):
            "Gives a host name to one namespace.",
        "haptic_ingress_owned_spec" => translating(ingress::owners::remove_foreign_hosts):
            "Removes the hosts of other namespaces.",
        "haptic_ingress_shared_paths" => translating(ingress::sharing::publish_shared_paths):
            "Emits the paths of a shared host.",
        "haptic_ingress_callbacks" => translating(checks::ingress::report_taken_callbacks): "Checks a login's paths.",
        "haptic_ingress_guards" => translating(ingress::guards::close): "Closes the paths of an Ingress.",
        "haptic_ingress_failed_path" => translating(ingress::guards::close_failed): "Closes a path that has failed.",
        "haptic_ingress_certificate" => translating(ingress::certificates::entries): "Returns a certificate's entries.",
        "haptic_policy_options" => translating(policies::read): "Reads and resolves the fields of a RoutePolicy.",
        "haptic_policy_annotations" => translating(policies::ingress::apply): "Applies policies to an Ingress.",
        "haptic_policy_target" => translating(policies::target::apply): "Applies them to a rule of another route.",
        "haptic_policy_status" => translating(policies::status::report): "Declares the status of a RoutePolicy.",
    };

    fn new(_: NoConfig) -> Result<Self, String> {
        Ok(Self)
    }
}

/// Lets a result omit a field, which saves the template the time to read it.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

haptic_plugin_sdk::export! { template_filters: Routes }
