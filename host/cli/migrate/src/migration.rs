//! Derives the configuration that replaces the current controllers, renders it, and builds the report.

use haptic_model::Finding;
use serde_json::json;

use super::{
    analysis::Analysis,
    controller::Controller,
    gateways::Gateways,
    haproxy::Installations,
    input::MigrationInput,
    protection::Protection,
    render::{self, Preview},
    report::{self, IngressReport, Report},
    selection::Selection,
    served::Served,
    settings::GlobalSettings,
    vocabulary::Vocabularies,
};

/// The selected objects, and the controllers that serve them now.
pub(crate) struct Current<'a> {
    pub(crate) input: &'a MigrationInput,
    pub(crate) installations: Installations,
    pub(crate) controller: Controller,
    pub(crate) gateways: Gateways<'a>,
    pub(crate) selection: Selection,
}

/// The settings with which haptic would replace those controllers, and their render.
pub(crate) struct Replacement {
    pub(crate) protection: Protection,
    pub(crate) vocabularies: Vocabularies,
    pub(crate) settings: GlobalSettings,
    pub(crate) preview: Preview,
    pub(crate) findings: Vec<Finding>,
    pub(crate) notes: Vec<String>,
}

// === impl Current ===

impl Current<'_> {
    pub(crate) fn analyse(mut self) -> anyhow::Result<Report> {
        if self.selection.ingresses.is_empty() {
            let findings = [self.gateways.findings(&self.selection.ingresses), self.input.findings.clone()].concat();
            let values =
                json!({ "libraries": ["base", "ssl", "ingress", "annotations"], "gateway": { "enabled": true } });
            return Ok(Report::new(
                Controller::default(),
                vec![],
                vec![],
                vec![],
                &findings,
                self.gateways.notes(),
                values,
            ));
        }
        let Replacement { protection, vocabularies, settings, mut findings, mut notes, .. } = self.replace()?;
        let Self { input, mut controller, gateways, selection, .. } = self;
        notes.extend(gateways.notes());
        let served = Served::all(input, &selection, &controller, &protection, &vocabularies);
        let Analysis { general, by_ingress } = Analysis::new(&served, &settings.reports, &mut findings);

        let (reports, mut findings) = IngressReport::all(&selection, findings, by_ingress, &vocabularies);
        findings.extend(input.findings.iter().cloned());
        let values = settings.chart_values(&vocabularies, selection.chart_values(input, &controller, &mut notes));
        protection.describe(&mut controller);
        vocabularies.check()?;
        Ok(Report::new(controller, settings.reports, reports, general, &findings, notes, values))
    }

    pub(crate) fn replace(&mut self) -> anyhow::Result<Replacement> {
        let input = self.input;
        let selection = &self.selection;
        let controller = &mut self.controller;
        let protection = Protection::new(input, &self.installations, selection)?;
        let loader = haptic_command::offline::plugin_loader()?;
        let library_of = |ingress| protection.find_library(ingress, selection, controller);
        let known: Vec<_> = selection.ingresses.iter().map(library_of).collect();
        let vocabularies = Vocabularies::used_by(input, selection, controller, &known, &loader);
        if vocabularies.nginx_prefix().is_none() {
            // An ingress-nginx in the same cluster serves none of these Ingresses.
            *controller = Controller::default();
        }
        let mut notes = report::missing_input(input, controller, &vocabularies);
        let mut settings = GlobalSettings::translate(input, controller, &vocabularies);
        protection.carry(input, &mut settings, &vocabularies, &mut notes);
        let mut preview = Preview::new(input, selection, render::configuration(&vocabularies), loader)?;

        if let Some(probe) = settings.probe() {
            let findings = preview.render(&settings.context_without_annotations(), &[probe])?.findings;
            settings.apply_probe(&findings, &vocabularies);
        }
        settings.allow_passthrough(selection, controller, &vocabularies, &mut notes);
        let ingresses: Vec<_> = selection.ingresses.iter().map(|ingress| ingress.object.clone()).collect();
        let mut findings = preview.render(&settings.context(), &ingresses)?.findings;
        // A route that was closed for one reference may have further ones.
        while settings.share_references(&findings, controller, &mut notes) {
            findings = preview.render(&settings.context(), &ingresses)?.findings;
        }
        findings.extend(protection.findings(selection, &settings, &vocabularies));
        findings.extend(self.gateways.findings(&selection.ingresses));
        Ok(Replacement { protection, vocabularies, settings, preview, findings, notes })
    }
}
