//! Requires a login on every public route. Plugins do not need unsafe code.

use haptic_plugin_sdk::{NoConfig, PluginError, RenderedOutput, RenderedOutputValidator, Report, Routes};

/// The validator.
pub struct Validator;

impl RenderedOutputValidator for Validator {
    type Config = NoConfig;

    fn new(_: NoConfig) -> Result<Self, String> {
        Ok(Self)
    }

    fn validate(&self, request: &RenderedOutput) -> Result<Report, PluginError> {
        let mut report = Report::default();
        let mut routes = Routes::changed(request)?;
        while let Some(route) = routes.next_route()? {
            let is_challenge = route.is_under("/.well-known/acme-challenge/") && !route.rewrites_path();
            let is_exempt = is_challenge || route.owner.is_none(); // Such a route is the operator's, and has no labels.
            if route.is_public() && !is_exempt && !route.has_label("example.com/public", "true")? {
                let message = format!("{route} needs a login, or the label example.com/public=true");
                report.error(route.position(), message);
            }
        }
        Ok(report)
    }
}

haptic_plugin_sdk::export! { rendered_output: Validator }
