//! Compares what the Ingresses and the converted objects do with the same requests.

use std::collections::{BTreeMap, BTreeSet};

use haptic_util::json::text;
use serde::Serialize;
use serde_json::Value;

use crate::{
    Converter, ObjectName, Output, Remarks,
    gateways::HTTP_PORT,
    probes::{self, Probe},
};

/// One of the two renders.
#[derive(Clone, Copy, PartialEq)]
pub enum Form {
    Ingresses,
    Routes,
}

/// What a render does with a request.
pub struct Effects {
    /// The name that the library gives the route.
    pub route: String,
    /// The status of the proxy's own response. `None` if a backend gets the request.
    pub status: Option<u16>,
    /// Every effect by its aspect.
    pub details: BTreeMap<String, String>,
}

/// A request whose decision differs.
#[derive(Clone, Serialize)]
pub struct Difference {
    pub request: String,
    /// Each aspect with its two values.
    pub changes: Vec<String>,
}

/// The aspects that show that access control has run.
const ACCESS_CONTROL: [&str; 4] = ["authentication", "checks", "credentials", "firewall"];
const TIMEOUT: &str = "response timeout";
/// The number of requests that share their lookups.
const BATCH: usize = 16;

impl Converter<'_> {
    /// Records the findings about the rendered `output`, and the requests whose effects differ.
    ///
    /// Returns the number of requests, or `None` if it has closed rules that admit more than their Ingress. The caller
    /// must then render and compare the new output.
    pub fn compare<E>(
        &mut self,
        output: &Output,
        findings: &[(String, ObjectName, String)],
        mut effects: impl FnMut(Form, Vec<Value>) -> Result<Vec<Effects>, E>,
    ) -> Result<Option<usize>, E> {
        let mut compared = vec![Remarks::default(); self.sources.len()];
        for (kind, name, message) in findings {
            let is_object = |object: &Value| text(&object["kind"]) == kind && ObjectName::of(object) == *name;
            let owner = output.by_source.iter().position(|objects| objects.iter().any(is_object));
            let is_shared =
                || output.shared.iter().any(is_object) || (kind == "Gateway" && *name == self.installation.gateway);
            if let Some(remarks) = owner.or(is_shared().then_some(0)).and_then(|owner| compared.get_mut(owner)) {
                remarks.unconverted.insert(format!("{kind} {name} has a finding: {message}"));
            }
        }
        let mut all = BTreeMap::new();
        for (index, source) in self.sources.iter().enumerate() {
            for probe in probes::of(&source.outline) {
                all.entry(probe).or_insert(index);
            }
        }
        let by_name: BTreeMap<_, _> = self.sources.iter().map(|it| it.ingress.name.to_string()).zip(0..).collect();
        let mut opened = BTreeSet::new();
        let (all, mut results) = (Vec::from_iter(all), Vec::new());
        for batch in all.chunk_by(|(a, _), (b, _)| a.host == b.host).flat_map(|of_host| of_host.chunks(BATCH)) {
            let inputs = |form| {
                batch.iter().map(|(probe, _)| probe.input(form, self.socket(output, probe, form).as_deref())).collect()
            };
            let before = effects(Form::Ingresses, inputs(Form::Ingresses))?;
            results.extend(before.into_iter().zip(effects(Form::Routes, inputs(Form::Routes))?));
        }
        for ((probe, index), (before, mut after)) in all.iter().zip(results) {
            if after.route.starts_with("GRPCRoute/")
                && !before.details.contains_key(TIMEOUT)
                && after.details.remove(TIMEOUT).is_some()
            {
                compared[*index]
                    .notes
                    .insert("a stream of a GRPCRoute may be idle for as long as the setting tunnel_timeout".to_owned());
            }
            let changes = before.changes(&after);
            if !changes.is_empty() {
                let owner = by_name.get(&before.route).unwrap_or(index);
                compared[*owner].differences.push(Difference { request: probe.to_string(), changes });
            }
            if after.admits_more_than(&before) {
                opened.extend(output.routes.get(&after.route).into_iter().flatten().map(|source| (*source, probe)));
            }
        }
        self.sources.iter_mut().zip(compared).for_each(|(source, compared)| source.compared = compared);
        let closed = opened.into_iter().filter(|(source, probe)| self.close(*source, probe)).count();
        Ok((closed == 0).then_some(all.len()))
    }

    fn socket(&self, output: &Output, probe: &Probe, form: Form) -> Option<String> {
        let wildcard = || output.own_gateways.get(&format!("*.{}", probe.host.split_once('.')?.1));
        let port = if probe.is_https { self.installation.https_port() } else { HTTP_PORT };
        output
            .own_gateways
            .get(&probe.host)
            .or_else(wildcard)
            .filter(|_| form == Form::Routes)
            .map(|gateway| format!("{gateway}:{port}"))
    }

    /// Closes the rules of an Ingress. Returns whether any was open.
    fn close(&mut self, source: usize, probe: &Probe) -> bool {
        let source = &mut self.sources[source];
        let was_open = source.rules.iter().any(|rule| !rule.action.is_closed);
        if was_open {
            source.rules.iter_mut().for_each(|rule| rule.action.is_closed = true);
            let remark = format!("the access control of {probe}, which a route would admit; the rules are closed");
            source.ingress.remarks.unconverted.insert(remark);
        }
        was_open
    }
}

impl Effects {
    fn changes(&self, after: &Self) -> Vec<String> {
        let aspects: BTreeSet<_> = self.details.keys().chain(after.details.keys()).collect();
        let change = |aspect: &String| {
            let [old, new] = [self, after].map(|effects| effects.details.get(aspect).map_or("none", String::as_str));
            (old != new).then(|| format!("{aspect}: {old} -> {new}"))
        };
        // Everything else follows from another decision.
        let decision = change(&"decision".to_owned());
        decision.map_or_else(|| aspects.into_iter().filter_map(change).collect(), |decision| vec![decision])
    }

    fn admits_more_than(&self, before: &Self) -> bool {
        let count = |effects: &Self, aspect: &str| effects.details.get(aspect).map_or(0, |all| all.split("; ").count());
        let is_denied = matches!(before.status, Some(400..=403));
        let has_run = |aspect: &&str| count(before, aspect) > 0;
        let loses_access_control = ACCESS_CONTROL.iter().any(|aspect| count(self, aspect) < count(before, aspect));
        self.status.is_none()
            && (is_denied || loses_access_control || (before.status.is_some() && ACCESS_CONTROL.iter().any(has_run)))
    }
}
