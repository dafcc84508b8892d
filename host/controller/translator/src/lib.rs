//! Translates Ingresses, annotations, RoutePolicies and Gateway API into the route model, for the bundled libraries.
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

mod address_lists;
mod alternatives;
mod annotations;
mod backends;
mod checks;
mod closing;
mod entries;
mod gateway;
mod ingress;
mod options;
mod policies;
#[cfg(test)]
mod tests;
mod translation;

use haptic_model::translation::{TranslationError, TranslationHost, Translator};

pub use annotations::{
    Table,
    precedence::{KeyResolution, resolve_keys},
};

/// The translator that the binary registers.
pub struct BundledTranslator;

/// A function that templates call with `translate`.
struct Function {
    name: &'static str,
    run: fn(&str, &mut dyn TranslationHost) -> Result<String, TranslationError>,
}

/// Lists typed functions by name.
macro_rules! functions {
    ($($name:literal => $function:path,)*) => {
        &[$($crate::Function { name: $name, run: |input, host| $crate::translation::run($function, input, host) }),*]
    };
}
use functions;

const FUNCTIONS: &[Function] = functions! {
    // Validates a route, and returns its map entries.
    "haptic_route" => entries::declare,
    // Returns the rules and servers for a Service port.
    "haptic_backend" => backends::resolve,
    // Returns a Service port's servers.
    "haptic_service_servers" => backends::service_servers::list,
    // Returns all that an Ingress declares.
    "haptic_ingress" => ingress::declarations::translate,
    // Reads the operator's defaults.
    "haptic_default_annotations" => annotations::defaults::read,
    // Emits their access control.
    "haptic_default_access" => annotations::defaults::access,
    // Declares their checks.
    "haptic_default_checks" => checks::declare_defaults,
    // Reports keys without effect.
    "haptic_unhandled_annotations" => annotations::unhandled::report,
    // Reports those among labels.
    "haptic_misplaced_annotations" => annotations::labels::report,
    // Reads all annotations of an Ingress.
    "haptic_ingress_options" => ingress::summary::read,
    // Stores the list of a ConfigMap.
    "haptic_address_list" => address_lists::config_maps::share,
    // Offers the paths of a canary.
    "haptic_ingress_canary" => ingress::canary::publish_paths,
    // Claims the host names of an Ingress.
    "haptic_ingress_host_claims" => ingress::owners::claim,
    // Gives a host name to one namespace.
    "haptic_ingress_host_owner" => ingress::owners::decide_owner,
    // Removes the hosts of other namespaces.
    "haptic_ingress_owned_spec" => ingress::owners::remove_foreign_hosts,
    // Emits the paths of a shared host.
    "haptic_ingress_shared_paths" => ingress::sharing::publish_shared_paths,
    // Checks a login's paths.
    "haptic_ingress_callbacks" => checks::ingress::report_taken_callbacks,
    // Closes the paths of an Ingress.
    "haptic_ingress_guards" => ingress::guards::close,
    // Closes a path that has failed.
    "haptic_ingress_failed_path" => ingress::guards::close_failed,
    // Returns a certificate's entries.
    "haptic_ingress_certificate" => ingress::certificates::entries,
    // Reads and resolves the fields of a RoutePolicy.
    "haptic_policy_options" => policies::read,
    // Applies policies to an Ingress.
    "haptic_policy_annotations" => policies::ingress::apply,
    // Applies them to a rule of another route.
    "haptic_policy_target" => policies::target::apply,
    // Declares the status of a RoutePolicy.
    "haptic_policy_status" => policies::status::report,
};

impl Translator for BundledTranslator {
    fn has_function(&self, name: &str) -> bool {
        find_function(name).is_some()
    }

    fn run(&self, function: &str, input: &str, host: &mut dyn TranslationHost) -> Result<String, TranslationError> {
        let function = find_function(function).ok_or(TranslationError::InvalidInput("unknown function".to_owned()))?;
        (function.run)(input, host)
    }

    fn replaces_plugin(&self, name: &str) -> bool {
        matches!(name, "routes" | "gateway-api")
    }
}

fn find_function(name: &str) -> Option<&'static Function> {
    FUNCTIONS.iter().chain(gateway::FUNCTIONS).find(|function| function.name == name)
}

/// Lets a result omit a field, which saves the template the time to read it.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
