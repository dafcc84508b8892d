//! Derives the configuration that replaces the current controllers, renders it, and builds the report.

use haptic_model::Finding;
use serde_json::{Value, json};

use super::{
    analysis::Analysis,
    controller::NginxInstallation,
    firewall, firewall_coverage,
    gateways::GatewaySelection,
    haproxy::HaproxyInstallations,
    haproxy_settings::HaproxySettings,
    input::MigrationInput,
    render::{self, PreviewRenderer},
    report::{self, IngressReport, MigrationReport},
    selection::IngressSelection,
    served::ServedIngress,
    settings::GlobalSettings,
    vocabulary::Vocabularies,
};

/// The selected objects, and the controllers that serve them now.
pub(crate) struct Migration<'a> {
    pub(crate) input: &'a MigrationInput,
    pub(crate) installations: HaproxyInstallations,
    pub(crate) controller: NginxInstallation,
    pub(crate) gateways: GatewaySelection<'a>,
    pub(crate) selection: IngressSelection,
    pub(crate) firewall_agent: Option<String>,
}

/// The configuration with which haptic would replace the current controllers, and the findings of its render.
pub(crate) struct ReplacementConfig {
    pub(crate) haproxy_settings: HaproxySettings,
    pub(crate) vocabularies: Vocabularies,
    pub(crate) settings: GlobalSettings,
    pub(crate) preview: PreviewRenderer,
    pub(crate) findings: Vec<Finding>,
    pub(crate) notes: Vec<String>,
}

const WATCH_NAMESPACE: &str = "--watch-namespace";

/// Returns the values to add first. Once `allowed_names` is set, no further name is reported, so it comes last.
fn first_step(missing: &Value) -> Value {
    if let Some(hosts) = missing.get("shared_hosts") {
        return json!({ "shared_hosts": hosts });
    }
    match missing["external_names"].get("allowed_networks") {
        Some(networks) => json!({ "external_names": { "allowed_networks": networks } }),
        None => missing.clone(),
    }
}

// === impl Migration ===

impl Migration<'_> {
    pub(crate) fn analyse(mut self) -> anyhow::Result<MigrationReport> {
        if self.selection.ingresses.is_empty() {
            let findings = [
                self.gateways.findings(&self.selection.ingresses),
                self.input.findings.clone(),
            ]
            .concat();
            let values =
                json!({ "libraries": ["base", "ssl", "ingress", "annotations"], "gateway": { "enabled": true } });
            return Ok(MigrationReport::new(
                NginxInstallation::default(),
                vec![],
                vec![],
                vec![],
                &findings,
                self.gateways.notes(),
                values,
            ));
        }
        let ReplacementConfig {
            haproxy_settings,
            vocabularies,
            mut settings,
            mut findings,
            mut notes,
            preview,
        } = self.derive_config()?;
        let exceptions = self.exceptions(&preview, &settings, &mut notes)?;
        let Self {
            input,
            mut controller,
            gateways,
            selection,
            ..
        } = self;
        notes.extend(gateways.notes());
        let served = ServedIngress::all(input, &selection, &controller, &haproxy_settings, &vocabularies);
        let class_values = selection.chart_values(input, &controller, &mut notes, &mut findings);
        let mut analysis = Analysis::new(&served, &mut settings.reports, &mut findings);

        let (reports, mut findings) = IngressReport::all(&selection, findings, &mut analysis, &vocabularies);
        findings.extend(input.findings.iter().cloned());
        let mut values = settings.chart_values(&vocabularies, class_values);
        if let Some(route_rules) = exceptions {
            values["routeRules"] = route_rules;
        }
        haproxy_settings.describe(&mut controller);
        Ok(MigrationReport::new(
            controller,
            settings.reports,
            reports,
            analysis.general,
            &findings,
            notes,
            values,
        ))
    }

    /// Returns `routeRules` with the exceptions that the Ingresses need, if the input has a configuration with validators.
    fn exceptions(
        &self,
        preview: &PreviewRenderer,
        settings: &GlobalSettings,
        notes: &mut Vec<String>,
    ) -> anyhow::Result<Option<Value>> {
        if self.input.configuration.configs.is_empty() {
            return Ok(None);
        }
        let existing = match self.input.configuration.candidate() {
            Ok(existing) if existing.validators.iter().all(|validator| validator.routes.is_none()) => return Ok(None),
            Ok(existing) => existing,
            Err(errors) => {
                let errors = haptic_util::join(&errors, "; ");
                notes.push(format!(
                    "The rules of haptic's configuration were not checked: {errors}"
                ));
                return Ok(None);
            }
        };

        let ingresses = self.selection.ingresses.iter().map(|ingress| &ingress.object);
        let objects: Vec<_> = ingresses.cloned().collect();
        let Some(values) = preview.exceptions(&settings.context(), existing, &objects)? else {
            return Ok(None);
        };

        if let Some(validators) = values.get("validators") {
            notes.push(format!(
                "The Ingresses need these exceptions in `validators`: {validators}"
            ));
        }
        let route_rules = values.get("routeRules").cloned();
        if route_rules.is_some() {
            notes.push("routeRules.exceptions accepts the routes that violate a rule; review them".to_owned());
        }
        Ok(route_rules)
    }

    pub(crate) fn derive_config(&mut self) -> anyhow::Result<ReplacementConfig> {
        let input = self.input;
        let controller = &mut self.controller;
        let haproxy_settings = HaproxySettings::new(input, &self.installations, &self.selection)?;
        let namespace = haproxy_settings
            .flag(WATCH_NAMESPACE)
            .or(controller.get(WATCH_NAMESPACE));
        let unwatched = namespace.and_then(|namespace| self.selection.keep_namespace(namespace));
        let selection = &self.selection;
        let loader = haptic_command::offline::plugin_loader()?;
        let find_library = |ingress| haproxy_settings.find_library(ingress, selection, controller);
        let known: Vec<_> = selection.ingresses.iter().map(find_library).collect();
        let vocabularies = Vocabularies::used_by(input, selection, controller, &known);
        if vocabularies.nginx_prefix().is_none() {
            // An ingress-nginx in the same cluster serves none of these Ingresses.
            *controller = NginxInstallation::default();
        }
        let mut notes = report::missing_input(input, controller, &vocabularies);
        notes.extend(unwatched);
        let mut settings = GlobalSettings::translate(input, controller, &vocabularies);
        haproxy_settings.add_to_values(input, &mut settings, &vocabularies, &mut notes);
        let mut preview = PreviewRenderer::new(input, selection, render::configuration(&vocabularies), loader)?;

        if let Some(address) = &self.firewall_agent {
            settings.add_firewall(address, selection, controller);
        } else if selection
            .ingresses
            .iter()
            .any(|ingress| ingress.annotations.contains_key(firewall::KEY))
        {
            notes.push(format!("Ingresses with {} need --firewall-agent.", firewall::KEY));
        }
        settings.fit_error_pages(selection, controller);
        settings.validate(&mut preview, &vocabularies)?;
        settings.allow_passthrough(selection, controller, &vocabularies, &mut notes);
        let ingresses: Vec<_> = selection
            .ingresses
            .iter()
            .map(|ingress| ingress.object.clone())
            .collect();
        let mut rendered = preview.render(&settings.context(), &ingresses)?;
        // A route that was closed or skipped for one cause may have further ones.
        let mut kept = Vec::new();
        loop {
            let is_shared = settings.share_references(&rendered.findings, controller, &mut notes)
                || settings.allow_external_names(&rendered.findings, &mut notes);
            if !is_shared {
                let Some(values) = rendered
                    .missing_values
                    .as_ref()
                    .map(first_step)
                    .filter(|values| !kept.contains(values))
                else {
                    break;
                };
                settings.keep_traffic(&values, &mut notes);
                kept.push(values);
            }
            rendered = preview.render(&settings.context(), &ingresses)?;
        }
        let mut findings = rendered.findings;
        findings.extend(haproxy_settings.findings(selection, &settings, &vocabularies));
        findings.extend(self.gateways.findings(&selection.ingresses));
        let served = ServedIngress::all(input, selection, controller, &haproxy_settings, &vocabularies);
        let has_firewall = settings.default_text(firewall::KEY).is_some();
        findings.extend(firewall_coverage::findings(&served, controller, has_firewall));
        Ok(ReplacementConfig {
            haproxy_settings,
            vocabularies,
            settings,
            preview,
            findings,
            notes,
        })
    }
}
